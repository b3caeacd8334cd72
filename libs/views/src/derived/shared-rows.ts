import { JSON_DEPTH_MAX } from '#kernel';
import type { DeclaredTopic } from '../topics/topic.js';
import { isPlain, isPlainDate } from './narrow-rows.js';
import { MAP_ENTRY_BYTES, heapBytesOf, textBytes } from './rows.js';

/** The heap that a host gives to shared rows, if its memory is not short. That is about 8,000 rows with 400 bytes of JSON. */
export const SHARED_BYTES_MAX = 16 * 1024 * 1024;
/** A row is not kept if it would take more than this share of the heap for all. */
const ROW_SHARE_MAX = 1 / 32;
const PARSED_BYTES = 56 + MAP_ENTRY_BYTES;

/** The topic whose schema has made a row, or the name of a view whose rows are plain JSON. */
export type RowOrigin = DeclaredTopic | string;

interface Parsed {
  readonly text: string;
  readonly row: unknown;
  readonly bytes: number;
  /** The row that was parsed for the key before this one. A change needs both. */
  earlier: Parsed | undefined;
}

const bytesOf = ({ bytes, earlier }: Parsed): number => bytes + (earlier?.bytes ?? 0);

class Generation {
  readonly origins = new Map<RowOrigin, Map<string, Parsed>>();
  bytes = 0;

  /** Removes the key's rows, and returns them. */
  take(origin: RowOrigin, key: string): Parsed | undefined {
    const rows = this.origins.get(origin);
    const parsed = rows?.get(key);
    if (parsed === undefined) return undefined;
    rows!.delete(key);
    this.bytes -= bytesOf(parsed);
    return parsed;
  }

  /** The key must have no rows. */
  add(origin: RowOrigin, key: string, parsed: Parsed): void {
    const { origins } = this;
    if (!origins.has(origin)) origins.set(origin, new Map());
    origins.get(origin)!.set(key, parsed);
    this.bytes += bytesOf(parsed);
  }
}

/**
 * The rows that the views of a host have parsed lately. All views of a table meet a change at about the same time, and so do their joins
 * with its partners. The first one parses the text and runs the schema, and the others copy the fields that they need.
 *
 * A row is found by its key and its whole text, so none can be outdated. Nobody may change a shared row.
 *
 * There are two generations. A row that is used moves to the young one, and `age` drops the old one. An erased value leaves at once, since
 * each view calls `forget` when it has applied a deletion.
 */
export class SharedRows {
  private young = new Generation();
  private old = new Generation();

  constructor(private readonly bytesMax = SHARED_BYTES_MAX) {}

  /** An estimate of the heap. */
  get bytes(): number {
    return this.young.bytes + this.old.bytes;
  }

  /** Returns the row that was made of this text, or undefined. */
  get(origin: RowOrigin, key: string, text: string): unknown {
    let parsed = this.young.origins.get(origin)?.get(key);
    if (parsed === undefined) {
      parsed = this.old.take(origin, key);
      if (parsed === undefined) return undefined;
      this.keep(origin, key, parsed);
    }
    if (parsed.text === text) return parsed.row;
    return parsed.earlier?.text === text ? parsed.earlier.row : undefined;
  }

  /** It must follow a `get` that has found nothing. */
  set(origin: RowOrigin, key: string, text: string, row: unknown): void {
    const bytes = PARSED_BYTES + textBytes(key) + textBytes(text) + heapBytesOf(row);
    if (bytes > this.bytesMax * ROW_SHARE_MAX) return;
    const earlier = this.young.take(origin, key);
    if (earlier !== undefined) earlier.earlier = undefined;
    this.keep(origin, key, { text, row, bytes, earlier });
  }

  forget(origin: RowOrigin, key: string): void {
    this.young.take(origin, key);
    this.old.take(origin, key);
  }

  /** Drops the rows that nobody has used since the last call. The host calls it every second, so an idle one keeps none. */
  age(): void {
    this.old = this.young;
    this.young = new Generation();
  }

  clear(): void {
    this.old = new Generation();
    this.young = new Generation();
  }

  private keep(origin: RowOrigin, key: string, parsed: Parsed): void {
    if (this.young.bytes + bytesOf(parsed) > this.bytesMax / 2) this.age();
    this.young.add(origin, key, parsed);
  }
}

/**
 * Whether no function could tell a copy of a schema's result from the result itself. It must be plain data in the shape of the stored
 * value. An object that the stored value lacks may be one of the application's constants, which a function compares by `===`.
 */
export const isCopyable = (value: unknown, stored: unknown, depth = JSON_DEPTH_MAX): boolean => {
  if (typeof value !== 'object' || value === null) return typeof value !== 'function';
  if (depth === 0 || !Object.isExtensible(value)) return false;
  if (isPlain(value)) {
    if (!isPlain(stored)) return false;
    let members = 0;
    for (const name in value) {
      if (stored[name] === undefined || !isCopyable(value[name], stored[name], depth - 1)) return false;
      members++;
    }
    return Reflect.ownKeys(value).length === members;
  }
  if (!Array.isArray(value)) return isPlainDate(value);
  return (
    value.constructor === Array &&
    Array.isArray(stored) &&
    value.every((item, i) => isCopyable(item, stored[i], depth - 1))
  );
};
