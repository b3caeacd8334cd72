import { isHiddenKey, type Offset } from '#kernel';
import type { Entry } from '../state/view-query.js';
import { startsWith } from './key-order.js';

export type ViewChange =
  | { readonly type: 'put'; readonly entry: Entry }
  | { readonly type: 'delete'; readonly key: Buffer; readonly offset: Offset }
  /** The entry written at `offset` expired, or was evicted. */
  | { readonly type: 'expire'; readonly key: Buffer; readonly offset: Offset; readonly evicted: boolean };

export type ViewChangeListener = (change: ViewChange) => void;

interface Listener {
  readonly listener: ViewChangeListener;
  readonly prefix: Buffer;
}

const NO_PREFIX = Buffer.alloc(0);

export class ChangeListeners {
  private listeners: readonly Listener[] = [];
  private firstError: unknown = undefined;

  get any(): boolean {
    return this.listeners.length > 0;
  }

  /** Returns a function that removes the listener. A listener that throws is dropped. */
  add(listener: ViewChangeListener, prefix: Uint8Array = NO_PREFIX): () => void {
    const item: Listener = { listener, prefix: Buffer.from(prefix) };
    this.listeners = [...this.listeners, item];
    return () => this.drop(item);
  }

  put(entry: Entry): void {
    this.notify(entry.key, { type: 'put', entry });
  }

  deleted(key: Buffer, offset: Offset): void {
    const own = Buffer.from(key);
    this.notify(own, { type: 'delete', key: own, offset });
  }

  expired(key: Buffer, offset: Offset, evicted = false): void {
    const own = Buffer.from(key);
    this.notify(own, { type: 'expire', key: own, offset, evicted });
  }

  /** Throws the first error that a listener has thrown since the last call. It is called after all notifications. */
  throwFirstError(): void {
    const error = this.firstError;
    if (error === undefined) return;
    this.firstError = undefined;
    throw error as Error;
  }

  private drop(item: Listener): void {
    this.listeners = this.listeners.filter((other) => other !== item);
  }

  private notify(key: Buffer, change: ViewChange): void {
    if (isHiddenKey(key)) return;
    for (const item of this.listeners) {
      if (!startsWith(key, item.prefix)) continue;
      try {
        item.listener(change);
      } catch (error) {
        this.drop(item);
        this.firstError ??= error;
      }
    }
  }
}
