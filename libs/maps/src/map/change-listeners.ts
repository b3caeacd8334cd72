import { asOffset, type Offset } from '#kernel';
import type { StoredEntry } from '../memory/stored-entry.js';
import type { Entry } from '../state/entries.js';
import { PrefixTree } from './prefix-tree.js';

export type ViewChange =
  | { readonly type: 'put'; readonly entry: Entry }
  | { readonly type: 'delete'; readonly key: Buffer; readonly offset: Offset }
  /** The entry written at `offset` expired, or was evicted. */
  | { readonly type: 'expire'; readonly key: Buffer; readonly offset: Offset; readonly evicted: boolean };

export type ViewChangeListener = (change: ViewChange) => void;

/** Learns of a change without its entry. The key is in latin1. The listener must not throw, or read or change the view. */
export type KeyChangeListener = (type: ViewChange['type'], key: string, offset: Offset) => void;

interface Listening {
  readonly listener: ViewChangeListener;
  drop: () => void;
}

const NO_PREFIX = Buffer.alloc(0);
const NOBODY: readonly Listening[] = [];

/** The listeners of a view. A change is built only if its key has the prefix of a listener, and then once for all of them. */
export class ChangeListeners {
  private readonly listeners = new PrefixTree<Listening>();
  private keyListeners: readonly KeyChangeListener[] = [];
  private firstError: unknown = undefined;

  constructor(private readonly entries: { entryOf(stored: StoredEntry): Entry }) {}

  get any(): boolean {
    return !this.listeners.isEmpty || this.keyListeners.length > 0;
  }

  /** Returns a function that removes the listener. A listener that throws is dropped. */
  add(listener: ViewChangeListener, prefix: Uint8Array = NO_PREFIX): () => void {
    const listening: Listening = { listener, drop: () => undefined };
    listening.drop = this.listeners.add(prefix, listening);
    return listening.drop;
  }

  /** Adds a listener for all keys. Returns a function that removes it. */
  addForKeys(listener: KeyChangeListener): () => void {
    this.keyListeners = [...this.keyListeners, listener];
    return () => void (this.keyListeners = this.keyListeners.filter((other) => other !== listener));
  }

  put(stored: StoredEntry): void {
    const concerned = this.announceKey('put', stored, asOffset(stored.offset));
    if (concerned.length > 0) this.notify(concerned, { type: 'put', entry: this.entries.entryOf(stored) });
  }

  deleted(stored: StoredEntry, offset: Offset): void {
    const concerned = this.announceKey('delete', stored, offset);
    if (concerned.length > 0) this.notify(concerned, { type: 'delete', key: Buffer.from(stored.key), offset });
  }

  expired(stored: StoredEntry, evicted = false): void {
    const offset = asOffset(stored.offset);
    const concerned = this.announceKey('expire', stored, offset);
    if (concerned.length > 0) this.notify(concerned, { type: 'expire', key: Buffer.from(stored.key), offset, evicted });
  }

  /** Throws the first error that a listener has thrown since the last call. It is called after all notifications. */
  throwFirstError(): void {
    const error = this.firstError;
    if (error === undefined) return;
    this.firstError = undefined;
    throw error as Error;
  }

  /** Tells the listeners for keys, and returns the listeners that need the whole change. */
  private announceKey(type: ViewChange['type'], stored: StoredEntry, offset: Offset): readonly Listening[] {
    if (stored.isHidden) return NOBODY;
    const { chunk, keyStart, keyEnd } = stored;
    for (const listener of this.keyListeners) listener(type, chunk.toString('latin1', keyStart, keyEnd), offset);
    return this.listeners.itemsOf(chunk, keyStart, keyEnd);
  }

  private notify(concerned: readonly Listening[], change: ViewChange): void {
    for (const { listener, drop } of concerned) {
      try {
        listener(change);
      } catch (error) {
        drop();
        this.firstError ??= error;
      }
    }
  }
}
