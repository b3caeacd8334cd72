import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import { untilTrue } from '../../../support/until-true.js';
import { deployText } from '../deploy-command.js';
import { ask, call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { isAt } from './moments.js';

/** The projection adds up the values of `counts`, and throws at those above `max`. */
const sumsUpTo = (max: number): string => `
  import { Apply, View } from 'tideline/views';
  @View({ topic: 'counts', name: 'sums', version: 1 })
  export class Sums {
    @Apply() add(sum, { value }) {
      if (value > ${max}) throw new RangeError('too high');
      return (sum ?? 0) + value;
    }
  }`;
const DEPLOYING = { args: ['--deploys', '--topics=counts'], views: sumsUpTo(1) };

const count = (node: SeededNode, values: readonly number[]) =>
  call(node, '/v1/topics/counts/records', { body: { records: values.map((value) => ({ key: 'k', value })) } });

const SUM = '/v1/views/sums/entries/k';

test(
  'a release keeps the states of a view although the leader of its topic hears late of the start record',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start(DEPLOYING);
    await count(nodes[0], [1]);
    // The followers commit a record long before the leader's own disk has it.
    Object.assign((await cluster.leader('counts')).disk.faults, { latencyMsMin: 200, latencyMsMax: 200 });
    await deployText([nodes[0].nativeAddress], { text: sumsUpTo(2), keepStates: ['sums'] });
    await count(nodes[0], [2]);
    expect(await call(nodes[0], SUM)).toBe(3);
  }),
);

test(
  'a release is not abandoned for a host that the others have not yet seen come back',
  onSeededNodes(async (cluster) => {
    const [first, , third] = await cluster.start(DEPLOYING);
    const isMissed = (): boolean => !third.admin.describe().nodes[0].alive;
    // A node looks at its peers once a second, so it takes a few restarts until a proposal falls between two looks.
    for (let max = 2; max <= 5; max++) {
      await deployText([first.nativeAddress], { text: sumsUpTo(max) });
      await first.stop('SIGKILL');
      while (!isMissed()) await pause(1);
      first.start();
      while (!(await first.isReady())) await pause(1);
    }
  }),
);

test(
  'a release that corrects a halted projection keeps its states and its skipped events',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start(DEPLOYING);
    const [node] = nodes;
    await count(node, [1]);
    for (let left = 2; left > 0; left--) await count(node, Array<number>(600).fill(2));
    await untilTrue('the halt', async () => (await ask(node, SUM)).json.code === 'view-halted');
    await deployText([node.nativeAddress], { text: sumsUpTo(2), keepStates: ['sums'] });
    expect((await cluster.tideline(node, 'view', 'replay', 'sums', '--all')).code).toBe(0);
    for (const each of nodes) expect(await call(each, SUM)).toBe(2_401);
  }),
);

test(
  'a release keeps the states of a view although the only host that has carried them over loses its disk',
  onSeededNodes(async (cluster) => {
    const trimmed = (max: number): string => `${sumsUpTo(max)}
      import { topic } from 'tideline/views';
      import { z } from 'zod';
      export const counts = topic('counts', { value: z.number(), retention: { ms: 1000 } });`;
    const nodes = await cluster.start({ args: ['--deploys', '--snapshot-interval-ms=1000'], views: trimmed(1) });
    const [first, second, third] = nodes;
    let sum = 0;
    const countUntil = async (isOver: () => boolean): Promise<void> => {
      for (; !isOver(); sum++) await count(second, [1]).then(() => pause(50));
    };
    await countUntil(() => nodes.every((node) => node.hasTrimmed('counts')));
    // The other hosts begin to build only after they have replaced their snapshots from before the start record.
    const gate = Promise.withResolvers<void>();
    for (const { releases } of [second, third]) {
      const { host } = releases!['process']!;
      const topicsProgress = host.topicsProgress.bind(host);
      host.topicsProgress = () => gate.promise.then(topicsProgress);
    }
    const deployed = deployText([second.nativeAddress], { text: trimmed(2), keepStates: ['sums'] });
    await countUntil(() => isAt('ready', first, 1));
    const untilMs = Date.now() + 5_000;
    await countUntil(() => Date.now() > untilMs);
    await first.stop('SIGKILL');
    first.emptyDisk();
    gate.resolve();
    await deployed;
    await count(second, [2]);
    for (const node of [second, third]) expect(await call(node, SUM)).toBe(sum + 2);
  }),
);

test(
  'a node that is cut off answers stale reads, and no other call until it has the release that it has missed',
  onSeededNodes(async (cluster) => {
    const [first, second, third] = await cluster.start(DEPLOYING);
    await count(first, [1, 2]);
    expect(await call(third, SUM)).toBe(1);
    const { network } = cluster.simulation;
    network.partition([third.process!.name], [first.process!.name, second.process!.name]);
    await untilTrue('the node to be missed', async () => first.admin.describe().awayNodes?.length === 1);
    await deployText([first.nativeAddress], { text: sumsUpTo(2) });
    expect(await call(third, `${SUM}?consistency=stale`)).toBe(1);
    expect((await ask(third, '/v1/topics/counts/records', { body: { records: [{ value: 1 }] } })).json).toMatchObject({
      code: 'not-ready',
      detail: expect.stringContaining('may have missed a release'),
    });
    network.heal();
    expect(await call(third, SUM)).toBe(3);
  }),
);

test(
  'a far region deploys, goes on with its own topics while it is cut off, and takes the release that it has missed',
  onSeededNodes(async (cluster) => {
    const home = await cluster.start({ ...DEPLOYING, args: [...DEPLOYING.args, '--region=eu'] });
    const far = cluster.launch('far', 3, [cluster.join(0, 1, 2), '--deploys', '--region=au'], DEPLOYING.views);
    await cluster.ready();
    await call(far, '/v1/topics', { body: { name: 'local', regions: ['au'], copies: 1 } });
    await count(far, [1, 2, 3]);
    await deployText([far.nativeAddress], { text: sumsUpTo(2) });
    for (const node of cluster.processes) expect(await call(node, SUM)).toBe(3);

    const { network } = cluster.simulation;
    network.partition(
      [far.process!.name],
      home.map(({ process }) => process!.name),
    );
    await untilTrue('the region to be missed', async () => home[0].admin.describe().awayNodes?.length === 1);
    await deployText([home[0].nativeAddress], { text: sumsUpTo(3) });
    expect(await call(home[1], SUM)).toBe(6);
    expect(await far.isReady()).toBe(true);
    expect(await call(far, `${SUM}?consistency=stale`)).toBe(3);
    expect((await ask(far, '/v1/views/local/entries/k', { method: 'PUT', body: 1 })).status).toBeLessThan(300);

    network.heal();
    await untilTrue('the release', async () => (await ask<number>(far, `${SUM}?consistency=stale`)).json === 6);
  }),
);

test(
  'a release is not blamed for skipped events that the serving version on a host has yet to meet',
  onSeededNodes(async (cluster) => {
    const [first, , third] = await cluster.start(DEPLOYING);
    await count(first, [1]);
    await third.stop();
    await count(first, [3]);
    third.start();
    while (!third.hasOpened('sums')) await pause(1);
    const release = third.holdView('sums');
    const deployed = deployText([first.nativeAddress], { text: sumsUpTo(2) });
    await Promise.race([deployed, pause(8_000)]);
    release();
    await deployed;
  }),
);

test(
  'a scan that waits for one partition during the switch has only the rows of the new release',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ['--deploys', '--topics=counts:2'], views: sumsUpTo(1) });
    const append = (records: object[]) => call(node, '/v1/topics/counts/records', { body: { records } });
    const scan = async (): Promise<number[]> =>
      (await call<{ entries: { value: number }[] }>(node, '/v1/views/sums/entries?values=true')).entries.map(
        ({ value }) => value,
      );
    await append([...'abcdef'].flatMap((key) => [1, 2].map((value) => ({ key, value }))));
    expect(await scan()).toEqual([1, 1, 1, 1, 1, 1]);
    node.holdView('sums');
    await append([{ key: 'a', value: 0 }]);
    const [scanned] = await Promise.all([scan(), deployText([node.nativeAddress], { text: sumsUpTo(2) })]);
    expect(scanned).toEqual([3, 3, 3, 3, 3, 3]);
  }),
);
