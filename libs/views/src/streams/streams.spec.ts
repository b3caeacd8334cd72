import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { avg, count, countDistinct, events, expiring, max, sum, table, testViews, top, topic } from '../index.js';
import type { Events, Table, TestViews, ViewDeclaration } from '../index.js';

interface Click {
  readonly user: string;
  readonly n: number;
}
const clicks = events<Click>('clicks');
const named = { name: 'out', version: 1 };

/** Runs a chain as a stream, and returns the keys and values that it has sent. */
const run = <Value>(chain: Events<Value>, steps: (views: TestViews) => void) => {
  const stream = chain.to('out', named);
  const views = testViews([stream]);
  steps(views);
  const sent = views.records(stream).map(({ key, value }) => [key, value]);
  return { sent, dead: views.deadLetters(stream), states: views.states(stream) };
};

/** Appends a click of this user at each of these times, which are both its log time and its `n`. */
const clickAt =
  (...times: number[]) =>
  (views: TestViews, user = 'ann'): void => {
    for (const n of times) views.append('clicks', { key: user, value: { user, n }, logTime: n });
  };

describe('a stream without states', () => {
  test('filters, multiplies and rekeys events, and keeps their types, times and unchanged bytes', () => {
    const stream = events<{ tags: string[]; id: string }>('posts')
      .filter(({ tags }) => tags.length > 0)
      .flatMap((post) => post.tags.map((tag) => ({ tag, id: post.id })))
      .keyBy(({ tag }) => tag)
      .to('tags', named);
    const copy = events('posts').to('copy', { name: 'copy', version: 1 });
    const views = testViews([stream, copy]);
    views.append('posts', {
      type: 'posted',
      value: Buffer.from('{"tags":["a","b"],"id":9007199254740993}'),
      timestamp: 7,
    });
    views.append('posts', { value: { tags: [] } });
    views.delete('posts', 'gone');
    expect(views.records(stream)).toEqual(
      ['a', 'b'].map((tag) => ({ key: tag, type: 'posted', timestamp: 7, value: { tag, id: '9007199254740993' } })),
    );
    expect(views.records(copy)).toHaveLength(2);
  });

  test('sends nothing for an event that throws after its first item, and lists it', () => {
    const chain = clicks.flatMap(({ n }) => [1, n]).map((n) => (n === 2 ? (undefined as never) : n));
    expect(run(chain, clickAt(2, 3))).toMatchObject({
      sent: [
        ['ann', 1],
        ['ann', 3],
      ],
      dead: [{ key: 'ann', error: 'TypeError: map returned undefined' }],
    });
  });

  test.each<[Events<unknown>, string]>([
    [clicks.keyBy(() => ''), 'the key of keyBy is empty'],
    [clicks.keyBy(() => null as never), 'the key of keyBy is a text, a number or bytes, not null'],
    [clicks.keyBy(() => 'k'.repeat(5000)), 'more than 4096 bytes'],
    [clicks.map(() => ({ n: Number.NaN })), 'has the number NaN'],
    [clicks.map(() => Promise.resolve(1)), 'map returned a promise'],
    [clicks.flatMap(() => Array.from({ length: 10_001 }, () => 1)), 'more than 10000 records'],
    [clicks.flatMap(() => Array.from({ length: 9 }, () => 'v'.repeat(1e6))), 'more than 8388608 bytes'],
  ])('lists an event whose records cannot be sent (%#)', (chain, error) => {
    expect(run(chain, clickAt(1))).toMatchObject({ sent: [], dead: [{ error: expect.stringContaining(error) }] });
  });

  test('feeds a derived view, which registers the streams before it', () => {
    const view = clicks
      .keyBy(({ n }) => n % 2)
      .to('by-parity', named)
      .flatMap((click) => [click, click])
      .groupBy((_, { key }) => ({ key }))
      .aggregate({ n: sum(({ n }) => n) })
      .view({ name: 'sums', version: 1 });
    const views = testViews([view]);
    clickAt(1, 2, 3)(views);
    expect(views.rows(view)).toEqual({ 0: { key: '0', n: 4 }, 1: { key: '1', n: 8 } });
  });
});

describe('a declared target', () => {
  const amounts = topic('amounts', { value: z.object({ n: z.number().max(5) }) });
  const signals = topic('signals', { events: { low: z.number(), high: z.string() } });

  test('takes only values of its schema, at compile time and at run time', () => {
    // @ts-expect-error The values are texts.
    clicks.map(({ user }) => ({ n: user })).to(amounts, named);
    // @ts-expect-error The events of this type are texts.
    clicks.map(({ n }) => n).to(signals, { ...named, type: 'high' });
    const stream = clicks.map(({ n }) => (n === 1 ? null : { n })).to(amounts, named);
    const low = clicks.map(({ n }) => n).to(signals, { name: 'low', version: 1, type: 'low' });
    const views = testViews([stream, low]);
    clickAt(1, 2, 6)(views);
    expect(views.records(stream).map(({ value }) => value?.n)).toEqual([undefined, 2]);
    expect(views.deadLetters(stream)).toMatchObject([
      { error: expect.stringContaining('topic amounts, key "ann", field n') },
    ]);
    expect(views.records(low)).toMatchObject([1, 2, 6].map((value) => ({ type: 'low', value })));
  });
});

describe('a fold', () => {
  test('runs its timer before a later event of the key, and may set it again', () => {
    const chain = clicks.fold<number, string>({
      initial: 0,
      on: (seen, _click, { emit }) => (emit(`click ${seen + 1}`), expiring(seen + 1, 100)),
      expired: (seen, { emit, logTime }) => {
        emit(`idle at ${logTime}`);
        return seen > 1 ? expiring(seen - 1, 10) : null;
      },
    });
    const { sent, states } = run(chain, clickAt(0, 50, 500));
    expect(sent.map(([, value]) => value)).toEqual(['click 1', 'click 2', 'idle at 150', 'idle at 160', 'click 1']);
    expect(states).toEqual({ ann: 1 });
  });

  test('keeps its state and sends nothing if a handler throws after emit, and lists a timer that throws', () => {
    const chain = clicks.fold<number, number>({
      initial: 0,
      ttlMs: 10,
      on: (total, { n }, { emit }) => {
        emit(total);
        if (n === 2) throw new Error('two');
        return total + n;
      },
      expired: (total, { emit }) => {
        emit(-total);
        throw new Error('timer');
      },
    });
    const { sent, dead, states } = run(chain, (views) => (clickAt(1, 2, 3)(views), views.advance(10)));
    expect([sent.map(([, value]) => value), dead.map(({ error }) => error), states]).toEqual([
      [0, 1],
      ['Error: two', 'Error: timer'],
      {},
    ]);
  });

  test('gives each value of flatMap the state that the one before has left', () => {
    const chain = clicks
      .flatMap(({ n }) => [n, n])
      .fold({ initial: 0, on: (total, n, { emit }) => (emit(total + n), total + n) });
    expect(run(chain, clickAt(1, 5)).sent.map(([, value]) => value)).toEqual([1, 2, 7, 12]);
  });
});

describe('the folds with names', () => {
  const values = (result: ReturnType<typeof run>): unknown[] => result.sent.map(([, value]) => value);
  const ofTimes =
    (...times: number[]) =>
    (views: TestViews): void => {
      for (const n of times) views.append('clicks', { key: 'ann', value: { user: 'ann', n }, timestamp: n });
    };

  test('deduplicate passes an event again once its time is over, by key or by id', () => {
    const ns = (chain: Events<Click>) =>
      values(
        run(
          chain.map(({ n }) => n),
          clickAt(0, 1, 2, 99, 100, 101, 102),
        ),
      );
    expect(ns(clicks.deduplicate(100))).toEqual([0, 100]);
    expect(ns(clicks.deduplicate(100, ({ n }) => n % 2))).toEqual([0, 1, 100, 101]);
  });

  test('sessions end by a later event or by silence, and an event between two makes them one', () => {
    const columns = {
      clicks: count(),
      mean: avg(({ n }: Click) => (n > 0 ? n : null)),
      ns: countDistinct(({ n }: Click) => n),
      best: top(1, ({ n }: Click) => n),
    };
    const result = run(clicks.sessions(10, columns, { graceMs: 20 }), (views) => {
      ofTimes(0, 16, 8, 8, 100, 3, 40)(views);
      views.advance(29);
      ofTimes(105)(views);
      views.advance(30);
    });
    expect(values(result)).toMatchObject([
      { key: 'ann', start: 0, end: 16, clicks: 4, mean: 32 / 3, ns: 3, best: [{ n: 16 }] },
      // The late event at 3 lies within the session that was sent.
      { start: 40, end: 40, clicks: 1 },
      { start: 100, end: 105, clicks: 2 },
    ]);
    expect(result.states).toEqual({});
  });

  test('finalWindows sends each window once, and drops what comes after it', () => {
    const chain = clicks.finalWindows(
      { sizeMs: 20, everyMs: 10, graceMs: 5, keepMs: 1000 },
      { clicks: count(), last: max(({ n }) => n) },
    );
    const result = run(
      chain.map(({ windowStart, clicks: n, last }) => [Date.parse(windowStart), n, last]),
      (views) => {
        ofTimes(15, 24, 19, 25, 18)(views);
        views.advance(100);
        ofTimes(26)(views);
        views.advance(1000);
      },
    );
    expect(values(result)).toEqual([
      [0, 2, 19],
      [10, 5, 25],
      [20, 2, 25],
    ]);
    expect(result.states).toEqual({});
  });

  test('joinWithin pairs events of two topics in either order, and reports a left one without a partner', () => {
    const side = (type: string) =>
      events<{ id: string }>(type)
        .keyBy(({ id }) => id)
        .to('both', { name: type, version: 1, type });
    const paid = side('orders')
      .joinWithin(side('payments'), 100, ({ id }) => `${id} paid`, {
        graceMs: 0,
        unmatched: ({ id }) => `${id} unpaid`,
      })
      .to('out', named);
    const views = testViews([paid]);
    const append = (to: string, id: string, logTime: number): void => views.append(to, { value: { id }, logTime });
    append('orders', 'a', 0);
    append('payments', 'b', 10);
    append('orders', 'c', 20);
    append('orders', 'b', 30);
    append('payments', 'a', 100);
    append('payments', 'c', 121);
    views.advance(1000);
    expect([views.records(paid).map(({ value }) => value), views.states(paid)]).toEqual([
      ['b paid', 'a paid', 'c unpaid'],
      {},
    ]);
  });
});

describe('a lookup', () => {
  const users = table<{ name: string; isHidden?: boolean }>('users');

  test('has the row of its moment, also of a derived view, and harms one event if it throws', () => {
    const lengths = users.map(({ name }) => name.length).view({ name: 'lengths', version: 1 });
    const chain = clicks
      .lookup(
        users.filter(({ isHidden }) => !isHidden),
        ({ user }) => user,
        ({ user, n }, row) => ({ user, n, name: row?.name }),
      )
      .filter(({ n }) => n !== 3)
      .lookup(
        lengths,
        ({ user, n }) => (n === 4 ? null : user),
        ({ name }, length) => `${name!.toUpperCase()} ${length}`,
      );
    const { sent, dead } = run(chain, (views) => {
      clickAt(1)(views);
      views.put('users', 'ann', { name: 'Ann' });
      clickAt(2, 3, 4)(views);
      views.put('users', 'ann', { name: 'Annie', isHidden: true });
      clickAt(5)(views);
    });
    expect([sent.map(([, value]) => value), dead.length]).toEqual([['ANN 3', 'ANN null'], 2]);
  });

  const stream = (name: string) => ({ name, version: 1 });
  const rekeyed = clicks.keyBy(({ user }) => user).to('by-user', stream('by-user'));
  const counted = rekeyed
    .fold<number, number>({ initial: 0, on: (seen, _, { emit }) => (emit(seen + 1), seen + 1) })
    .to('counts', stream('counted'));
  const perUser = clicks.groupBy(({ user }) => ({ user })).aggregate({ n: count() });
  const nOf = (rows: Table<{ n: number }>) => rows.map(({ n }) => n);

  test.each<[string, Table<number>, ViewDeclaration[]]>([
    ['a stream', nOf(table('by-user')), [rekeyed]],
    ['a fold behind a stream', table('counts'), [counted]],
    ["a fold's states", table('stream.counted'), [counted]],
    ['a derived view behind a fold', table<number>('counts').view(stream('viewed')), [counted]],
    ['publishTo', nOf(table('published')), [perUser.view({ ...stream('per-user'), publishTo: 'published' })]],
    [
      'another lookup',
      table('copied'),
      [
        clicks
          .keyBy(({ user }) => user)
          .lookup(
            table<number>('counts'),
            ({ user }) => user,
            (_, row) => row,
          )
          .to('copied', stream('copied')),
        counted,
      ],
    ],
  ])('has the row that its own event gives through %s, as on a node', (_, rows, writers) => {
    const found = clicks
      .lookup(
        rows,
        ({ user }) => user,
        (_click, row) => ({ row }),
      )
      .to('found', stream('found'));
    const later = found.deduplicate(1000, ({ row }) => String(row)).to('out', stream('later'));
    const views = testViews([later, ...writers]);
    clickAt(1, 2)(views);
    views.advance(60_000);
    clickAt(3)(views);
    expect(views.records(later).map(({ value }) => value!.row)).toEqual([1, 2, 3]);
  });

  test('in the table that it writes has the rows of earlier events', () => {
    const totals = clicks
      .keyBy(({ user }) => user)
      .lookup(
        table<number>('totals'),
        ({ user }) => user,
        ({ n }, total) => n + (total ?? 0),
      )
      .to('totals', stream('totals'));
    const views = testViews([totals]);
    clickAt(1, 2, 3)(views);
    expect(views.records(totals).map(({ value }) => value)).toEqual([1, 3, 6]);
  });

  test('behind publishTo misses a row that the view has lost', () => {
    const shown = users.filter(({ isHidden }) => !isHidden).view({ ...stream('shown'), publishTo: 'shown-users' });
    const found = clicks
      .lookup(
        table('shown-users'),
        ({ user }) => user,
        (_, row) => ({ row }),
      )
      .to('out', stream('found'));
    const views = testViews([shown, found]);
    for (const isHidden of [false, true]) {
      views.put('users', 'ann', { name: 'Ann', isHidden });
      clickAt(1)(views);
    }
    expect(views.records(found).map(({ value }) => value!.row)).toEqual([{ name: 'Ann', isHidden: false }, null]);
  });
});

test.each<[() => unknown, string]>([
  [
    () =>
      clicks
        .keyBy(() => 1)
        .deduplicate(1)
        .to('a', named),
    'stream out: deduplicate cannot follow keyBy',
  ],
  [() => clicks.deduplicate(1).sessions(1, {}).to('a', named), 'sessions cannot follow deduplicate'],
  [
    () =>
      clicks
        .lookup(
          table('t'),
          () => 1,
          () => 1,
        )
        .keyBy(() => 1)
        .to('a', named),
    'keyBy cannot follow lookup',
  ],
  [
    () =>
      clicks
        .lookup(
          clicks as never,
          () => 1,
          () => 1,
        )
        .to('a', named),
    'lookup takes a table',
  ],
  [
    () =>
      clicks
        .lookup(
          table('t').aggregate({}),
          () => 1,
          () => 1,
        )
        .to('a', named),
    'make it a view first',
  ],
  [() => clicks.joinWithin(events('other'), 1, () => 1).to('a', named), 'joins the events of one topic'],
  [() => clicks.sessions(0, {}).to('a', named), 'sessions takes a whole number of ms'],
  [() => clicks.finalWindows(undefined as never, {}).to('a', named), 'window takes an object'],
  [() => clicks.fold({ on: () => 1 } as never).to('a', named), 'initial is the state of a new key'],
  [() => clicks.map((async () => 1) as never).to('a', named), 'neither async nor generators'],
  [() => clicks.to('a', { ...named, version: 0 }), 'version is a whole number'],
  [() => clicks.to('a', { ...named, tyep: 'x' } as never), 'there is no option tyep'],
  [() => clicks.to('a', undefined as never), 'a stream needs a name'],
  [() => clicks.to('__groups', named), 'to takes a declared topic or the name of one'],
  [
    () =>
      clicks
        .keyBy(() => 1)
        .aggregate({})
        .view(named),
    'keyBy is a call of streams',
  ],
  [() => testViews([clicks.to('a', named).to('clicks', { name: 'back', version: 1 })]), 'it would read what it sends'],
  [() => testViews([clicks.to('a', named), clicks.to('b', named)]), 'two streams have this name and version 1'],
  [
    () =>
      testViews([
        clicks
          .lookup(
            events('a').aggregate({}).view({ name: 'v', version: 1 }),
            () => 'all',
            () => 1,
          )
          .to('a', named),
      ]),
    'it would read what it sends to a',
  ],
  [
    () => testViews([clicks.to('a', named), table('t').view({ name: 'v', version: 1, publishTo: 'a' })]),
    'stream out: view v publishes to a',
  ],
])('a wrong stream is refused with the reason (%#)', (make, reason) => {
  expect(make).toThrow(reason);
});
