import { asOffset, type Clock, type Offset } from '#kernel';
import type { Target } from '#command-log';
import type { SharedPages } from './shared-pages.js';

/** The duration of one long poll of a log. The polls of a partition go on for this long after its last consumer has left. */
const POLL_MS = 1_000;

interface Listener {
  readonly from: Offset;
  readonly notify: () => void;
}

const nameOf = ({ topic, partition, id }: Target): string => `${topic}/${partition}/${id ?? ''}`;

/** Notifies waiting fetches when a partition grows. All listeners of a partition share one long poll of its log, and the page that it reads. */
export class FetchWaiters {
  private readonly polls = new Map<string, LongPoll>();

  constructor(
    private readonly pages: Pick<SharedPages, 'poll'>,
    private readonly clock: Clock,
  ) {}

  /** Calls `notify` once, when an entry exists at `from` or the log cannot be read. Returns a function that unsubscribes. */
  listen(target: Target, from: Offset, notify: () => void): () => void {
    const name = nameOf(target);
    let poll = this.polls.get(name);
    if (poll === undefined) {
      poll = new LongPoll(this.clock, from);
      this.polls.set(name, poll);
      void poll.run(this.pages, target, () => this.polls.delete(name));
    }
    return poll.add({ from, notify });
  }

  /** Returns the log's start offset if a poll is waiting at `from`, so that a read there would find nothing. Otherwise it returns null. */
  startIfQuiet(target: Target, from: Offset): Offset | null {
    return this.polls.get(nameOf(target))?.startIfQuiet(from) ?? null;
  }
}

class LongPoll {
  private readonly listeners = new Set<Listener>();
  /** The log's start offset by the last answer, or null before the first. */
  private logStartOffset: Offset | null = null;
  private answeredAtMs = 0;
  private wantedAtMs = 0;

  constructor(
    private readonly clock: Clock,
    private next: Offset,
  ) {}

  add(listener: Listener): () => void {
    this.wantedAtMs = this.clock.monotonicMs();
    this.listeners.add(listener);
    if (listener.from < this.next) queueMicrotask(() => this.notify());
    return () => this.listeners.delete(listener);
  }

  startIfQuiet(from: Offset): Offset | null {
    const nowMs = this.clock.monotonicMs();
    // A poll that is overdue may wait for a replica that has stopped.
    if (from !== this.next || nowMs - this.answeredAtMs > POLL_MS) return null;
    this.wantedAtMs = nowMs;
    return this.logStartOffset;
  }

  async run(pages: Pick<SharedPages, 'poll'>, target: Target, ended: () => void): Promise<void> {
    const { clock, listeners } = this;
    try {
      do {
        const { commitOffset, logStartOffset } = await pages.poll(target, this.next, POLL_MS);
        this.next = asOffset(Math.max(commitOffset + 1, this.next));
        this.logStartOffset = logStartOffset;
        this.answeredAtMs = clock.monotonicMs();
        this.notify();
      } while (listeners.size > 0 || clock.monotonicMs() - this.wantedAtMs < POLL_MS);
    } catch {
      // All listeners are woken, and get the error from their own next read.
      this.next = asOffset(Number.MAX_SAFE_INTEGER);
      this.notify();
    }
    ended();
  }

  private notify(): void {
    for (const listener of this.listeners) {
      if (listener.from >= this.next) continue;
      this.listeners.delete(listener);
      listener.notify();
    }
  }
}
