import { LEVEL_OF } from '#kernel';
import {
  bool,
  bytes,
  choice,
  joined,
  list,
  logTime,
  message,
  offset,
  optional,
  optionalField,
  since,
  text,
  u64,
  varint,
  type Codec,
  type Decoded,
} from '../codec.js';
import { requestCall } from '../service-call.js';
import { entry, jsonQuery, position, viewRead } from './entry-v1.js';
import { page, pageVersion, pageRange } from './view-service-v1.js';

/** The calls about projections, version 1; part of a materializer's service (view-service-v1.ts). */

/** An event that a projection could not apply. */
const parkedFields = message({
  partition: varint,
  offset,
  logTime,
  type: optional(text),
  key: optional(bytes),
  value: optional(bytes),
  contentType: optional(text),
  /** The handler's last error, cut at 512 bytes. */
  error: text,
  /** Number of attempts to apply the event. */
  attempts: varint,
});
/** `place` is the file and line of the user's code, as `views.ts:12`. Only a late event has `late`, and its error is empty. */
export const parkedEvent = joined(
  parkedFields,
  joined(
    optionalField(LEVEL_OF.boundary, 'place', text),
    optionalField(LEVEL_OF.lateEvents, 'late', message({ timestamp: u64, lateMs: u64 })),
  ),
);
export type ParkedEvent = Decoded<typeof parkedEvent>;

/** A percentage, written in tenths of a percent. */
const percent: Codec<number> = {
  bytesMin: 1,
  write: (writer, value) => writer.varint(Math.round(value * 10)),
  read: (reader) => reader.varint() / 10,
};

/** A projection version that is being built. It is served meanwhile only if there is no other version. */
const building = message({
  version: varint,
  /** Records applied so far, and records to apply in total, over all partitions. */
  offset: u64,
  target: u64,
  /** 0 … 100. */
  percent,
  /** Null until there is an estimate. */
  etaSeconds: optional(u64),
});
export type ProjectionBuilding = Decoded<typeof building>;

/** A projection as its host knows it. */
const projectionOfFirstRelease = message({
  view: text,
  topic: text,
  /** The version that is served, or the newest version in the code if none is served. */
  version: varint,
  state: choice('live', 'building', 'halted', 'rejected'),
  archive: bool,
  /** Number of parked events over all partitions. */
  deadLetters: varint,
  /** Why the projection is not hosted; empty when it is. */
  rejection: text,
  indexes: list(text),
  building: optional(building),
  /** The positions at which the projection has halted; empty if it is running. */
  halted: list(message({ partition: varint, offset, reason: text })),
  /** The served version applied records with conditions by the rule of earlier releases, so its states may be wrong. */
  missedOutcomes: since(LEVEL_OF.outcomes, bool, false),
});
/** `sorted` has the names of the sorted indexes, if there are any. */
const withSorted = joined(
  projectionOfFirstRelease,
  optionalField<'sorted', readonly string[]>(LEVEL_OF.sortedIndexes, 'sorted', list(text)),
);

const derivedSource = message({
  kind: choice('table', 'events'),
  /** The name of a table's view, or of the hidden projection that aggregates the events. */
  view: text,
  topic: text,
  /** Committed records of the topic that the view does not reflect yet. */
  lag: u64,
  /** Events that were dropped because their windows had expired. */
  lateEvents: u64,
  /** Why a feed is interrupted; empty if all deliver. */
  problem: text,
});

/** `lag` counts the keys whose changes have not reached the topic, and `problem` is empty unless an append has failed. */
const publishTo = message({ topic: text, lag: u64, problem: text });

const wholeness = message({
  /** False if the view's rows may show a part of a transaction. */
  isWhole: bool,
  /** Names the partition that keeps the view from its next whole state. It is empty during the first second of a wait, and without one. */
  waitsFor: text,
});

/** A derived view is described as a projection of its first source's topic, with these fields. */
const derived = joined(
  message({ isPartitioned: bool, sources: list(derivedSource), publishTo: optional(publishTo) }),
  joined(
    since(LEVEL_OF.wholeCuts, wholeness, { isWhole: false, waitsFor: '' }),
    // `start` says that the view was resumed from the host's cache, or why it was built.
    optionalField<'start', string>(LEVEL_OF.viewCache, 'start', text),
  ),
);

/** A stream is described as a projection of its source, with these fields. */
const streamFigures = message({
  /** The topic that it appends to. */
  to: text,
  /** The views whose rows it looks up. */
  lookups: list(text),
  /** Committed records of the source whose results have not all reached that topic yet. Null while a version is rejected or hands over. */
  lag: optional(u64),
  /** Events that came too late for their window, session, join or state. */
  lateEvents: u64,
  /** Why the stream is paused; empty if it runs. */
  problem: text,
});

const lateEvent = message({
  /** The event's place in the stream's source. */
  partition: varint,
  offset,
  /** The beginning of its key, for those who may read the source. Null if it has none, or the key was erased. */
  key: optional(text),
  /** When it was counted, in ms since the epoch, and whether that was within the last hour. */
  countedAt: u64,
  isRecent: bool,
});
export type LateEvent = Decoded<typeof lateEvent>;

const lateDelay = message({
  /** The greatest delay of a late event in about the last hour. */
  measuredMs: u64,
  /** A `delayMs` that would have covered it, with a margin. It is null if none may be that long. */
  coveringMs: optional(u64),
  /** The first topics of the chain whose `delayMs` is too short for it. */
  topics: list(text),
});
export type LateDelay = Decoded<typeof lateDelay>;

const streamClock = message({
  /** The least stream time of the partitions, in ms since the epoch; null before the first event. It stands still while nothing is due. */
  time: optional(u64),
  /** Whether the time still follows the timestamps of old events. */
  isHistory: bool,
  /** Events that have arrived, and wait until all inputs have reached their time. */
  waitingEvents: u64,
});
export type StreamClockFigures = Decoded<typeof streamClock>;

const streamWait = message({
  /** The stream that holds the time back, and a partition of its source. The name is null for a user who may not know it. */
  stream: optional(text),
  partition: varint,
  /** Empty if none is known. */
  reason: text,
  seconds: varint,
});
export type StreamWait = Decoded<typeof streamWait>;

/** The events that were skipped because their keys were at a limit, and the keys that have one of them in the list of skipped events. */
const fullKeys = message({ keys: varint, events: u64 });

/** The form of one version's states, by which a client can tell whether another version will take them over. */
const statesForm = message({
  version: varint,
  shape: text,
  columns: optional(list(message({ name: text, kind: text, code: text }))),
});

/**
 * `handover` is present while the host's version has given way to a later one, which runs on another host or is about to. `clock` is present
 * if the stream keeps its own time, and `waitsFor` once it has waited for two seconds. `form` is present if it has a fold.
 */
const streamOf050 = joined(
  joined(streamFigures, optionalField(LEVEL_OF.streamReports, 'handover', message({ from: varint, to: varint }))),
  joined(
    optionalField(LEVEL_OF.streamReports, 'lastLate', lateEvent),
    joined(
      optionalField(LEVEL_OF.streamReports, 'clock', streamClock),
      joined(
        optionalField(LEVEL_OF.streamReports, 'waitsFor', streamWait),
        joined(
          optionalField(LEVEL_OF.streamReports, 'form', statesForm),
          optionalField(LEVEL_OF.largeStates, 'fullKeys', fullKeys),
        ),
      ),
    ),
  ),
);
/** `delayMs` is present if the topics before the stream declare one. The stream is that far behind the clock. */
const stream = joined(
  joined(streamOf050, optionalField(LEVEL_OF.lateEvents, 'delayMs', u64)),
  joined(
    optionalField(LEVEL_OF.lateEvents, 'lateTo', text),
    joined(
      optionalField(LEVEL_OF.lateEvents, 'lateDelay', lateDelay),
      /** How far the timestamp of a late event in about the last hour was ahead of its append, at most. */
      optionalField(LEVEL_OF.eventTimes, 'lateAheadMs', u64),
    ),
  ),
);
export type StreamFigures = Decoded<typeof stream>;

const withStart = joined(
  joined(withSorted, optionalField(LEVEL_OF.derivedViews, 'derived', derived)),
  /** The log time from which the served version has every event. It is absent if the version has the topic's whole history. */
  optionalField(LEVEL_OF.startRecords, 'eventsSince', logTime),
);
/** The `CodePrint`s of the open versions in JSON, each with the id of its version. Views that are registered in code have none. */
const code = optionalField(LEVEL_OF.codePrints, 'code', list(message({ id: text, print: text })));
/** The version that the code declares, if a release or `--watch` has assigned another. */
const declared = optionalField(LEVEL_OF.releases, 'declaredVersion', varint);
const projection = joined(joined(joined(withStart, optionalField(LEVEL_OF.streams, 'stream', stream)), code), declared);
export type ProjectionMessage = Decoded<typeof projection>;

export const projections = list(projection);

const place = message({ topic: text, partition: varint });
export type PartitionPlace = Decoded<typeof place>;

/** A part of a sorted index, from `from` to before `to`. In a page of it, `after` is the place of an entry. */
export const sortedRange = { index: text, from: optional(text), to: optional(text), descending: bool };
/** An entry with its place in a sorted index. Places compare by their bytes. */
export type PlacedEntry = Decoded<typeof entry> & { readonly place: Buffer };
/** `joined` would make three objects of each entry. */
export const placedEntry: Codec<PlacedEntry> = {
  bytesMin: entry.bytesMin + bytes.bytesMin,
  write(writer, placed) {
    entry.write(writer, placed);
    writer.lengthPrefixed(placed.place);
  },
  read(reader) {
    const { key, value, contentType, offset, logTime, expiresAt } = entry.read(reader);
    return { key, value, contentType, offset, logTime, expiresAt, place: reader.lengthPrefixed() };
  },
};

/** The matches of a query from `offset` on. In a page of them, `after` is the place of an entry. */
export const queryRange = { query: jsonQuery, counts: bool, offset: varint };
/** The `total` of a query that does not count is 0. */
export const foundEntries = { entries: list(placedEntry), total: varint };

export const projectionServiceV1 = {
  /** Returns one partition's matches of a query, in a view of any kind. Hosts before 0.5.0 do not have this call. */
  find: requestCall(
    0x0323,
    joined(
      message({ ...viewRead, ...queryRange, partitions: varint, ...pageRange }),
      optionalField(LEVEL_OF.adHocQueries, 'isAdHoc', bool),
    ),
    joined(message({ ...foundEntries, more: bool, position }), pageVersion),
  ),
  /** Returns the entries of one projection partition in the order of a sorted index. Hosts before 0.3.0 do not have this call. */
  range: requestCall(
    0x032f,
    message({ ...viewRead, ...sortedRange, ...pageRange }),
    joined(message({ entries: list(placedEntry), more: bool, position }), pageVersion),
  ),
  /** Returns the entries of one projection partition that have this value in an index, ascending by key. */
  lookup: requestCall(0x0320, message({ ...viewRead, index: text, value: text, ...pageRange }), page),
  /** Returns one partition's parked events after offset `after`, oldest first, or with `isLate` its late events. */
  parked: requestCall(
    0x0321,
    joined(message({ ...viewRead, after: offset, limit: varint }), optionalField(LEVEL_OF.lateEvents, 'isLate', bool)),
    message({ events: list(parkedEvent), more: bool, position }),
  ),
  /** Describes the projections of these partitions alone. */
  projections: requestCall(0x0322, message({ places: list(place) }), projections),
} as const;
