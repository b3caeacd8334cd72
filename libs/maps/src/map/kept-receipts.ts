import { ANSWER_KEY_PREFIX, GROUPS_TOPIC, isReceiptKey } from '#kernel';
import type { StoredEntry } from '../memory/stored-entry.js';
import type { ViewState } from '../state/view-state.js';
import type { EntryWriter } from './entry-writer.js';

/** No receipt or answer has a longer time to live, so the entries that expire later need not be looked at. All hosts must use one value. */
const RECEIPT_LIFE_MS_MAX = 15 * 60_000;
const ANSWER_PREFIX = Buffer.from(ANSWER_KEY_PREFIX);

const isReceipt = ({ chunk, keyStart, keyEnd }: StoredEntry): boolean => isReceiptKey(chunk, keyStart, keyEnd);

const isAnswer = ({ chunk, keyStart, keyEnd }: StoredEntry): boolean =>
  keyEnd - keyStart > ANSWER_PREFIX.length && ANSWER_PREFIX.every((byte, i) => chunk[keyStart + i] === byte);

/**
 * Lets the entries by which a repeated write is recognised expire later by the time that the log has lost: the receipts of `update`, `decide`
 * and Redis scripts, and in the groups topic the answers of transactions. Other entries keep their expiry. Yields after each slot.
 * The view must still have the log time from before the outage, because a host may remove any entry that is due by that time.
 */
export function* keepReceipts(
  { state, writer, topic }: { readonly state: ViewState; readonly writer: EntryWriter; readonly topic: string },
  lostMs: number,
): Generator<void> {
  const hasAnswers = topic === GROUPS_TOPIC;
  const isKept = hasAnswers ? isAnswer : isReceipt;
  const from = state.logTime;
  const until = from + RECEIPT_LIFE_MS_MAX;
  for (const slot of state.slots) {
    if (slot === null || (hasAnswers ? slot.expiring : slot.hiddenExpiring) === 0) continue;
    for (const hash of slot.expiries.dueHashes(until)) {
      const found: { readonly usedAt: number; readonly expiresAt: number }[] = [];
      slot.forEachOf(hash, (entry) => {
        const { usedAt, expiresAt } = entry;
        if (expiresAt > from && expiresAt <= until && isKept(entry)) found.push({ usedAt, expiresAt });
      });
      for (const { usedAt, expiresAt } of found)
        writer.setExpiry(slot, slot.findUsedAt(hash, usedAt), hash, expiresAt + lostMs);
    }
    yield;
  }
}
