import { copyBytes, varintSize, writeVarint } from '#kernel';
import {
  HASH_ROW,
  editedRow,
  elementAt,
  elementEnd,
  elementStart,
  placesOf,
  rowOf,
  sortableBitsOf,
  type BlockedValue,
  type Edit,
  type Row,
  type RowPosition,
} from '#maps';

/** All hosts must have the same sizes. Tests make them small. */
export const STATE_SIZES = {
  /** A built-in fold keeps a larger state as a StateTable. */
  jsonBytesMax: 4 * 1024,
  tableBytesMax: 16 * 1024 * 1024,
  /**
   * One event or timer takes at most this many members out of a table because they are due. For the rest, a join's timer runs again at once,
   * and that of sessions or windows a millisecond later.
   */
  dueMembersMax: 1_000,
};

export type TableValue = Buffer | BlockedValue;

const NO_BYTES = Buffer.alloc(0);
export const SERIAL_BYTES = 6;
const scratch = Buffer.alloc(SERIAL_BYTES);

/** Returns a part of a field that sorts as the numbers do. */
export const fieldOfNumber = (value: number): string => sortableBitsOf(value).toString('latin1');

/** Returns a part of a field for a whole number from 0. */
export const fieldOfSerial = (serial: number): string => {
  scratch.writeUIntBE(serial, 0, SERIAL_BYTES);
  return scratch.toString('latin1', 0, SERIAL_BYTES);
};

/** Returns a part of a field for any text. No such part begins another, and JSON keeps the lone surrogates that UTF-8 would lose. */
export const fieldOfText = (text: string): string => Buffer.from(JSON.stringify(text)).toString('latin1');

/** Returns a bound above all fields that begin with the prefix and go on with a serial number or a text. */
export const endOf = (prefix: string): string => `${prefix}\xff`;

const itemOf = (field: string, value: string): Buffer => {
  const valueBytes = Buffer.byteLength(value);
  const item = Buffer.allocUnsafe(varintSize(field.length) + field.length + varintSize(valueBytes) + valueBytes);
  const start = writeVarint(item, 0, field.length);
  item.write(value, writeVarint(item, start + item.write(field, start, 'latin1'), valueBytes));
  return item;
};

const valueAt = (bytes: Buffer, item: number): string => {
  const at = elementEnd(bytes, item);
  return bytes.toString('utf8', elementStart(bytes, at), elementEnd(bytes, at));
};

/** Compares the fields of two items. */
const compareFields = (bytes: Buffer, at: number, other: Buffer, otherAt: number): number => {
  const end = elementEnd(bytes, at);
  const otherEnd = elementEnd(other, otherAt);
  let i = elementStart(bytes, at);
  let k = elementStart(other, otherAt);
  for (; i < end && k < otherEnd; i++, k++) if (bytes[i] !== other[k]) return bytes[i] - other[k];
  return end - i - (otherEnd - k);
};

/** An item of a table. It is valid until its visitor returns. */
export class TableItem {
  bytes: Buffer = NO_BYTES;
  at = 0;

  get field(): string {
    return this.bytes.toString('latin1', elementStart(this.bytes, this.at), elementEnd(this.bytes, this.at));
  }

  get value(): string {
    return valueAt(this.bytes, this.at);
  }

  /** Returns the serial number at this index of the field. */
  serialAt(index: number): number {
    return this.bytes.readUIntBE(elementStart(this.bytes, this.at) + index, SERIAL_BYTES);
  }

  /** Copies the field from this index on, and returns the position after the copy. */
  copyField(index: number, to: Buffer, position: number): number {
    const { bytes, at } = this;
    return copyBytes(to, position, bytes, elementStart(bytes, at) + index, elementEnd(bytes, at));
  }
}

/**
 * A large state of a built-in fold: texts in the order of their fields, which have one character per byte. It is stored like a hash
 * (row.ts in libs/maps), so snapshots, digests and splits know its blocks, and a change copies only the blocks that it affects. The value that a
 * table was made from never changes, so a call that fails just drops its table.
 */
export class StateTable {
  private row: Row;
  private stored: TableValue;
  /** The changes that the row lacks. Null removes a field. */
  private readonly changes = new Map<string, string | null>();

  constructor(value: TableValue | null) {
    this.stored = value ?? NO_BYTES;
    this.row = value === null ? rowOf(HASH_ROW, null) : StateTable.rowOf(value);
  }

  private static rowOf(value: TableValue): Row {
    return rowOf(HASH_ROW, Buffer.isBuffer(value) ? { value } : { value: NO_BYTES, blocks: value });
  }

  /** Returns the value in the form that a change would give it. A snapshot has each value in one piece. */
  static inBlocks(value: Buffer): TableValue {
    const row = StateTable.rowOf(value);
    return editedRow(row, row.count, []);
  }

  get value(): TableValue {
    this.flush();
    return this.stored;
  }

  get(field: string): string | null {
    const changed = this.changes.get(field);
    if (changed !== undefined) return changed;
    const [{ block, from, to }] = this.placesOf([field]);
    return from === to ? null : valueAt(this.row.blocks[block].bytes, from);
  }

  /** Returns the values of fields that exist, and were not set by this table. */
  getAll(fields: readonly string[]): string[] {
    return this.placesOf(fields).map(({ block, from }) => valueAt(this.row.blocks[block].bytes, from));
  }

  private placesOf(fields: readonly string[]): RowPosition[] {
    return placesOf(
      this.row,
      fields.map((field) => Buffer.from(field, 'latin1')),
    );
  }

  set(field: string, value: string | null): void {
    this.changes.set(field, value);
  }

  /** Visits the items from the field `from` to before the field `to`, until the visitor returns false. It must not change the table. */
  walk(from: string, to: string, visit: (item: TableItem) => unknown): void {
    const item = new TableItem();
    for (const { block, from: start, to: end } of this.placesBetween(from, to)) {
      const bytes = (item.bytes = this.row.blocks[block].bytes);
      for (item.at = start; item.at < end; item.at = HASH_ROW.end(bytes, item.at)) if (visit(item) === false) return;
    }
  }

  /** Removes the fields with this prefix, which are `count`. */
  removeAll(prefix: string, count: number): void {
    const edits = [...this.placesBetween(prefix, endOf(prefix))];
    this.edit(edits, -count);
  }

  /**
   * Copies the items with one prefix to another of the same length, and returns how many of them are new there. They may be half a million,
   * so each block is merged with its new items without an object for any.
   */
  copyAll(prefix: string, to: string): number {
    const parts = [...this.placesBetween(prefix, endOf(prefix))];
    const { blocks } = this.row;
    const copy = Buffer.concat(parts.map(({ block, from, to: end }) => blocks[block].bytes.subarray(from, end)));
    const patch = Buffer.from(to, 'latin1');
    for (let at = 0; at < copy.length; at = HASH_ROW.end(copy, at)) copyBytes(copy, elementStart(copy, at), patch);
    const edits: Edit[] = [];
    let added = 0;
    for (let at = 0; at < copy.length;) {
      const [{ block }] = placesOf(this.row, [elementAt(copy, at)]);
      const [{ bytes, start }, next] = [blocks[block], blocks.at(block + 1)];
      let end = at;
      while (end < copy.length && (next === undefined || compareFields(copy, end, next.bytes, next.start) < 0))
        end = HASH_ROW.end(copy, end);
      const merged = Buffer.allocUnsafe(bytes.length + end - at);
      let length = 0;
      for (let own = start; own < bytes.length || at < end;) {
        const order = at === end ? -1 : own === bytes.length ? 1 : compareFields(bytes, own, copy, at);
        if (order <= 0) length = copyBytes(merged, length, bytes, own, (own = HASH_ROW.end(bytes, own)));
        else length = copyBytes(merged, length, copy, at, HASH_ROW.end(copy, at));
        if (order > 0) added++;
        if (order >= 0) at = HASH_ROW.end(copy, at);
      }
      edits.push({ block, from: start, to: bytes.length, insert: merged.subarray(0, length) });
    }
    this.edit(edits, added);
    return added;
  }

  /** Yields the part of each block that lies between two fields, as an edit that removes it. */
  private *placesBetween(from: string, to: string): Generator<Edit> {
    this.flush();
    const { row } = this;
    const [first, last] = this.placesOf([from, to]);
    for (let block = first.block; block <= last.block; block++) {
      const { bytes, start } = row.blocks[block];
      const [begin, end] = [
        block === first.block ? first.from : start,
        block === last.block ? last.from : bytes.length,
      ];
      if (begin < end) yield { block, from: begin, to: end, insert: null };
    }
  }

  /** Writes the changes so far. */
  flush(): void {
    const { changes } = this;
    if (changes.size === 0) return;
    const fields = [...changes.keys()].sort();
    const places = this.placesOf(fields);
    let added = 0;
    const edits = places.map(({ block, from, to }, i): Edit => {
      const value = changes.get(fields[i])!;
      added += Number(value !== null) - Number(from < to);
      return { block, from, to, insert: value === null ? null : itemOf(fields[i], value) };
    });
    changes.clear();
    this.edit(edits, added);
  }

  private edit(edits: readonly Edit[], added: number): void {
    if (edits.length === 0) return;
    this.stored = editedRow(this.row, this.row.count + HASH_ROW.elements * added, edits);
    this.row = StateTable.rowOf(this.stored);
  }
}
