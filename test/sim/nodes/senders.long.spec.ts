import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { RoutingCommandLog } from '#command-log';
import { TidelineError } from '#kernel';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes, type SeededCluster } from './seeded-cluster.js';

const viewsOf = (view: string): string =>
  `import { events, table } from 'tideline/views'; export const copy = ${view};`;

/** Each sender brings every key of the topic `in` to the topic `out`. */
const SENDERS = {
  'a stream': { views: viewsOf("events('in').to('out', { name: 'copy', version: 1 })"), expires: false },
  publishTo: { views: viewsOf("table('in').view({ name: 'copy', version: 1, publishTo: 'out' })"), expires: false },
  expiredTo: { views: '', expires: true },
};

afterEach(() => void jest.restoreAllMocks());

describe.each(Object.entries(SENDERS))('%s', (_name, { views, expires }) => {
  const begin = async (cluster: SeededCluster, topics: string) => {
    const [node] = await cluster.start({ nodes: 1, args: [`--topics=${topics}`], views });
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const run = async (...args: string[]) => (await cluster.tideline(node, 'topic', ...args)).code;
    const written: string[] = [];
    const arrived = async (): Promise<string[]> => {
      const { partitions } = await call<{ partitions: unknown[] }>(node, '/v1/topics/out');
      const pages = partitions.map((_, partition) =>
        call<{ records: { key: string }[] }>(node, `/v1/topics/out/records?partition=${partition}`),
      );
      return (await Promise.all(pages)).flatMap(({ records }) => records.map(({ key }) => key)).toSorted();
    };
    return {
      node,
      run,
      arrived,
      connect: async () => (expires ? run('alter', 'in', '--expired-to', 'out') : 0),
      write: async (): Promise<void> => {
        const keys = Array.from({ length: 8 }, (_, i) => `k${written.length + i}`);
        written.push(...keys);
        await client.append(
          'in',
          keys.map((key) => ({ key, value: '1', ...(expires && { ttlMs: 100 }) })),
        );
        await sleep(3000);
      },
      expectEachOnce: async (): Promise<void> => {
        await untilTrue('all records', async () => (await arrived()).length >= written.length);
        await sleep(3000);
        expect(await arrived()).toEqual(written.toSorted());
      },
    };
  };

  /** Has the last partition of the target refuse appends, and returns the function that ends this. */
  const fill = (): (() => void) => {
    const { append } = RoutingCommandLog.prototype;
    const spy = jest.spyOn(RoutingCommandLog.prototype, 'append');
    spy.mockImplementation(function (this: RoutingCommandLog, target, ...rest) {
      return target.topic === 'out' && target.partition === 1
        ? Promise.reject(new TidelineError('storage-full', 'the disks are full'))
        : append.call(this, target, ...rest);
    });
    return () => spy.mockRestore();
  };

  test(
    expires ? 'cannot have a missing target' : 'waits for a missing target, and then sends each record once',
    onSeededNodes(async (cluster) => {
      const { node, run, connect, write, expectEachOnce } = await begin(cluster, 'in');
      if (expires) expect(await connect()).not.toBe(0);
      else await write();
      expect([await run('create', 'out'), await connect()]).toEqual([0, 0]);
      if (expires) expect((await ask(node, '/v1/topics/out', { method: 'DELETE' })).text).toContain('expired');
      await write();
      await expectEachOnce();
    }),
  );

  test(
    'reports a full partition of its target, serves the other one, and then sends each record once',
    onSeededNodes(async (cluster) => {
      const { node, arrived, connect, write, expectEachOnce } = await begin(cluster, 'in,out:2');
      await connect();
      const free = fill();
      await write();
      expect(node.process!.output.stderr).toMatch(/wait for .*: the disks are full/);
      expect((await arrived()).length).toBeGreaterThan(0);
      expect((await arrived()).length).toBeLessThan(8);
      free();
      await expectEachOnce();
    }),
  );

  test(
    'sends each record once, although its target is split after a part of them',
    onSeededNodes(async (cluster) => {
      const { run, connect, write, expectEachOnce } = await begin(cluster, 'in,out:2');
      await connect();
      const free = fill();
      await write();
      expect(await run('alter', 'out', '--partitions', '4', '--yes')).toBe(0);
      free();
      await write();
      await expectEachOnce();
    }),
  );
});
