import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { events, table } from '../derived/sources.js';
import { count, sum } from '../derived/aggregate-calls.js';
import { testViews } from '../derived/test-views.js';
import { Apply, View, definitionOf } from '../projection/definition.js';
import { foldView } from '../projection/fold-view.js';
import { fold } from '../projection/fold.js';
import type { ViewEvent } from '../projection/view-event.js';
import { topic } from './topic.js';

const used = z.object({ units: z.int().positive(), kind: z.string().default('api') });
const usage = topic('usage', { events: { used, counted: z.int() } });
const tenants = topic('tenants', { value: z.object({ plan: z.string().default('free') }) });

test.each([
  [{}, 'it has either value or events'],
  [{ value: used, events: { used } }, 'it has either value or events'],
  [{ events: {} }, 'events has a schema for each type'],
  [{ events: used }, 'events has a schema for each type'],
  [{ events: { used: { units: 'number' } } }, 'used is no Standard Schema'],
  [{ value: used, partition: 4 }, 'there is no option partition'],
  [{ value: used, partitions: 0 }, 'partitions is a whole number'],
  [{ value: used, check: false }, 'check is node or client'],
  [{ value: used, onError: 'stop' }, "onError is 'dead-letter' or 'halt', not"],
])('a wrong declaration is refused with its name: %#', (options, problem) => {
  expect(() => topic('t', options as never)).toThrow(`topic t: ${problem}`);
});

test('a fold starts each key from its own copy of the initial state, and gets parsed values', () => {
  const kinds = fold(usage, {
    name: 'kinds',
    version: 1,
    initial: [] as unknown[],
    on: { used: (list, { kind }) => (list.push(kind), list), counted: (list, n) => [...list, n] },
  });
  const { states, deadLetters } = foldView(kinds, [
    { key: 'a', type: 'used', value: { units: 1 } },
    { key: 'b', type: 'used', value: Buffer.from('{"units":1,"kind":"sms"}') },
    { key: 'b', type: 'counted', value: Buffer.from('42') },
    { key: 'a', type: 'used', value: { units: -1 } },
    { key: 'a', type: 'added-later', value: {} },
    { key: 'a', type: 'used' },
  ]);
  expect(Object.fromEntries(states)).toEqual({ a: ['api'], b: ['sms', 42] });
  expect(deadLetters).toEqual([{ offset: 4, error: expect.stringContaining('key "a", event "used", field units') }]);
});

test('a class on a declared topic skips undeclared events, also with a method for all types, and gets deletions', () => {
  @View({ topic: usage, name: 'seen', version: 1 })
  class Seen {
    @Apply()
    any(seen: unknown[] | null, { value }: ViewEvent) {
      return [...(seen ?? []), value];
    }
  }
  const written = [{ type: 'used', value: { units: 1 } }, { type: 'other', value: {} }, { value: {} }, {}];
  const { states } = foldView(
    Seen,
    written.map((event) => ({ key: 'a', ...event })),
  );
  expect(states.get('a')).toEqual([{ units: 1, kind: 'api' }, null]);
});

test('a view that names an undeclared event or the wrong kind of topic is refused', () => {
  const options = { name: 'v', version: 1, initial: 0 };
  expect(() => definitionOf(fold(usage, { ...options, on: { usde: () => 1 } as never }))).toThrow(
    'view v: topic usage declares no event "usde"',
  );
  expect(() => fold(tenants as never, { ...options, on: {} })).toThrow('fold takes a topic that declares events');
  expect(() => fold(usage, { ...options, on: { used: (async () => 1) as never } })).toThrow('on.used must be');
  expect(() => fold(usage, { ...options, initial: undefined, on: {} })).toThrow('initial is the state of a new key');
  expect(() => events(usage, 'usde' as never)).toThrow('declares no event "usde"');
  expect(() => table(usage as never)).toThrow('read it with events(…), or fold it');
});

test('derived views parse rows and events, and list those that do not fit', () => {
  const plans = table(tenants)
    .groupBy(({ plan }) => ({ plan }))
    .aggregate({ tenants: count() })
    .view({ name: 'plans', version: 1 });
  const kinds = events(usage, 'used')
    .groupBy(({ kind }) => ({ kind }))
    .aggregate({ units: sum(({ units }) => units) })
    .view({ name: 'kinds', version: 1 });
  const all = events(usage).aggregate({ events: count() }).view({ name: 'all', version: 1 });
  const views = testViews([plans, kinds, all]);
  views.put(tenants, 'old', {});
  views.put(tenants, 'bad', { plan: 1 });
  views.append(usage, { key: 'a', type: 'used', value: { units: 2 } });
  views.append(usage, { key: 'a', type: 'used', value: { units: 'two' } });
  views.append(usage, { key: 'a', type: 'counted', value: 7 });
  views.append(usage, { key: 'a', type: 'added-later', value: {} });
  expect(views.rows(plans)).toEqual({ free: { plan: 'free', tenants: 1 } });
  expect(views.rows(kinds)).toEqual({ api: { kind: 'api', units: 2 } });
  expect(views.rows(all)).toEqual({ all: { events: 2 } });
  expect(views.deadLetters(plans)).toEqual([{ key: 'bad', error: expect.stringContaining('field plan') }]);
  expect(views.deadLetters(kinds)).toEqual([{ key: 'a', error: expect.stringContaining('field units') }]);
});
