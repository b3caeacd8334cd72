import { expect, test } from '@jest/globals';
import { readPointOf } from '#command-log';
import { SampleProducer, roundMarker, sampleRound } from '../../../../libs/wire/src/testing/index.js';
import { Counts, World, errorOf, event } from '../testing/projection-world.js';

const TARGET = { topic: 'events', partition: 0 };
const VIEWS = ['events', 'counts'];

const started = () => {
  const world = new World();
  const { time, log } = world;
  const host = world.host([Counts]);
  const append = async (...batches: Buffer[]): Promise<void> => {
    for (const batch of batches) await time.until(log.append(TARGET, batch));
  };
  const read = async (view: string, timeoutMs = 1_000): Promise<string | undefined> => {
    const at = readPointOf(await log.barrier(TARGET));
    return (
      await host.reader.get({ view, partition: 0, key: Buffer.from('k'), at, timeoutMs })
    ).entry?.value.toString();
  };
  return { world, time, append, read };
};

test.each(VIEWS)('a read of %s names the transaction that it waits for last, before its time is up', async (view) => {
  const { world, time, append, read } = started();
  const [ann, bob] = [new SampleProducer(1), new SampleProducer(2)];
  await append(ann.begin(), bob.begin(), ann.batch(event('k', 'a')), bob.batch(event('k', 'b')));
  expect(await time.until(read(view))).toBeUndefined();
  await world.append(0, event('k', 'behind'));
  expect((await time.until(errorOf(read(view)))).details).toMatchObject({ transactionalId: ann.name });
  const beganMs = time.monotonicMs();
  const failing = errorOf(read(view, 1_020));
  await append(ann.marker('abort'));
  expect(await time.until(failing)).toMatchObject({ code: 'transaction-open', details: { transactionalId: bob.name } });
  expect(time.monotonicMs() - beganMs).toBeGreaterThanOrEqual(950);
  expect(time.monotonicMs() - beganMs).toBeLessThanOrEqual(1_020);
});

test('views wait for a round of several batches without naming it, and then have all of it or nothing', async () => {
  const { time, append, read } = started();
  const round = (number: number): Buffer =>
    sampleRound(
      number,
      ['a', 'b', 'c'].map((value) => event('k', `${value}${number}`)),
      1,
    );
  await append(round(1));
  expect((await time.until(errorOf(read('events')))).code).toBe('timeout');
  await append(roundMarker('commit', 1), round(2), roundMarker('abort', 2));
  expect(await time.until(Promise.all(VIEWS.map((view) => read(view))))).toEqual(['c1', '{"count":3,"last":"c1"}']);
});
