import type { Scheduler } from '#kernel';

/** A view begins to gather after this many commits in a row that nobody has read. */
export const UNREAD_COMMITS_MIN = 64;
/** The longest time for which a commit is held back. */
export const GATHER_MS = 25;
/** This many waiting records end the gathering. A partition that busy has large commits anyway, and holding them back lowers its rate. */
export const GATHER_RECORDS_MAX = 200;

/**
 * Lets a busy view that nobody reads apply several commits together. Fetching a small batch and passing it on costs more than applying its
 * records, and many replicas get no reads at all. A view that is read, watched or written rarely applies each commit at once.
 */
export class CommitGathering {
  private unreadCommits = 0;
  private gathered: { readonly cancel: () => void; read: () => void; commits: number } | null = null;

  constructor(
    private readonly scheduler: Scheduler,
    /** Whether a reader, a watch or a derived view waits for the view's next change. */
    private readonly isAwaited: () => boolean,
  ) {}

  /** The view's tail calls this at each commit. `read` fetches all commits so far, which have `records` records. */
  readonly onCommit = (read: () => void, records: number): void => {
    if (this.isAwaited() || records >= GATHER_RECORDS_MAX) this.unreadCommits = 0;
    if (++this.unreadCommits <= UNREAD_COMMITS_MIN) return read();
    this.gathered ??= { cancel: this.scheduler.after(GATHER_MS, this.onTime), read, commits: 0 };
    this.gathered.read = read;
    this.gathered.commits++;
  };

  /** Reads the gathered commits now, and the next ones as they come. */
  hurry(): void {
    this.unreadCommits = 0;
    this.end()?.();
  }

  /** Ends the gathering without a read, and returns the function that would read. */
  end(): (() => void) | undefined {
    const { gathered } = this;
    this.gathered = null;
    gathered?.cancel();
    return gathered?.read;
  }

  private readonly onTime = (): void => {
    if (this.gathered?.commits === 1) this.unreadCommits = 0;
    this.end()?.();
  };
}
