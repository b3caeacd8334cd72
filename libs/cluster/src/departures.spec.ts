import { beforeEach, describe, expect, test } from '@jest/globals';
import { asNodeId, type NodeId } from '#kernel';
import type { Beat } from '#wire';
import { decideNodeChange, emptiedNodes, type NodeWish } from './departures.js';
import { ClusterMetadata } from './metadata.js';
import { nodeKey } from './records.js';
import { applyRecords, beatOf, logCopyOf, viewCopyOf } from './testing/index.js';

/** Four nodes, and partitions of `orders` on the first three. */
describe('a node that is to leave', () => {
  let metadata: ClusterMetadata;
  let beats: Map<NodeId, Beat>;

  const record = (values: Readonly<Record<string, object>>): void => applyRecords(metadata, values);
  const decideWish = (node: number, what: NodeWish) => decideNodeChange(asNodeId(node), what, { metadata, beats });
  const applyWish = (node: number, what: NodeWish): void =>
    record({ [nodeKey(asNodeId(node))]: decideWish(node, what)! });
  const rejection = (node: number, what: NodeWish): unknown => {
    try {
      return decideWish(node, what);
    } catch (error) {
      return error;
    }
  };

  beforeEach(() => {
    metadata = new ClusterMetadata();
    beats = new Map([1, 2, 3, 4].map((id) => [asNodeId(id), beatOf(id)]));
    for (const [id, { directory, addresses, region, zone, holds }] of beats)
      record({ [nodeKey(id)]: { id, directory, addresses, region, zone, holds, state: 'up', since: 0 } });
    record({ 'topic/orders': { name: 'orders', partitions: [1, 2] } });
    for (const group of [1, 2]) record({ [`place/${group}`]: { first: [1, 2, 3], voters: [1, 2, 3] } });
  });

  test('can be drained and undrained, and a repeated request changes nothing', () => {
    expect(decideWish(2, 'drain')).toMatchObject({ id: 2, state: 'draining', leaving: 'drained' });
    applyWish(2, 'drain');
    expect(decideWish(2, 'drain')).toBeNull();
    expect(decideWish(2, 'stay')).toMatchObject({ state: 'up', leaving: null });
    expect(decideWish(3, 'stay')).toBeNull();
  });

  test('is not drained if the other nodes are too few or lack disk space', () => {
    beats.set(asNodeId(2), beatOf(2, { logs: [logCopyOf(1, 2, { bytes: 5000 * 1024 ** 3 })] }));
    expect(rejection(2, 'drain')).toMatchObject({ code: 'no-room', details: { missing: 'disk' } });
    applyWish(4, 'drain');
    const tooFewNodes = { code: 'no-room', details: { missing: 'nodes' }, message: expect.stringContaining('--join') };
    expect(rejection(1, 'drain')).toMatchObject(tooFewNodes);
    expect(rejection(1, 'remove')).toMatchObject(tooFewNodes);
    record({ 'topic/orders': { name: 'orders', partitions: [1, 2], copies: 1 } });
    expect(decideWish(1, 'remove')).toMatchObject({ leaving: 'removed' });
  });

  test('is not drained if the views of one partition fit on no node that lacks it', () => {
    const views = [{ name: 'orders', copies: [viewCopyOf(1, { bytes: 600 }), viewCopyOf(2, { bytes: 10 })] }];
    const memory = { free: 500, size: 500 };
    beats.set(asNodeId(2), beatOf(2, { views }));
    beats.set(asNodeId(4), beatOf(4, { memory, viewBytesMax: 599 }));
    const message = expect.stringContaining('the views of orders/0 take');
    expect(rejection(2, 'drain')).toMatchObject({ code: 'no-room', details: { missing: 'memory' }, message });
    beats.set(asNodeId(4), beatOf(4, { memory, viewBytesMax: 609 }));
    expect(rejection(2, 'drain')).toMatchObject({ code: 'no-room', details: { missing: 'memory' } });
    beats.set(asNodeId(4), beatOf(4, { memory, viewBytesMax: 610 }));
    expect(decideWish(2, 'drain')).toMatchObject({ state: 'draining' });
  });

  test('is drained only if its home region keeps enough nodes, unless its topic is spread over regions', () => {
    const regions = ['eu', 'us', 'au', 'eu'];
    for (const [id, { directory, addresses, zone, holds }] of beats)
      record({
        [nodeKey(id)]: { id, directory, addresses, region: regions[id - 1], zone, holds, state: 'up', since: 0 },
      });
    record({ cluster: { ...metadata.members.cluster, home: 'eu' } });
    expect(rejection(1, 'drain')).toMatchObject({
      code: 'no-room',
      message: expect.stringContaining('there is 1 node in region eu'),
    });
    record({ 'topic/orders': { name: 'orders', partitions: [1, 2], spread: true } });
    expect(decideWish(1, 'drain')).toMatchObject({ state: 'draining' });
  });

  test('can be removed only while up, and replaced only while away and if a majority remains', () => {
    expect(rejection(2, 'replace')).toMatchObject({ code: 'node-up', message: expect.stringContaining('remove 2') });
    beats.delete(asNodeId(2));
    expect(rejection(2, 'remove')).toMatchObject({ code: 'node-away', message: expect.stringContaining('replace 2') });
    expect(decideWish(2, 'replace')).toMatchObject({ state: 'gone' });
    beats.delete(asNodeId(3));
    expect(rejection(2, 'replace')).toMatchObject({
      code: 'majority-lost',
      details: { partitions: ['orders/0', 'orders/1'] },
    });
  });

  test('is gone once it has neither a copy nor a vote, and is then no longer a member', () => {
    applyWish(2, 'remove');
    expect(emptiedNodes({ metadata, beats }, [])).toEqual([]);
    for (const group of [1, 2]) record({ [`place/${group}`]: { first: [1, 2, 3], voters: [1, 3, 65_540], added: 1 } });
    expect(emptiedNodes({ metadata, beats }, [asNodeId(2)])).toEqual([]);
    const [gone] = emptiedNodes({ metadata, beats }, [asNodeId(1)]);
    expect(gone).toMatchObject({ id: 2, state: 'gone' });
    record({ [nodeKey(gone.id)]: gone });
    expect(emptiedNodes({ metadata, beats }, [])).toEqual([]);
    expect(decideWish(2, 'remove')).toBeNull();
    for (const [id, what] of [
      [2, 'drain'],
      [9, 'remove'],
    ] as const)
      expect(rejection(id, what)).toMatchObject({ code: 'not-a-member' });
  });
});
