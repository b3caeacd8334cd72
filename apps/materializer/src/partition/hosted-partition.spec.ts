import { expect, test } from '@jest/globals';
import { TidelineError, TurnBudget, asPartitionId } from '#kernel';
import { NEVER, Subject } from 'rxjs';
import { BUILT_IN_TYPES, MapView } from '#maps';
import { VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { HostedPartition, REPLACED, type PartitionHost } from './hosted-partition.js';

test('a view that waits for memory does not accumulate the timers of its retries', async () => {
  const time = new VirtualTime();
  let cancelled = 0;
  const scheduler = {
    defer: (task: () => void) => time.defer(task),
    after: (ms: number, task: () => void) => {
      const cancel = time.after(ms, task);
      return () => {
        cancelled++;
        cancel();
      };
    },
  };
  const memory: { error: TidelineError | null } = { error: new TidelineError('not-ready', 'the views take too much') };
  const host = {
    log: { topics: [], topicChanges: NEVER, tail: () => NEVER },
    clock: time,
    scheduler,
    share: new TurnBudget({ clock: time, scheduler }, 4),
    events: new Subject(),
    memory,
  } as unknown as PartitionHost;
  const source = { topicId: 'orders', view: 'orders', partition: asPartitionId(0) };
  const external = { snapshotAgeMsMax: null, hasKeysInAnyPartition: false, findings: [] };
  const view = new MapView({ dataTypes: BUILT_IN_TYPES });
  const partition = new HostedPartition(host, { topic: 'orders', partition: 0 }, source, view, null, null, external);
  await time.advance(600_000);
  expect(partition.haltedError).toBe(memory.error);
  const before = cancelled;
  partition.close(REPLACED);
  expect(cancelled - before).toBeLessThanOrEqual(1);
});
