import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { NO_TERM, NO_OFFSET, asGroupId, asLogTime, asOffset } from '#kernel';
import { MapView } from '#maps';
import { encodeBatch, stampBatch } from '#wire';
import { Overrun } from '../boundary/boundary.js';
import { PlannedViews, count, events, sum, table, testViews, topic, topicsOf, viewDefinitionOf } from '../index.js';
import type { Events, ViewDeclaration } from '../index.js';
import { hashOfTexts } from '../projection/function-texts.js';
import { projectionMapOptions } from '../projection/indexed-table.js';
import { StreamDefinition } from './stream-definition.js';
import { StreamGraph } from './stream-graph.js';
import { StreamProjection } from './stream-projection.js';

const NOW = Date.UTC(2026, 0, 10);
const [SECOND, MINUTE, DAY] = [1000, 60_000, 86_400_000];
const n = { n: count() };
const tap = z.object({ at: z.any() });
type Tap = z.infer<typeof tap>;
const tapsWith = (at: (value: Tap) => any) => topic('taps', { events: { tap }, delayMs: 8 * SECOND, at });
const taps = tapsWith((value) => value.at);
const toOut = <Value>(chain: Events<Value>, version = 1) => chain.to('out', { name: 'out', version });

/** Each of three devices is two seconds further behind its record's timestamp. `isStamped` puts the time into the timestamp too. */
const resultsOf = (chain: Events<any>, { isStamped = false, agoMs = 0 }) => {
  const stream = toOut(chain);
  const views = testViews([stream], { now: NOW });
  for (let i = 0; i < 150; i++) {
    const at = NOW - agoMs + i * 200 - (i % 3) * 2 * SECOND;
    views.append('taps', { key: `d${i % 2}`, type: 'tap', value: { at }, ...(isStamped && { timestamp: at }) });
    views.advance(200);
  }
  views.advance(5 * MINUTE);
  return [views.records(stream), views.lateEvents(stream), views.deadLetters(stream)];
};

test.each<[string, (source: Events<Tap>) => Events<any>]>([
  ['no state', (source) => source],
  ['finalWindows', (source) => source.finalWindows({ sizeMs: 2 * SECOND }, n)],
  ['sessions', (source) => source.sessions(500, n)],
  ['deduplicate', (source) => source.deduplicate(SECOND)],
  ['joinWithin', (source) => source.joinWithin(source, 500, (a, b) => a.at - b.at)],
  [
    'a fold',
    (source) => source.fold<null, number>({ initial: null, on: (_, __, { emit, timestamp }) => void emit(timestamp) }),
  ],
  [
    'windows of windows',
    (source) =>
      source
        .finalWindows({ sizeMs: 2 * SECOND }, n)
        .keyBy(() => 'all')
        .to('all', { name: 'all', version: 1 })
        .finalWindows({ sizeMs: 2 * SECOND }, { n: sum((window) => window.n) }),
  ],
])("with a topic's at, a stream with %s gives what it would if the time were the timestamp", (_, chainOf) => {
  const stamped = events(topic('taps', { events: { tap }, delayMs: 8 * SECOND }));
  for (const agoMs of [0, 7 * DAY]) {
    const [records, ...lists] = resultsOf(chainOf(events(taps)), { agoMs });
    expect([records.length > 10, lists]).toEqual([true, [[], []]]);
    expect(records).toEqual(resultsOf(chainOf(stamped), { isStamped: true, agoMs })[0]);
  }
});

const bothOf = (...times: unknown[]) => {
  const declared = tapsWith(({ at }) => {
    if (at === 'throw') return at.no.time;
    if (at?.date !== undefined) return new Date(at.date);
    return at?.bigint === undefined ? at : BigInt(at.bigint);
  });
  const stream = toOut(events(declared).finalWindows({ sizeMs: MINUTE }, n));
  const view = events(declared).window({ sizeMs: MINUTE }).aggregate(n).view({ name: 'minutes', version: 1 });
  const views = testViews([stream, view], { now: NOW });
  for (const at of times) views.append(declared, { key: 'd', value: { at }, timestamp: NOW - DAY });
  views.advance(5 * MINUTE);
  const windows = [...views.records(stream).map(({ value }) => value), ...Object.values(views.rows(view))];
  return { windows, errors: [...views.deadLetters(stream), ...views.deadLetters(view)].map(({ error }) => error) };
};
const twice = <Item>(item: Item): Item[] => [item, item];

test('at may return ms, a bigint, a Date or a text with a zone, for streams and for the windows of derived views', () => {
  expect(bothOf(NOW + 0.5, { bigint: NOW }, { date: NOW }, '2026-01-10T01:00:01+01:00')).toMatchObject({
    windows: twice({ windowStart: '2026-01-10T00:00:00.000Z', n: 4 }),
    errors: [],
  });
});

test.each([
  [null, 'has returned null, which is no time'],
  ['2026-01-10T00:00', 'which is no time'],
  ['soon', 'which is no time'],
  [{}, 'which is no time'],
  [{ date: 'soon' }, 'has returned an invalid Date, which is no time'],
  [-1, 'has returned -1, which is before 1970'],
  [{ date: -DAY }, 'has returned 1969-12-31T00:00:00.000Z, which is before 1970'],
  [NOW * 1000, 'which is after the year 9999: return ms'],
  [NOW / 1000, 'which looks like seconds'],
  [{ bigint: 1e8 }, 'has returned 100000000, which looks like seconds'],
  ['throw', 'TypeError'],
])('an event whose at gives %j is listed, and the others count', (at, error) => {
  const errors = twice(expect.stringContaining(error));
  expect(bothOf(NOW, at, NOW + 1)).toMatchObject({ windows: twice({ n: 2 }), errors });
});

test('neither a small number nor an early Date is taken for seconds', () => {
  expect(bothOf(1e8 - 1, { date: 1e9 }, 1e11).errors).toEqual([]);
});

test('a derived view without a window gets the time of at, which is a part of its code', () => {
  const monthsOf = (declared: typeof taps) =>
    events(declared)
      .groupBy((_, { timestamp }) => ({ month: new Date(timestamp).toISOString().slice(0, 7) }))
      .aggregate(n)
      .view({ name: 'months', version: 1 });
  const months = monthsOf(taps);
  const views = testViews([months], { now: NOW });
  for (const at of ['2025-12-31T23:59Z', NOW, null]) views.append(taps, { key: 'd', value: { at } });
  expect(views.rows(months)).toEqual({ '2025-12': { month: '2025-12', n: 1 }, '2026-01': { month: '2026-01', n: 1 } });
  expect(views.deadLetters(months)).toHaveLength(1);
  const hashOf = (declared: typeof taps) =>
    hashOfTexts(new PlannedViews([viewDefinitionOf(monthsOf(declared))]).hidden[0].code);
  expect(hashOf(taps)).not.toBe(hashOf(tapsWith((value) => value.at * 1000)));
});

test("a window over a table is told that its topic's at does not count", () => {
  const rows = table(topic('rows', { value: tap, at: (value) => value.at }));
  expect(() => rows.window({ sizeMs: 1 }).aggregate(n).view({ name: 'v', version: 1 })).toThrow(
    /needs at among its own options.* The at of a topic counts only for its events/,
  );
});

describe('the at of a topic that a stream writes', () => {
  const middle = topic('middle', { events: { tap }, delayMs: 8 * SECOND, at: (value) => value.at });
  const named = { name: 'middle', version: 1 };
  const windowsOf = (source: Events<Tap>) => source.finalWindows({ sizeMs: 2 * SECOND }, n);
  const declare = (...views: ViewDeclaration[]) =>
    topicsOf({ definitions: views.map((view) => viewDefinitionOf(view)), topics: [] });

  test.each<[string, Events<Tap>]>([
    ['the source has none', events(topic('taps', { events: { tap }, delayMs: 8 * SECOND })).keyBy(() => 'all')],
    ['the source has another one', events(tapsWith((value) => value.at + 1))],
    ['the values may have changed', events(taps).map(({ at }) => ({ at: at - MINUTE }))],
    ['the source is a later topic without one', events(taps).to('copy', { name: 'copy', version: 1 })],
  ])('is refused before a state if %s', (_, source) => {
    const stream = toOut(windowsOf(source.to(middle, named)));
    const remedy = /topic middle has the option at.* declare at and delayMs on the chain's first topic, taps\./;
    expect(() => declare(stream)).toThrow(remedy);
    expect(() => testViews([stream])).toThrow(remedy);
  });

  test('may repeat that of the source for unchanged values', () => {
    const rekeyed = events(taps)
      .filter(Boolean)
      .keyBy(() => 'all');
    for (const agoMs of [0, 7 * DAY]) {
      const [records, ...lists] = resultsOf(windowsOf(rekeyed.to(middle, named)), { agoMs });
      expect([records.length > 10, lists]).toEqual([true, [[], []]]);
      expect(records).toEqual(resultsOf(windowsOf(rekeyed.to('middle', named)), { agoMs })[0]);
    }
  });

  test('may repeat that of the source for lateTo', () => {
    const taking = (source: typeof taps) => windowsOf(events(source)).to('windows', { ...named, lateTo: middle });
    const again = toOut(events(middle).deduplicate(1));
    const views = testViews([taking(taps), again], { now: NOW });
    views.append(taps, { key: 'd', value: { at: NOW } });
    views.advance(MINUTE);
    views.append(taps, { key: 'd', value: { at: NOW + 1 } });
    views.advance(MINUTE);
    expect(views.records(again)).toMatchObject([{ timestamp: NOW + 1 }]);
    expect(() => declare(taking(tapsWith(() => 0)), again)).toThrow('topic middle has the option at');
  });

  test('counts for a derived view, which needs no order', () => {
    const parsed = events<number>('raw')
      .map((at) => ({ at }))
      .to(middle, named);
    const days = parsed.window({ sizeMs: DAY }).aggregate(n).view({ name: 'days', version: 1 });
    const views = testViews([days], { now: NOW });
    views.append('raw', { key: 'd', value: NOW - DAY });
    expect(Object.keys(views.rows(days))).toEqual(['2026-01-09T00:00:00.000Z']);
  });
});

test('an event is late by the time of at, and is listed with that time', () => {
  const stream = toOut(events(taps).finalWindows({ sizeMs: SECOND }, n));
  const views = testViews([stream], { now: NOW });
  views.append(taps, { key: 'd', value: { at: NOW } });
  views.advance(MINUTE);
  for (const at of [NOW, NOW + DAY]) views.append(taps, { key: 'd', value: { at } });
  views.advance(MINUTE);
  expect(views.lateEvents(stream)).toMatchObject([
    { timestamp: NOW, lateMs: 52 * SECOND },
    { timestamp: NOW + DAY, aheadMs: DAY - MINUTE },
  ]);
});

test("at gets the schema's output and the record, with their types", () => {
  const declared = topic('taps', {
    events: { tap: z.object({ at: z.coerce.date() }), ping: z.object({ at: z.undefined().optional() }) },
    at: (value, { type, timestamp }) => value.at ?? timestamp - type.length,
  });
  // @ts-expect-error -- The value has no such field.
  topic('taps', { events: { tap }, at: (value) => value.time });
  // @ts-expect-error -- The field may be missing.
  topic('taps', { value: z.object({ at: z.number().optional() }), at: (value) => value.at });
  const stream = toOut(events(declared).map(() => 0));
  const views = testViews([stream], { now: NOW });
  views.append(declared, { type: 'tap', value: { at: '2026-01-09' } });
  views.append(declared, { type: 'ping', value: {} });
  expect(views.records(stream).map(({ timestamp }) => timestamp)).toEqual([NOW - DAY, NOW - 4]);
});

test('at is a part of the code, and a view that would miss it is refused', () => {
  const hashOf = (at: (value: Tap) => number) =>
    hashOfTexts(new StreamDefinition(toOut(events(tapsWith(at))).stream).code);
  expect(hashOf((value) => value.at)).not.toBe(hashOf((value) => value.at * 1000));
  const declare =
    (...views: Parameters<typeof viewDefinitionOf>[0][]) =>
    () =>
      topicsOf({ definitions: views.map((view) => viewDefinitionOf(view)), topics: [taps] });
  const v1 = { name: 'v', version: 1 };
  expect(declare(toOut(events('taps')))).toThrow('which view stream.out would ignore');
  expect(declare(events('taps').window({ sizeMs: 1 }).aggregate(n).view(v1))).toThrow('which view v would ignore');
  expect(declare(events('taps').aggregate(n).view(v1))).toThrow('which view v would ignore');
  expect(declare(toOut(events('taps')), toOut(events(taps), 2))).not.toThrow();
  expect(() => tapsWith('at' as never)).toThrow("at is an ordinary function that returns an event's time");
});

const TIMES = [-3, -9, -1, -7].map((ms) => NOW + ms);

/** Returns a partition, and a log in which a second batch releases the events of the first. */
const partitionOf = (at: (value: Tap) => number) => {
  const definition = new StreamDefinition(toOut(events(tapsWith(at)).deduplicate(1, (value) => value.at)).stream);
  const stream = new StreamProjection(definition, new MapView(projectionMapOptions(definition)), 0);
  stream
    .beginOwnTime(new StreamGraph([definition]).settingsOf(definition))
    .meetNote({ mode: 'live', time: 0, followsFirstRule: false });
  const batches = [TIMES, [NOW + MINUTE]].map((times, i) => {
    const records = times.map((time) => ({ key: Buffer.from('d'), value: Buffer.from(`{"at":${time}}`), type: 'tap' }));
    const batch = encodeBatch(records, { createTime: 0 });
    stampBatch(batch, {
      firstOffset: asOffset(1 + i * TIMES.length),
      term: NO_TERM,
      logTime: asLogTime(NOW + i * MINUTE),
      group: asGroupId(0),
    });
    return batch;
  });
  const sent = () => stream.outbox.filter(() => true).map(({ record }) => record.timestamp - NOW);
  return { stream, log: Buffer.concat(batches), sent };
};

test('a slow at does not keep the turn for a whole batch', () => {
  let calls = 0;
  const { stream, log, sent } = partitionOf((value) => (calls++, value.at));
  for (; !stream.applyWithin(log, () => true); calls = 0) expect(calls).toBeLessThanOrEqual(2);
  expect(sent()).toEqual([-9, -7, -3, -1]);
});

test('an at that is stopped halts the stream, and one skip lists its event', () => {
  const { stream, log, sent } = partitionOf(({ at }) => {
    if (at === TIMES[2]) throw new Overrun('a function did not return');
    return at;
  });
  stream.applyBatches(log);
  expect([stream.offset, stream.halt?.reason]).toEqual([0, expect.stringContaining('go on without offset 3')]);
  stream.resume(asOffset(9));
  stream.applyBatches(log);
  const { events: listed } = stream.parkedEvents({ after: NO_OFFSET, limit: 9 });
  expect([stream.halt, sent(), listed]).toMatchObject([null, [-9, -7, -3], [{ offset: 3 }]]);
});

describe.each([{}, { delayMs: 2 * SECOND }])('in a backlog of a topic with %j that is appended singly', (options) => {
  const from = NOW - DAY;
  const backlog = Array.from({ length: 200 }, (_, i) => ({ key: `k${i % 4}`, value: { at: from + i * 10 * SECOND } }));
  const fast = (key: string, at: number) => ({ key, value: { at } });

  test.each([
    ['a first event of next year', [fast('y', NOW + 365 * DAY), ...backlog]],
    ['two fast devices in a row', backlog.toSpliced(100, 0, fast('y', from + DAY / 8), fast('z', from + DAY / 8))],
  ])('the visits of the other keys stay whole after %s', (_, records) => {
    const declared = topic('taps', { events: { tap }, at: (value) => value.at, ...options });
    const stream = toOut(events(declared).sessions(MINUTE, n));
    const views = testViews([stream], { now: NOW });
    for (const record of records) views.append(declared, record);
    views.advance(10 * MINUTE);
    const visits = views.records(stream).filter(({ key }) => key!.startsWith('k'));
    expect(visits.map(({ value }) => value?.n)).toEqual([50, 50, 50, 50]);
  });
});
