import { describe, expect, test } from '@jest/globals';
import { LEVEL_OF, asGroupId, asNodeId, asOffset, asTerm, copyName, type NodeId } from '#kernel';
import { encodeBatch, stampBatch, type LogCopy, type RecordInput } from '#wire';
import { LogNeeds } from './log-needs.js';
import { ClusterMetadata } from './metadata.js';
import { CLUSTER_DEFAULTS, nodeKey, placeKey, recordOf, type Place } from './records.js';
import {
  canElect,
  lostPartitions,
  newestCopy,
  partitionsOnlyOn,
  regionLossRecords,
  revivals,
  type OrphanedCopy,
} from './recovery.js';
import { ReportedCopies, Reports } from './reports.js';
import { lackedSplitProblems } from './split-regions.js';
import { obstacleTo } from './split-rules.js';
import { beatOf } from './testing/index.js';
import { createTopic, recordOfTopic } from './topics.js';

const GROUP = asGroupId(1);
const ids = (...nodes: number[]): NodeId[] => nodes.map(asNodeId);
const far = (node: number, added = 1): NodeId => copyName(asNodeId(node), added);

const LED_ELSEWHERE = { configuration: { voters: ids(9), outgoing: [], learners: [] }, nowMs: 7 };

/** Metadata that records are appended to, each batch at the next hundred offsets. */
class Cluster {
  readonly metadata = new ClusterMetadata();
  private nextOffset = 1;

  constructor(regions: string, place: Partial<Place>, topic: { readonly regions?: readonly string[] } = {}) {
    const nodes = regions.split(' ').map((region, i) => ({ ...beatOf(i + 1), region }));
    this.write([
      recordOf('level', { level: LEVEL_OF.regions }),
      ...nodes.map(({ node: id, ...beat }) =>
        recordOf(nodeKey(id), { id, ...beat, state: 'up', leaving: null, since: 0 }),
      ),
    ]);
    this.write(createTopic({ name: 'orders', ...topic }, this.metadata, []));
    const voters = ids(1, 2, 3);
    this.write([
      recordOf(placeKey(GROUP), { first: voters, added: 1, voters, far: {}, hosts: [], move: null, ...place }),
    ]);
  }

  write(records: readonly RecordInput[]): void {
    const batch = encodeBatch(records, { createTime: 0 });
    const at = { firstOffset: asOffset(this.nextOffset), term: asTerm(1), logTime: 0 as never, group: asGroupId(0) };
    stampBatch(batch, at);
    this.nextOffset += 100;
    this.metadata.apply(batch);
  }

  giveUp(...nodes: number[]): void {
    const settings = { ...CLUSTER_DEFAULTS, home: 'eu' };
    this.write(regionLossRecords(this.metadata, { nodes: ids(...nodes), home: 'au', ...LED_ELSEWHERE, settings }));
  }

  /** The place of the partition after what these copies have reported; null: it stays. */
  revived(copies: readonly LogCopy[], { metadataOffset = this.metadata.offset } = {}): Place | null {
    const beats = new Map(
      copies.map((copy) => {
        const node = asNodeId(copy.name % 65_536);
        return [node, { ...beatOf(node), logs: [copy], metadataOffset }] as const;
      }),
    );
    return revivals(this.metadata, new ReportedCopies(beats))[0]?.[1] ?? null;
  }
}

const copyOf = (
  name: NodeId,
  { lastTerm = 3, end = 50, voters = ids(1, 2, 3), outgoing = ids() } = {},
): OrphanedCopy => ({
  group: GROUP,
  name,
  state: 'ready',
  logStartOffset: asOffset(1),
  endOffset: asOffset(end),
  bytes: 1,
  leads: null,
  orphaned: { term: asTerm(7), lastTerm: asTerm(lastTerm), voters, outgoing },
});

test('far replicas and expiredTo are obstacles to a split until the cluster has their level', () => {
  const cluster = new Cluster('eu eu eu au', { far: { au: [far(4)] } });
  const { metadata } = cluster;
  const obstacle = () => obstacleTo(metadata.topics.get('orders')!, { metadata, beats: new Map() }, 2);
  cluster.write([recordOf('level', { level: LEVEL_OF.splits })]);
  expect(obstacle()).toMatch(/other regions.*until all nodes run 0.4.0/);
  cluster.write(createTopic({ name: 'carts', expiredTo: 'orders' }, metadata, []));
  expect(obstacle()).toMatch(/expired entries of carts.*until all nodes run 0.4.0/);
  cluster.write([recordOf('level', { level: LEVEL_OF.splitRegions })]);
  expect(obstacle()).toBeNull();
});

describe('partitions that have lost most of their voters with a region', () => {
  const place = { far: { au: [far(4)], us: [far(5)] } };

  test('are revived from the copy with the newest entry, and the other copies become learners', () => {
    const cluster = new Cluster('eu eu eu au us', place);
    cluster.giveUp(1, 2, 3);
    const copies = [copyOf(far(4), { lastTerm: 2, end: 90 }), copyOf(far(5))];
    expect(cluster.revived(copies)).toMatchObject({
      voters: [far(5)],
      far: { au: [far(4)] },
      revived: { copy: far(5), term: 1007 },
    });
  });

  test('are revived only once the lost nodes are gone, all survivors know it, and none of them leads', () => {
    const cluster = new Cluster('eu eu eu au us', place);
    const copies = [copyOf(far(4)), copyOf(far(5))];
    expect(cluster.revived(copies)).toBeNull();
    const before = cluster.metadata.offset;
    cluster.giveUp(1, 2, 3);
    expect(cluster.revived(copies, { metadataOffset: before })).toBeNull();
    expect(cluster.revived(copies.slice(1))).toBeNull();
    expect(cluster.revived([copyOf(far(4)), { ...copyOf(far(5)), orphaned: null }])).toBeNull();
    expect(cluster.revived(copies)).not.toBeNull();
  });

  test('are not revived if the remaining voters can elect a leader', () => {
    const cluster = new Cluster('eu au us', { voters: ids(1, 2, 3) });
    cluster.giveUp(1);
    expect(cluster.revived([copyOf(asNodeId(2)), copyOf(asNodeId(3))])).toBeNull();
    // Home was about to move, and both majorities count.
    const joint = { voters: ids(2, 3), outgoing: ids(1) };
    expect(cluster.revived([copyOf(asNodeId(2), joint), copyOf(asNodeId(3), joint)])).toMatchObject({ voters: [2] });
  });

  test('are listed as lost, and named by the status beforehand, if their logs lack a published split', () => {
    const cluster = new Cluster('eu eu eu au us', place);
    const topic = cluster.metadata.topics.get('orders')!;
    const splits = [{ from: 1, to: 2, fences: [asOffset(60)], atMs: 0, keys: 'hashed' } as const];
    const child = asGroupId(GROUP + 1);
    cluster.write([
      recordOf('level', { level: LEVEL_OF.splitRegions }),
      recordOfTopic({ ...topic, partitions: [GROUP, child], splits }),
      recordOf(placeKey(child), cluster.metadata.places.get(GROUP)!),
    ]);
    const [lacking, fenced] = [copyOf(far(4)), { ...copyOf(far(5), { end: 60 }), partitions: 2 }];
    const reports = new Reports({ monotonicMs: () => 0 });
    reports.renew({ ...beatOf(4), logs: [lacking] });
    reports.renew({ ...beatOf(5), logs: [fenced] });
    expect(lackedSplitProblems(cluster.metadata, reports, 60_000)).toEqual([
      { code: 'region-lacks-split', detail: expect.stringContaining('region au has not got the last split of orders') },
    ]);
    expect(lostPartitions(cluster.metadata, ids(1, 2, 3), [lacking, fenced])).toEqual([]);
    expect(lostPartitions(cluster.metadata, ids(1, 2, 3, 5), [lacking])).toEqual(['orders/0', 'orders/1']);
  });

  test('are not revived if no copy is left', () => {
    const cluster = new Cluster('eu eu eu au', {}, { regions: ['eu'] });
    expect(partitionsOnlyOn(cluster.metadata, ids(1, 2, 3))).toEqual(['orders/0']);
    cluster.giveUp(1, 2, 3);
    expect(cluster.revived([])).toBeNull();
    expect(cluster.metadata.topics.get('orders')!.regions).toEqual(['eu']);
  });
});

test('giving up a region marks its nodes as gone and moves the home region, only once', () => {
  const cluster = new Cluster('eu eu eu au', {}, { regions: ['eu', 'au'] });
  cluster.giveUp(1, 2, 3);
  const { members, topics, lostAt, offset } = cluster.metadata;
  expect([...members.nodes.values()].map(({ state }) => state)).toEqual(['gone', 'gone', 'gone', 'up']);
  expect(members).toMatchObject({ level: LEVEL_OF.recovery, cluster: { home: 'au' } });
  expect(topics.get('orders')!.regions).toEqual(['au']);
  expect(lostAt).toBe(offset);
  const again = { nodes: ids(1, 2, 3), home: 'au', settings: CLUSTER_DEFAULTS, ...LED_ELSEWHERE };
  expect(regionLossRecords(cluster.metadata, again)).toEqual([]);
  const configuration = { voters: ids(1, 2, 3), outgoing: [], learners: [] };
  expect(() => regionLossRecords(cluster.metadata, { ...again, configuration })).toThrow('it is not lost');
});

test('no log is retained for nodes that are gone, even under a new metadata leader', () => {
  const cluster = new Cluster('eu eu eu au', { far: { au: [far(4)] } });
  cluster.giveUp(1, 2, 3);
  const reports = new Reports({ monotonicMs: () => 0 });
  reports.renew(beatOf(4));
  expect(new LogNeeds().follow(cluster.metadata, reports, 0).get(GROUP)?.heldBy).toBeNull();
});

test('the newest copy has the highest last term, then the longest log', () => {
  const copies = [copyOf(far(1), { lastTerm: 2, end: 90 }), copyOf(far(2)), copyOf(far(3), { end: 51 })];
  expect(newestCopy(copies)!.name).toBe(far(3));
  expect(newestCopy([])).toBeUndefined();
  const isLeft = (id: NodeId): boolean => id > 1;
  expect(canElect({ voters: ids(1, 2, 3), outgoing: [] }, isLeft)).toBe(true);
  expect(canElect({ voters: ids(2, 3), outgoing: ids(1, 2) }, isLeft)).toBe(false);
});

test('a new topic is refused if the nodes with logs of its home region are all gone', () => {
  const cluster = new Cluster('eu eu eu au', {});
  const { metadata } = cluster;
  const removed = metadata.members.nodes.get(asNodeId(4))!;
  cluster.write([
    recordOf(nodeKey(removed.id), { ...removed, state: 'gone' }),
    recordOf(nodeKey(asNodeId(5)), { ...removed, id: 5, directory: 'another', holds: ['views'] }),
  ]);
  expect(() => createTopic({ name: 'late', regions: ['au'] }, metadata, [])).toThrow('no node in region au holds logs');
});
