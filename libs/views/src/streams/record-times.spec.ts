import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { NO_TERM, NO_OFFSET, asGroupId, asLogTime, asOffset } from '#kernel';
import { MapView } from '#maps';
import { encodeBatch, stampBatch } from '#wire';
import { Overrun } from '../boundary/boundary.js';
import { count, events, sum, testViews, topic, topicsOf, viewDefinitionOf, type Events } from '../index.js';
import { codeHashOf } from '../projection/code-hash.js';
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
  const declared = tapsWith(({ at }) => (at === 'throw' ? at.no.time : at === 'date' ? new Date(NOW) : at));
  const stream = toOut(events(declared).finalWindows({ sizeMs: MINUTE }, n));
  const view = events(declared).window({ sizeMs: MINUTE }).aggregate(n).view({ name: 'minutes', version: 1 });
  const views = testViews([stream, view], { now: NOW });
  for (const at of times) views.append(declared, { key: 'd', value: { at }, timestamp: NOW - DAY });
  views.advance(5 * MINUTE);
  const windows = [...views.records(stream).map(({ value }) => value), ...Object.values(views.rows(view))];
  return { windows, errors: [...views.deadLetters(stream), ...views.deadLetters(view)].map(({ error }) => error) };
};
const twice = <Item>(item: Item): Item[] => [item, item];

test('at may return ms, a Date or a text with a zone, for streams and for the windows of derived views', () => {
  expect(bothOf(NOW + 0.5, 'date', '2026-01-10T01:00:01+01:00')).toMatchObject({
    windows: twice({ windowStart: '2026-01-10T00:00:00.000Z', n: 3 }),
    errors: [],
  });
});

test.each([null, -1, 1e20, '2026-01-10T00:00', 'soon', {}, 'throw'])(
  'an event whose at gives %p is listed, and the others count',
  (at) => {
    const error = expect.stringMatching(
      at === 'throw' ? /^TypeError/ : /at of topic taps has returned .* which is no time/,
    );
    expect(bothOf(NOW, at, NOW + 1)).toMatchObject({ windows: twice({ n: 2 }), errors: twice(error) });
  },
);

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
  const hashOf = (at: (value: Tap) => number) => codeHashOf(new StreamDefinition(toOut(events(tapsWith(at))).stream));
  expect(hashOf((value) => value.at)).not.toBe(hashOf((value) => value.at * 1000));
  const declare =
    (...views: Parameters<typeof viewDefinitionOf>[0][]) =>
    () =>
      topicsOf({ definitions: views.map((view) => viewDefinitionOf(view)), topics: [taps] });
  const v1 = { name: 'v', version: 1 };
  expect(declare(toOut(events('taps')))).toThrow('which view stream.out would ignore');
  expect(declare(events('taps').window({ sizeMs: 1 }).aggregate(n).view(v1))).toThrow('which view v would ignore');
  expect(declare(events('taps').aggregate(n).view(v1), toOut(events('taps')), toOut(events(taps), 2))).not.toThrow();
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
