import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import type { GroupSummary, PartitionProgress, Topic, View } from '#api';
import { arrowId, graphOf, type Arrow, type Graph, type Lists } from './graph';
import { layoutOf } from './layout';
import { Rates, positionsOf, positionsOfGroups } from './rates';
import { around, partsOf } from './subgraphs';

const topic = (name: string, more: object = {}, ends: readonly (number | null)[] = [10]): Topic =>
  ({
    name,
    view: { kind: 'map' },
    partitions: ends.map((commitOffset, partition) => ({ partition, leader: 1, commitOffset })),
    ...more,
  }) as unknown as Topic;

const view = (name: string, source: string, more: Partial<View> = {}): View => ({
  view: name,
  topic: source,
  kind: name === source ? 'map' : 'projection',
  lag: 0,
  partitions: [{ partition: 0, offset: 10, commitOffset: 10, lag: 0, logTime: 0 }],
  ...more,
});

const source = (kind: 'table' | 'events', name: string, of: string, lag = 0, problem = '') => ({
  kind,
  view: name,
  topic: of,
  lag,
  problem,
  lateEvents: 0,
});
/** The members of a derived view that these tests do not vary. */
const DERIVED = { isPartitioned: false, isWhole: true, waitsFor: '', publishTo: null };
const stream = (to: string, more: object = {}) => ({ to, lookups: [], lag: 0, lateEvents: 0, problem: '', ...more });
const place = (name: string, partition: number, lag: number | null): PartitionProgress => ({
  topic: name,
  partition,
  lag,
  committedOffset: lag === null ? null : 10 - lag,
  endOffset: 10,
  member: null,
});
const group = (name: string, partitions: readonly PartitionProgress[], members = 1): GroupSummary => ({
  group: name,
  state: members > 0 ? 'stable' : 'empty',
  protocol: null,
  members,
  partitions,
});

const graph = (lists: Partial<Lists>): Graph => graphOf({ topics: [], views: [], groups: [], problems: [], ...lists });
const arrowsOf = ({ arrows }: Graph): string[] =>
  arrows.map(({ from, to, label }) => `${from} > ${to}${label ? ` (${label})` : ''}`);
const idsOf = ({ boxes }: Graph): string[] => boxes.map(({ id }) => id);
const boxOf = (one: View, problems: Lists['problems'] = []) => graph({ views: [one], problems }).boxes[0];

const SHOP = {
  topics: [
    ...['orders', 'customers', 'big', 'changes', 'abandoned', 'idle'].map((name) => topic(name)),
    topic('carts', { expiredTo: 'abandoned' }),
  ],
  views: [
    view('orders', 'orders'),
    view('customers', 'customers'),
    view('states', 'orders'),
    view('stream.big', 'orders', { stream: stream('big', { lookups: ['customers'] }) }),
    view('counts', 'orders', {
      derived: { ...DERIVED, sources: [source('events', '__tideline.counts.1.0', 'orders')] },
    }),
    view('named', 'orders', {
      derived: {
        ...DERIVED,
        sources: [source('table', 'states', 'orders', 2), source('table', 'customers', 'customers', 3)],
        publishTo: { topic: 'changes', lag: 4, problem: '' },
      },
    }),
  ],
  groups: [group('abandoned', [place('abandoned', 0, 1), place('abandoned', 1, 2)])],
};

describe('the graph', () => {
  test("has an arrow for each way of the data, and no box for a topic's own view or a hidden one", () => {
    expect(arrowsOf(graph(SHOP))).toEqual([
      'topic abandoned > group abandoned',
      'topic carts > topic abandoned (expiredTo)',
      'topic customers > view named',
      'topic customers > view stream.big (lookup)',
      'topic orders > view counts',
      'topic orders > view states',
      'topic orders > view stream.big',
      'view named > topic changes (publishTo)',
      'view states > view named',
      'view stream.big > topic big',
    ]);
    const others = graph(SHOP).boxes.filter(({ kind }) => kind !== 'topic');
    expect(others.map(({ kind, name, path, lag }) => [kind, name, path.join('/'), lag?.offsets])).toEqual([
      ['consumer group', 'abandoned', 'groups/abandoned', 3],
      ['derived view', 'counts', 'views/counts', 0],
      ['derived view', 'named', 'views/named', 5],
      ['projection', 'states', 'views/states', 0],
      ['stream', 'big', 'views/stream.big', 0],
    ]);
  });

  test('does not depend on the order of the lists', () => {
    expect(graph({ ...SHOP, topics: SHOP.topics.toReversed(), views: SHOP.views.toReversed() })).toEqual(graph(SHOP));
  });

  test('has no arrow to a topic or view that the lists lack', () => {
    const seen = graph({
      topics: [topic('orders')],
      views: SHOP.views.filter(({ view: name }) => name === 'stream.big'),
    });
    expect(idsOf(seen)).toEqual(['topic orders', 'view stream.big']);
    expect(arrowsOf(seen)).toEqual(['topic orders > view stream.big']);
  });

  test('gives no lag of 0 where the lag is unknown', () => {
    const { boxes } = graph({
      topics: [topic('unreported'), topic('viewless', { view: { kind: 'none' } })],
      views: [
        view('a-unhosted', 'x', { partitions: [] }),
        view('b-rejected', 'x', { stream: stream('y', { lag: null }) }),
        view('c-cut-off', 'x', { derived: { ...DERIVED, sources: [source('table', 'x', 'x', 0, 'no host')] } }),
      ],
      groups: [group('new', [place('x', 0, null)]), group('partly', [place('x', 0, 4), place('x', 1, null)])],
    });
    expect(boxes.map(({ lag }) => lag && lag.offsets)).toEqual([null, 4, null, null, null, null, null]);
    expect(boxes[1].lag?.isPartial).toBe(true);
    expect(boxes[3].lag).toBeNull();
  });

  test('gives no exact lag while a partition of the source is silent, or no host reports on it', () => {
    const lagOf = (ends: readonly (number | null)[], lag: number) =>
      graph({ topics: [topic('x', {}, ends)], views: [view('x', 'x', { lag })] }).boxes[0].lag;
    expect(lagOf([null], 0)?.offsets).toBeNull();
    expect(lagOf([10, 10], 0)?.offsets).toBeNull();
    expect(lagOf([10, 10], 3)).toEqual({ offsets: 3, isPartial: true });
  });

  test.each<[string, Partial<View>]>([
    ['rejected', { state: 'rejected', rejection: 'no source' }],
    ['halted', { state: 'halted', halted: [{ partition: 0, offset: 3, reason: 'thrown' }] }],
    ['cannot be built', { restoring: [{ partition: 0, problem: 'no log' }] }],
    ['being built', { restoring: [{ partition: 0, problem: null }] }],
    ['paused', { state: 'building', stream: stream('y', { problem: 'no topic y' }) }],
    ['1 skipped event', { deadLetters: 1 }],
    ['2 skipped events', { deadLetters: 2, derived: { ...DERIVED, sources: [source('events', 'hidden', 'x')] } }],
    ['2 left-out rows', { deadLetters: 2, derived: { ...DERIVED, sources: [source('table', 'x', 'x')] } }],
    ['source interrupted', { derived: { ...DERIVED, sources: [source('table', 'x', 'x', 0, 'no host')] } }],
    ['cannot publish', { derived: { ...DERIVED, sources: [], publishTo: { topic: 'y', lag: 1, problem: 'full' } } }],
  ])('says first that a view is or has: %s', (title, more) => {
    expect(boxOf(view('v', 'x', more)).troubles[0].title).toBe(title);
  });

  test("takes a stall from the cluster's status, for the view that it names", () => {
    const problems = [
      { code: 'view-stalled', detail: 'nodes 1, 2: view totals.a@1, partition 0: it waits for view totals' },
    ];
    expect(boxOf(view('totals.a', 'x'), problems).troubles).toMatchObject([{ is: 'bad', title: 'paused' }]);
    expect(boxOf(view('totals', 'x'), problems).troubles).toEqual([]);
  });

  test("is red for a stream's recent late events and long wait, and not for a handover or a short wait", () => {
    const troublesOf = (more: object, problems: Lists['problems'] = []): string[] =>
      boxOf(view('stream.a', 'x', { stream: stream('y', more) }), problems).troubles.map(
        ({ is, title }) => `${is} ${title}`,
      );
    const waitsFor = { stream: 'stream.b', partition: 1, reason: '', seconds: 3 };
    const lastLate = { partition: 0, offset: 5, key: 'k', countedAt: 1, isRecent: true };
    const long = [{ code: 'view-waiting', detail: 'node 1: view stream.a has waited' }];
    expect(troublesOf({ handover: { from: 1, to: 2 } })).toEqual(['busy handover']);
    expect(troublesOf({ waitsFor })).toEqual(['busy waits for b']);
    expect(troublesOf({ waitsFor: { ...waitsFor, stream: null } }, long)).toEqual(['bad waits for another stream']);
    expect(troublesOf({ lateEvents: 2, lastLate })).toEqual(['bad 2 late events']);
    expect(troublesOf({ lateEvents: 2, lastLate, lateTo: 'late' })).toEqual([]);
    expect(troublesOf({ lateEvents: 2, lastLate: { ...lastLate, isRecent: false } })).toEqual([]);
  });

  test("takes a function's mistake and a difference between nodes from there too", () => {
    const problems = [
      { code: 'view-mistake', detail: 'node 1: view totals: field at of the state is a Date' },
      { code: 'view-differs', detail: 'nodes 1, 2: view totals differs between nodes' },
    ];
    const { troubles } = boxOf(view('totals', 'x'), problems);
    expect(troubles.map(({ title }) => title)).toEqual(['differs between nodes', 'mistake in its code']);
  });

  test('names a silent topic, and a group without members, which is bad only while records wait', () => {
    const groups = [group('done', [place('x', 0, 0)], 0), group('stopped', [place('x', 0, 2)], 0)];
    const { boxes } = graph({ topics: [topic('x', {}, [1, null])], groups });
    expect(boxes.map(({ troubles: [{ is, title }] }) => `${is} ${title}`)).toEqual([
      'busy no members',
      'bad no members',
      'bad no answer',
    ]);
  });

  test('names a group with members that does not move, and the likely cause', () => {
    const groups = [group('mailer', [place('x', 0, 2)], 1)];
    expect(graph({ groups }).boxes[0].troubles).toEqual([]);
    const stalled = { ...place('x', 0, 2), stuckSince: '2026-03-01T09:00:00Z' };
    const failure = { offset: 4, attempts: 2, stopped: true, lastAttemptAt: stalled.stuckSince, error: 'no address' };
    expect(graph({ groups: [group('mailer', [stalled], 1)] }).boxes[0].troubles).toEqual([
      { is: 'bad', title: 'stuck', detail: expect.stringContaining('commits nothing in x') },
    ]);
    expect(graph({ groups: [group('mailer', [{ ...stalled, failure }], 0)] }).boxes[0].troubles).toEqual([
      { is: 'bad', title: 'stuck', detail: '2 attempts at x, partition 0, offset 4: no address' },
    ]);
  });

  test('falls into connected parts, and can be narrowed to what flows through a name', () => {
    const { parts, alone } = partsOf(graph(SHOP));
    expect(parts.map(({ boxes }) => boxes.length)).toEqual([8, 3]);
    expect(idsOf(alone)).toEqual(['topic idle']);
    expect(idsOf(around(graph(SHOP), ' STATES'))).toEqual([
      'topic changes',
      'topic orders',
      'view named',
      'view states',
    ]);
    expect(partsOf(graph({}))).toEqual({ parts: [], alone: { boxes: [], arrows: [] } });
  });
});

test('a relation joins two topics once, and a filter follows it only from the topic that it has found', () => {
  const child = (name: string, ...parents: (string | null)[]): View => {
    const belongsTo = parents.map((parent, i) => ({ field: `f${i}`, topic: parent, onDelete: 'delete' as const }));
    return view(name, name, { constraints: { unique: [], belongsTo, referencedBy: [] } });
  };
  const related = graph({
    topics: ['users', 'issues', 'comments'].map((name) => topic(name)),
    views: [child('issues', 'users', null, 'users'), child('comments', 'issues'), view('open', 'issues')],
  });
  expect(related.arrows.map(({ fields }) => fields)).toEqual([['f0'], undefined, ['f0', 'f2']]);
  expect(arrowsOf(around(related, 'users'))).toEqual(['topic users > topic issues (belongsTo)']);
});

test('fields with different kinds of onDelete have their own lines, unless PostgreSQL decides', () => {
  const kinds = ['refuse', 'null', 'refuse'] as const;
  const belongsTo = kinds.map((onDelete, i) => ({ field: `f${i}`, topic: 'users', onDelete }));
  const linesOf = (more: object) =>
    graph({
      topics: [topic('users'), topic('issues')],
      views: [view('issues', 'issues', { constraints: { unique: [], belongsTo, referencedBy: [], ...more } })],
    }).arrows.map(({ onDelete, fields }) => `${onDelete}: ${fields?.join()}`);
  expect(linesOf({}).sort()).toEqual(['null: f1', 'refuse: f0,f2']);
  expect(linesOf({ isFollowed: true })).toEqual(['undefined: f0,f1,f2']);
});

test('the layout places any graph without overlap, also with circles, parallel arrows and odd names', async () => {
  const NAMES = ['__proto__', 'constructor', '\u0001', '', '1', 'a', 'b', 'c', 'd', 'e'];
  const size = { width: 172, height: 70 };
  const name = fc.constantFrom(...NAMES);
  const arrow = fc.record<Arrow>({ from: name, to: name, label: fc.constantFrom(null, 'lookup', 'publishTo') });
  await fc.assert(
    fc.property(
      fc.uniqueArray(arrow, { selector: arrowId, maxLength: 20, size: 'max' }),
      fc.nat(3000),
      (arrows, room) => {
        const boxes = NAMES.map((id) => ({ id, kind: 'topic' as const, name: id, path: [], lag: null, troubles: [] }));
        const { width, height, boxWidth, corners, lines } = layoutOf({ boxes, arrows }, size, {
          width: room,
          isShared: false,
        });
        const places = [...corners.values()];
        expect(places).toHaveLength(NAMES.length);
        const isInside = ({ x, y }: { x: number; y: number }): boolean =>
          x >= 0 && y >= 0 && x + boxWidth <= width && y + size.height <= height;
        expect(places.filter((corner) => !isInside(corner))).toEqual([]);
        const overlaps = places.filter((a) =>
          places.some((b) => a !== b && Math.abs(a.x - b.x) < boxWidth && Math.abs(a.y - b.y) < size.height),
        );
        expect(overlaps).toEqual([]);
        for (const each of arrows) expect(lines.get(arrowId(each))!.path).toMatch(/^M[-\d.,C ]+$/);
      },
    ),
    { numRuns: 25 },
  );
});

describe('a rate', () => {
  /** Returns the rate after each poll of a topic, given as its time and the ends of its partitions. */
  const ratesAfter = (...polls: readonly (readonly [number, ...(number | null)[]])[]): (number | null)[] => {
    const rates = new Rates();
    return polls.map(([seconds, ...ends]) => {
      rates.add(positionsOf([topic('t', {}, ends)], []), seconds * 1000);
      return rates.of('topic t');
    });
  };

  test('is unknown at first, and then the growth of the last ten seconds', () => {
    expect(ratesAfter([0, 0], [0.1, 1], [2, 20], [10, 20], [20, 20])).toEqual([null, null, 10, 2, 0]);
  });

  test('is unknown after a silent partition, a split, a topic that was made anew, or a long pause', () => {
    expect(ratesAfter([0, 5, 5], [2, 5, null], [4, 900, 5], [6, 902, 5])).toEqual([null, null, null, 1]);
    expect(ratesAfter([0, 500], [2, 500, 500])).toEqual([null, null]);
    expect(ratesAfter([0, 500], [2, 1])).toEqual([null, null]);
    expect(ratesAfter([0, 1], [600, 900])).toEqual([null, null]);
  });

  test('of a view or a group is what it gets through, not what its source gets', () => {
    const rates = new Rates();
    for (const [atMs, end, lag] of [
      [0, 100, 0],
      [2000, 200, 80],
    ]) {
      const partitions = [{ partition: 0, offset: end, commitOffset: end, lag: 0, logTime: 0 }];
      const views = [
        view('derived', 't', { derived: { ...DERIVED, sources: [source('table', 't', 't', lag)] } }),
        view('stream.s', 't', { partitions, stream: stream('u', { lag }) }),
      ];
      const groups = [group('g', [{ ...place('t', 0, lag), committedOffset: end - lag }, place('t', 1, null)])];
      rates.add(new Map([...positionsOf([topic('t', {}, [end])], views), ...positionsOfGroups(groups)]), atMs);
    }
    expect(['topic t', 'view derived', 'view stream.s', 'group g'].map((id) => rates.of(id))).toEqual([50, 10, 10, 10]);
  });
});

describe('a source', () => {
  const followed = {
    kind: 'table',
    origin: 'orders',
    state: 'following',
    rowsCopied: 0,
    rowsEstimate: null,
    hasGap: false,
  };
  const bound = (name: string, more: object = {}): Topic =>
    topic(name, { intake: 'postgres', followed: { ...followed, ...more } });
  const titlesOf = ({ boxes }: Graph): Record<string, string[]> =>
    Object.fromEntries(
      boxes.map(({ name, troubles }) => [name, troubles.map(({ title, detail }) => `${title}: ${detail}`)]),
    );

  test('comes before its topics, also for a user who may not see the cluster', () => {
    const drawn = graph({ topics: [bound('orders'), bound('users'), topic('carts')] });
    expect(arrowsOf(drawn)).toEqual(['source postgres > topic orders', 'source postgres > topic users']);
    expect(drawn.boxes[0]).toMatchObject({ kind: 'source', name: 'PostgreSQL', troubles: [] });
  });

  test('shows the progress of a copy, and no percentage once the copy has passed its estimate', () => {
    const copying = (rowsCopied: number): string[] =>
      titlesOf(graph({ topics: [bound('orders', { state: 'copying', rowsCopied, rowsEstimate: 4000 })] }))[
        'PostgreSQL'
      ];
    expect(copying(1000)).toEqual(['copying, 25 %: orders: 1,000 of about 4,000 rows']);
    expect(copying(5000)).toEqual(['copying: orders: 5,000 rows']);
  });

  test('has its own problems, and each topic has those that name it', () => {
    const topics = [bound('orders', { state: 'stopped' }), bound('mails', { hasGap: true }), topic('rows')];
    const problems = [
      { code: 'slot-unbounded', detail: 'no limit' },
      { code: 'intake-stopped', detail: 'node 1: topic orders: no key' },
      { code: 'intake-gap', detail: 'node 1: topic mails may lack events' },
      { code: 'outlet-stopped', detail: 'node 1: topic rows: refused' },
    ];
    expect(titlesOf(graph({ topics, problems }))).toEqual({
      PostgreSQL: ['slot has no limit: no limit'],
      orders: ['not followed: node 1: topic orders: no key'],
      mails: ['gap: node 1: topic mails may lack events'],
      rows: ['outlet stopped: node 1: topic rows: refused'],
    });
  });
});

test('an outlet comes after its topic, with its lag and the reason of its stop', () => {
  const drawn = graph({
    topics: [topic('rows')],
    outlets: [{ topic: 'rows', sink: 'postgres', target: 'reports.revenue', state: 'stopped', lagMs: 3000 }],
    problems: [{ code: 'outlet-stopped', detail: 'node 1: topic rows: refused' }],
  });
  expect(arrowsOf(drawn)).toEqual(['topic rows > outlet rows']);
  const troubles = [{ title: 'stopped', detail: 'node 1: topic rows: refused' }];
  expect(drawn.boxes[0]).toMatchObject({ kind: 'outlet', name: 'reports.revenue', lagMs: 3000, troubles });
});
