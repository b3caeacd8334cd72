import { hashKey, slotOf } from '#kernel';
import { EntryDraft } from '../memory/stored-entry.js';
import type { ViewState } from '../state/view-state.js';
import { HASH_ROW, LIST_ROW, SET_ROW, inBlocks, rowOf, type Row, type Steps } from '../types/row.js';
import { SCORED_ROW } from '../types/sorted-set/scored-row.js';
import { storedStreamOf } from '../types/stream/stored-stream.js';

const ROWS: Readonly<Record<string, (value: Buffer) => Row>> = {
  hash: (value) => rowOf(HASH_ROW, { value }),
  list: (value) => rowOf(LIST_ROW, { value }),
  set: (value) => rowOf(SET_ROW, { value }),
  'sorted-set': (value) => rowOf(SCORED_ROW, { value }),
  stream: (value) => storedStreamOf({ value }).row,
};

/**
 * Cuts the huge collections under these keys into blocks. A snapshot has them in one piece, and their first change would cut them without a
 * pause. Nothing else may use the state meanwhile.
 */
export function* cutCollections(state: ViewState, keys: readonly Buffer[]): Steps<void> {
  const draft = new EntryDraft();
  for (const key of keys) {
    const hash = hashKey(key);
    const slot = state.slot(slotOf(hash));
    const bucket = slot.find(hash, key, 0, key.length);
    const { value, dataType } = slot.load(bucket);
    const row = ROWS[state.dataTypes.names[dataType]]?.(value);
    const blocks = row ? yield* inBlocks(row.kind, value, row.blocks[0].start, row.count) : value;
    if (Buffer.isBuffer(blocks)) continue;
    const stored = slot.load(bucket);
    draft.copy(hash, stored, blocks);
    draft.logTime = stored.logTime;
    slot.put(bucket, draft);
  }
}
