import { expect, test } from '@jest/globals';
import { NO_OFFSET, asLogTime, asOffset, partitionOf } from '#kernel';
import { Dataflow } from './dataflow.js';
import { PlannedViews, viewDefinitionOf } from './plan.js';
import type { FedPartition } from './source-partition.js';
import { table } from './sources.js';

test('a host that reads only its own partitions lists a key of another one as a dead letter, until it is deleted', () => {
  const view = table('t').view({ name: 'v', version: 1, partitioned: true });
  const [plan] = new PlannedViews([viewDefinitionOf(view)]).derived.get('v')!;
  const usual = partitionOf(Buffer.from('k'), 2);
  const dataflow = new Dataflow(plan, {
    partitions: 2,
    owned: [1 - usual],
    sources: [{ partitions: 2, isScattered: false }],
  });
  const errorsAfter = (value: string | null): string[] => {
    const [offset, logTime] = [asOffset(1), asLogTime(1)];
    const changes = [{ key: 'k', value, expiresAt: null, logTime }];
    Array.from(
      (dataflow.inputs[0] as FedPartition).apply({
        isFirst: false,
        changes,
        end: { view: 't', offset, commitOffset: offset, logTime },
      }),
    );
    Array.from(dataflow.publish());
    return dataflow.deadRows.page({ partition: 0, after: NO_OFFSET, limit: 10 }).events.map(({ error }) => error);
  };
  expect(errorsAfter('1')).toEqual([expect.stringContaining(`the key belongs in partition ${usual}`)]);
  expect(errorsAfter(null)).toEqual([]);
});
