import { ByteWriter } from '#kernel';
import type { Result } from '#wire';

/** Version of the protocol that a connection speaks. */
export type RespVersion = 2 | 3;

/** The reply to a command: the result of a data type, an error, or several of these. */
export type Reply =
  | Exclude<Result, { readonly value: readonly unknown[] }>
  /** The error as clients see it: a word in capitals, then text. */
  | { readonly tag: 'error'; readonly value: string }
  /**
   * `push` is an out-of-band message, such as that of a channel; in RESP2 it looks like a reply.
   * `several` holds the replies of a command that has more than one within a transaction.
   */
  | { readonly tag: 'list' | 'set' | 'push' | 'several'; readonly value: readonly Reply[] }
  /** `by-key`, the values found under each key: a map, and in version 2 a list of pairs. */
  | { readonly tag: 'map' | 'pairs' | 'by-key'; readonly value: readonly (readonly [Reply, Reply])[] }
  /** Only scripts make this reply. In version 2 it is 1 or 0. */
  | { readonly tag: 'boolean'; readonly value: boolean }
  /** The bytes of a reply that another node has written. */
  | { readonly tag: 'raw'; readonly value: Buffer }
  /** The command has been answered already. */
  | { readonly tag: 'nothing' };

const CRLF = 0x0a0d;
const NUMBER_LENGTH_MAX = 32;

/** Writes a type byte, a number and CRLF. */
const line = (writer: ByteWriter, first: string, value: number): void => {
  writer.ensure(NUMBER_LENGTH_MAX);
  const { buffer } = writer;
  buffer[writer.position++] = first.charCodeAt(0);
  if (value >= 0 && value < 10) buffer[writer.position++] = 0x30 + value;
  else writer.position += buffer.write(String(value), writer.position, 'latin1');
  writer.u16(CRLF);
};

const words = (writer: ByteWriter, first: string, text: string): void => {
  writer
    .u8(first.charCodeAt(0))
    .bytes(Buffer.from(text.replace(/[\r\n]/g, ' ')))
    .u16(CRLF);
};

const bulk = (writer: ByteWriter, bytes: Buffer): void => {
  line(writer, '$', bytes.length);
  writer.bytes(bytes).u16(CRLF);
};

/** A double as text: `inf`, and no more digits than it needs. */
export const doubleText = (value: number): string =>
  value === Infinity ? 'inf' : value === -Infinity ? '-inf' : String(value);

/** The type bytes of aggregates in RESP3. */
const HEADS = { list: '*', set: '~', push: '>', pairs: '*', map: '%', 'by-key': '%' };
const FIXED = {
  2: { ok: Buffer.from('+OK\r\n'), none: Buffer.from('$-1\r\n'), 'no-list': Buffer.from('*-1\r\n') },
  3: { ok: Buffer.from('+OK\r\n'), none: Buffer.from('_\r\n'), 'no-list': Buffer.from('_\r\n') },
};

/** Writes a reply in the given protocol version. */
export const writeReply = (writer: ByteWriter, reply: Reply, version: RespVersion): void => {
  const all = (replies: readonly Reply[]): void => {
    for (const one of replies) writeReply(writer, one, version);
  };
  switch (reply.tag) {
    case 'nothing':
      return;
    case 'ok':
    case 'none':
    case 'no-list':
      writer.bytes(FIXED[version][reply.tag]);
      return;
    case 'raw':
      writer.bytes(reply.value);
      return;
    case 'integer':
      line(writer, ':', reply.value);
      return;
    case 'boolean':
      if (version === 3) words(writer, '#', reply.value ? 't' : 'f');
      else line(writer, ':', Number(reply.value));
      return;
    case 'bytes':
      bulk(writer, reply.value);
      return;
    case 'word':
    case 'error':
      words(writer, reply.tag === 'word' ? '+' : '-', reply.value);
      return;
    case 'double':
      if (version === 3) words(writer, ',', doubleText(reply.value));
      else bulk(writer, Buffer.from(doubleText(reply.value)));
      return;
    case 'json':
    case 'text':
      if (version === 2 || reply.tag === 'json') {
        bulk(writer, Buffer.from(reply.value));
        return;
      }
      line(writer, '=', Buffer.byteLength(reply.value) + 4);
      writer.bytes(Buffer.from(`txt:${reply.value}`)).u16(CRLF);
      return;
    case 'several':
      all(reply.value);
      return;
    case 'list':
    case 'set':
    case 'push':
      line(writer, version === 3 ? HEADS[reply.tag] : '*', reply.value.length);
      all(reply.value);
      return;
    default: {
      const { tag, value } = reply;
      // `pairs` in RESP3 and `by-key` in RESP2 have a list for each pair. All other forms have keys and values in a row.
      const isNested = (tag === 'pairs') === (version === 3) && tag !== 'map';
      line(writer, version === 3 ? HEADS[tag] : '*', value.length * (isNested || version === 3 ? 1 : 2));
      for (const pair of value) {
        if (isNested) line(writer, '*', 2);
        all(pair);
      }
    }
  }
};
