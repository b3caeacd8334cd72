import type { TidelineError } from '#kernel';
import type { Group } from './group.js';

type Callback<Result> = (error: TidelineError | null, result: Result | null) => void;

/** While a group keeps committing, this many announcements in a row are left out. So a spare follower gets its entries within 10 ms. */
export const SKIPPED_MAX = 4;

/**
 * Decides when a leader sends its followers what the core holds back: the commit offset, and the entries for spare followers
 * (replication.ts in libs/raft). That is after a short delay, or at once if a caller is about to read at a follower.
 *
 * A busy group announces less often. Its commits go with the next entries anyway, and its spare followers save more rounds.
 */
export class Announcements {
  private isDue = false;
  /** True while the group is on the node's list of groups that announce soon. */
  private isQueued = false;
  /** The log's end and the commit offset when the delay began. */
  private lastOffset = 0;
  private commit = 0;
  private skipped = 0;

  constructor(private readonly group: Pick<Group, 'core' | 'host' | 'failure' | 'wake'>) {}

  /** Announces in the turn of a request, and again in the turn of its success. Returns the callback for the request. */
  around<Result>(done: Callback<Result>): Callback<Result> {
    this.isDue = true;
    return (error, result) => {
      if (error === null) this.isDue = true;
      done(error, result);
    };
  }

  /** Called at the end of a turn. Returns whether the core has announced. */
  finishTurn(): boolean {
    const { core } = this.group;
    const { isDue } = this;
    this.isDue = false;
    if (isDue) core.step({ type: 'announce-commit' });
    else if (!this.isQueued && core.unannounced) this.queue();
    return isDue;
  }

  private queue(): void {
    const { core, host } = this.group;
    this.isQueued = true;
    this.lastOffset = core.lastOffset;
    this.commit = core.commit;
    host.announceSoon(this);
  }

  /** Called by the node after the delay. Nothing is sent if other messages have carried everything by then. */
  announce(): void {
    const { group } = this;
    this.isQueued = false;
    if (group.failure !== null) return;
    const { core } = group;
    const isBusy = core.lastOffset > this.lastOffset && core.commit > this.commit;
    this.skipped = isBusy && this.skipped < SKIPPED_MAX ? this.skipped + 1 : 0;
    if (this.skipped > 0) return this.queue();
    core.step({ type: 'announce-commit' });
    if (core.hasReady()) group.wake();
  }
}
