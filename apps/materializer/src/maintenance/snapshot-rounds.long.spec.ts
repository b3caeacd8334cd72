import { expect, test } from '@jest/globals';
import type { ClusterDescription } from '#command-log';
import { GROUPS_TOPIC, asOffset, asPartitionId, type Retention } from '#kernel';
import { encodeBatch, encodeOp, type RecordInput } from '#wire';
import { BehaviorSubject } from 'rxjs';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { MemoryFileSystem } from '../../../../libs/storage/src/testing/index.js';
import { SnapshotStore } from '../snapshots/snapshot-store.js';
import { ViewHost } from '../view-host.js';

const TOPIC = 'people';
const RECORD = { key: Buffer.from('ann'), value: Buffer.from('her address') };

interface Seen {
  readonly snapshots: readonly number[];
  readonly end: number;
  /** Whether any snapshot has the value of RECORD. */
  readonly hasValue: boolean;
  /** Whether the view still answers with the result of the first record. */
  readonly hasResult: boolean;
}

/** Appends one batch, and returns what is seen after 20 and after 60 minutes. */
const afterOneRecord = async (
  retention: Retention,
  records: RecordInput[] = [RECORD],
  name = TOPIC,
): Promise<Seen[]> => {
  const time = new VirtualTime();
  const log = new MemoryCommandLog({ topics: [{ name }], clock: time, scheduler: time });
  const topic = await time.until(log.topic(name));
  const described = (): ClusterDescription => {
    const { topics, ...cluster } = log.describe();
    return { ...cluster, topics: topics.map((each) => ({ ...each, retention })) };
  };
  const changes = new BehaviorSubject(described());
  const store = new SnapshotStore({
    fileSystem: new MemoryFileSystem(time),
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
  await time.until(log.append({ topic: name, partition: 0 }, encodeBatch(records, { createTime: 1 })));
  const seen: Seen[] = [];
  for (const minutes of [20, 40]) {
    await time.advance(minutes * 60_000);
    const source = { topicId: topic.id, view: name, partition: asPartitionId(0) };
    const snapshots = store.offsets(source);
    const files = await time.until(
      Promise.all(snapshots.map((offset) => store.piece(source, { offset, position: 0, length: 65_536 }))),
    );
    const hasValue = files.some(({ bytes }) => bytes.includes(RECORD.value));
    const [{ partitions }] = await host.reader.stats();
    const first = { ...source, firstOffset: asOffset(1), lastOffset: asOffset(1), timeoutMs: 1000 };
    const hasResult = await time.until(host.reader.results(first).then(Boolean, () => false));
    seen.push({ snapshots, end: partitions[0].offset, hasValue, hasResult });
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

test('the snapshots of an idle partition get past the time records in the segment of its last record', async () => {
  // The segment is sealed after 30 minutes, and has all offsets that were written within the first 20.
  const [first, later] = await afterOneRecord({ ms: 120 * 60_000, bytes: null });
  expect(first.snapshots.at(-1)).toBeLessThan(first.end);
  expect(later.snapshots.at(-1)).toBeGreaterThanOrEqual(first.end);
});

test('an idle topic with unlimited retention gets only one snapshot', async () => {
  const [first, later] = await afterOneRecord({ ms: null, bytes: null });
  expect(first.snapshots).toHaveLength(1);
  expect(later).toEqual(first);
});

test('the value that GETDEL returned leaves the snapshots of an idle partition after the retention', async () => {
  const getdel = { key: RECORD.key, value: null, op: encodeOp('getdel', []) };
  const [within, after] = await afterOneRecord({ ms: 30 * 60_000, bytes: null }, [RECORD, getdel]);
  expect([within.hasValue, after.hasValue]).toEqual([true, false]);
  // Two time records are for the result, and one for the second renewal after the last record's segment.
  expect(after.end).toBe(within.end + 3);
});

test('the topic of groups drops the results of its commands after minutes, unlike other topics that keep only their state', async () => {
  const records = [{ key: RECORD.key, value: null, op: encodeOp('incr', []) }];
  const [ofUsers] = await afterOneRecord('state', records);
  const [ofGroups] = await afterOneRecord('state', records, GROUPS_TOPIC);
  expect([ofUsers.hasResult, ofGroups.hasResult]).toEqual([true, false]);
});
