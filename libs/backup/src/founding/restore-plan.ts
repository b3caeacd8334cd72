import { TidelineError, type GroupId } from '#kernel';
import type { BackedUpLog, Manifest } from '../format/manifest-v1.js';

export const timeText = (ms: number): string => new Date(ms).toISOString();

/**
 * The earliest time that the files of a log restore, given the time of their run. A snapshot counts from its creation: an entry that it
 * lacks may have reached the topic of `expiredTo` only then.
 */
export const reachOf = ({ base, snapshots }: BackedUpLog, time: number): number =>
  Math.min(
    time,
    Math.max(base?.logTime ?? 0, ...snapshots.map(({ logTime, createdAt }) => Math.max(logTime, createdAt))),
  );

/** Chooses the files that restore each log as of a time. They come from the first run that covers the time, or from the run before it. */
export class RestorePlan {
  /** Descriptions of what the restored cluster lacks. */
  readonly notes: string[] = [];

  constructor(
    private readonly covering: Manifest,
    private readonly before: Manifest | null,
    readonly until: number,
  ) {}

  /** Whether the time is that of the covering run, whose logs fit together as they are. */
  get isWholeRun(): boolean {
    return this.until >= this.covering.time;
  }

  /** @throws TidelineError `bad-option` if the backup does not reach back to the time */
  filesOf(group: GroupId, name: string): BackedUpLog {
    const { covering, before, until } = this;
    const [later, earlier] = [covering, before].map((run) => run?.logs.find((log) => log.group === group));
    if (later === undefined) {
      const state = earlier === undefined ? 'empty' : `as of ${timeText(before!.time)}`;
      this.notes.push(`${name} is restored ${state}, because it was deleted before the next backup`);
      return earlier ?? { group, name, base: null, batches: [], snapshots: [], archive: [] };
    }
    const reach = reachOf(later, covering.time);
    if (reach <= until) return later;
    const end = earlier?.batches.at(-1)?.lastOffset ?? earlier?.base?.offset ?? 0;
    const next = later.batches.findIndex(({ firstOffset }) => firstOffset === end + 1);
    if (earlier !== undefined && next >= 0)
      return { ...earlier, batches: [...earlier.batches, ...later.batches.slice(next)] };
    const nearest = Math.max(...covering.logs.map((log) => reachOf(log, covering.time)));
    const times = before === null ? `the earliest time is` : `the nearest times are ${timeText(before.time)} and`;
    const message = `the backup does not reach back to ${timeText(until)}, because the log of ${name} was trimmed: ${times} ${timeText(nearest)}`;
    throw new TidelineError('bad-option', message, { details: { earliest: nearest } });
  }

  /** The earliest time to which the chosen files of a log can be cut. */
  reachOf(log: BackedUpLog): number {
    return reachOf(log, this.until);
  }
}
