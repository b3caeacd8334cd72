import { TidelineError } from '#kernel';
import type { ArchivedEntryMessage, FoundEntryMessage } from '#wire';
import { wrongKey, wrongKind } from './argument-checks.js';

/** A value to write. Text is stored as UTF-8, bytes as they are, and `json(x)` as JSON with its content type. */
export type ValueInput = string | Uint8Array | TypedValue;
export type KeyInput = string | Uint8Array;

/** Bytes with a content type. */
export class TypedValue {
  constructor(
    readonly bytes: Uint8Array,
    readonly contentType: string,
  ) {}
}

/** Encodes a value as `application/json`. @throws TidelineError `bad-request` for undefined, functions and cycles */
export const json = (value: unknown): TypedValue => {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (cause) {
    throw new TidelineError('bad-request', 'the value has no JSON', { cause });
  }
  if (text === undefined) throw new TidelineError('bad-request', 'the value has no JSON');
  return new TypedValue(Buffer.from(text), 'application/json');
};

export const keyBytes = (key: KeyInput): Uint8Array => {
  if (typeof key === 'string') return Buffer.from(key);
  if (ArrayBuffer.isView(key)) return key;
  throw wrongKey(key);
};

/** Longest key that is encoded into the shared scratch buffer. Most keys are shorter. */
const SCRATCH_CHARS_MAX = 64;
const scratch = Buffer.alloc(SCRATCH_CHARS_MAX);
const scratchOfLength = Array.from({ length: SCRATCH_CHARS_MAX + 1 }, (_, length) => scratch.subarray(0, length));

/** Returns the key's bytes, which the caller must copy at once: short ASCII keys share one buffer that the next call overwrites. */
export const passingKeyBytes = (key: KeyInput): Uint8Array => {
  if (typeof key !== 'string') return keyBytes(key);
  const { length } = key;
  if (length > SCRATCH_CHARS_MAX) return Buffer.from(key);
  for (let i = 0; i < length; i++) {
    const code = key.charCodeAt(i);
    if (code > 0x7f) return Buffer.from(key);
    scratch[i] = code;
  }
  return scratchOfLength[length];
};

export const valueBytes = (value: ValueInput): Uint8Array => {
  if (typeof value === 'string') return Buffer.from(value);
  if (value instanceof TypedValue) return value.bytes;
  // To `set`, null has always meant a deletion.
  if (ArrayBuffer.isView(value) || value === null) return value;
  throw wrongKind('the value', value, 'pass text, bytes or json(value), or write through client.view(name)');
};

/** An entry of a view. */
export class ViewEntry {
  readonly key: Buffer;
  /** The value as it was stored. */
  readonly value: Buffer;
  readonly contentType: string | null;
  /** Offset of the record that last wrote the entry. `ifOffset` is compared with it. */
  readonly offset: number;
  /** Log time of that record, ms since the epoch. */
  readonly logTime: number;
  /** Log time at which the entry expires, ms since the epoch; null if it never expires. */
  readonly expiresAt: number | null;

  constructor(entry: FoundEntryMessage, key: Buffer) {
    this.key = key;
    this.value = entry.value;
    this.contentType = entry.contentType;
    this.offset = entry.offset;
    this.logTime = entry.logTime;
    this.expiresAt = entry.expiresAt;
  }

  /** Returns the key as UTF-8 text. */
  keyText(): string {
    return this.key.toString();
  }

  /** Returns the value as UTF-8 text. */
  text(): string {
    return this.value.toString();
  }

  /** Parses the value as JSON. @throws TidelineError `malformed-json` */
  json<T = unknown>(): T {
    try {
      return JSON.parse(this.value.toString()) as T;
    } catch (cause) {
      throw new TidelineError('malformed-json', `the value of key ${JSON.stringify(this.keyText())} is not JSON`, {
        cause,
      });
    }
  }
}

/** An entry in the archive of a view. `expiresAt` is the time of its removal from the view. */
export class ArchivedViewEntry extends ViewEntry {
  readonly partition: number;
  /** Time at which the entry was archived, ms since the epoch. */
  readonly archivedAt: number;
  /** True if the entry was evicted to make room, false if it expired. */
  readonly evicted: boolean;

  constructor(entry: ArchivedEntryMessage) {
    super(entry, entry.key);
    this.partition = entry.partition;
    this.archivedAt = entry.archivedAt;
    this.evicted = entry.evicted;
  }
}
