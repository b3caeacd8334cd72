import { roughDuration } from '#cluster';
import type { LogGap } from '#kernel';
import { AHEAD_MS_MIN, isAhead } from '../format/time-ahead.js';
import { timeText } from './restore-plan.js';
import type { ResetReport } from './time-reset.js';

export const savedStatesNote = (aheadMs: number): string =>
  `log time is ${roughDuration(aheadMs)} ahead of this machine's clock, so the backup also saves the states of streams and projections, which restore --reset-time needs`;

export const aheadNote = (aheadMs: number): string =>
  `the restored log time is ${roughDuration(aheadMs)} ahead of this machine's clock, so streams and windows will take punctual events for late ones. ` +
  'If this clock is right, restore into an empty directory again, with --reset-time';

interface UntilFacts {
  readonly until: number;
  /** The log times of the batches on both sides of `until`. */
  readonly gap: LogGap;
  /** The log time of the newest run. */
  readonly end: number;
  readonly wallMs: number;
}

/** Warns if `--until` lies within the gap of a leap. The user may have meant a time of the right clock after the wrong start. */
export const leftOutNotes = ({ until, gap, end, wallMs }: UntilFacts): string[] => {
  const hasGap = gap.until <= end && isAhead(gap.until, until);
  if (!hasGap || isAhead(until, wallMs) || !isAhead(end, wallMs)) return [];
  // The clock may have passed the end of a short leap since. That gap is at least as long as the lead that is left.
  if (!isAhead(gap.until, wallMs) && gap.until - gap.from < end - wallMs - AHEAD_MS_MIN) return [];
  return [
    `--until takes a log time, and log time has leapt over ${timeText(until)}. All writes from the leap on have the log times ${timeText(gap.until)} to ${timeText(end)} and are left out, ` +
      'also those that were made before that time by a right clock. To keep them, restore into an empty directory again, with --reset-time and either no --until or one of those log times',
  ];
};

/** Says what a reset of log time has done, and what the user must check. */
export const resetNotes = (report: ResetReport): string[] => {
  const { leapAt, backMs, earlierBackMs, snapshotTopics, recomputed, lacksStates } = report;
  const [back, leap] = [roughDuration(backMs), timeText(leapAt)];
  const notes = [
    leapAt === 0
      ? `log time was ${back} ahead. The logs show no leap, so all log times and expiries have gone back by that much`
      : `log time was ${back} ahead. The log times after ${leap} have gone back by that much, and times to live keep their lengths. The timestamps of records are unchanged`,
  ];
  if (leapAt > 0 && earlierBackMs > 0)
    notes.push(
      `the logs show no leap of that length, so the log times and expiries up to ${leap} have gone back too, by ${roughDuration(earlierBackMs)}`,
    );
  if (snapshotTopics.length > 0)
    notes.push(
      `the views of ${snapshotTopics.join(', ')} now begin with snapshots, because their logs would give other states with the new times. All records are kept, but those snapshots are data, as for a trimmed topic`,
    );
  const remedy =
    'To avoid that, stop the applications, back the old cluster up again with this version, and restore that run. If the old cluster is gone, restore without --reset-time, and back that cluster up';
  if (recomputed.length > 0)
    notes.push(
      `the backup lacks the last states of ${recomputed.join(', ')}, so the nodes compute them with the new times. A stream that keeps a state may then repeat results: ` +
        `a timer that the leap has fired fires again, and an event that was late counts after all. ${remedy}`,
    );
  if (lacksStates)
    notes.push(
      `the backup has no last states of projections, so if one has states with a time to live, those that the leap has ended come back. ${recomputed.length > 0 ? 'The same steps avoid that' : remedy}`,
    );
  return notes;
};
