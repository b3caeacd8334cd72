import type { LogTime } from '#kernel';
import { EntryDraft, type StoredEntry } from '../memory/stored-entry.js';
import { Tombstones } from '../memory/tombstones.js';
import type { ViewState } from './view-state.js';

export interface Retiming {
  /** Returns the new value of one of the view's times. */
  readonly timeOf: (time: number) => LogTime;
  /** Whether a live entry's expiry is a point in time that stays, and not the end of a time to live. It must not read this view. */
  readonly keepsExpiry?: (entry: StoredEntry) => boolean;
}

/**
 * Gives all times of a view's state new values, for a reset of log time (libs/kernel time-reset.ts). A live entry keeps the length of its time
 * to live, and an entry that has expired stays so. The digest changes, so all hosts must begin with the same result.
 */
export const retimeState = (state: ViewState, retiming: Retiming): void => {
  const { timeOf } = retiming;
  const draft = new EntryDraft();
  for (const slot of state.slots) {
    if (slot === null) continue;
    const keys: { readonly hash: number; readonly key: Buffer }[] = [];
    slot.forEach((hash, { key }) => void keys.push({ hash, key: Buffer.from(key) }));
    for (const { hash, key } of keys) {
      const bucket = slot.find(hash, key, 0, key.length);
      const entry = slot.load(bucket);
      const ttlEnd = ttlEndOf(entry, state.logTime, retiming);
      draft.copy(hash, entry, entry.isInBlocks ? state.blocked.valueOf(entry) : null);
      draft.logTime = timeOf(entry.logTime);
      draft.expiresAt = ttlEnd === Infinity ? -1 : ttlEnd;
      slot.put(bucket, draft);
    }
    while (slot.reclaim(Infinity) > 0);
  }
  state.tombstones &&= retimedTombstones(state.tombstones, retiming);
  state.changedTtl &&= { ...state.changedTtl, expiredUntil: timeOf(state.changedTtl.expiredUntil) };
  state.logTime = timeOf(state.logTime);
};

const ttlEndOf = (entry: StoredEntry, now: number, { timeOf, keepsExpiry }: Retiming): number => {
  const { logTime, ttlEnd, expiresAt } = entry;
  // An entry that has been idle for too long gets a time to live, since its last use may now be recent.
  if (expiresAt <= now) return timeOf(expiresAt);
  if (ttlEnd === Infinity || keepsExpiry?.(entry) === true) return ttlEnd;
  // The leap itself has prolonged the receipts, so a hidden entry keeps the time that it has left.
  const since = entry.isHidden ? now : logTime;
  return Math.max(ttlEnd - since + timeOf(since), timeOf(now) + 1);
};

const retimedTombstones = ({ slots }: Tombstones, { timeOf }: Retiming): Tombstones => {
  const retimed = new Tombstones();
  for (const slot of slots)
    slot?.forEach((_hash, { key, offset, logTime, details }) =>
      retimed.add({ key, offset, logTime: timeOf(logTime), details }),
    );
  return retimed;
};
