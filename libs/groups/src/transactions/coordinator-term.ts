import { TidelineError, retryDelayMs, toTidelineError, type Offset, type TransactionMarker } from '#kernel';
import type { StoreWrite, StoredEntry, TransactionPlace, TransactionPorts } from './transaction-ports.js';

/** The key of the entry that each term rewrites as it begins. */
export const TERM_KEY = 'c';
/** The longest pause between two attempts to append a marker. */
const MARK_RETRY_MS_MAX = 500;

export const notCoordinator = (): TidelineError =>
  new TidelineError('not-leader', 'another node coordinates the transactions');

/**
 * The time during which one gateway alone can change the stored transactions. Every write is conditional on the entry `c`, which the next
 * term rewrites. So whatever a term has not heard of by its beginning is either stored or will never be.
 */
export class CoordinatorTerm {
  /** The highest offset that a write of this term has resolved with. */
  lastOffset: number;
  private hasEnded = false;
  /** The pauses in progress, each as the function that ends it early. */
  private readonly pauses = new Set<() => void>();

  constructor(
    private readonly ports: TransactionPorts,
    /** The offset of this term's entry `c`. */
    readonly version: Offset,
    /** Whether the cluster has had an earlier term. */
    readonly hasPredecessor = false,
  ) {
    this.lastOffset = version;
  }

  /** A term that a successor has replaced learns of it only from its next `write` or `confirm`. */
  get isOver(): boolean {
    return this.hasEnded;
  }

  resign(): void {
    this.hasEnded = true;
    for (const wake of this.pauses) wake();
  }

  /** Resolves if no later term had begun when it was called. @throws (rejects) `not-leader` · errors of reads */
  async confirm(): Promise<void> {
    const [entry] = await this.read([TERM_KEY]);
    if (entry?.version !== this.version) this.resign();
    this.assertLasts();
  }

  /**
   * Resolves with the offset of the first change, which is the version of the first put. An error whose outcome is `unknown` ends the term,
   * so the next term finds the write stored or fences it. After any other error nothing is written.
   * @throws (rejects) `not-leader` if the term is over · `condition-failed` for a condition of the caller · errors of the log
   */
  async write({ conditions = [], ...changes }: StoreWrite): Promise<Offset> {
    this.assertLasts();
    try {
      const fence = { key: TERM_KEY, version: this.version };
      const offset = await this.ports.store.write({ ...changes, conditions: [fence, ...conditions] });
      this.lastOffset = Math.max(this.lastOffset, offset);
      return offset;
    } catch (thrown) {
      const error = toTidelineError(thrown);
      if (error.outcome === 'unknown') this.resign();
      else if (error.code === 'condition-failed') {
        if (conditions.length === 0) this.resign();
        await this.confirm();
      }
      throw error;
    }
  }

  async read(keys: readonly string[]): Promise<readonly (StoredEntry | null)[]> {
    this.assertLasts();
    return this.ports.store.read(keys);
  }

  async list(prefix: string): Promise<readonly StoredEntry[]> {
    this.assertLasts();
    return this.ports.store.list(prefix);
  }

  /** Resolves when each partition has the marker or is deleted. @throws (rejects) `not-leader` if the term ends before that */
  async mark(places: readonly TransactionPlace[], marker: TransactionMarker): Promise<void> {
    await Promise.all(places.map((place) => this.markOne(place, marker)));
  }

  /** Runs the task now, and again `intervalMs` after each run has ended, until the term is over. A run that fails is not reported. */
  repeat(intervalMs: number, task: () => Promise<void>): void {
    const run = async (): Promise<void> => {
      while (!this.isOver) {
        await task().catch(() => undefined);
        await this.pause(intervalMs);
      }
    };
    void run();
  }

  private async markOne(place: TransactionPlace, marker: TransactionMarker): Promise<void> {
    for (let attempt = 0; ; attempt++) {
      this.assertLasts();
      try {
        return await this.ports.partitions.mark(place, marker);
      } catch {
        await this.pause(retryDelayMs(attempt, { maxMs: MARK_RETRY_MS_MAX }));
      }
    }
  }

  /** Resolves after the time, or as soon as the term is over. */
  private pause(ms: number): Promise<void> {
    if (this.isOver) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        this.pauses.delete(wake);
        resolve();
      };
      const cancel = this.ports.time.scheduler.after(ms, wake);
      this.pauses.add(wake);
    });
  }

  private assertLasts(): void {
    if (this.isOver) throw notCoordinator();
  }
}
