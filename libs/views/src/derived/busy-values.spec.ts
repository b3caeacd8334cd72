import { expect, test } from '@jest/globals';
import { asLogTime, asOffset, revealed, withheld } from '#kernel';
import { count } from './aggregate-calls.js';
import { Dataflow } from './dataflow.js';
import type { Work } from './operator.js';
import { PlannedViews, viewDefinitionOf } from './plan.js';
import type { FedPartition } from './source-partition.js';
import { table } from './sources.js';
import type { AnyDerivedView } from './table.js';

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
