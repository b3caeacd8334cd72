import { expect, test } from '@jest/globals';
import type { ClusterDescription } from '#command-log';
import { asPartitionId, type Retention } from '#kernel';
import { encodeBatch } from '#wire';
import { BehaviorSubject } from 'rxjs';
import { InMemorySnapshotCatalog } from '../../../../libs/catalog/src/testing/index.js';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { MemoryFileSystem } from '../../../../libs/storage/src/testing/index.js';
import { SnapshotStore } from '../snapshots/snapshot-store.js';
import { ViewHost } from '../view-host.js';

const TOPIC = 'people';

/** Appends one record, and returns the snapshot offsets and the log's end after 20 and after 60 minutes. */
const afterOneRecord = async (retention: Retention): Promise<{ snapshots: readonly number[]; end: number }[]> => {
  const time = new VirtualTime();
  const log = new MemoryCommandLog({ topics: [{ name: TOPIC }], clock: time, scheduler: time });
  const topic = await time.until(log.topic(TOPIC));
  const described = (): ClusterDescription => {
    const { topics, ...cluster } = log.describe();
    return { ...cluster, topics: topics.map((each) => ({ ...each, retention })) };
  };
  const changes = new BehaviorSubject(described());
  const store = new SnapshotStore({
    fileSystem: new MemoryFileSystem(time),
    catalog: new InMemorySnapshotCatalog(),
    directory: '/snapshots',
    host: 'one',
    kept: 2,
    clock: time,
    scheduler: time,
    report: (message) => {
      throw new Error(message);
    },
  });
  const host = new ViewHost({
    log,
    cluster: { changes, describe: () => changes.value },
    clock: time,
    scheduler: time,
    snapshots: { store, intervalMs: 5 * 60_000 },
  });
  const record = { key: Buffer.from('ann'), value: Buffer.from('her address') };
  await time.until(log.append({ topic: TOPIC, partition: 0 }, encodeBatch([record], { createTime: 1 })));
  const seen: { snapshots: readonly number[]; end: number }[] = [];
  for (const minutes of [20, 40]) {
    await time.advance(minutes * 60_000);
    const snapshots = store.offsets({ topicId: topic.id, view: TOPIC, partition: asPartitionId(0) });
    const [{ partitions }] = await host.stats();
    seen.push({ snapshots, end: partitions[0].offset });
  }
  host.close();
  await log.close();
  return seen;
};

test('with limited retention, all kept snapshots of an idle partition cover its last record, and then writes stop', async () => {
  const [first, later] = await afterOneRecord('state');
  const [newest, older] = first.snapshots;
  expect(older).toBeGreaterThanOrEqual(1);
  expect(newest).toBe(older + 1);
  expect(later).toEqual(first);
});

test('an idle topic with unlimited retention gets only one snapshot', async () => {
  const [first, later] = await afterOneRecord({ ms: null, bytes: null });
  expect(first.snapshots).toHaveLength(1);
  expect(later).toEqual(first);
});
