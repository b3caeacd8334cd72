import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { count, events, testViews, topic } from '../index.js';
import type { Events, TestViews } from '../index.js';

const [SECOND, MINUTE, HOUR, DAY] = [1000, 60_000, 3_600_000, 86_400_000];
const NOW = Date.UTC(2026, 0, 10);
const LAST_WEEK = NOW - 7 * DAY;
const readings = events<{ at: number }>('readings');
const n = { n: count() };

/** Runs a chain over readings of one device, with these timestamps. A function among them is called instead. */
const run = <Value>(chain: Events<Value>, ...steps: (number | ((views: TestViews) => void))[]) => {
  const stream = chain.to('out', { name: 'out', version: 1 });
  const views = testViews([stream], { now: NOW });
  for (const step of steps)
    if (typeof step === 'number') views.append('readings', { key: 'd', value: { at: step }, timestamp: step });
    else step(views);
  const values = views.records(stream).map(({ value }) => value as any);
  return { values, note: (views as any).streamOf(stream).projection.note };
};
const after = (ms: number) => (views: TestViews) => views.advance(ms);
const silences = (source: Events<{ at: number }>, ttlMs: number) =>
  source.fold<number, number>({ initial: 0, ttlMs, on: (_, { at }) => at, expired: (at, { emit }) => emit(at) });
const rekeyed = readings.keyBy(() => 'all').to('all', { name: 'all', version: 1 });

describe.each([
  ['a first topic', readings],
  ['a topic of a stream', rekeyed],
])('in %s', (_, source) => {
  const old = [0, 2 * HOUR, 2 * HOUR + MINUTE, 5 * HOUR].map((ms) => LAST_WEEK + ms);

  test('old events are deduplicated by their timestamps', () => {
    expect(run(source.deduplicate(HOUR), ...old).values.map(({ at }) => at)).toEqual([old[0], old[1], old[3]]);
  });

  test('timers run between old events, and the last one once the history has been quiet for ten seconds', () => {
    const chain = silences(source, 5 * MINUTE);
    expect(run(chain, ...old, after(9 * SECOND)).values).toEqual([old[0], old[2]]);
    expect(run(chain, ...old, after(10 * SECOND)).values).toEqual([old[0], old[2], old[3]]);
  });

  test('an event keeps its log time, and also has the stream time', () => {
    const chain = source.fold<null, number[]>({
      initial: null,
      on: (_state, _value, { logTime, streamTime, emit }) => void emit([logTime, streamTime]),
    });
    expect(run(chain, LAST_WEEK).values).toEqual([[NOW, LAST_WEEK]]);
  });

  test.each([
    ['a year', 365 * DAY, [3, 1], 1],
    ['an hour', HOUR, [3, 1], 1],
    ['two minutes', 2 * MINUTE, [2, 1, 1], 0],
  ])('a timestamp that is %s ahead spoils no later event of its key', (_name, aheadMs, counts, late) => {
    const chain = source.finalWindows({ sizeMs: MINUTE }, n);
    const steps = [NOW, NOW + aheadMs, after(SECOND), NOW + SECOND, after(MINUTE), NOW + MINUTE + SECOND, after(HOUR)];
    const { values, note } = run(chain, ...steps);
    expect([values.map((window) => window.n), note.lateEvents]).toEqual([counts, late]);
  });

  test('windows by log time count every old event', () => {
    const chain = source.finalWindows({ sizeMs: 10 * SECOND, at: (_value, { logTime }) => logTime }, n);
    expect(run(chain, ...old, after(MINUTE))).toMatchObject({ values: [{ n: 4 }], note: { lateEvents: 0 } });
  });

  test('a device with the clock of next year does not end an import that goes on for long', () => {
    const imported = Array.from({ length: 30 }, (_, i) => [LAST_WEEK + i * MINUTE, after(SECOND)]).flat();
    const steps = imported.toSpliced(4, 0, NOW + 365 * DAY, after(SECOND));
    const { values, note } = run(source.sessions(2 * MINUTE, n), ...steps, after(HOUR));
    expect([values.map((session) => session.n), note.lateEvents]).toEqual([[31], 1]);
  });

  test('a timestamp of next year does not end a history', () => {
    const { values } = run(source.sessions(HOUR, n), old[1], NOW + 365 * DAY, old[2], old[3], after(MINUTE));
    expect(values.map(({ start, n: events }) => [start, events])).toEqual([
      [old[1], 3],
      [old[3], 1],
    ]);
  });

  test.each([
    ['after other events', [NOW, NOW + 365 * DAY, NOW + 1]],
    ['as the first event', [NOW + 365 * DAY, NOW, NOW + 1]],
  ])('a result of `at` from next year stays in its own window, %s', (_name, times) => {
    const { values, note } = run(source.finalWindows({ sizeMs: MINUTE, at: ({ at }) => at }, n), ...times, after(HOUR));
    expect([values.map((window) => window.n), note.lateEvents]).toEqual([[2], 0]);
  });

  test('a device whose clock is behind keeps its visit, while the stream is live', () => {
    const behind = [0, 1, 2].flatMap((i) => [NOW - 30 * SECOND + i * 5 * SECOND, after(5 * SECOND)]);
    const live = (views: TestViews) => views.append('readings', { key: 'other', value: { at: NOW } });
    const chain = source.filter(({ at }) => at !== NOW).sessions(10 * SECOND, n);
    expect(run(chain, live, ...behind, after(MINUTE)).values).toMatchObject([{ n: 3 }]);
  });

  test.each<[string, Events<unknown>, number]>([
    ['finalWindows', source.finalWindows({ sizeMs: SECOND }, n), 1],
    ['sessions', source.sessions(SECOND, n), 1],
    ['deduplicate', source.deduplicate(SECOND), 2],
    [
      'joinWithin',
      source.joinWithin(
        source.filter(() => false),
        SECOND,
        () => 0,
        { unmatched: () => 1 },
      ),
      2,
    ],
    ['a fold with ttlMs', silences(source, SECOND), 2],
  ])('%s counts a late event, and notes it as an example', (_name, chain, records) => {
    const { values, note } = run(chain, NOW, after(MINUTE), NOW, after(MINUTE));
    expect(values).toHaveLength(records);
    expect(note).toMatchObject({
      lateEvents: 1,
      lastLate: { key: source === rekeyed ? 'all' : 'd', logTime: NOW + MINUTE },
    });
  });

  const isFirst = ({ at }: { at: number }) => at === NOW;
  test.each<[string, Events<unknown>]>([
    [
      'a join whose partner has left',
      source.filter((each) => !isFirst(each)).joinWithin(source.filter(isFirst), 10 * SECOND, () => 0),
    ],
    ['deduplicate, which has forgotten the first event', source.deduplicate(10 * SECOND)],
    ['a fold whose timer has run', silences(source, 10 * SECOND)],
  ])('an event that is five seconds behind is late for %s', (_name, chain) => {
    expect(run(chain, NOW, after(14 * SECOND), NOW + 9 * SECOND).note.lateEvents).toBe(1);
  });

  test('a fold without lifetimes counts a delayed event only if another one has overtaken it', () => {
    const chain = source.fold({ initial: 0, on: (_, { at }) => at });
    expect(run(chain, NOW, after(MINUTE), NOW + 1).note.lateEvents).toBe(0);
    expect(run(chain, NOW, after(MINUTE), NOW + MINUTE, NOW + 1).note.lateEvents).toBe(1);
  });

  test.each<[string, Events<unknown>, Parameters<typeof run>[1][], number]>([
    [
      'a daily window that is forgotten',
      source.finalWindows({ sizeMs: DAY }, n),
      [after(26 * HOUR), NOW + 23 * HOUR],
      1,
    ],
    [
      'each of two forgotten windows',
      source.finalWindows({ sizeMs: MINUTE }, n),
      [after(3 * HOUR), NOW, NOW + MINUTE],
      2,
    ],
    ['a session that is forgotten', source.sessions(30 * MINUTE, n), [after(100 * MINUTE), NOW + 20 * MINUTE], 1],
    [
      'the gap before a sent session',
      source.sessions(MINUTE, n),
      [after(5 * MINUTE), NOW - 90 * SECOND, NOW - 40 * SECOND],
      1,
    ],
  ])('an event for %s is late', (_name, chain, steps, late) => {
    expect(run(chain, NOW, ...steps).note.lateEvents).toBe(late);
  });

  test('a delayed repeat is dropped, and is not late', () => {
    expect(run(source.deduplicate(HOUR), NOW, after(MINUTE), NOW)).toMatchObject({
      values: [{ at: NOW }],
      note: { lateEvents: 0 },
    });
  });

  test('the sessions of a producer that is steadily behind are right, and have no late event', () => {
    const steps = [MINUTE, MINUTE + 1, 2 * MINUTE].map((ms) => NOW + ms);
    const { values, note } = run(source.sessions(SECOND, n), NOW, after(6 * MINUTE), ...steps, after(MINUTE));
    expect([values.map((session) => session.n), note.lateEvents]).toEqual([[1, 2, 1], 0]);
  });
});

const delayed = events(topic('readings', { events: { reading: z.object({ at: z.number() }) }, delayMs: 5 * MINUTE }));

describe.each([
  ['a first topic', delayed],
  ['a topic of a stream', delayed.keyBy(() => 'all').to('all', { name: 'all', version: 1 })],
])('with delayMs, in %s', (_, source) => {
  const inOrder = source.fold<null, number>({ initial: null, on: (_state, { at }, { emit }) => void emit(at - NOW) });

  test('a state gets each event when the delay has passed, in the order of the timestamps', () => {
    const steps = [NOW, NOW - MINUTE, after(MINUTE), NOW - 2 * MINUTE];
    expect(run(inOrder, ...steps).values).toEqual([]);
    expect(run(inOrder, ...steps, after(4 * MINUTE - 1)).values).toEqual([-2 * MINUTE, -MINUTE]);
    expect(run(inOrder, ...steps, after(4 * MINUTE)).values).toEqual([-2 * MINUTE, -MINUTE, 0]);
  });

  test('a history may be out of order by as much', () => {
    const offsets = [0, -3, 4, 1, 20, 16].map((minutes) => minutes * MINUTE - DAY);
    const { values, note } = run(inOrder, ...offsets.map((ms) => NOW + ms), after(HOUR));
    expect([values, note.lateEvents]).toEqual([offsets.toSorted((a, b) => a - b), 0]);
  });

  test('a lull closes nothing early', () => {
    const [first, second] = [NOW - 4 * MINUTE, NOW - 4 * MINUTE + 16 * SECOND];
    expect(run(silences(source, MINUTE), first, after(16 * SECOND), second, after(HOUR)).values).toEqual([second]);
  });

  test('an event is late from the first millisecond beyond the delay', () => {
    const lateOf = (ms: number) =>
      run(source.deduplicate(SECOND), NOW, NOW - 5 * MINUTE - ms, after(HOUR)).note.lateEvents;
    expect([lateOf(0), lateOf(1)]).toEqual([0, 1]);
  });
});

test.each([0, -1, 1.5, '5m', null, 31 * DAY])('a delayMs of %p is refused', (delayMs: any) => {
  expect(() => topic('readings', { events: { reading: z.any() }, delayMs })).toThrow(
    `delayMs is a whole number from 1 to ${30 * DAY} (30 days), not ${JSON.stringify(delayMs)}.`,
  );
});

test('delayMs among the options of a call is refused', () => {
  expect(() => run(readings.sessions(SECOND, n, { delayMs: 1 } as never))).toThrow('an option of the topic');
  expect(() => readings.to('out', { name: 's', version: 1, delayMs: 1 } as never)).toThrow('an option of the topic');
});

describe('behind a join with unmatched', () => {
  const checkouts = (type: string) => events<{ id: number }>('checkouts', type);
  const settled = checkouts('order')
    .joinWithin(checkouts('payment'), 15 * MINUTE, (order) => order, { unmatched: (order) => order })
    .keyBy(() => 'shop')
    .to('settled', { name: 'settled', version: 1 });

  test.each([
    ['the default grace', {}],
    ['a grace for the producers', { graceMs: 5000 }],
  ])('windows with %s count the unmatched events too', (_name, grace) => {
    const totals = settled.finalWindows({ sizeMs: MINUTE, ...grace }, n).to('totals', { name: 'totals', version: 1 });
    const views = testViews([totals], { now: NOW });
    for (let id = 0; id < 60; id++) {
      for (const type of id % 4 === 0 ? ['order'] : ['order', 'payment'])
        views.append('checkouts', { key: `${id}`, type, value: { id } });
      views.advance(30 * SECOND);
    }
    views.advance(HOUR);
    expect(views.records(totals).map(({ value }) => value!.n)).toEqual(Array.from({ length: 30 }, () => 2));
  });
});

test('the histories of two topics meet in the order of their timestamps, whichever is loaded first', () => {
  const [first, second] = ['a', 'b'].map((name) => events<number>(name).to('both', { name, version: 1 }));
  const all = first
    .fold({ initial: null, on: (_, value, { emit }) => void emit(value) })
    .to('all', { name: 'all', version: 1 });
  const views = testViews([second, all], { now: NOW });
  for (const [topic, values] of Object.entries({ a: [1, 4, 5], b: [2, 3, 6] }))
    for (const value of values) views.append(topic, { key: 'k', value, timestamp: LAST_WEEK + value });
  expect(views.records(all).map(({ value }) => value)).toEqual([1, 2, 3, 4, 5, 6]);
});

describe.each([
  ['without delayMs', readings],
  ['behind a stream', rekeyed],
  ['with delayMs', events(topic('readings', { events: { reading: z.object({ at: z.number() }) }, delayMs: SECOND }))],
])('the events that an outage has held up, %s,', (_, source) => {
  const held = [1, 2, 3, 12, 13].map((seconds) => NOW + 5 * SECOND + seconds * SECOND);
  const countsAfter = (...pause: ((views: TestViews) => void)[]) => {
    const { values, note } = run(
      source.finalWindows({ sizeMs: 10 * SECOND }, n),
      NOW,
      after(5 * SECOND),
      ...pause,
      ...held,
      after(MINUTE),
    );
    return [values.map((window) => window.n), note.lateEvents];
  };

  test('are in time if the test states the outage, and they come within three seconds of its end', () => {
    const outage = (views: TestViews) => views.outage(20 * SECOND);
    expect(countsAfter(outage, after(2 * SECOND))).toEqual([[4, 2], 0]);
    expect([countsAfter(after(20 * SECOND)), countsAfter(outage, after(MINUTE))]).toEqual([
      [[1, 2], 3],
      [[1, 2], 3],
    ]);
  });
});
