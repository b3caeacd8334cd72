import { NO_OFFSET, type Offset } from '#kernel';
import { encodeState, type Step } from './definition.js';
import { bytesOfKey } from './key-text.js';

interface DeferredState {
  readonly state: unknown;
  readonly ttlMs: number | null;
  readonly offset: Offset;
}

/**
 * States that events of one batch have changed, and that are encoded and stored only once, before the projection advances. The entries are
 * the same as if each event had stored its state. A state may be deferred only if it is certain that it can be encoded.
 */
export class DeferredStates {
  readonly byKey = new Map<string, DeferredState>();
  /** The offset of the record that is being applied. */
  offset: Offset = NO_OFFSET;

  set(key: string, state: unknown, ttlMs: number | null): void {
    this.byKey.set(key, { state, ttlMs, offset: this.offset });
  }

  /** Yields the step of each state with the offset of its last event, and then forgets them all. */
  *take(): Generator<readonly [Step, Offset]> {
    for (const [key, { state, ttlMs, offset }] of this.byKey)
      yield [{ effect: 'put', key: bytesOfKey(key), value: encodeState(state), ttlMs, indexed: [] }, offset];
    this.byKey.clear();
  }
}
