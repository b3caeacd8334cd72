import { asLogTime, asOffset, isTidelineError, pause } from '#kernel';
import type { Clock, GroupId, LogTime, Offset, Scheduler } from '#kernel';
import { LOG_TIME_LEAD_MS } from '#replica';
import { batchFirstOffset, batchIsOfIntake, batchLastOffset, batchSourceTime, forEachBatch } from '#wire';
import type { BackupSource } from './source.js';

/** The longest wait for the log times of all partitions to pass the cut's. After a change of leader they differ by a second. */
const CATCH_UP_MS_MAX = 3_000;
/** A cut is sought again while log times differ by more than this, which is about the least time from a record to its effect. */
const SKEW_MS_MAX = 10;
const AGREEMENT_MS_MAX = 5_000;
const AGREEMENT_POLL_MS = 100;
/** Up to this difference between log times, a leader gives a stream's records no earlier time than their cause has (`LogClock.nowAfter`). */
const ORDERED_SKEW_MS_MAX = 2 * LOG_TIME_LEAD_MS;
const READ_BYTES = 1024 * 1024;

export interface Cut {
  readonly time: LogTime;
  /** The offset at which each log is cut. All batches after it are later than `time`, unless the logs' times are far apart. */
  readonly ends: ReadonlyMap<GroupId, Offset>;
}

interface CutOptions {
  readonly source: BackupSource;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** Does the work for each log, and deals with those that fail. */
type ForEachGroup = (work: (group: GroupId) => Promise<void>) => Promise<void>;

/**
 * Finds a log time that covers every write acknowledged so far, and where each log passes it. Logs that are cut at one time keep cause and
 * effect together only if their times agree. A new leader's is ahead for a while, so this waits some seconds for that to pass.
 */
export const findCut = async (options: CutOptions, forEachGroup: ForEachGroup, notBefore: LogTime): Promise<Cut> => {
  const { clock, scheduler } = options;
  for (const untilMs = clock.monotonicMs() + AGREEMENT_MS_MAX; ; await pause(scheduler, AGREEMENT_POLL_MS)) {
    const { skewMs, ...cut } = await cutNow(options, forEachGroup, notBefore);
    if (skewMs <= SKEW_MS_MAX) return cut;
    if (clock.monotonicMs() < untilMs) continue;
    return skewMs <= ORDERED_SKEW_MS_MAX ? cut : cutWithoutAgreement(options, forEachGroup, notBefore);
  }
};

/**
 * Logs that are ahead of the clocks drift apart, and their times then do not tell what came first. A stream would repeat a record whose cause
 * the backup lacks. So the backup takes only those records of streams that were written before it began to seek this cut.
 */
const cutWithoutAgreement = async (
  options: CutOptions,
  forEachGroup: ForEachGroup,
  notBefore: LogTime,
): Promise<Cut> => {
  const { source } = options;
  const before = new Map<GroupId, Offset>();
  await forEachGroup(async (group) => void before.set(group, (await source.logEnd({ group })).offset));
  const cut = await cutNow(options, forEachGroup, notBefore);
  const ends = new Map(cut.ends);
  await forEachGroup(async (group) => {
    const [after, end] = [before.get(group), ends.get(group)];
    if (after !== undefined && end !== undefined) ends.set(group, await endBeforeStreams(source, group, after, end));
  });
  return { time: cut.time, ends };
};

/** Resolves with the offset before the first record that a stream has written after `after`, or with `end` if that comes first. */
const endBeforeStreams = async (source: BackupSource, group: GroupId, after: Offset, end: Offset): Promise<Offset> => {
  for (let read = after; read < end;) {
    const request = { group, from: asOffset(read + 1), maxBytes: READ_BYTES };
    // The copy of the log meets a damaged or trimmed range too, and deals with it.
    const answer = await source.readLog(request).catch((error: unknown) => {
      if (!isTidelineError(error)) throw error;
      return null;
    });
    if (answer === null || answer.batches.length === 0) break;
    const { batches } = answer;
    let first = Infinity;
    forEachBatch(batches, (at) => {
      read = batchLastOffset(batches, at);
      if (batchSourceTime(batches.subarray(at)) !== null && !batchIsOfIntake(batches, at))
        first = Math.min(first, batchFirstOffset(batches, at));
    });
    if (first <= end) return asOffset(first - 1);
  }
  return end;
};

/** `skewMs` is the part of the difference between the logs' times that the delays of their answers cannot explain. */
const cutNow = async (
  { source, clock, scheduler }: CutOptions,
  forEachGroup: ForEachGroup,
  notBefore: LogTime,
): Promise<Cut & { readonly skewMs: number }> => {
  let [leadMsMax, leadMsMin] = [-Infinity, Infinity];
  const endOf = async (group: GroupId): ReturnType<BackupSource['logEnd']> => {
    const askedMs = clock.monotonicMs();
    const end = await source.logEnd({ group });
    leadMsMax = Math.max(leadMsMax, end.time - clock.monotonicMs());
    leadMsMin = Math.min(leadMsMin, end.time - askedMs);
    return end;
  };
  let time = notBefore;
  await forEachGroup(async (group) => {
    const end = await endOf(group);
    time = asLogTime(Math.max(time, end.time));
  });
  const ends = new Map<GroupId, Offset>();
  const untilMs = clock.monotonicMs() + CATCH_UP_MS_MAX;
  await forEachGroup(async (group) => {
    for (;;) {
      const end = await endOf(group);
      ends.set(group, end.offset);
      const waitMs = Math.min(time + 1 - end.time, untilMs - clock.monotonicMs());
      if (waitMs <= 0) return;
      await pause(scheduler, waitMs);
    }
  });
  return { time, ends, skewMs: leadMsMax - leadMsMin };
};
