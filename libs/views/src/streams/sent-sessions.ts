import { hiddenKey, type Offset } from '#kernel';
import type { MapView } from '#maps';
import type { Extent } from './stream-steps.js';

/** The stream time for which a key's sessions are remembered after the last one was sent, and their number. */
export const SESSIONS_KEPT_MS = 3_600_000;
export const SESSIONS_MAX = 8;
/** Finds the innermost lists of an entry's JSON. */
const EXTENT = /\[[^[\]]+\]/g;

const keyOf = (key: Buffer): Buffer => hiddenKey('sentSessions', key);

/**
 * The sessions that a stream has sent lately, so that a late event gives no session within one of them. Each key has a hidden entry with
 * their extents in JSON. Readers of the states do not see it, a split keeps it with its key, and a new version begins without it.
 */
export class SentSessions {
  constructor(private readonly map: MapView) {}

  of(key: Buffer): readonly Extent[] {
    const { map } = this;
    return JSON.parse(map.read(keyOf(key), map.logTime)?.valueText ?? '[]') as Extent[];
  }

  add(key: Buffer, sessions: readonly Extent[], { offset, time }: { offset: Offset; time: number }): void {
    const { logTime } = this.map;
    const hidden = keyOf(key);
    // The earlier extents stay texts, since times are slow to parse and to print.
    const extents = this.map.read(hidden, logTime)?.valueText.match(EXTENT) ?? [];
    const all = [...extents, ...sessions.map((session) => JSON.stringify(session))];
    const value = Buffer.from(`[${all.slice(-SESSIONS_MAX).join()}]`);
    this.map.set(hidden, { value, ttlMs: time + SESSIONS_KEPT_MS - logTime, isComputed: true }, { offset, logTime });
  }

  forget(key: Buffer, offset: Offset): void {
    this.map.set(keyOf(key), null, { offset, logTime: this.map.logTime });
  }
}
