import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asLogTime, asOffset } from '#kernel';
import { MapView } from '#maps';
import type { RecordInput } from '#wire';
import { BatchSource, restoreMapView } from '../../../maps/src/testing/index.js';
import { Apply, View, definitionOf, expiring, type Expiring, type Next } from './definition.js';
import { foldView, type FoldedEvent } from './fold-view.js';
import { PARKED_EVENTS_MAX } from './parked-events.js';
import { projectionMapOptions } from './indexed-table.js';
import { Projection } from './projection.js';
import { encodeReplay } from './replay-command.js';
import type { ViewEvent } from './view-event.js';

interface Order {
  readonly status: 'open' | 'paid';
  readonly total: number;
  readonly tags: readonly string[];
}
interface Item {
  readonly price: number;
  readonly tag?: string;
}

@View<Order>({
  topic: 'orders',
  name: 'order-totals',
  version: 1,
  indexes: { status: ({ status }) => status, tag: ({ tags }) => tags },
})
class OrderTotals {
  @Apply('item-added')
  added(order: Order | null, { value }: ViewEvent<Item>): Order {
    if (typeof value.price !== 'number') throw new TypeError('no price');
    const tags = value.tag === undefined ? [] : [value.tag];
    return {
      status: order?.status ?? 'open',
      total: (order?.total ?? 0) + value.price,
      tags: [...new Set([...(order?.tags ?? []), ...tags])],
    };
  }

  @Apply('paid')
  paid(order: Order | null): Next<Order> {
    return order === null ? undefined : expiring({ ...order, status: 'paid' }, 1000);
  }

  @Apply('cancelled')
  cancelled(): null {
    return null;
  }
}

const JSON_HEADERS = [{ name: 'content-type', value: Buffer.from('application/json') }];

const recordOf = ({ type, key, value = null, ttlMs }: FoldedEvent): RecordInput => ({
  key: key === undefined ? null : Buffer.from(key as string),
  value: value === null ? null : Buffer.from(JSON.stringify(value)),
  headers: value === null ? [] : JSON_HEADERS,
  ...(type !== undefined && { type }),
  ...(ttlMs !== undefined && { ttlMs }),
});

const start = (type: new () => object, from?: MapView): Projection => {
  const definition = definitionOf(type);
  const projection = new Projection(definition, from ?? new MapView(projectionMapOptions(definition)), 0);
  for (const _ of projection.buildIndexes());
  return projection;
};

const restarted = (projection: Projection, type: new () => object): Projection =>
  start(type, restoreMapView(projection.map.freeze(), projectionMapOptions(projection.definition)));

const statesOf = (projection: Projection): Map<string, unknown> => {
  const scan = { after: null, limit: 10_000, bytesMax: 1e9, values: true };
  const { entries } = projection.table.page(
    { kind: 'scan', prefix: Buffer.alloc(0) },
    { ...scan, time: projection.logTime },
  );
  return new Map(entries.map(({ key, value }) => [key.toString(), JSON.parse(value.toString()) as unknown]));
};

const keysBy = (projection: Projection, index: string, value: string): string[] =>
  projection.table
    .page(
      { kind: 'lookup', index, value },
      { after: null, limit: 10_000, bytesMax: 1e9, values: false, time: projection.logTime },
    )
    .entries.map(({ key }) => key.toString());

const add = (key: string, price: unknown, tag?: string): FoldedEvent => ({
  type: 'item-added',
  key,
  value: { price, ...(tag !== undefined && { tag }) },
});

describe('a projection', () => {
  test('folds events into states, and stores the states as entries', () => {
    const source = new BatchSource();
    const projection = start(OrderTotals);
    projection.applyBatches(
      source.records([add('a', 5, 'x'), add('b', 7), add('a', 1, 'y'), { type: 'unheard-of', key: 'c' }].map(recordOf)),
    );
    expect(statesOf(projection)).toEqual(
      new Map([
        ['a', { status: 'open', total: 6, tags: ['x', 'y'] }],
        ['b', { status: 'open', total: 7, tags: [] }],
      ]),
    );
    const entry = projection.table.get(Buffer.from('a'), projection.logTime)!;
    expect(entry).toMatchObject({ offset: 3, contentType: 'application/json', expiresAt: null });
    expect(projection.offset).toBe(4);
    expect(keysBy(projection, 'tag', 'x')).toEqual(['a']);
    expect(keysBy(projection, 'status', 'open')).toEqual(['a', 'b']);
  });

  test('drops an expired state, also from its indexes', () => {
    const source = new BatchSource();
    const projection = start(OrderTotals);
    projection.applyBatches(source.records([add('a', 5), { type: 'paid', key: 'a' }, add('b', 1)].map(recordOf)));
    expect(keysBy(projection, 'status', 'paid')).toEqual(['a']);
    source.logTime += 1000;
    projection.applyBatches(source.timeRecord());
    expect(keysBy(projection, 'status', 'paid')).toEqual([]);
    projection.map.expire({ until: projection.logTime, max: 10 });
    expect(keysBy(projection, 'status', 'open')).toEqual(['b']);
    projection.applyBatches(source.records([recordOf(add('a', 2))]));
    expect(statesOf(projection).get('a')).toEqual({ status: 'open', total: 2, tags: [] });
  });

  test('pauses at its deadline and resumes in the middle of a batch', () => {
    const batch = new BatchSource().records(Array.from({ length: 50 }, (_, n) => recordOf(add(`k${n % 7}`, n))));
    const whole = start(OrderTotals);
    whole.applyBatches(batch);
    let sliced = start(OrderTotals);
    let calls = 1;
    while (!sliced.applyWithin(batch, () => true)) {
      if (calls++ === 20) sliced = restarted(sliced, OrderTotals);
    }
    expect(calls).toBe(50);
    expect(sliced.map.digest).toBe(whole.map.digest);
    expect(statesOf(sliced)).toEqual(statesOf(whole));
  });

  test('pages through an index in a stable order while states are added and deleted', () => {
    const source = new BatchSource();
    const projection = start(OrderTotals);
    const keys = Array.from({ length: 700 }, (_, n) => `k${String(n).padStart(4, '0')}`);
    projection.applyBatches(source.records(keys.map((key) => recordOf(add(key, 1, `t${Number(key.slice(1)) % 3}`)))));
    const found: string[] = [];
    let after: Buffer | null = null;
    for (let more = true; more;) {
      const page = projection.table.page(
        { kind: 'lookup', index: 'tag', value: 't1' },
        {
          after,
          limit: 100,
          bytesMax: 1e6,
          values: true,
          time: projection.logTime,
        },
      );
      found.push(...page.entries.map(({ key }) => key.toString()));
      after = page.entries.at(-1)!.key;
      ({ more } = page);
      projection.applyBatches(
        source.records([recordOf({ type: 'cancelled', key: 'k0001' }), recordOf(add(`new${found.length}`, 1, 't2'))]),
      );
    }
    expect(found).toEqual(keys.filter((key) => Number(key.slice(1)) % 3 === 1));
    expect(keysBy(projection, 'tag', 't1')).toEqual(found.slice(1));
    expect(keysBy(restarted(projection, OrderTotals), 'tag', 't1')).toEqual(found.slice(1));
    expect(() => keysBy(projection, 'colour', 'red')).toThrow('no index "colour"; there are status, tag');
  });

  test('distinguishes index values that are prefixes of each other or contain NUL', () => {
    const source = new BatchSource();
    const projection = start(OrderTotals);
    const tags = ['a', 'a\0', 'a\0\0', 'a\0\u0001', 'ab', ''];
    projection.applyBatches(source.records(tags.map((tag, n) => recordOf(add(`\0k${n}`, 1, tag)))));
    for (const [n, tag] of tags.entries()) expect(keysBy(projection, 'tag', tag)).toEqual([`\0k${n}`]);
  });
});

describe('an event that cannot be applied', () => {
  test('is parked with its error, and the view continues', () => {
    const source = new BatchSource();
    const projection = start(OrderTotals);
    projection.applyBatches(
      source.records([add('a', 1), add('a', 'ten'), add('a', 2), { type: 'paid' }].map(recordOf)),
    );
    expect(statesOf(projection).get('a')).toMatchObject({ total: 3 });
    expect(projection.entries).toBe(1);
    const { events, more } = projection.parkedEvents({ after: asOffset(0), limit: 10 });
    expect(more).toBe(false);
    expect(events).toMatchObject([
      { offset: 2, type: 'item-added', error: 'TypeError: no price', attempts: 1, contentType: 'application/json' },
      { offset: 4, type: 'paid', key: null, error: 'TypeError: the event has no key' },
    ]);
    expect(events[0].value!.toString()).toBe('{"price":"ten"}');
    expect(projection.parkedEvents({ after: asOffset(2), limit: 1 }).events).toHaveLength(1);
    expect(projection.table.get(Buffer.from('\0tideline/parked'), projection.logTime)).toBeNull();
  });

  test('is applied by a logged replay once the code is fixed, identically on every host', () => {
    @View<Order>({ topic: 'orders', name: 'order-totals', version: 1 })
    class Mended extends OrderTotals {
      @Apply('item-added')
      override added(order: Order | null, event: ViewEvent<Item>): Order {
        return super.added(order, { ...event, value: { price: Number(event.value.price) } });
      }
    }
    const source = new BatchSource();
    const events = source.records([add('a', 1), add('a', '10'), add('b', '5'), { type: 'paid' }].map(recordOf));
    const failing = start(OrderTotals);
    failing.applyBatches(events);
    expect(failing.parkedCount).toBe(3);
    const hosts = [restarted(failing, Mended), restarted(failing, Mended)];
    const replays = [
      source.records([encodeReplay({ view: 'another', offset: null })]),
      source.records([encodeReplay({ view: 'order-totals', offset: asOffset(2) })]),
      source.records([encodeReplay({ view: 'order-totals', offset: null })]),
    ];
    for (const [n, replay] of replays.entries()) {
      for (const host of hosts) host.applyBatches(replay);
      hosts[1] = restarted(hosts[1], Mended);
      expect(hosts[0].parkedCount).toBe([3, 2, 1][n]);
      expect(hosts[1].map.digest).toBe(hosts[0].map.digest);
    }
    expect(statesOf(hosts[0])).toEqual(statesOf(hosts[1]));
    expect(statesOf(hosts[0]).get('a')).toMatchObject({ total: 11 });
    expect(hosts[0].parkedEvents({ after: asOffset(0), limit: 9 }).events).toMatchObject([{ offset: 4, attempts: 2 }]);
  });

  test('gives the same digest on hosts whose error messages differ', () => {
    let words = 'of this engine';
    @View({ topic: 't', name: 'v', version: 1 })
    class Failing {
      @Apply()
      any(): null {
        throw new Error(words);
      }
    }
    const batch = new BatchSource().records([{ key: Buffer.from('k'), value: Buffer.from('v') }]);
    const one = start(Failing);
    one.applyBatches(batch);
    words = 'of another engine, in more words than that: '.padEnd(900, 'ü');
    const other = start(Failing);
    other.applyBatches(batch);
    expect(other.map.digest).toBe(one.map.digest);
    const [event] = other.parkedEvents({ after: asOffset(0), limit: 1 }).events;
    expect(event.error).toMatch(/^Error: of another engine.*ü$/);
    expect(Buffer.byteLength(event.error)).toBeLessThanOrEqual(512);
  });

  test('halts a view with onError halt before that event, until fixed code takes over', () => {
    @View({ topic: 't', name: 'v', version: 1, onError: 'halt' })
    class Halting {
      @Apply('bad')
      bad(): null {
        throw new Error('no');
      }
      @Apply()
      any(): number {
        return 1;
      }
    }
    @View({ topic: 't', name: 'v', version: 1 })
    class Mended {
      @Apply()
      any(): number {
        return 1;
      }
    }
    const source = new BatchSource();
    const batch = source.records(
      ['a', 'b', 'c'].map((key) => recordOf({ key, value: 1, ...(key === 'b' && { type: 'bad' }) })),
    );
    const projection = start(Halting);
    expect(projection.applyWithin(batch, () => false)).toBe(true);
    expect([projection.offset, projection.halt]).toEqual([
      1,
      { offset: 2, reason: expect.stringContaining('\uFFFAError: no, for key "b"\uFFFB, at ') },
    ]);
    projection.applyBatches(source.timeRecord());
    expect(projection.offset).toBe(1);
    const again = restarted(projection, Halting);
    again.applyBatches(batch);
    expect(again.halt?.offset).toBe(2);
    const mended = restarted(projection, Mended);
    mended.applyBatches(batch);
    expect([...statesOf(mended).keys()]).toEqual(['a', 'b', 'c']);
  });

  test('halts the view when too many events are parked', () => {
    const source = new BatchSource();
    const projection = start(OrderTotals);
    projection.applyBatches(
      source.records(Array.from({ length: PARKED_EVENTS_MAX + 1 }, (_, n) => recordOf(add(`k${n}`, 'x')))),
    );
    expect(projection.parkedCount).toBe(PARKED_EVENTS_MAX);
    expect(projection.halt).toMatchObject({ offset: PARKED_EVENTS_MAX + 1 });
    expect(projection.offset).toBe(PARKED_EVENTS_MAX);
  });
});

test('an invalid return value of an @Apply method is an error and stores no state', () => {
  const returned: unknown[] = [() => 1, Promise.resolve(1), 'x'.repeat(2 ** 20), expiring(1, 0), expiring(null, 5)];
  let deep: unknown = 1;
  for (let n = 0; n < 65; n++) deep = [deep];
  returned.push(deep);
  @View({ topic: 't', name: 'v', version: 1 })
  class Odd {
    @Apply()
    any(_state: unknown, event: ViewEvent<number>): unknown {
      return returned[event.value];
    }
  }
  const { states, deadLetters } = foldView(
    Odd,
    returned.map((_, n) => ({ key: `k${n}`, value: n })),
  );
  expect(states.size).toBe(0);
  expect(deadLetters.map(({ error }) => error)).toEqual([
    'TypeError: the state is nothing that JSON can say',
    'TypeError: a promise is no state',
    expect.stringContaining('the limit is 1048576'),
    'RangeError: a lifetime of 0 ms',
    'TypeError: the state is nothing that JSON can say',
    'RangeError: the state is nested deeper than 64',
  ]);
});

describe('an invalid projection class', () => {
  const rejection = (type: new () => object): string => {
    try {
      definitionOf(type);
      return 'taken';
    } catch (error) {
      return (error as Error).message;
    }
  };

  test('is refused with the reason', () => {
    class Plain {}
    @View({ topic: 't', name: 'v', version: 0 })
    class NoVersion {
      @Apply()
      any(): null {
        return null;
      }
    }
    @View({ topic: 't', name: 'v', version: 1 })
    class NoMethods {}
    @View({ topic: 't', name: 'a b', version: 1 })
    class BadName {}
    @View({ topic: 't', name: 'v', version: 1 })
    class Async {
      @Apply()
      async any(): Promise<null> {
        return null;
      }
    }
    expect(rejection(Plain)).toBe('class Plain is not marked with @View');
    expect(rejection(NoVersion)).toContain('version is a whole number');
    expect(rejection(NoMethods)).toContain('no method is marked with @Apply');
    expect(rejection(BadName)).toContain('is no name');
    expect(rejection(Async)).toContain('neither async nor a generator');
    expect(() => {
      class Twice {
        @Apply('x')
        one(): null {
          return null;
        }
        @Apply('x')
        two(): null {
          return null;
        }
      }
      return Twice;
    }).toThrow('two methods apply "x"');
  });

  test('fails at the event that writes to an instance field', () => {
    @View({ topic: 't', name: 'v', version: 1 })
    class Counting {
      count = 0;
      @Apply()
      any(): number {
        return ++this.count;
      }
    }
    expect(foldView(Counting, [{ key: 'a', value: 1 }]).deadLetters).toMatchObject([
      { error: expect.stringContaining('TypeError') },
    ]);
  });
});

describe('foldView', () => {
  test('returns states, index lookups and dead letters for a unit test', () => {
    const { states, lookup, deadLetters } = foldView<Order>(OrderTotals, [
      add('a', 2, 'x'),
      add('b', 3, 'x'),
      { type: 'paid', key: 'a', logTime: 500 },
      { type: 'cancelled', key: 'b' },
    ]);
    expect(states).toEqual(new Map([['a', { status: 'paid', total: 2, tags: ['x'] }]]));
    expect(lookup('status', 'paid')).toEqual(['a']);
    expect(deadLetters).toEqual([]);
    const later = foldView<Order>(OrderTotals, [add('a', 2), { type: 'paid', key: 'a', logTime: 500 }], {
      until: 1500,
    });
    expect(later.states.size).toBe(0);
  });

  test('equals the result of a host, however that is sliced and restarted', async () => {
    const key = fc.constantFrom('a', 'b', 'c');
    const event: fc.Arbitrary<FoldedEvent> = fc.oneof(
      fc.record({
        type: fc.constant('item-added'),
        key,
        value: fc.record({ price: fc.oneof(fc.nat(9), fc.constant('x')) }),
      }),
      fc.record({ type: fc.constantFrom('paid', 'cancelled', 'else'), key }),
    );
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.array(event, { minLength: 1, maxLength: 6 }), fc.nat(700)), {
          minLength: 1,
          maxLength: 12,
        }),
        fc.nat(11),
        (batches, restartAt) => {
          const source = new BatchSource(1000);
          let projection = start(OrderTotals);
          const folded: FoldedEvent[] = [];
          for (const [n, [events, passed]] of batches.entries()) {
            source.logTime += passed;
            folded.push(...events.map((one) => ({ ...one, logTime: source.logTime })));
            const batch = source.records(events.map(recordOf));
            while (!projection.applyWithin(batch, () => true));
            if (n === restartAt) projection = restarted(projection, OrderTotals);
            if (n % 3 === 0) projection.map.expire({ until: projection.logTime, max: 2 });
          }
          const expected = foldView(OrderTotals, folded);
          expect(statesOf(projection)).toEqual(expected.states);
          expect(
            projection.parkedEvents({ after: asOffset(0), limit: 1000 }).events.map(({ offset }) => offset),
          ).toEqual(expected.deadLetters.map(({ offset }) => offset));
          for (const status of ['open', 'paid']) {
            expect(keysBy(projection, 'status', status)).toEqual(expected.lookup('status', status));
          }
        },
      ),
      { numRuns: 100 },
    );
  });
});

test('a projection may choose its own keys, and skips events whose key is null', () => {
  @View<{ count: number }>({
    topic: 't',
    name: 'by-customer',
    version: 1,
    ttlMs: 50,
    key: ({ headers }) => headers['customer'] ?? null,
  })
  class ByCustomer {
    @Apply()
    count(state: { count: number } | null): Expiring<{ count: number }> {
      return expiring({ count: (state?.count ?? 0) + 1 }, null);
    }
  }
  const { states } = foldView(ByCustomer, [
    { key: 'o1', value: 1, headers: { customer: 'c' } },
    { key: 'o2', value: 1, headers: { customer: 'c' } },
    { key: 'o3', value: 1, logTime: asLogTime(1000) },
  ]);
  expect(definitionOf(ByCustomer).rekeyed).toBe(true);
  expect(states).toEqual(new Map([['c', { count: 2 }]]));
});

test('a value is JSON by its content type or, without one, as an object or array; a host and a unit test agree', () => {
  @View({ topic: 't', name: 'seen', version: 1 })
  class Seen {
    @Apply()
    any(_state: unknown, { value }: ViewEvent): unknown {
      return Buffer.isBuffer(value) ? `bytes ${value.toString()}` : { json: value };
    }
  }
  const seenAs = (text: string, contentType?: string): unknown => {
    const value = Buffer.from(text);
    const headers: Record<string, string> = contentType === undefined ? {} : { 'content-type': contentType };
    const host = start(Seen);
    const list = Object.entries(headers).map(([name, type]) => ({ name, value: Buffer.from(type) }));
    host.applyBatches(new BatchSource(1000).records([{ key: Buffer.from('k'), value, headers: list }]));
    const { states, deadLetters } = foldView(Seen, [{ key: 'k', value, headers }]);
    expect(statesOf(host)).toEqual(states);
    expect(host.parkedCount).toBe(deadLetters.length);
    return states.get('k');
  };
  expect(seenAs('{"cents":500}', 'application/json')).toEqual({ json: { cents: 500 } });
  expect(seenAs('{"cents":500}')).toEqual({ json: { cents: 500 } });
  expect(seenAs(' \n[1,2]')).toEqual({ json: [1, 2] });
  expect(seenAs('5', 'application/json')).toEqual({ json: 5 });
  for (const text of ['5', 'true', '"a"', 'text', '', '{not json', '{"__proto__":1}'])
    expect(seenAs(text)).toBe(`bytes ${text}`);
  expect(seenAs('{"cents":500}', 'text/plain')).toBe('bytes {"cents":500}');
  expect(seenAs('{not json', 'application/json')).toBeUndefined();
});
