import { asLogTime, isTidelineError, type GroupId, type TidelineError } from '#kernel';
import { emptyLog, type Manifest, type SavedLog } from '../format/manifest-v2.js';
import type { LogCopy } from './log-copy.js';

/** The number of times that the cluster may overtake one log before the run goes on without it. */
const OVERTAKES_MAX = 8;

/** Whether the cluster has deleted or split what a step was to copy. */
const isOvertaken = ({ code }: TidelineError): boolean =>
  ['offset-out-of-range', 'not-found', 'unknown-topic', 'unknown-view', 'repartitioned'].includes(code);

/** Whether no replica or host has answered, although the call was repeated. A full disk is the backup's own. */
const isUnavailable = ({ code, retriable }: TidelineError): boolean =>
  code === 'storage-damaged' || (retriable && code !== 'storage-full');

/** The logs that a run goes on without. Each keeps the files of the last run. */
export class UnsavedLogs {
  /** Why each log is left out. */
  readonly reasons = new Map<GroupId, string>();
  private readonly overtakes = new Map<GroupId, number>();
  private readonly earlier: ReadonlyMap<GroupId, SavedLog>;

  constructor(last: Manifest | null) {
    this.earlier = new Map(last?.logs.map((log) => [log.group, { savedAt: last.time, ...log }]));
  }

  has({ files }: LogCopy): boolean {
    return this.reasons.has(files.group);
  }

  add({ files }: LogCopy, reason: string): void {
    if (!this.reasons.has(files.group)) this.reasons.set(files.group, reason);
  }

  /** The files that the manifest names for a log. */
  filesOf(copy: LogCopy): SavedLog {
    const { group, name } = copy.files;
    if (!this.has(copy)) return copy.files;
    return this.earlier.get(group) ?? { ...emptyLog(group, name), savedAt: asLogTime(0) };
  }

  /** Leaves a log out after a failed step, unless a further pass may succeed. @throws the error if it does not concern that log alone */
  noteFailure(copy: LogCopy, error: unknown, what: string): void {
    if (!isTidelineError(error) || !(isOvertaken(error) || isUnavailable(error))) throw error;
    const { group } = copy.files;
    const overtakes = (this.overtakes.get(group) ?? 0) + 1;
    this.overtakes.set(group, overtakes);
    if (isUnavailable(error) || overtakes >= OVERTAKES_MAX) this.add(copy, `${what} (${error.message})`);
  }
}
