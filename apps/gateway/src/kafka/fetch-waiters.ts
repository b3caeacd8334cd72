import { asOffset, type Offset } from '#kernel';
import type { Target } from '#command-log';
import { SYSTEM_USER } from '../access/user.js';
import type { RecordReader } from '../service/record-reader.js';

/** The duration of one long poll of a log. A poll runs to its end even if its listeners have left. */
const POLL_MS = 5_000;

interface Listener {
  readonly from: Offset;
  readonly notify: () => void;
}

/** Notifies waiting fetches when a partition grows. All listeners of a partition share one long poll of its log. */
export class FetchWaiters {
  private readonly polls = new Map<string, LongPoll>();

  constructor(private readonly records: Pick<RecordReader, 'fetch'>) {}

  /** Calls `notify` once, when an entry exists at `from` or the log cannot be read. Returns a function that unsubscribes. */
  listen(target: Target, from: Offset, notify: () => void): () => void {
    const name = `${target.topic}/${target.partition}/${target.id ?? ''}`;
    let poll = this.polls.get(name);
    if (poll === undefined) {
      poll = new LongPoll(this.records, target, asOffset(from - 1), () => this.polls.delete(name));
      this.polls.set(name, poll);
    }
    return poll.add({ from, notify });
  }
}

class LongPoll {
  private readonly listeners = new Set<Listener>();

  constructor(
    private readonly records: Pick<RecordReader, 'fetch'>,
    private readonly target: Target,
    private commitOffset: Offset,
    private readonly ended: () => void,
  ) {
    void this.run();
  }

  add(listener: Listener): () => void {
    this.listeners.add(listener);
    if (listener.from <= this.commitOffset) queueMicrotask(() => this.notify());
    return () => this.listeners.delete(listener);
  }

  private async run(): Promise<void> {
    try {
      do {
        const next = asOffset(this.commitOffset + 1);
        const options = { maxBytes: 1, maxWaitMs: POLL_MS };
        const { commitOffset } = await this.records.fetch(SYSTEM_USER, this.target, next, options);
        this.commitOffset = asOffset(Math.max(commitOffset, this.commitOffset));
        this.notify();
      } while (this.listeners.size > 0);
    } catch {
      // All listeners are woken, and get the error from their own next read.
      this.commitOffset = asOffset(Number.MAX_SAFE_INTEGER);
      this.notify();
    }
    this.ended();
  }

  private notify(): void {
    for (const listener of this.listeners) {
      if (listener.from > this.commitOffset) continue;
      this.listeners.delete(listener);
      listener.notify();
    }
  }
}
