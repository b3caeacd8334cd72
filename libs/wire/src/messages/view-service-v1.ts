import {
  bool,
  bytes,
  choice,
  joined,
  list,
  logTime,
  message,
  nothing,
  offset,
  optional,
  rest,
  text,
  u32,
  u64,
  varint,
  type Codec,
  type Decoded,
} from '../codec.js';
import { requestCall, streamCall } from '../service-call.js';
import { entry, position, result, viewRead, watchEvents } from './entry-v1.js';

/** The materializer service, version 1. */

/**
 * An entry that expired, or was evicted while it was alive; `expiresAt` is when. `archivedAt`: milliseconds since the Unix epoch, by the clock of the host
 * that was first to write the entry to the archive; null: it is in memory still, and on its way there.
 */
const removedEntryWith = <ArchivedAt>(archivedAt: Codec<ArchivedAt>) =>
  joined(joined(message({ partition: varint }), entry), message({ archivedAt, evicted: bool }));

const removedEntry = removedEntryWith(optional(u64));
export type RemovedEntry = Decoded<typeof removedEntry>;

const key = message({ ...viewRead, key: bytes });

const keyCommand = message({ key: bytes, name: text, args: list(bytes) });
export type KeyCommand = Decoded<typeof keyCommand>;
/** Commands that only ask, each of one key; at most COMMANDS_MAX. */
export const keyCommands = list(keyCommand);
export const commandResults = message({ results: list(result), position });

/** The fields that choose a page of a scan. `after`: exclusive lower bound, null for none. Without `values` those of the entries are empty. */
export const pageRange = { after: optional(bytes), limit: varint, bytesMax: varint, values: bool };
/** Entries ascending by key bytes; `more`: there may be some after the last one. */
export const page = message({ entries: list(entry), more: bool, position });

/** `found` is as entry-v1.ts has it, for `readAllFound`; those who pass it on need not. */
export const foundTogether = message({ position, found: rest });

const viewPartitionStats = message({
  partition: varint,
  offset,
  logTime,
  commitOffset: offset,
  /** Rolling digest of the state, hex: equal at equal offsets on all hosts. */
  digest: text,
  entries: varint,
  bytes: varint,
});
export type ViewPartitionStats = Decoded<typeof viewPartitionStats>;

const viewStats = message({
  view: text,
  topic: text,
  kind: choice('map', 'projection'),
  slots: varint,
  entries: varint,
  bytes: varint,
  partitions: list(viewPartitionStats),
});
export type ViewStatsMessage = Decoded<typeof viewStats>;

const archivedEntry = removedEntryWith(u64);
export type ArchivedEntryMessage = Decoded<typeof archivedEntry>;

const archivePage = message({ entries: list(archivedEntry), cursor: optional(text) });
export type ArchiveResponse = Decoded<typeof archivePage>;

const archiveRequest = message({
  view: text,
  /** Null: all partitions. */
  partition: optional(varint),
  /** Null: all keys. */
  key: optional(bytes),
  /** Entries that expired at this time or later, and before `to`. */
  from: optional(logTime),
  to: optional(logTime),
  newestFirst: bool,
  /** 1 … 1000. */
  limit: varint,
  /** The cursor of an earlier page of the same request. */
  cursor: optional(text),
});
export type ArchiveRequest = Decoded<typeof archiveRequest>;

/** A host of views answers about one partition, or about all that it has where the request names none. */
export const viewServiceV1 = {
  get: requestCall(0x0301, key, message({ entry: optional(entry), position })),
  /**
   * Where nothing is live, `removed` is what was written last under the key of all that has expired or was evicted: in memory while it waits for the
   * archive, in the archive after that. Null for a view without one.
   */
  getOrRemoved: requestCall(
    0x0307,
    key,
    message({ entry: optional(entry), removed: optional(removedEntry), position }),
  ),
  /** When the answer has `bytesMax`, what is left of the keys is not answered. */
  getMany: requestCall(0x0306, message({ ...viewRead, bytesMax: u32, keys: list(bytes) }), foundTogether),
  scan: requestCall(0x0302, message({ ...viewRead, prefix: bytes, ...pageRange }), page),
  /** The results of the records firstOffset … lastOffset of a batch, once applied, in order. A record without op gives ok. Rejects `result-evicted`. */
  results: requestCall(
    0x0303,
    message({ view: text, partition: varint, firstOffset: offset, lastOffset: offset, timeoutMs: u32 }),
    commandResults,
  ),
  /** Keys in an order in which anybody can go on from a number: 0 at first, then `next`, which is null on the last page. `limit`: about so many. */
  scanHashes: requestCall(
    0x0309,
    message({ ...viewRead, from: varint, limit: varint }),
    message({ keys: list(message({ key: bytes, type: text })), next: optional(varint), position }),
  ),
  /** All commands are answered as of the same position, each with its result or why it has none. Those that write are `bad-request`. */
  readCommands: requestCall(0x0308, message({ ...viewRead, commands: keyCommands }), commandResults),
  stats: requestCall(0x0304, nothing, list(viewStats)),
  /** Archived entries in the order in which they expired, without those on their way to the archive. Empty for a view that has none. */
  archive: requestCall(0x0305, archiveRequest, archivePage),
  watch: streamCall(0x0310, message({ view: text, partition: varint, prefix: bytes, current: bool }), watchEvents),
  /** A `watch` whose events have positions. Hosts of 0.1.0 do not know this call. */
  resumableWatch: streamCall(
    0x0311,
    message({ view: text, partition: varint, prefix: bytes, current: bool, after: optional(offset) }),
    message({ position: offset, isRestart: bool, events: watchEvents }),
  ),
} as const;
