import { roughDuration } from '#cluster';
import { timeText } from './restore-plan.js';
import type { ResetReport } from './time-reset.js';

export const aheadNote = (aheadMs: number): string =>
  `the restored log time is ${roughDuration(aheadMs)} ahead of this machine's clock, so streams and windows will take punctual events for late ones. ` +
  'If this clock is right, restore into an empty directory again, with --reset-time';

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
