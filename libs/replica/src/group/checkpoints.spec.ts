import { expect, test } from '@jest/globals';
import { asGroupId, asLogTime, asNodeId, asOffset, asTerm, type Offset } from '#kernel';
import type { PartitionLog } from '#storage';
import { encodeBatch, idempotencySession, stampBatch } from '#wire';
import { Checkpoints, RETRY_TICKS } from './checkpoints.js';
import { GroupCounters } from './group-counters.js';
import type { Group } from './group.js';
import { baseOf, foldRun } from '../log-state/log-base.js';
import { LogState } from '../log-state/log-state.js';
import { REPLICA_LIMITS, type ReplicaLimits } from './replica-limits.js';
import { SESSION_LIMITS } from '../log-state/session-table.js';

/** The state after batches of one record each up to the offset. */
const stateAt = (offset: number, sessions = SESSION_LIMITS): LogState => {
  const state = LogState.initial([asNodeId(1)], sessions);
  for (let at = 1; at <= offset; at++) foldRun(state, batchAt(at), asOffset(offset));
  return state;
};

const batchAt = (offset: number): Buffer => {
  const session = idempotencySession(`${offset}`);
  const batch = encodeBatch([{ value: Buffer.from(`v${offset}`) }], { createTime: 1, session });
  stampBatch(batch, {
    firstOffset: asOffset(offset),
    term: asTerm(1),
    logTime: asLogTime(offset),
    group: asGroupId(2),
  });
  return batch;
};

/** A group whose log has this many committed batches, and whose checkpoints become durable when the test says so. */
const start = (lastOffset: number, limits: Partial<ReplicaLimits> = {}) => {
  const disk = { hasFailed: false };
  const saves: ((error?: Error) => void)[] = [];
  const trims: Offset[] = [];
  const segmentEnds = [10, 20, 30].filter((end) => end < lastOffset).map(asOffset);
  const log = {
    get oldestSegmentEnd() {
      return segmentEnds[0] ?? null;
    },
    read: ({ from, to }, done) => {
      const run: Buffer[] = [];
      for (let at = from; at <= Math.min(to, from + 4); at++) run.push(batchAt(at));
      done(null, Buffer.concat(run));
    },
    saveCheckpoint: (_checkpoint, done) => void saves.push((error) => done(error ?? null)),
    trimBefore: (offset) => {
      trims.push(offset);
      if (disk.hasFailed) return;
      while (segmentEnds.length > 0 && segmentEnds[0] < offset) segmentEnds.shift();
    },
  } as Partial<PartitionLog> as PartitionLog;
  const noop = (): void => undefined;
  const group = {
    log,
    host: { limits: { ...REPLICA_LIMITS, ...limits } },
    core: { step: noop },
    counters: new GroupCounters(),
    state: stateAt(lastOffset, limits.sessions),
    readableOffset: asOffset(lastOffset),
    reads: { stableOffset: asOffset(lastOffset) },
    failure: null,
    wake: noop,
  } as unknown as Group;
  const checkpoints = new Checkpoints(group, baseOf(LogState.initial([asNodeId(1)])));
  const trimResults: unknown[] = [];
  const trim = (offset: number): void => checkpoints.trimBefore(asOffset(offset), (error) => trimResults.push(error));
  return { checkpoints, saves, trims, trimResults, trim, disk };
};

test('the log is trimmed only once the checkpoint of its new base is on disk', () => {
  const { checkpoints, saves, trims, trimResults, trim } = start(20);
  trim(11);
  checkpoints.saveWhenDue();
  expect([trims, trimResults, checkpoints.base.offset]).toEqual([[], [], 0]);
  saves[0]();
  expect([trims, trimResults, checkpoints.base.offset]).toEqual([[11], [null], 10]);
});

test('the log is trimmed segment by segment, and a partly needed segment is kept', () => {
  const { checkpoints, saves, trims, trimResults, trim } = start(40);
  trim(25);
  for (const [save, trimmed] of [[11], [11, 21]].entries()) {
    expect(trimResults).toEqual([]);
    checkpoints.saveWhenDue();
    saves[save]();
    expect(trims).toEqual(trimmed);
  }
  expect(trimResults).toEqual([null]);
  checkpoints.saveWhenDue();
  expect(saves.length).toBe(2);
});

test('a trim that has no effect after a disk failure is not retried', () => {
  const { checkpoints, saves, trims, trimResults, trim, disk } = start(20);
  trim(11);
  checkpoints.saveWhenDue();
  disk.hasFailed = true;
  saves[0]();
  expect([trims, trimResults]).toEqual([[11], [null]]);
});

test('a snapshot that is installed while a checkpoint is being saved stays the base of the log', () => {
  const { checkpoints, saves, trims, trimResults, trim } = start(20);
  trim(11);
  checkpoints.saveWhenDue();
  checkpoints.replaced(stateAt(25));
  saves[0]();
  expect([trims, trimResults, checkpoints.base.offset]).toEqual([[], [null], 25]);
  expect(checkpoints.snapshot().offset).toBe(25);
  // Later trims are not blocked.
  trim(12);
  expect(trimResults).toEqual([null, null]);
});

test('a failed checkpoint is reported in saveError and retried after a delay', () => {
  const { checkpoints, saves, trims, trimResults, trim } = start(20);
  const error = new Error('EIO: the disk does not write');
  trim(11);
  checkpoints.saveWhenDue();
  saves[0](error);
  expect([trims, trimResults, checkpoints.saveError]).toEqual([[], [null], error]);
  for (let tick = 1; tick < RETRY_TICKS; tick++) checkpoints.tick();
  checkpoints.saveWhenDue();
  expect(saves.length).toBe(1);
  checkpoints.tick();
  checkpoints.saveWhenDue();
  saves[1]();
  expect(checkpoints.saveError).toBeNull();
  trim(11);
  checkpoints.saveWhenDue();
  saves[2]();
  expect(trims).toEqual([11]);
});

test('trimming stops where a snapshot would exceed its limit of idempotency keys', () => {
  const { checkpoints, saves, trims, trim } = start(40, { snapshotKeysMax: 8 });
  trim(31);
  checkpoints.saveWhenDue();
  saves[0]();
  expect([trims, checkpoints.base.offset]).toEqual([[11], 10]);
  // Keys that have expired by now need not be part of the base.
  const later = start(40, { snapshotKeysMax: 8, sessions: { ...SESSION_LIMITS, idempotencyKeyMsMax: 10 } });
  later.trim(31);
  for (const save of [0, 1, 2]) {
    later.checkpoints.saveWhenDue();
    later.saves[save]();
  }
  expect(later.trims).toEqual([11, 21, 31]);
});
