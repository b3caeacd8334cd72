import { expect, test } from '@jest/globals';
import { FIRST_PROGRAM, LEVEL_OF, THIS_PROGRAM, asNodeId, hiddenKey } from '#kernel';
import type { ClusterDescription } from '#command-log';
import { allowLarge, decodeOp, encodeGuard, encodeOp } from '#wire';
import { ClusterLevel } from './cluster-level.js';

test("a feature above the cluster's level is rejected, naming the nodes to upgrade", () => {
  const node = { addresses: {}, region: '', alive: true };
  const nodes = [THIS_PROGRAM, FIRST_PROGRAM, FIRST_PROGRAM].map((program, i) => ({
    ...node,
    id: asNodeId(i + 1),
    program,
  }));
  const cluster = {
    described: { level: 1, nodes } as unknown as ClusterDescription,
    describe: () => cluster.described,
  };
  const level = new ClusterLevel(cluster);
  expect(() => level.assert(2, 'hgetdel')).toThrow(
    expect.objectContaining({
      code: 'unsupported-version',
      outcome: 'rejected',
      message:
        'not all nodes of the cluster know hgetdel yet: upgrade node 2 (0.1.0), node 3 (0.1.0) first, or remove what does not come back',
      details: { level: 1, needed: 2, nodes: [2, 3] },
    }),
  );
  cluster.described = { level: 1, nodes: nodes.slice(0, 1) } as unknown as ClusterDescription;
  expect(() => level.assert(2, 'hgetdel')).toThrow(expect.objectContaining({ code: 'not-ready', retriable: true }));
  cluster.described = { ...cluster.described, level: 2 };
  level.assert(2, 'hgetdel');
  new ClusterLevel(null).assert(99, 'anything, where the log is no cluster of ours');
});

test('a command may make a collection of more than 1 MiB as soon as all nodes know such collections', () => {
  const record = { key: Buffer.from('k'), op: encodeOp('sadd', [Buffer.from('a')]) };
  const allowed = (level: number): boolean => {
    const cluster = { describe: () => ({ level, nodes: [] }) as unknown as ClusterDescription };
    return decodeOp(new ClusterLevel(cluster).withLevelFlags(record).op!).allowsLarge === true;
  };
  expect([LEVEL_OF.largeCollections - 1, LEVEL_OF.largeCollections].map(allowed)).toEqual([false, true]);
  const value = { key: Buffer.from('k'), value: Buffer.from('v') };
  expect(new ClusterLevel(null).withLevelFlags(value)).toBe(value);
});

test('a command that allows large collections passes a node that has not heard of their level yet', () => {
  const op = allowLarge(encodeOp('sadd', [Buffer.from('a')]));
  const cluster = { describe: () => ({ level: 1, nodes: [] }) as unknown as ClusterDescription };
  expect(() => new ClusterLevel(cluster).assertKnowsRecord({ op })).not.toThrow();
});

test('a hidden key is refused below its level, also in a condition', () => {
  const nodes = [{ id: 1, program: { version: '0.3.0', level: LEVEL_OF.hiddenKeys - 1 } }];
  const cluster = { describe: () => ({ level: LEVEL_OF.hiddenKeys - 1, nodes }) as unknown as ClusterDescription };
  const owner = Buffer.from('k');
  const key = hiddenKey('receipts', owner);
  for (const record of [{ key }, { key: owner, op: encodeGuard([{ key, condition: { kind: 'absent' } }], 1) }])
    expect(() => new ClusterLevel(cluster).assertKnowsRecord(record)).toThrow('know hidden keys yet: upgrade node 1');
});

test('a command of more than 1 MiB needs all nodes to know it, and a plain record does not', () => {
  const nodes = [{ id: 1, program: { version: '0.3.0', level: 5 } }];
  const level = new ClusterLevel({ describe: () => ({ level: 5, nodes }) } as never);
  const value = Buffer.alloc(1024 * 1024);
  level.assertKnowsRecord({ value });
  expect(() => level.assertKnowsRecord({ value, op: encodeOp('put-if', []) })).toThrow(
    'more than 1 MiB yet: upgrade node 1',
  );
});
