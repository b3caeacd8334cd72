import { ByteReader, ByteWriter, LEVEL_OF, TidelineError, type LogTime, type Offset } from '#kernel';
import {
  bool,
  decode,
  joined,
  list,
  logTime,
  message,
  offset,
  optional,
  optionalField,
  text,
  u32,
  varint,
  type Codec,
  type Decoded,
} from '../codec.js';
import { resultCodec } from '../result.js';

/**
 * The entries in answers of views, version 1; parts of messages of the view and the gateway service.
 *
 *     entry       = varint length, key · varint length, value · u8 flags (1 content type · 2 expires)
 *                   string contentType if 1 · u64 expiresAt if 2 · u64 offset · u64 logTime
 *     watch event = u8 type (1 put · 2 delete · 3 expire · 4 live) · varint partition
 *                   put: entry · delete, expire: varint length, key · u64 offset · live: u64 offset
 *     found       = u8 flags (1 content type · 2 expires · 4 there is an entry · 8 not answered: to be asked for by itself)
 *                   if 4: varint length, value · string contentType if 1 · u64 expiresAt if 2 · u64 offset · u64 logTime
 */
export interface EntryMessage {
  readonly key: Buffer;
  readonly value: Buffer;
  /** Content type that the writer gave; null when it gave none. */
  readonly contentType: string | null;
  /** Offset of the record that last wrote the entry. */
  readonly offset: Offset;
  /** Log time of the record or command that last wrote or touched the entry. */
  readonly logTime: LogTime;
  /** Log time at which the entry expires, by its TTL or by idleness; null if it never expires. */
  readonly expiresAt: LogTime | null;
}

export type WatchEventMessage =
  | { readonly type: 'put'; readonly partition: number; readonly entry: EntryMessage }
  | {
      readonly type: 'delete' | 'expire';
      readonly partition: number;
      readonly key: Buffer;
      readonly offset: Offset;
      readonly evicted?: true;
    }
  /** The current entries have been sent; changes follow. */
  | { readonly type: 'live'; readonly partition: number; readonly offset: Offset };

/** An entry without its key, for a caller that knows the key. */
export type FoundEntryMessage = Omit<EntryMessage, 'key'>;

/** The location of an entry in memory, from which it is encoded without allocating an object. */
export interface FoundSource {
  readonly chunk: Buffer;
  /** A DataView of `chunk`, or null. */
  readonly words: DataView | null;
  readonly valueStart: number;
  readonly valueEnd: number;
  readonly offset: number;
  readonly logTime: number;
  /** Infinity if the entry never expires. */
  readonly expiresAt: number;
}

const EntryFlag = { ContentType: 1, Expires: 2 } as const;
const FoundFlag = { ...EntryFlag, There: 4, NotAnswered: 8 } as const;
const WatchKind = { Put: 1, Delete: 2, Expire: 3, Live: 4, Evict: 5 } as const;

export const entry: Codec<EntryMessage> = {
  bytesMin: 19,
  write(writer, { key, value, contentType, offset, logTime, expiresAt }) {
    writer.lengthPrefixed(key).lengthPrefixed(value);
    writer.u8((contentType === null ? 0 : EntryFlag.ContentType) | (expiresAt === null ? 0 : EntryFlag.Expires));
    if (contentType !== null) writer.string(contentType);
    if (expiresAt !== null) writer.u64(expiresAt);
    writer.u64(offset).u64(logTime);
  },
  read(reader) {
    const key = reader.lengthPrefixed();
    const value = reader.lengthPrefixed();
    const flags = reader.u8();
    if (flags > 3) throw new TidelineError('malformed-frame', `entry flags ${flags}`);
    const contentType = flags & EntryFlag.ContentType ? reader.string() : null;
    const expiresAt = flags & EntryFlag.Expires ? logTime.read(reader) : null;
    return { key, value, contentType, offset: reader.offset(), logTime: logTime.read(reader), expiresAt };
  },
};

export const writeFound = (writer: ByteWriter, entry: FoundEntryMessage | null): void => {
  if (entry === null) {
    writeNothingFound(writer);
    return;
  }
  const { value, offset, logTime } = entry;
  const expiresAt = entry.expiresAt ?? Infinity;
  const source = { chunk: value, words: null, valueStart: 0, valueEnd: value.length, offset, logTime, expiresAt };
  writeFoundPart(writer, source, entry.contentType);
};

export const writeFoundPart = (writer: ByteWriter, source: FoundSource, contentType: string | null): void => {
  const { expiresAt } = source;
  const expires = expiresAt === Infinity ? 0 : FoundFlag.Expires;
  writer.u8(FoundFlag.There | expires | (contentType === null ? 0 : FoundFlag.ContentType));
  writer.lengthPrefixedPart(source.chunk, source.words, source.valueStart, source.valueEnd);
  if (contentType !== null) writer.string(contentType);
  if (expires) writer.u64(expiresAt);
  writer.u64(source.offset).u64(source.logTime);
};

export const writeNothingFound = (writer: ByteWriter): void => {
  writer.u8(0);
};

export const writeNotAnswered = (writer: ByteWriter): void => {
  writer.u8(FoundFlag.NotAnswered);
};

/** Returns null if there is no entry, and undefined if the key was not answered and must be requested alone. */
export const readFound = (reader: ByteReader): FoundEntryMessage | null | undefined => {
  const flags = reader.u8();
  if (flags === 0) return null;
  if (flags === FoundFlag.NotAnswered) return undefined;
  if ((flags & FoundFlag.There) === 0 || flags > 7) throw new TidelineError('malformed-frame', `found flags ${flags}`);
  const value = reader.lengthPrefixed();
  const contentType = flags & FoundFlag.ContentType ? reader.string() : null;
  const expiresAt = flags & FoundFlag.Expires ? logTime.read(reader) : null;
  return { value, contentType, offset: reader.offset(), logTime: logTime.read(reader), expiresAt };
};

/** @throws TidelineError `malformed-frame` unless `found` holds exactly `count` items */
export const readAllFound = (found: Buffer, count: number): (FoundEntryMessage | null | undefined)[] =>
  decode({ read: (reader) => Array.from({ length: count }, () => readFound(reader)) }, found);

/** How far a view has applied its partition. */
export const position = message({ offset, logTime });
export type Position = Decoded<typeof position>;

/** The count of partitions by which a reader has chosen the partitions that it reads. Without it, any count will do. */
export const statedPartitions = optionalField(LEVEL_OF.splits, 'partitions', varint);

/**
 * The view waits until it has applied `offset`, and then answers as of `time`, or as of its own last log time if that is null. The host of
 * a derived view requests the barriers itself: `maxLagMs` is how old they may be, and 0 asks for new ones. If the time
 * `isTimeUnlogged`, no entry counts as expired unless it is so by the view's own log time. `placement` is that by which a read of
 * a projection or derived view was routed (libs/view-reads placement.ts). With a `pin`, the view answers as it was at that pin.
 */
const readPoint = joined(
  joined(message({ offset, time: optional(logTime) }), optionalField(LEVEL_OF.untimedBarriers, 'isTimeUnlogged', bool)),
  joined(
    optionalField(LEVEL_OF.derivedViews, 'maxLagMs', varint),
    joined(
      statedPartitions,
      joined(optionalField(LEVEL_OF.placedReads, 'placement', text), optionalField(LEVEL_OF.pins, 'pin', text)),
    ),
  ),
);
export type ReadPoint = Decoded<typeof readPoint>;

/** Every read of one partition of a view begins with these fields. */
export const viewRead = { view: text, partition: varint, at: readPoint, timeoutMs: u32 };

/** The receiver checks a query with `queryOf` in libs/views. */
export const jsonQuery: Codec<unknown> = {
  bytesMin: 1,
  write: (writer, query) => text.write(writer, JSON.stringify(query)),
  read: (reader) => {
    const json = text.read(reader);
    try {
      return JSON.parse(json) as unknown;
    } catch (cause) {
      throw new TidelineError('malformed-frame', 'a query is no JSON', { cause });
    }
  },
};

/** The result of a record with an op, as the view gave it. */
export const result = message({
  /** False if the command had no effect; `code` gives the reason. */
  ok: bool,
  /** A code of the error table, such as `condition-failed`; empty when the command had its effect. */
  code: text,
  message: text,
  /** Null if the record was not a command, or the command has no result. */
  value: optional(resultCodec),
  /** Offset of the entry after the command; 0 when there is none. */
  entryOffset: offset,
});
export type ApplyResultMessage = Decoded<typeof result>;

const watchEvent: Codec<WatchEventMessage> = {
  bytesMin: 10,
  write(writer, event) {
    if (event.type === 'put') entry.write(writer.u8(WatchKind.Put).varint(event.partition), event.entry);
    else if (event.type === 'live') writer.u8(WatchKind.Live).varint(event.partition).u64(event.offset);
    else {
      const removal = event.evicted && writer.level >= LEVEL_OF.keyspaceEvents ? WatchKind.Evict : WatchKind.Expire;
      writer.u8(event.type === 'delete' ? WatchKind.Delete : removal).varint(event.partition);
      writer.lengthPrefixed(event.key).u64(event.offset);
    }
  },
  read(reader) {
    const kind = reader.u8();
    const partition = reader.varint();
    if (kind === WatchKind.Put) return { type: 'put', partition, entry: entry.read(reader) };
    if (kind === WatchKind.Live) return { type: 'live', partition, offset: reader.offset() };
    if (kind === WatchKind.Evict)
      return { type: 'expire', partition, key: reader.lengthPrefixed(), offset: reader.offset(), evicted: true };
    if (kind !== WatchKind.Delete && kind !== WatchKind.Expire)
      throw new TidelineError('malformed-frame', `watch event kind ${kind}`);
    const type = kind === WatchKind.Delete ? 'delete' : 'expire';
    return { type, partition, key: reader.lengthPrefixed(), offset: reader.offset() };
  },
};

/** One item of a watch stream holds many events, so that a large view does not cost one frame per entry. */
export const watchEvents = list(watchEvent);
