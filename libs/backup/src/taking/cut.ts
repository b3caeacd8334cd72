import { asLogTime, pause, type Clock, type GroupId, type LogTime, type Offset, type Scheduler } from '#kernel';
import type { BackupSource } from './source.js';

/** The longest wait for the log times of all partitions to pass the cut's. After a change of leader they differ by a second. */
const CATCH_UP_MS_MAX = 3_000;
/** A cut is sought again while log times differ by more than this, which is about the least time from a record to its effect. */
const SKEW_MS_MAX = 10;
const AGREEMENT_MS_MAX = 5_000;
const AGREEMENT_POLL_MS = 100;

export interface Cut {
  readonly time: LogTime;
  /** The offset at which each log is cut. All batches after it are later than `time`. */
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
    if (skewMs <= SKEW_MS_MAX || clock.monotonicMs() >= untilMs) return cut;
  }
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
