import { isUtf8 } from 'node:buffer';
import { ByteWriter, TidelineError, type ByteReader } from '#kernel';
import { decode, type Codec } from './codec.js';

/**
 * The result of a command: a tag, and a value that each protocol writes in its own way.
 *
 *     tag       value                     JSON
 *     none      no such value             null
 *     no-list   no such list              null
 *     ok                                  true
 *     word      a fixed word              "hash"
 *     integer   at most 2^53 − 1          5
 *     double    no NaN, no −0             1.5, "inf", "-inf"
 *     bytes                               "text", or {"base64": "…"} if they are not UTF-8
 *     list      results                   […]
 *     set       results, none twice       […]
 *     map       pairs of results          [["field","value"],…]
 *     pairs     pairs of results          [["member",1],…]
 *     text      text for people           "text"
 *     json      JSON text                 itself
 *
 * Encoded as u8 index of the tag, then nothing · f64 for numbers · varint length and bytes · varint count and the results, of pairs both.
 */
export type Result =
  | { readonly tag: 'none' | 'no-list' | 'ok' }
  | { readonly tag: 'word' | 'text' | 'json'; readonly value: string }
  | { readonly tag: 'integer' | 'double'; readonly value: number }
  | { readonly tag: 'bytes'; readonly value: Buffer }
  | { readonly tag: 'list' | 'set'; readonly value: readonly Result[] }
  | { readonly tag: 'map' | 'pairs'; readonly value: readonly ResultPair[] };

export type ResultPair = readonly [Result, Result];

const NONE: Result = { tag: 'none' };
const NO_LIST: Result = { tag: 'no-list' };
const OK: Result = { tag: 'ok' };

export const result = {
  none: NONE,
  noList: NO_LIST,
  ok: OK,
  word: (value: string): Result => ({ tag: 'word', value }),
  integer: (value: number): Result => ({ tag: 'integer', value }),
  /** 1 or 0. */
  yes: (value: boolean): Result => ({ tag: 'integer', value: value ? 1 : 0 }),
  double: (value: number): Result => ({ tag: 'double', value }),
  bytes: (value: Buffer): Result => ({ tag: 'bytes', value }),
  bytesOrNone: (value: Buffer | null | undefined): Result => (value ? { tag: 'bytes', value } : NONE),
  list: (value: readonly Result[]): Result => ({ tag: 'list', value }),
  set: (value: readonly Result[]): Result => ({ tag: 'set', value }),
  map: (value: readonly ResultPair[]): Result => ({ tag: 'map', value }),
  pairs: (value: readonly ResultPair[]): Result => ({ tag: 'pairs', value }),
  text: (value: string): Result => ({ tag: 'text', value }),
  json: (value: string): Result => ({ tag: 'json', value }),
} as const;

const TAGS = [
  'none',
  'no-list',
  'ok',
  'word',
  'integer',
  'double',
  'bytes',
  'list',
  'set',
  'map',
  'pairs',
  'text',
  'json',
] as const satisfies readonly Result['tag'][];

/** The deepest nesting of lists. A deeper result is malformed. */
export const RESULT_DEPTH_MAX = 8;

const readResult = (reader: ByteReader, depth: number): Result => {
  const number = reader.u8();
  const tag = TAGS[number];
  switch (tag) {
    case 'none':
      return NONE;
    case 'no-list':
      return NO_LIST;
    case 'ok':
      return OK;
    case 'word':
    case 'text':
    case 'json':
      return { tag, value: reader.string() };
    case 'integer':
    case 'double':
      return { tag, value: reader.bytes(8).readDoubleLE(0) };
    case 'bytes':
      return { tag, value: reader.lengthPrefixed() };
    case undefined:
      throw new TidelineError('malformed-frame', `result tag ${number}`);
  }
  if (depth === 0) throw new TidelineError('malformed-frame', 'a result is nested too deeply');
  const count = reader.varint();
  if (count > reader.remaining) throw new TidelineError('malformed-frame', `${count} results do not fit`);
  const next = (): Result => readResult(reader, depth - 1);
  if (tag === 'list' || tag === 'set') return { tag, value: Array.from({ length: count }, next) };
  return { tag, value: Array.from({ length: count }, () => [next(), next()] as const) };
};

export const resultCodec: Codec<Result> = {
  bytesMin: 1,
  write(writer, given) {
    writer.u8(TAGS.indexOf(given.tag));
    switch (given.tag) {
      case 'none':
      case 'no-list':
      case 'ok':
        return;
      case 'word':
      case 'text':
      case 'json':
        writer.string(given.value);
        return;
      case 'integer':
      case 'double':
        writer.ensure(8);
        writer.position = writer.buffer.writeDoubleLE(given.value, writer.position);
        return;
      case 'bytes':
        writer.lengthPrefixed(given.value);
        return;
      case 'list':
      case 'set':
        writer.varint(given.value.length);
        for (const one of given.value) resultCodec.write(writer, one);
        return;
      case 'map':
      case 'pairs':
        writer.varint(given.value.length);
        for (const [first, second] of given.value) {
          resultCodec.write(writer, first);
          resultCodec.write(writer, second);
        }
    }
  },
  read: (reader) => readResult(reader, RESULT_DEPTH_MAX),
};

/** Bytes in JSON: text if they are UTF-8, else `{"base64":"…"}`. */
const bytesToJson = (bytes: Buffer): string =>
  isUtf8(bytes) ? JSON.stringify(bytes.toString()) : `{"base64":"${bytes.toString('base64')}"}`;

/** JSON has no infinity. */
const numberToJson = (value: number): string =>
  value === Infinity ? '"inf"' : value === -Infinity ? '"-inf"' : String(value);

/** Returns the result as JSON text, as REST, the client and the command line show it. */
export const resultToJson = (given: Result): string => {
  switch (given.tag) {
    case 'none':
    case 'no-list':
      return 'null';
    case 'ok':
      return 'true';
    case 'word':
    case 'text':
      return JSON.stringify(given.value);
    case 'json':
      return given.value;
    case 'integer':
    case 'double':
      return numberToJson(given.value);
    case 'bytes':
      return bytesToJson(given.value);
    case 'list':
    case 'set':
      return `[${given.value.map(resultToJson).join(',')}]`;
    case 'map':
    case 'pairs':
      return `[${given.value.map(([first, second]) => `[${resultToJson(first)},${resultToJson(second)}]`).join(',')}]`;
  }
};

/** Returns an upper bound of the encoded size. */
export const resultBytes = (given: Result): number => {
  switch (given.tag) {
    case 'none':
    case 'no-list':
    case 'ok':
      return 1;
    case 'integer':
    case 'double':
      return 9;
    case 'word':
    case 'text':
    case 'json':
      return Buffer.byteLength(given.value) + 5;
    case 'bytes':
      return given.value.length + 5;
    case 'list':
    case 'set':
      return given.value.reduce((sum, one) => sum + resultBytes(one), 5);
    case 'map':
    case 'pairs':
      return given.value.reduce((sum, [first, second]) => sum + resultBytes(first) + resultBytes(second), 5);
  }
};

export const encodeResult = (given: Result): Buffer => {
  const writer = new ByteWriter(resultBytes(given));
  resultCodec.write(writer, given);
  return writer.finish();
};

/** Decodes a result. Its buffers are views into `bytes`. @throws TidelineError `malformed-frame` */
export const decodeResult = (bytes: Buffer): Result => decode(resultCodec, bytes);
