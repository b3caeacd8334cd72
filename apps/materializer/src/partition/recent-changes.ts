import { NO_OFFSET, asOffset, type Offset, type Scheduler } from '#kernel';
import type { ViewChange } from '#maps';
import type { IndexedTable } from '#views';

/** Changes that are kept, and the bytes they take. */
export const RECENT_CHANGES_MAX = 16_384;
const RECENT_BYTES_MAX = 4 * 1024 * 1024;
const CHANGE_OVERHEAD_BYTES = 96;
/** Time that a disconnected reader has to reconnect. */
export const KEPT_AFTER_LAST_READER_MS = 5 * 60_000;

export interface RecentChange {
  readonly type: ViewChange['type'];
  /** The key in latin1. */
  readonly key: string;
  readonly offset: Offset;
  /** The view's offset when the change happened. A reader at a later position has received it. */
  readonly after: Offset;
}

/**
 * The keys of a partition that changed recently, so that a disconnected reader can resume. Changes are kept while there is a reader and for
 * some minutes after, so an unwatched view pays nothing.
 */
export class RecentChanges {
  private changes: RecentChange[] = [];
  /** Index of the oldest change that is kept. */
  private head = 0;
  private bytes = 0;
  /** Every change after this offset is kept. */
  private from = NO_OFFSET;
  private readers = 0;
  private stopListening: (() => void) | null = null;
  private cancelEnd: () => void = () => undefined;

  constructor(
    private readonly view: IndexedTable,
    private readonly scheduler: Scheduler,
  ) {}

  /** Registers a reader. Returns a function that must be called once when the reader leaves. */
  read(): () => void {
    this.readers++;
    this.cancelEnd();
    if (this.stopListening === null) {
      this.from = this.view.offset;
      this.stopListening = this.view.onKeyChange((type, key, offset) => this.keep(type, key, offset));
    }
    return () => {
      if (--this.readers > 0 || this.stopListening === null) return;
      this.cancelEnd = this.scheduler.after(KEPT_AFTER_LAST_READER_MS, () => this.close());
    };
  }

  /** Returns each key's last change after the offset, in order. Returns null if the offset is outside the kept range. */
  since(offset: Offset): readonly RecentChange[] | null {
    if (this.stopListening === null || offset < this.from || offset > this.view.offset) return null;
    const last = new Map<string, RecentChange>();
    for (let i = this.head; i < this.changes.length; i++) {
      const change = this.changes[i];
      if (change.after < offset) continue;
      last.delete(change.key);
      last.set(change.key, change);
    }
    return [...last.values()];
  }

  close(): void {
    this.cancelEnd();
    this.stopListening?.();
    this.stopListening = null;
    this.changes = [];
    this.head = this.bytes = 0;
  }

  private keep(type: ViewChange['type'], key: string, offset: Offset): void {
    this.changes.push({ type, key, offset, after: this.view.offset });
    this.bytes += key.length + CHANGE_OVERHEAD_BYTES;
    while (this.changes.length - this.head > RECENT_CHANGES_MAX || this.bytes > RECENT_BYTES_MAX) {
      const oldest = this.changes[this.head++];
      this.bytes -= oldest.key.length + CHANGE_OVERHEAD_BYTES;
      this.from = asOffset(oldest.after + 1);
    }
    if (this.head * 2 > this.changes.length) {
      this.changes = this.changes.slice(this.head);
      this.head = 0;
    }
  }
}
