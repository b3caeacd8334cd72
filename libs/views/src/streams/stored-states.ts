import { JSON_TYPE, asLogTime } from '#kernel';
import { BLOCK_SIZES, COLLECTION_TYPE_PREFIX, blocksOf, type Entry, type MadeValue, type MapView } from '#maps';
import { TooLarge } from '../projection/definition.js';
import { jsonOfTable, type LargeState, type Spans } from './large-states.js';
import { readSpans } from './span-json.js';
import { STATE_SIZES, StateTable, type TableValue } from './state-table.js';

/* A stream's map has a state as JSON, or as a StateTable with a content type of its own. Nothing outside the stream sees a table. */

const TABLE_TYPE = `${COLLECTION_TYPE_PREFIX}stream-state`;
/** A table begins with the version of its row, and no JSON begins with a control character. */
const JSON_BYTE_MIN = 0x09;

/** The JSON text of a state, or the value of its table. */
export type StoredState = string | TableValue;

export const isTable = ({ contentType }: Entry): boolean => contentType === TABLE_TYPE;

export const madeTable = (value: TableValue, ttlMs: number | null): MadeValue => ({
  value,
  ttlMs,
  contentType: TABLE_TYPE,
  isComputed: true,
});

export const tableValueOf = (entry: Entry): TableValue => blocksOf(entry) ?? entry.value;

/** Returns the live state of sessions or final windows like `storedStateOf`, but parsed if it has the usual form. */
export const storedSpansOf = (map: MapView, key: Buffer, time: number): StoredState | Spans | null => {
  const stored = map.read(key, asLogTime(time));
  if (stored === null) return null;
  return (
    (stored.isInBlocks ? null : readSpans(stored.chunk, stored.valueStart, stored.valueEnd)) ??
    storedStateOf(map, key, time)
  );
};

/** Returns the state that is live at this time. A table from a snapshot is cut into blocks here, even if the event then changes nothing. */
export const storedStateOf = (map: MapView, key: Buffer, time: number): StoredState | null => {
  const stored = map.read(key, asLogTime(time));
  if (stored === null) return null;
  if (!stored.isInBlocks && stored.chunk[stored.valueStart] >= JSON_BYTE_MIN) return stored.valueText;
  const value = tableValueOf(map.get(key, asLogTime(time))!);
  if (!Buffer.isBuffer(value) || value.length <= BLOCK_SIZES.packedBytesMax) return value;
  const blocks = StateTable.inBlocks(value);
  if (!Buffer.isBuffer(blocks)) map.keepInBlocks(key, blocks);
  return blocks;
};

/** @throws TooLarge */
export const checkedTable = ({ value }: StateTable): TableValue => {
  const { tableBytesMax } = STATE_SIZES;
  if (value.length <= tableBytesMax) return value;
  throw new TooLarge('state', `the state would have ${value.length} bytes, the limit is ${tableBytesMax}`);
};

/** Returns the table for a state in JSON, in steps. @throws TypeError or RangeError */
export function* tableOfJson(json: Buffer, open: (table: StateTable) => LargeState): Generator<void, TableValue> {
  const table = new StateTable(null);
  yield* open(table).fill(JSON.parse(json.toString()));
  return checkedTable(table);
}

/** Does all steps of `tableOfJson` at once. */
export const wholeTableOf = (...given: Parameters<typeof tableOfJson>): TableValue => {
  const steps = tableOfJson(...given);
  let made = steps.next();
  while (made.done !== true) made = steps.next();
  return made.value;
};

/** Returns the entry as its readers get it. The JSON of a table is made when it is first read, which is safe at any later time. */
export const shownEntry = (entry: Entry): Entry => {
  if (!isTable(entry)) return entry;
  const { key, offset, logTime, expiresAt } = entry;
  const table = tableValueOf(entry);
  let json: Buffer | undefined;
  const shown = {
    key,
    offset,
    logTime,
    expiresAt,
    contentType: JSON_TYPE,
    // A scan for keys has no values.
    get value(): Buffer {
      return (json ??= table.length === 0 ? entry.value : jsonOfTable(new StateTable(table)));
    },
  };
  return shown;
};
