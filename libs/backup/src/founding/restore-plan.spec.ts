import { describe, expect, test } from '@jest/globals';
import { asGroupId } from '#kernel';
import type { BackedUpLog, Manifest } from '../format/manifest-v1.js';
import { RestorePlan } from './restore-plan.js';

const GROUP = asGroupId(1);

/** A log with files of these offsets. If it is trimmed, its snapshot was taken at `snapshotAt`. */
const logOf = (ranges: readonly [number, number][], snapshotAt: number | null = null): BackedUpLog =>
  ({
    group: GROUP,
    name: 'orders/0',
    base: snapshotAt === null ? null : { offset: ranges[0][0] - 1, logTime: snapshotAt - 500 },
    batches: ranges.map(([firstOffset, lastOffset]) => ({ firstOffset, lastOffset })),
    snapshots: snapshotAt === null ? [] : [{ logTime: snapshotAt - 100, createdAt: snapshotAt }],
    archive: [],
  }) as unknown as BackedUpLog;

const runOf = (time: number, ...logs: BackedUpLog[]): Manifest => ({ time, logs }) as unknown as Manifest;

const filesAt = (until: number, covering: Manifest, before: Manifest | null): BackedUpLog =>
  new RestorePlan(covering, before, until).filesOf(GROUP, 'orders/0');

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

  test('are refused, with the nearest times, if the log was trimmed between the runs', () => {
    const second = runOf(20_000, logOf([[31, 40]], 18_000));
    expect(() => filesAt(17_999, second, first)).toThrow(
      'the log of orders/0 was trimmed: the nearest times are 1970-01-01T00:00:10.000Z and 1970-01-01T00:00:18.000Z',
    );
    expect(() => filesAt(17_999, second, null)).toThrow('the earliest time is 1970-01-01T00:00:18.000Z');
  });

  test("exist for a run's own time, even if its host's clock was ahead", () => {
    const run = runOf(20_000, logOf([[31, 40]], 99_000));
    expect(filesAt(20_000, run, null)).toBe(run.logs[0]);
  });

  test('are none, with a note, for a topic that lived only between two runs', () => {
    const plan = new RestorePlan(runOf(20_000), runOf(10_000), 15_000);
    expect(plan.filesOf(GROUP, 'orders/0').batches).toEqual([]);
    expect(plan.notes).toEqual(['orders/0 is restored empty, because it was deleted before the next backup']);
  });
});
