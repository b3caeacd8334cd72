import { LEVEL_OF } from '#kernel';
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
  optionalField,
  rest,
  text,
  u32,
  u64,
  varint,
  type Codec,
  type Decoded,
} from '../codec.js';
import { offsetBlocks } from '../offset-set.js';
import { requestCall, streamCall } from '../service-call.js';
import { flushRequest } from './change-service-v1.js';
import { entry, position, result, statedPartitions, viewRead, watchEvents } from './entry-v1.js';
import { readRange, record } from './transaction-request-v1.js';

/** The materializer service, version 1. */

/**
 * An expired or evicted entry; `expiresAt` is the time of its removal. `archivedAt` is ms since the epoch, by the clock of the host that
 * archived the entry first, or null while the entry waits in memory to be archived.
 */
const removedEntryWith = <ArchivedAt>(archivedAt: Codec<ArchivedAt>) =>
  joined(joined(message({ partition: varint }), entry), message({ archivedAt, evicted: bool }));

const removedEntry = removedEntryWith(optional(u64));
export type RemovedEntry = Decoded<typeof removedEntry>;

const key = message({ ...viewRead, key: bytes });

const keyCommand = message({ key: bytes, name: text, args: list(bytes) });
export type KeyCommand = Decoded<typeof keyCommand>;
/** Read-only commands, each on one key; at most COMMANDS_MAX. */
export const keyCommands = list(keyCommand);
export const commandResults = message({ results: list(result), position });

/** Selects a page of a scan. `after` is an exclusive lower bound, or null. If `values` is false, the entries have empty values. */
export const pageRange = { after: optional(bytes), limit: varint, bytesMax: varint, values: bool };
/** Entries ascending by key bytes. `more` is true if further entries may follow. */
/** The version of the view that has answered. Only hosts with `--deploys` state it, since others may disagree for a whole rolling restart. */
export const pageVersion = optionalField(LEVEL_OF.releases, 'version', varint);
export const page = joined(message({ entries: list(entry), more: bool, position }), pageVersion);

/** `found` has the format in entry-v1.ts and is decoded by `readAllFound`. A gateway forwards it without decoding. */
export const foundTogether = message({ position, found: rest });

/** The live entries that have an expiry, and the entries that have expired or were evicted since the host loaded the view. */
const expiryCounts = message({ expiring: varint, expired: varint, evicted: varint });

/** The parts whose sum is a view's `bytes`. A host before 0.5.0 does not tell them. */
const memoryParts = message({ entries: varint, indexes: varint, workingState: varint });
export type MemoryParts = Decoded<typeof memoryParts>;
const memory = optionalField(LEVEL_OF.memoryBudget, 'memory', memoryParts);

const viewPartitionStats = joined(
  message({
    partition: varint,
    offset,
    logTime,
    commitOffset: offset,
    /** Rolling digest of the state, hex: equal at equal offsets on all hosts. */
    digest: text,
    entries: varint,
    bytes: varint,
  }),
  joined(optionalField(LEVEL_OF.expiryCounts, 'expiryCounts', expiryCounts), memory),
);
export type ViewPartitionStats = Decoded<typeof viewPartitionStats>;

const viewStats = joined(
  message({
    view: text,
    topic: text,
    kind: choice('map', 'projection'),
    slots: varint,
    entries: varint,
    bytes: varint,
    partitions: list(viewPartitionStats),
  }),
  // `by` has the fields of each index, if there are any.
  joined(
    joined(memory, optionalField<'by', readonly (readonly string[])[]>(LEVEL_OF.queries, 'by', list(list(text)))),
    // `indexesStart` says that the indexes were resumed from the host's cache, or why they were built.
    joined(
      optionalField<'indexesStart', string>(LEVEL_OF.viewCache, 'indexesStart', text),
      // With `isWithheld`, the user may not learn the counts, sizes and digests, and they are 0 or empty.
      optionalField<'isWithheld', boolean>(LEVEL_OF.withheldCounts, 'isWithheld', bool),
    ),
  ),
);
export type ViewStatsMessage = Decoded<typeof viewStats>;

const archivedEntry = removedEntryWith(u64);
export type ArchivedEntryMessage = Decoded<typeof archivedEntry>;

const archivePage = message({ entries: list(archivedEntry), cursor: optional(text) });
export type ArchiveResponse = Decoded<typeof archivePage>;

const archiveQuery = message({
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
  /** The cursor of the previous page of the same query. */
  cursor: optional(text),
});
/**
 * With `at`, the host of `partition` first waits until its archive has followed all expiries and erasures up to that point. If that takes
 * long, it answers with no entries and a cursor for the same page, which is empty for the first.
 */
const archiveRequest = joined(archiveQuery, optionalField(LEVEL_OF.archiveBarriers, 'at', viewRead.at));
export type ArchiveRequestMessage = Decoded<typeof archiveRequest>;

/** A partition of a topic's map view. */
const ofMap = { view: text, partition: varint, topicId: text, timeoutMs: u32 };

/** The entry that a command has left under its key. The value is null for a deletion, and empty for a collection, which has a data type. */
const effect = message({ value: optional(bytes), contentType: optional(text), dataType: optional(text) });
export type Effect = Decoded<typeof effect>;

/** A host that serves an earlier version of the view refuses with `not-ready`. */
export const versionMin = optionalField(LEVEL_OF.streams, 'versionMin', varint);

/** A client's function has this long to make its reads at a pin. */
export const PIN_MS = 5_000;

/** A *pin* is one moment of some views: the offset and the log time of each partition behind them. */
const pin = message({
  id: text,
  views: list(text),
  cut: list(message({ topicId: text, partition: varint, offset, time: logTime })),
  /** Whether the cut is known to divide no transaction. Hosts hear of a pin before that is known, and then once more. */
  isProven: bool,
});
export type Pin = Decoded<typeof pin>;

/** A host answers for one partition, or for all its partitions if the request names none. */
export const viewServiceV1 = {
  get: requestCall(0x0301, key, message({ entry: optional(entry), position })),
  /**
   * If the key has no live entry, `removed` is its latest expired or evicted entry, from the archive or still waiting for it in memory.
   * `removed` is null for a view without an archive.
   */
  getOrRemoved: requestCall(
    0x0307,
    key,
    message({ entry: optional(entry), removed: optional(removedEntry), position }),
  ),
  /** Once the answer reaches `bytesMax`, the remaining keys are marked as not answered. `flush` flushes a change stream at the read's point. */
  getMany: requestCall(
    0x0306,
    joined(
      message({ ...viewRead, bytesMax: u32, keys: list(bytes) }),
      joined(versionMin, optionalField(LEVEL_OF.liveMoments, 'flush', flushRequest)),
    ),
    foundTogether,
  ),
  scan: requestCall(0x0302, message({ ...viewRead, prefix: bytes, ...pageRange }), page),
  /** Returns the results of a batch's records in order, once applied. A record without an op gives ok. Errors: `result-evicted` */
  results: requestCall(
    0x0303,
    message({ view: text, partition: varint, firstOffset: offset, lastOffset: offset, timeoutMs: u32 }),
    commandResults,
  ),
  /**
   * Returns which offsets of a range were rejected, once `to` is applied; the blocks may reach beyond the range. Outcomes up to
   * `unknownThrough` are not known. Hosts before 0.3.0 do not know this call. Errors: `offset-out-of-range` if the range is trimmed
   */
  outcomes: requestCall(
    0x030a,
    message({ view: text, partition: varint, topicId: text, from: offset, to: offset, timeoutMs: u32 }),
    message({ rejected: offsetBlocks, unknownThrough: offset, position }),
  ),
  /**
   * Returns the entries and tombstones from `from` up to `below` as batches, once the offsets before `below` are applied. Entries written
   * before `notBefore` are left out. The page may end earlier. An empty range only announces a reader. A range that `isInherited`
   * is from before the partition's birth. Hosts before 0.3.0 do not know this call.
   */
  compacted: requestCall(
    0x030b,
    joined(
      joined(
        message({ ...ofMap, from: offset, below: offset, notBefore: logTime, bytesMax: u32 }),
        optionalField(LEVEL_OF.compactedSplits, 'partitions', varint),
      ),
      optionalField(LEVEL_OF.compactedSplits, 'isInherited', bool),
    ),
    message({ nextOffset: offset, position, batches: rest }),
  ),
  /**
   * Returns the effects of the first commands, up to about `bytesMax`, once all are applied. Null: the command changed nothing, or its
   * result is overwritten. Hosts before 0.3.0 do not know this call.
   */
  effects: requestCall(
    0x030c,
    joined(message({ ...ofMap, bytesMax: u32, commands: list(message({ offset, key: bytes })) }), statedPartitions),
    message({ effects: list(optional(effect)), position }),
  ),
  /**
   * Returns a log time before which nothing expires in any view of a topic's partition, once they have applied the offset; null: never.
   * The topic need not have a map view. Hosts before 0.3.0 do not know this call.
   */
  nextExpiry: requestCall(0x030d, message({ ...ofMap, offset }), message({ nextExpiry: optional(logTime), position })),
  /**
   * Answers once the partition has followed the change of its topic's TTL at `atMs`, and the records that have expired by then are deleted.
   * Hosts before 0.4.0 do not know this call.
   */
  untilTtlChanged: requestCall(0x030e, message({ ...ofMap, atMs: u64 }), message({ position })),
  /** Scans keys with a numeric cursor that any host can continue: 0 first, then `next`, null at the end. `limit` is approximate. */
  scanHashes: requestCall(
    0x0309,
    message({ ...viewRead, from: varint, limit: varint }),
    message({ keys: list(message({ key: bytes, type: text })), next: optional(varint), position }),
  ),
  /** Answers all commands at the same position, each with its result or error. Commands that write get `bad-request`. */
  readCommands: requestCall(0x0308, message({ ...viewRead, commands: keyCommands }), commandResults),
  /** Returns for each run of records the commands that would fail if that run came next in the log. It changes nothing. Level 7. */
  tryWrites: requestCall(
    0x030f,
    message({ ...viewRead, runs: list(list(record)) }),
    message({ failures: list(list(message({ index: varint, code: text, message: text }))), position }),
  ),
  /**
   * Reads the ranges and answers the commands of a round's requests at one position, and tells whether the records of earlier ones may change
   * the ranges; see libs/views/src/ranges/range-check.ts. `at` states the count of partitions. Level 7.
   */
  checkRanges: requestCall(
    0x0318,
    message({
      ...viewRead,
      parts: list(message({ commands: keyCommands, ranges: list(message(readRange)), records: list(record) })),
    }),
    message({
      parts: list(
        message({ results: list(result), shares: list(message({ digest: bytes, total: varint })), isUntouched: bool }),
      ),
      position,
    }),
  ),
  /** Lets the host keep its views as they are at the pin. */
  pin: requestCall(0x0319, pin, nothing),
  /** Ends the pins with these ids, and all pins whose cut has one of these topics. */
  endPins: requestCall(0x031a, message({ ids: list(text), topicIds: list(text) }), nothing),
  stats: requestCall(0x0304, nothing, list(viewStats)),
  /** Returns archived entries in order of expiry, without those still waiting to be archived. Empty for a view without an archive. */
  archive: requestCall(0x0305, archiveRequest, archivePage),
  watch: streamCall(
    0x0310,
    joined(message({ view: text, partition: varint, prefix: bytes, current: bool }), statedPartitions),
    watchEvents,
  ),
  /** A `watch` whose events have positions. Hosts of 0.1.0 do not know this call. */
  resumableWatch: streamCall(
    0x0311,
    joined(
      message({ view: text, partition: varint, prefix: bytes, current: bool, after: optional(offset) }),
      statedPartitions,
    ),
    message({ position: offset, isRestart: bool, events: watchEvents }),
  ),
} as const;
