import { expect, test } from '@jest/globals';
import { asLogTime, asOffset, revealed, withheld } from '#kernel';
import { count } from './aggregate-calls.js';
import { Dataflow } from './dataflow.js';
import type { Work } from './operator.js';
import { PlannedViews, viewDefinitionOf } from './plan.js';
import type { FedPartition } from './source-partition.js';
import { table } from './sources.js';
import type { AnyDerivedView, Table } from './table.js';

type Phone = string | number[] | null;
const customers = table<{ phone: Phone }>('customers');
const leads = table<{ phone: Phone }>('leads');
const phoneOf = ({ phone }: { phone: Phone }): any => phone;
const pairs = customers.joinMany(leads, phoneOf, phoneOf, () => 1).aggregate({ pairs: count() });

/** Runs a view whose sources are written many rows at a time. */
const run = (view: AnyDerivedView) => {
  const [plan] = new PlannedViews([viewDefinitionOf(view)]).derived.get('v')!;
  const sources = plan.sources.map(() => ({ partitions: 1, isScattered: false }));
  const flow = new Dataflow(plan, { partitions: 1, owned: [0], sources });
  const logTime = asLogTime(0);
  let offset = asOffset(0);
  /** Gives the rows with the numbers from `from` to before `to` this phone. */
  const write = (topic: string, from: number, to: number, phone: Phone): void => {
    offset = asOffset(offset + 1);
    const value = JSON.stringify({ phone });
    const rows = Array.from({ length: to - from }, (_, i) => ({
      key: `k${from + i}`,
      value,
      expiresAt: null,
      logTime,
    }));
    for (const input of flow.inputs as FedPartition[]) {
      const end = { view: input.source.planned.view, offset, commitOffset: offset, logTime };
      Array.from(flow.apply(input.apply({ isFirst: false, changes: end.view === topic ? rows : [], end })));
    }
  };
  const total = (): number => {
    const row = flow.result.partitions.get(0)!.get(Buffer.from('all'), logTime);
    return row === null ? 0 : JSON.parse(row.value.toString()).pairs;
  };
  return { flow, write, total };
};

/** Returns whether the work has ended within so many steps. */
const endsWithin = (steps: number, work: Work): boolean => {
  for (let left = steps; left > 0; left--) if (work.next().done === true) return true;
  return false;
};

test.each(['its build', 'a change'])('a join names its busiest value before it makes the pairs of %s', (occasion) => {
  const { flow, write } = run(pairs.view({ name: 'v', version: 1 }));
  write('customers', 0, 20, 'rare');
  write('leads', 0, 20, 'rare');
  if (occasion === 'a change') Array.from(flow.publish());
  expect(flow.busiestValueText).toBeNull();
  write('customers', 20, 420, 'common');
  write('leads', 20, 420, 'common');
  write('customers', 420, 1420, 'née');
  write('leads', 420, 620, 'née');
  expect(endsWithin(100, flow.publish())).toBe(false);
  expect([revealed, withheld].map((show) => show(flow.busiestValueText!))).toEqual([
    'joinMany has 200,000 pairs for the value "née", from 1,000 left and 200 right rows',
    'joinMany has 200,000 pairs for the value [only for readers of customers and leads], from 1,000 left and 200 right rows',
  ]);
});

test('rows that leave a value do not meet the rows of the other side that get it at the same time', () => {
  const { flow, write, total } = run(pairs.view({ name: 'v', version: 1 }));
  write('customers', 0, 1000, '');
  Array.from(flow.publish());
  write('customers', 1, 1000, null);
  write('leads', 0, 1000, '');
  expect([endsWithin(20_000, flow.publish()), total()]).toEqual([true, 1000]);
});

const limited = (rows: Table<unknown>, pairsMax = 150): AnyDerivedView =>
  rows.view({ name: 'v', version: 1, pairsMax });
const reasonOf = ({ deadRows }: Dataflow): string | null => deadRows.haltReason && revealed(deadRows.haltReason);

test.each(['its build', 'a change'])(
  'a view halts before it makes millions of pairs in %s, and goes on without them',
  (occasion) => {
    const { flow, write, total } = run(pairs.view({ name: 'v', version: 1 }));
    write('customers', 0, 3200, '');
    if (occasion === 'a change') Array.from(flow.publish());
    write('leads', 0, 3200, '');
    expect([endsWithin(100, flow.publish()), reasonOf(flow)]).toEqual([
      true,
      `joinMany has 10,240,000 pairs for the value "", from 3,200 left and 3,200 right rows, and the limit is 10,000,000. Correct or delete those rows, let the join's functions return null for a value that should match nothing, or raise the view's option pairsMax`,
    ]);
    write('leads', 1, 3200, null);
    expect([endsWithin(30_000, flow.publish()), reasonOf(flow), total()]).toEqual([true, null, 3200]);
  },
);

test.each([
  { lefts: 10, rights: 100, halts: false },
  { lefts: 100, rights: 10, halts: false },
  { lefts: 11, rights: 14, halts: true },
  { lefts: 12, rights: 12, halts: false },
])('with pairsMax 150, $lefts and $rights rows of one value halt the view: $halts', ({ lefts, rights, halts }) => {
  const { flow, write, total } = run(limited(pairs));
  write('customers', 0, lefts, [1, 2]);
  write('leads', 0, rights, [1, 2]);
  Array.from(flow.publish());
  expect([reasonOf(flow), total()]).toEqual(
    halts ? [expect.stringContaining('the value ["1","2"]'), 0] : [null, lefts * rights],
  );
});

test('whereExists makes no pairs, and has no limit', () => {
  const { flow, write, total } = run(
    limited(customers.whereExists(leads, phoneOf, phoneOf).aggregate({ pairs: count() })),
  );
  for (const topic of ['customers', 'leads']) write(topic, 0, 20, '');
  Array.from(flow.publish());
  expect([reasonOf(flow), total()]).toEqual([null, 20]);
});

test.each([
  { inner: 400, outer: 150, reason: null },
  { inner: undefined, outer: 150, reason: expect.stringMatching(/^joinMany of view inner has 400 pairs/) },
])('a join in an inner view has its pairsMax of $inner, or else that of the outer view', ({ inner, outer, reason }) => {
  const { flow, write } = run(
    limited(pairs.view({ name: 'inner', version: 1, ...(inner && { pairsMax: inner }) }), outer),
  );
  for (const topic of ['customers', 'leads']) write(topic, 0, 20, '');
  Array.from(flow.publish());
  expect(reasonOf(flow)).toEqual(reason);
});

test.each([0, NaN, '5'])('pairsMax %p is refused', (pairsMax) => {
  expect(() => limited(pairs, pairsMax as number)).toThrow('pairsMax is a number from 1');
});

test('half of a transaction does not halt the view', () => {
  const { flow, write, total } = run(limited(pairs));
  for (const topic of ['customers', 'leads']) write(topic, 0, 20, '');
  Array.from(flow.publish({ isWhole: false }));
  expect(reasonOf(flow)).toBeNull();
  write('leads', 2, 20, null);
  Array.from(flow.publish());
  expect([reasonOf(flow), total()]).toEqual([null, 40]);
});

test("watches end before a row is written that lacks the halted join's changes", () => {
  const { flow, write } = run(limited(pairs.union(leads.aggregate({ pairs: count() }))));
  write('customers', 0, 20, '');
  Array.from(flow.publish());
  const seen: string[] = [];
  flow.result.partitions.get(0)!.onChange(({ type }) => seen.push(type));
  write('leads', 0, 20, '');
  Array.from(flow.publish({ watches: { areOpen: () => true, end: () => seen.push('end') } }));
  expect([seen[0], seen.includes('put')]).toEqual(['end', true]);
});
