import { describe, expect, test } from '@jest/globals';
import { asGroupId, asLogTime, asOffset } from '#kernel';
import type { BackedUpLog } from '../format/manifest-v1.js';
import type { Manifest, SavedLog } from '../format/manifest-v2.js';
import { RestorePlan, completedBy, type PlannedLog } from './restore-plan.js';

const [GROUP, CHILD] = [1, 2].map(asGroupId);

/** A log with files of these offsets. If it is trimmed, its snapshot was taken at `snapshotAt`. */
const logOf = (ranges: readonly [number, number][], snapshotAt: number | null = null): BackedUpLog =>
  ({
    group: GROUP,
    name: 'orders/0',
    base: snapshotAt === null ? null : { offset: ranges[0][0] - 1, logTime: snapshotAt - 500 },
    batches: ranges.map(([firstOffset, lastOffset]) => ({ firstOffset, lastOffset })),
    snapshots: snapshotAt === null ? [] : [{ offset: ranges[0][0], logTime: snapshotAt - 100, createdAt: snapshotAt }],
    archive: [],
  }) as unknown as BackedUpLog;

const runOf = (time: number, ...logs: SavedLog[]): Manifest => ({ time, logs }) as unknown as Manifest;

const planAt = (until: number, covering: Manifest, before: Manifest | null): PlannedLog =>
  new RestorePlan(covering, before, until).logsOf({ name: 'orders', partitions: [GROUP] })[0];

const filesAt = (until: number, covering: Manifest, before: Manifest | null): BackedUpLog => {
  const { files, deviation } = planAt(until, covering, before);
  expect(deviation).toBeNull();
  return files;
};

describe('the files for a time', () => {
  const first = runOf(10_000, logOf([[1, 10]]));

  test('are those of the covering run from the creation of its snapshots on', () => {
    const second = runOf(20_000, logOf([[31, 40]], 18_000));
    expect(filesAt(18_000, second, first)).toBe(second.logs[0]);
  });

  test("are the earlier run's start and both runs' batches, if no batch is missing between them", () => {
    const second = runOf(
      20_000,
      logOf(
        [
          [6, 10],
          [11, 40],
        ],
        18_000,
      ),
    );
    expect(filesAt(15_000, second, first)).toEqual(
      logOf([
        [1, 10],
        [11, 40],
      ]),
    );
  });

  test("are the earlier run's, if the log was trimmed between the runs", () => {
    expect(planAt(17_999, runOf(20_000, logOf([[31, 40]], 18_000)), first)).toMatchObject({
      files: first.logs[0],
      deviation: { time: 10_000, reason: 'its log was trimmed before the next backup' },
    });
  });

  test('are those of the earliest later state, if no earlier run has the log', () => {
    const only = runOf(20_000, logOf([[31, 40]], 18_000));
    expect(planAt(17_999, only, null)).toMatchObject({
      files: only.logs[0],
      until: 18_000,
      deviation: { time: 18_000 },
    });
  });

  test('are the whole log without its snapshot, if only the snapshot is too late', () => {
    const only = runOf(20_000, { ...logOf([[1, 40]], 18_000), base: null });
    expect(filesAt(15_000, only, null)).toEqual(logOf([[1, 40]]));
  });

  test('are those of a later run, if the covering run could not save the log', () => {
    const second = runOf(20_000, { ...first.logs[0], savedAt: asLogTime(10_000) });
    expect(planAt(15_000, second, first).deviation).toMatchObject({ time: 10_000 });
    const third = runOf(30_000, logOf([[1, 40]]));
    expect(filesAt(15_000, completedBy(second, third), first)).toMatchObject(third.logs[0] as never);
    const trimmed = runOf(30_000, logOf([[31, 40]], 28_000));
    expect(planAt(20_000, completedBy(second, trimmed), first).deviation).toMatchObject({ time: 10_000 });
  });

  test("exist for a run's own time, even if its host's clock was ahead", () => {
    const run = runOf(20_000, logOf([[31, 40]], 99_000));
    expect(filesAt(20_000, run, null)).toBe(run.logs[0]);
  });

  test('are none for a topic that lived only between two runs', () => {
    expect(planAt(15_000, runOf(20_000), runOf(10_000))).toMatchObject({
      files: { batches: [] },
      deviation: { time: null, reason: 'it was deleted before the next backup' },
    });
  });
});

describe('the files of a split topic', () => {
  const splits = [{ from: 1, to: 2, fences: [asOffset(5)], atMs: 5_000, keys: 'hashed' as const }];
  const child = (log: BackedUpLog): BackedUpLog => ({ ...log, group: CHILD, name: 'orders/1' });

  test("keep a parent's history for a child that has no snapshot at that time", () => {
    const first = runOf(10_000, logOf([[1, 10]]), child(logOf([[1, 10]])));
    const second = runOf(20_000, logOf([[31, 40]], 12_000), child(logOf([[31, 40]], 18_000)));
    const logs = new RestorePlan(second, first, 15_000).logsOf({ name: 'orders', partitions: [GROUP, CHILD], splits });
    expect(logs).toMatchObject(first.logs.map((files) => ({ files, deviation: { time: 10_000 } })));
  });

  test('are none for a time before the split, if the only snapshot is from after it', () => {
    const only = runOf(20_000, logOf([[31, 40]], 18_000), child(logOf([[31, 40]], 18_000)));
    expect(planAt(4_000, only, null)).toMatchObject({ files: { snapshots: [] }, deviation: { time: null } });
  });
});
