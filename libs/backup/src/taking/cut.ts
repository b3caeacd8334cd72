import { asLogTime, pause, type Clock, type GroupId, type LogTime, type Offset, type Scheduler } from '#kernel';
import type { BackupSource } from './source.js';

/** The longest wait for the log times of all partitions to pass the cut's. After a change of leader they differ by a second. */
const CATCH_UP_MS_MAX = 3_000;

export interface Cut {
  readonly time: LogTime;
  /** The offset at which each log is cut. All batches after it are later than `time`. */
  readonly ends: ReadonlyMap<GroupId, Offset>;
}

/**
 * Finds a log time that covers every write acknowledged so far, and where each log passes it. Logs that are cut at one time keep cause and
 * effect together, as far as their leaders' clocks agree. `forEachGroup` does the work for each log, and deals with those that fail.
 */
export const findCut = async (
  { source, clock, scheduler }: { readonly source: BackupSource; readonly clock: Clock; readonly scheduler: Scheduler },
  forEachGroup: (work: (group: GroupId) => Promise<void>) => Promise<void>,
  notBefore: LogTime,
): Promise<Cut> => {
  let time = notBefore;
  await forEachGroup(async (group) => {
    const end = await source.logEnd({ group });
    time = asLogTime(Math.max(time, end.time));
  });
  const ends = new Map<GroupId, Offset>();
  const untilMs = clock.monotonicMs() + CATCH_UP_MS_MAX;
  await forEachGroup(async (group) => {
    for (;;) {
      const end = await source.logEnd({ group });
      ends.set(group, end.offset);
      const waitMs = Math.min(time + 1 - end.time, untilMs - clock.monotonicMs());
      if (waitMs <= 0) return;
      await pause(scheduler, waitMs);
    }
  });
  return { time, ends };
};
