import { beforeEach, describe, expect, test } from '@jest/globals';
import { asGroupId, asNodeId, asOffset, copyName, type NodeId } from '#kernel';
import type { Beat, ViewCopy } from '#wire';
import { decideNodeChange, emptiedNodes, type NodeWish } from './departures.js';
import { ClusterMetadata } from './metadata.js';
import { ReportedCopies } from './reports.js';
import { applyRecords, beatOf, logCopyOf, viewCopyOf } from './testing/index.js';
import { handoverOfMove } from './view-handover.js';
import { placeViews } from './view-hosts.js';
import { viewProblems } from './view-problems.js';

let metadata: ClusterMetadata;
let beats: Map<NodeId, Beat>;
let lost: Set<NodeId>;

const record = (values: Readonly<Record<string, object>>): void => applyRecords(metadata, values);
const change = (id: number, changes: object): void =>
  record({ [`node/${id}`]: { ...metadata.members.nodes.get(asNodeId(id)), ...changes } });
const join = (id: number, overrides: Partial<Beat>): void => {
  const beat = beatOf(id, overrides);
  beats.set(beat.node, beat);
  record({ [`node/${id}`]: { ...beat, id, state: 'up', since: 0 } });
};
/** Sets the views that a node runs. Null: it hosts no partition of that view. */
const report = (id: number, views: Record<string, Partial<ViewCopy> | null>): void => {
  const reports = Object.entries(views).map(([name, copy]) => ({ name, copies: copy ? [viewCopyOf(1, copy)] : [] }));
  beats.set(asNodeId(id), { ...beats.get(asNodeId(id))!, views: reports });
};
const wish = (id: number, what: NodeWish): void =>
  record({ [`node/${id}`]: decideNodeChange(asNodeId(id), what, { metadata, beats })! });
/** Records what the leader would until nothing changes, and returns the named hosts. */
const settle = (): readonly number[] => {
  for (let round = 0; round < 5; round++) {
    const places = placeViews(metadata, new ReportedCopies(beats), lost);
    for (const [group, place] of places) record({ [`place/${group}`]: place });
    if (places.size === 0) for (const gone of emptiedNodes({ metadata, beats }, [])) change(gone.id, gone);
  }
  return metadata.places.get(asGroupId(1))!.hosts.toSorted();
};
const stateOf = (id: number) => metadata.members.nodes.get(asNodeId(id))!.state;
const problems = () => viewProblems(metadata, new ReportedCopies(beats));
const visits = (hosts: number[], settings: object = {}): void =>
  record({
    'topic/visits': { name: 'visits', partitions: [1], copies: 1, ...settings },
    'place/1': { first: [1], voters: [1], hosts },
  });
const TRIMMED = [logCopyOf(1, 1, { logStartOffset: asOffset(50) })];
const BUILDING = { state: 'building', snapshotOffsets: [] } as const;

beforeEach(() => {
  metadata = new ClusterMetadata();
  beats = new Map();
  lost = new Set();
});

describe('a materializer of a trimmed topic', () => {
  beforeEach(() => {
    join(1, { holds: ['log'], logs: TRIMMED });
    for (const id of [2, 3]) join(id, { holds: ['views'] });
    report(2, { visits: {}, 'sessions@1': {} });
    report(3, { visits: null, 'sessions@2': null });
  });

  test.each([[[2]], [[]]])('with the hosts %j is removed once its successor could restart with every view', (hosts) => {
    visits(hosts);
    wish(2, 'remove');
    const unfinished: Partial<ViewCopy>[] = [
      BUILDING,
      { snapshotOffsets: [] },
      { state: 'archiving', lacks: 'archive' },
      { state: 'halted' },
      { ...BUILDING, lacks: 'source' },
    ];
    for (const copy of unfinished) {
      report(3, { visits: {}, 'sessions@2': copy });
      expect([copy, settle(), stateOf(2)]).toEqual([copy, [2, 3], 'draining']);
    }
    report(2, { visits: {}, 'sessions@1': { state: 'halted' } });
    report(3, { visits: {}, 'sessions@2': { state: 'halted', lacks: 'archive' } });
    expect(settle()).toEqual([2, 3]);
    report(3, { visits: {}, 'sessions@2': { state: 'halted' } });
    expect([settle(), stateOf(2)]).toEqual([[3], 'gone']);
  });

  test('is kept, with advice, while its successor does not run one of its views, or it has not reported them', () => {
    visits([2]);
    wish(2, 'remove');
    expect(problems()).toEqual([]);
    report(3, { visits: {} });
    expect(settle()).toEqual([2, 3]);
    const detail = expect.stringContaining('for view sessions: start node 3 with the same --views');
    expect(problems()).toEqual([{ code: 'move-held', detail }]);
    report(2, {});
    expect(settle()).toEqual([2, 3]);
    report(2, { visits: {} });
    expect([settle(), problems()]).toEqual([[3], []]);
  });

  test('is not kept for a view that it cannot build itself, nor for a map view that the topic lacks', () => {
    visits([2], { view: { kind: 'none' } });
    report(2, { 'sessions@1': { ...BUILDING, lacks: 'source' } });
    report(3, { 'sessions@1': { ...BUILDING, lacks: 'source' } });
    wish(2, 'drain');
    expect(settle()).toEqual([3]);
  });

  test('takes any version of a derived view of events for its successor', () => {
    visits([2]);
    report(2, { visits: {}, '__tideline.per-page.1.0@1': {} });
    report(3, { visits: {}, '__tideline.per-page.2.0@1': {} });
    wish(2, 'drain');
    expect(settle()).toEqual([3]);
  });

  test('is kept until its successor serves a derived view, and the status says what that waits for', () => {
    const reportDerived = (id: number, state: 'ready' | 'building' | 'halted', obstacle = ''): void => {
      const derivedViews = [{ name: 'sums', copies: [{ group: asGroupId(1), state }], obstacle, topics: ['visits'] }];
      beats.set(asNodeId(id), { ...beats.get(asNodeId(id))!, viewNames: ['sums'], derivedViews });
    };
    const heldFor = (obstacle: string) => [
      {
        code: 'move-held',
        detail: expect.stringContaining(`sums, which no other host serves (on node 3, ${obstacle})`),
      },
    ];
    visits([2]);
    report(3, { visits: {}, 'sessions@2': {} });
    reportDerived(2, 'ready');
    reportDerived(3, 'building');
    wish(2, 'remove');
    expect([settle(), problems()]).toEqual([[2, 3], []]);
    reportDerived(3, 'building', 'it waits for rates/0');
    expect([settle(), problems()]).toEqual([[2, 3], heldFor('it waits for rates/0')]);
    reportDerived(3, 'halted', 'it is too large');
    expect([settle(), problems()]).toEqual([[2, 3], heldFor('it is too large')]);
    reportDerived(3, 'ready');
    expect([settle(), stateOf(2)]).toEqual([[3], 'gone']);
  });

  test('is kept until a split has settled', () => {
    visits([2], { isSettling: true });
    report(3, { visits: {}, 'sessions@2': {} });
    wish(2, 'remove');
    expect([settle(), stateOf(2)]).toEqual([[2, 3], 'draining']);
    visits([2, 3]);
    expect([settle(), stateOf(2)]).toEqual([[3], 'gone']);
  });

  test('stays a host when it is lost, so that it keeps its snapshots if it returns', () => {
    visits([2]);
    beats.delete(asNodeId(2));
    change(2, { state: 'away' });
    expect([settle(), problems()]).toMatchObject([[2], [{ code: 'no-host' }]]);
    lost.add(asNodeId(2));
    report(3, { visits: { ...BUILDING, lacks: 'source' } });
    expect(settle()).toEqual([2, 3]);
    change(2, { state: 'gone' });
    expect(settle()).toEqual([3]);
  });

  test('is neither drained nor removed without a successor that has the memory', () => {
    visits([2]);
    report(2, { visits: { bytes: 1000 } });
    beats.set(asNodeId(3), { ...beats.get(asNodeId(3))!, viewBytesMax: 999, memory: { free: 900, size: 900 } });
    expect(() => wish(2, 'remove')).toThrow('the views of visits/0 take');
    change(3, { state: 'gone' });
    beats.delete(asNodeId(3));
    for (const what of ['drain', 'remove'] as const) expect(() => wish(2, what)).toThrow('no other materializer');
  });

  test('gets a second host only if the topic is to have one', () => {
    visits([2]);
    expect(settle()).toEqual([2]);
    visits([2], { copies: 3 });
    expect(settle()).toEqual([2, 3]);
  });
});

describe('a standalone node', () => {
  const awaited = () => handoverOfMove(metadata, new ReportedCopies(beats), metadata.partitions[0])?.missing ?? null;
  const problemsAt = (bytes: number) => {
    report(1, { visits: { bytes } });
    return problems();
  };

  beforeEach(() => {
    const memory = { free: 900, size: 900 };
    join(1, { logs: TRIMMED, memory, viewBytesMax: 1000 });
    for (const id of [2, 3]) join(id, { memory, viewBytesMax: 100 });
    visits([]);
  });

  test.each([
    ['moves', { voters: [1], move: { in: [copyName(asNodeId(2), 1)], out: [1] }, added: 1 }],
    ['is one of three that become one', { voters: [1, 2, 3], move: { in: [], out: [1, 3] } }],
  ])('keeps a replica that %s until another host has its projection', (_what, place) => {
    record({ 'place/1': { first: [1], ...place } });
    report(1, { visits: {}, 'sessions@1': {} });
    for (const id of [2, 3]) report(id, { visits: {} });
    expect([awaited(), problems()]).toMatchObject([{ view: 'sessions', stuck: 'not-run' }, [{ code: 'move-held' }]]);
    report(2, { visits: {}, 'sessions@1': BUILDING });
    expect([awaited(), problems()]).toEqual([{ view: 'sessions', stuck: null }, []]);
    report(2, { visits: {}, 'sessions@1': {} });
    expect(awaited()).toBeNull();
  });

  test('keeps a replica whose successor does not run a view, even if a third host has it', () => {
    join(4, { viewNames: [] });
    record({
      'place/1': { first: [1], voters: [1, 2, 3], added: 1, move: { in: [copyName(asNodeId(4), 1)], out: [1] } },
    });
    for (const id of [1, 2, 3]) {
      beats.set(asNodeId(id), beatOf(id, { viewNames: ['sessions', 'totals'] }));
      report(id, { visits: {}, 'sessions@1': {} });
    }
    report(4, { visits: {} });
    expect(problems()).toEqual([
      { code: 'move-held', detail: expect.stringContaining('start node 4 with the same --views') },
      {
        code: 'views-differ',
        detail: expect.stringContaining('node 4 was started without views that other nodes have: sessions, totals'),
      },
    ]);
  });

  test('is told of replicas that do not fit on the other nodes', () => {
    visits([], { copies: 3 });
    expect(problemsAt(100)).toEqual([]);
    expect(problemsAt(101)).toEqual([{ code: 'move-held', detail: expect.stringContaining('on node 2 or 3') }]);
  });

  test('is warned while a split is still possible, unless its view cannot grow', () => {
    expect(problemsAt(400)).toEqual([]);
    expect(problemsAt(401)).toEqual([{ code: 'topic-large', detail: expect.stringContaining('will soon be') }]);
    expect(problemsAt(501)).toEqual([{ code: 'topic-large', detail: expect.stringContaining('is too large') }]);
    visits([], { compact: true });
    expect(problemsAt(501)).toMatchObject([{ code: 'topic-large' }]);
    visits([], { view: { kind: 'map', maxEntries: 600 } });
    expect(problemsAt(501)).toEqual([]);
  });
});
