import { expect, test } from '@jest/globals';
import { z } from 'zod';
import {
  count,
  events,
  testViews,
  topic,
  topicsOf,
  viewDefinitionOf,
  type Events,
  type StreamOptions,
} from '../index.js';
import { lateAheadMsOf, lateDelayOf, withLatePeak, type LatePeak } from './late-delays.js';
import { LATE_BYTES_MAX, LATE_EVENTS_MAX } from './late-list.js';
import { StreamDefinition } from './stream-definition.js';
import { StreamGraph } from './stream-graph.js';

const NOW = 1_800_000_000_000;
const MINUTE = 60_000;
const numbers = events<number>('in');
const windows = numbers.finalWindows({ sizeMs: 1000 }, { n: count() });
const toOut = <Value>(chain: Events<Value>, options: Partial<StreamOptions> = {}) =>
  chain.to('out', { name: 's', version: 1, ...options });

/** Appends a punctual event, then the values a minute too late, and another punctual event. */
const run = <Value>(chain: Events<Value>, values: readonly unknown[], options: Partial<StreamOptions> = {}) => {
  const stream = toOut(chain, options);
  const copy = events('late')
    .map((value, { headers }) => [value, headers['trace']])
    .to('copy', { name: 'copy', version: 1 });
  const views = testViews([stream, copy], { now: NOW });
  views.append('in', { key: 'k', value: 1 });
  views.advance(MINUTE);
  for (const value of values)
    views.append('in', { key: 'k', type: 't', value, timestamp: NOW, headers: { trace: 'x' } });
  views.append('in', { key: 'k', value: 3 });
  const states = views.states(stream);
  views.advance(MINUTE);
  return { states, records: views.records(stream), listed: views.lateEvents(stream), taken: views.records(copy) };
};

test.each<[string, Events<any>]>([
  ['finalWindows', windows],
  ['sessions', numbers.sessions(1000, { n: count() })],
  ['deduplicate', numbers.deduplicate(1000)],
  ['joinWithin', numbers.joinWithin(numbers, 1000, (a, b) => a + b)],
  [
    'fold',
    numbers.fold<number>({ initial: 0, ttlMs: 1000, on: (sum, n) => sum + n, expired: (sum, { emit }) => emit(sum) }),
  ],
])('a late event of %s is listed, and with lateTo it goes there and changes nothing', (_, chain) => {
  const listed = [{ key: 'k', type: 't', value: 2, timestamp: NOW, offset: expect.any(Number), lateMs: MINUTE }];
  expect(run(chain, [2])).toMatchObject({ listed, taken: [] });
  const taken = [{ key: 'k', type: 't', value: [2, 'x'], timestamp: NOW }];
  expect(run(chain, [2], { lateTo: 'late' })).toEqual({ ...run(chain, []), listed, taken });
});

const delayed = events(topic('in', { value: z.number(), delayMs: 5000 }));

test.each<[string, Events<any>, boolean]>([
  ['finalWindows', windows, true],
  ['sessions', numbers.sessions(1000, { n: count() }), true],
  ['joinWithin', numbers.joinWithin(numbers, 1000, (a, b) => a + b), true],
  ['deduplicate with delayMs', delayed.deduplicate(1000), true],
  ['a fold with delayMs', delayed.fold<number>({ initial: 0, on: (_, n, { emit }) => void emit(n) }), true],
  ['deduplicate, which goes by arrival without delayMs', numbers.deduplicate(1000), false],
  ['windows that have their own at', numbers.finalWindows({ sizeMs: 1000, at: () => NOW }, { n: count() }), false],
])('an event of a fast clock is listed and set aside if its timestamp would have counted: %s', (_, chain, isLate) => {
  const stream = toOut(chain, { lateTo: 'late' });
  const views = testViews([stream], { now: NOW });
  views.append('in', { key: 'k', value: 2, timestamp: NOW + 60 * MINUTE });
  views.advance(MINUTE);
  const listed = { key: 'k', value: 2, timestamp: NOW + 60 * MINUTE, lateMs: 0, aheadMs: 60 * MINUTE };
  expect(views.lateEvents(stream)).toMatchObject(isLate ? [listed] : []);
  expect([views.records('late').length, views.records(stream).length]).toEqual(isLate ? [1, 0] : [0, 1]);
});

test('the peaks keep for an hour how far timestamps were ahead', () => {
  const all: LatePeak[] = [
    [NOW, 0, -9000, 9000],
    [NOW + 1, 5, 5],
  ];
  const peaks = all.reduce<readonly LatePeak[]>(withLatePeak, []);
  expect([lateAheadMsOf(peaks, 0), lateAheadMsOf(peaks, 80 * MINUTE)]).toEqual([9000, 0]);
});

test.each([0, 5000])('with a delayMs of %d, a fast device in a backlog parts no visit of another key', (delayMs) => {
  const taps = topic('in', { events: { tap: z.number() }, ...(delayMs > 0 && { delayMs }) });
  const stream = toOut(events(taps).sessions(30_000, { n: count() }));
  const views = testViews([stream], { now: NOW });
  const from = NOW - 120 * MINUTE;
  for (let i = 0; i < 60; i++) {
    views.append(taps, { key: `user-${i % 2}`, value: i, timestamp: from + i * 1000 });
    for (let n = 0; i === 30 && n < 20; n++)
      views.append(taps, { key: 'fast', value: n, timestamp: from + 30 * MINUTE + n });
  }
  views.advance(MINUTE);
  expect([views.records(stream).map(({ value }) => value!.n), views.lateEvents(stream)]).toEqual([[30, 30, 20], []]);
});

test('the list keeps the latest events within its count and its bytes, and lateTo gets all', () => {
  const many = Array.from({ length: LATE_EVENTS_MAX + 5 }, (_, i) => i);
  const { listed, taken } = run(windows, many, { lateTo: 'late' });
  expect([listed.map(({ value }) => value), taken.length]).toEqual([many.slice(5), many.length]);
  const large = ['a', 'b', 'c'].map((letter) => letter.repeat(0.4 * LATE_BYTES_MAX));
  expect(run(windows, large).listed.map(({ value }) => (value as string)[0])).toEqual(['b', 'c']);
});

const typed = events(topic('in', { events: { a: z.number(), b: z.number() } })).deduplicate(1);
const onlyA = topic('late', { events: { a: z.number() } });
const named = () => [viewDefinitionOf(toOut(typed, { lateTo: 'late' }))];
const row = z.object({ id: z.string() });

test.each<[string, () => unknown]>([
  ['without a state', () => toOut(numbers, { lateTo: 'late' })],
  ['own source', () => toOut(windows, { lateTo: 'in' })],
  ['own target', () => toOut(windows, { lateTo: 'out' })],
  ['the name of one, not null', () => toOut(windows, { lateTo: null as never })],
  ['the name of one, not a stream', () => toOut(windows, { lateTo: toOut(numbers) as never })],
  ['declares no event "b"', () => toOut(typed, { lateTo: onlyA })],
  ['give it the events of in', () => topicsOf({ definitions: named(), topics: [onlyA] })],
  ['are not known', () => toOut(windows, { lateTo: onlyA })],
  [
    'follows PostgreSQL',
    () => topicsOf({ definitions: named(), topics: [topic('late', { value: row, postgres: { table: 't' } })] }),
  ],
  [
    'lateTo of view stream.s',
    () => topicsOf({ definitions: named(), topics: [topic('late', { value: row, unique: ['id'] })] }),
  ],
  [
    'would read what it sends',
    () => testViews([toOut(windows, { lateTo: 'late' }), events('late').to('in', { name: 'back', version: 1 })]),
  ],
  ['an option of to()', () => toOut(numbers.sessions(1, { n: count() }, { lateTo: 'late' } as never))],
  ['write to(topic', () => toOut(numbers.fold({ initial: 0, on: () => 0, lateTo: 'late' } as never))],
])('a wrong lateTo is refused with the words: %s', (words, declare) => {
  expect(declare).toThrow(words);
});

test('lateTo is part of the code', () => {
  const [without, given] = [toOut(windows), toOut(windows, { lateTo: 'late' })].map(
    ({ stream }) => new StreamDefinition(stream),
  );
  expect(given.code).toEqual([...without.code, 'late']);
});

test('the advice has the greatest delay of the last hour, and names the first topics until they cover it', () => {
  const advice = (delayMs: number, ...all: LatePeak[]) => {
    const { stream } = toOut(events(topic('first', { value: z.number(), delayMs })));
    const graph = new StreamGraph([new StreamDefinition(stream)]);
    return lateDelayOf(all.reduce<readonly LatePeak[]>(withLatePeak, []), { topic: 'out', graph, agoMs: 0 });
  };
  const worst: LatePeak = [NOW, 4500, 9600];
  expect(advice(5000, worst, [NOW + 59 * MINUTE, 10, 5010])).toEqual({
    measuredMs: 9500,
    coveringMs: 15_000,
    topics: ['first'],
  });
  expect(advice(5000, worst, [NOW + 80 * MINUTE, 10, 5010])).toMatchObject({ measuredMs: 5010 });
  expect(advice(15_000, worst)).toMatchObject({ measuredMs: 9600, topics: [] });
  expect(advice(5000, [NOW, NOW, NOW])).toMatchObject({ coveringMs: null });
  expect(advice(5000, [NOW, 0, 3])).toBeNull();
});

test('testViews refuses two values of delayMs for one topic, except in two versions of a stream', () => {
  const streamOf = (name: string, version: number, delayMs: number) =>
    toOut(events(topic('in', { value: z.number(), delayMs })).deduplicate(1), { name, version });
  expect(() => testViews([streamOf('a', 1, 5), streamOf('b', 1, 9)])).toThrow(
    'topic in has two different declarations, one in view stream.a and one in view stream.b',
  );
  expect(() => testViews([streamOf('a', 1, 5), streamOf('b', 1, 5)])).not.toThrow();
  expect(() => testViews([streamOf('a', 1, 5), streamOf('a', 2, 9)])).not.toThrow();
});

test('testViews reads the topic of lateTo, and says what a call takes in place of a name or a topic', () => {
  const late = topic('late', { value: z.number() });
  const views = testViews([toOut(windows, { lateTo: late })], { now: NOW });
  views.append('in', { key: 'k', value: 1 });
  views.advance(MINUTE);
  views.append('in', { key: 'k', value: 2, timestamp: NOW });
  const records = [{ key: 'k', type: null, value: 2, timestamp: NOW }];
  expect([views.records(late), views.records('late')]).toEqual([records, records]);
  expect(() => views.records('in')).toThrow('no stream of this test writes to topic in');
  expect(() => views.lateEvents('stream.s' as never)).toThrow('the stream that to() has returned, not "stream.s"');
  expect(() => views.lateEvents(late as never)).toThrow('not topic late');
  expect(() => views.deadLetters('stream.s' as never)).toThrow('as it was given to testViews, not "stream.s"');
});
