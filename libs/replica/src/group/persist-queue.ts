import { asOffset, assert, type NodeId, type Offset, type Term } from '#kernel';
import type { DurableState, PartitionLog, PersistRequest } from '#storage';
import type { Group } from './group.js';

/** A unit that `ready()` asks to make durable. */
export interface PersistUnit {
  readonly number: number;
  readonly install: PersistRequest['install'];
  readonly hardState: { readonly term: Term; readonly vote: NodeId } | null;
  readonly truncateAfter: Offset | null;
  readonly batches: readonly Uint8Array[];
}

interface Gathered {
  number: number;
  readonly install: PersistRequest['install'];
  hardState: { readonly term: Term; readonly vote: NodeId } | null;
  readonly truncateAfter: Offset | undefined;
  readonly batches: Uint8Array[];
  /** Called when the request is durable, before the group is notified. */
  readonly after?: () => void;
}

/**
 * Group commit: one persist is in flight, what gathers meanwhile goes out as one.
 *
 * Units are merged as long as that keeps their meaning: within a request install, state and truncation come before the batches, so a unit
 * that installs or truncates begins a request of its own. Writing a later unit's state early is safe: a term or vote that is durable before
 * the entries gathered with it promises nothing.
 */
export class PersistQueue {
  private readonly waiting: Gathered[] = [];
  private isWriting = false;
  private lastGiven = 0;
  /** Units up to this number are durable. */
  durable = 0;
  private startedAt = 0;
  /** The commit offset that the log was last given to save. With `savesCommits` it is on disk. */
  savedCommit: Offset;
  /** True once the log has failed or is being closed. Nothing is written after that. */
  private stopped = false;
  private hardState: { readonly term: Term; readonly vote: NodeId };

  constructor(
    private readonly log: PartitionLog,
    private readonly group: Pick<Group, 'host' | 'durableCommit' | 'savesCommits' | 'persisted' | 'fail'>,
  ) {
    this.savedCommit = log.state.commit;
    this.hardState = log.state;
  }

  stop(): void {
    this.stopped = true;
  }

  /** Number of the last unit added. */
  get given(): number {
    return this.lastGiven;
  }

  /** Queues a unit. Writing starts with `begin`, or when the write in flight ends. */
  add(unit: PersistUnit): void {
    assert(unit.number > this.lastGiven, 'persist units are numbered upwards');
    this.lastGiven = unit.number;
    const last = this.waiting[this.waiting.length - 1];
    if (last !== undefined && unit.install === undefined && unit.truncateAfter === null) {
      last.number = unit.number;
      last.hardState = unit.hardState ?? last.hardState;
      for (const batch of unit.batches) last.batches.push(batch);
    } else {
      this.waiting.push({
        number: unit.number,
        install: unit.install,
        hardState: unit.hardState,
        truncateAfter: unit.truncateAfter ?? undefined,
        batches: unit.batches as Uint8Array[],
      });
    }
  }

  /** Writes all units that were added, now or when the write in flight has ended. */
  begin(): void {
    this.pump();
  }

  /** Saves the commit offset if it has advanced and no write is in flight. */
  saveCommit(): void {
    if (this.isWriting || this.stopped || this.group.durableCommit <= this.savedCommit) return;
    this.waiting.push({
      number: this.lastGiven,
      install: undefined,
      hardState: null,
      truncateAfter: undefined,
      batches: [],
    });
    this.pump();
  }

  /** Queues a snapshot that replaces the log's prefix. The core has not asked for it, so it has no unit number of its own. */
  replacePrefix(install: NonNullable<PersistRequest['install']>, after: () => void): void {
    assert(install.keepSuffix, 'only what is committed is replaced');
    this.waiting.push({
      number: this.lastGiven,
      install,
      hardState: null,
      truncateAfter: undefined,
      batches: [],
      after,
    });
    this.pump();
  }

  private pump(): void {
    if (this.isWriting || this.stopped) return;
    const next = this.waiting.shift();
    if (next === undefined) return;
    const { install, hardState, truncateAfter, batches } = next;
    // The commit offset accompanies every write; the log may save it later.
    if (hardState !== null) this.hardState = hardState;
    const commit = asOffset(Math.max(this.group.durableCommit, install?.offset ?? 0));
    const state: DurableState = { term: this.hardState.term, vote: this.hardState.vote, commit };
    const savesCommit = this.group.savesCommits && commit > this.savedCommit;
    this.isWriting = true;
    this.startedAt = this.group.host.clock.monotonicMs();
    this.log.persist({ install, state, savesCommit, truncateAfter, batches }, (error) => {
      this.isWriting = false;
      if (error !== null) {
        this.stopped = true;
        this.group.fail(error);
        return;
      }
      this.durable = next.number;
      this.savedCommit = commit;
      next.after?.();
      const elapsed = this.group.host.clock.monotonicMs() - this.startedAt;
      this.pump();
      this.group.persisted(next.number, elapsed);
    });
  }
}
