import { expect, test } from '@jest/globals';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import type { ClusterDescription } from '#command-log';
import { CONNECTING_MS, FirstDescription } from './first-description.js';

const OWN = { alive: true, region: 'eu' };
const clusterOf = (nodes: readonly object[], topics = [{}]) => ({ nodes, topics }) as unknown as ClusterDescription;

/** Returns the description that a node hands out and the time of that, if it gets one of the steps after another. */
const firstOf = async (steps: readonly ClusterDescription[]) => {
  const time = new VirtualTime();
  const first = new FirstDescription({ clock: time, scheduler: time });
  const startMs = time.monotonicMs();
  let step = 0;
  let found: ClusterDescription | undefined;
  void first.of(async () => steps[Math.min(step++, steps.length - 1)]).then((cluster) => (found = cluster));
  for (await new Promise(setImmediate); found === undefined; await new Promise(setImmediate)) time.advance(25);
  return { first, found, ms: time.monotonicMs() - startMs };
};

test('a node that has just started lists no brokers until it knows the others and their regions', async () => {
  const complete = clusterOf([OWN, OWN]);
  const unconnected = clusterOf([OWN, { ...OWN, alive: false }]);
  const { first, found } = await firstOf([
    clusterOf([OWN], []),
    clusterOf([OWN, { ...OWN, region: '' }]),
    unconnected,
    complete,
  ]);
  expect(found).toBe(complete);
  expect(await first.of(async () => unconnected)).toBe(unconnected);
});

test('it waits only a few seconds for a node that is down', async () => {
  const { ms } = await firstOf([clusterOf([OWN, { ...OWN, alive: false }])]);
  expect(ms).toBe(CONNECTING_MS);
});
