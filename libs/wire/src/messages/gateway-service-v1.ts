import { LEVEL_OF } from '#kernel';
import {
  bool,
  bytes,
  choice,
  groupId,
  joined,
  list,
  logTime,
  message,
  nothing,
  offset,
  optionalMember,
  optional,
  optionalField,
  rest,
  since,
  text,
  u32,
  u64,
  varint,
  type Codec,
  type Decoded,
  type FieldValues,
} from '../codec.js';
import { requestCall, streamCall } from '../service-call.js';
import { holdStep } from './intake-service-v1.js';
import { flushRequest, rowChanges, streamId } from './change-service-v1.js';
import {
  clusterDescription,
  compact,
  expiredTo,
  expiredToChange,
  newTopic,
  partitionsChange,
  topicChanges,
} from './cluster-description-v1.js';
import { deletionServiceV1 } from './deletion-service-v1.js';
import { entry, position, result, watchEvents } from './entry-v1.js';
import { appended, barrier, extent, fetched, tailed } from './log-service-v1.js';
import { groupFailuresV1 } from './group-failures-v1.js';
import { groupServiceV1 } from './group-service-v1.js';
import {
  foundEntries,
  parkedEvent,
  placedEntry,
  queryRange,
  projections,
  sortedRange,
} from './projection-service-v1.js';
import { groupPartition, letterLog, transactionOutcome, transactionRequest } from './transaction-request-v1.js';
import { commandResults, foundTogether, keyCommands, pageRange, viewServiceV1 } from './view-service-v1.js';

/** The service that a gateway offers native clients, version 1: topics and views by name, any partition, any leader. */

const target = { topic: text, partition: varint };

/** A partition of a view. Null selects it by the key's hash, or selects all partitions. */
const scope = {
  view: text,
  partition: {
    bytesMin: 1,
    write: (writer, partition) => writer.varint(partition === null ? 0 : partition + 1),
    read(reader) {
      const next = reader.varint();
      return next === 0 ? null : next - 1;
    },
  } satisfies Codec<number | null>,
};

const read = {
  /**
   * `held` is linearizable without waiting for an intake. Only a live query sends it, while it holds that intake. `pinned` goes with `pin`,
   * so that a gateway which knows no pins refuses the read.
   */
  consistency: choice('linearizable', 'session', 'bounded', 'stale', 'held', 'pinned'),
  /** The lowest offset that the read must see; 0 for none. Reads of several partitions use `seen`. */
  minOffset: u64,
  /** The greatest lag of a `bounded` read. */
  maxLagMs: u32,
  timeoutMs: u32,
  /** The id of the pin of a `pinned` read; otherwise empty. */
  pin: since(LEVEL_OF.pins, text, ''),
};
export type GatewayRead = FieldValues<typeof read>;

const intakeHoldRequest = message({ id: text, step: holdStep, views: list(text), busyViews: list(text) });
export type IntakeHoldRequest = Decoded<typeof intakeHoldRequest>;
const intakeHoldAnswer = message({ heldViews: list(text), mark: text });
export type IntakeHoldAnswer = Decoded<typeof intakeHoldAnswer>;

const appendResponse = message({ ...appended, results: list(result) });
export type GatewayAppendResponse = Decoded<typeof appendResponse>;

const getRequest = message({ ...scope, ...read, key: bytes });
export type GatewayGetRequest = Decoded<typeof getRequest>;

const getManyRequest = message({
  view: text,
  partition: varint,
  /** The number of partitions that the caller assumes. If it is wrong, no key is answered. */
  partitions: varint,
  ...read,
  bytesMax: u32,
  /** The keys, at most GET_KEYS_MAX. */
  keys: list(bytes),
});
export type GatewayGetManyRequest = Decoded<typeof getManyRequest>;

const readCommandsRequest = message({ view: text, ...read, commands: keyCommands });

/** Replaces `minOffset` in reads of several partitions. */
const seen = { seen: since(LEVEL_OF.regions, list(message({ partition: varint, offset })), []) };

const scanRequest = message({ ...scope, ...read, prefix: bytes, ...pageRange, ...seen });
export type GatewayScanRequest = Decoded<typeof scanRequest>;

const pageEnd = { more: bool, positions: list(message({ partition: varint, offset, logTime })) };
const entriesFound = message({ entries: list(entry), ...pageEnd });

/** Also deliver guards and rejected writes. Each write under a condition then has its outcome as a header. */
const raw = since(LEVEL_OF.outcomes, bool, false);
/** Deliver a plain record with each command's result in place of the command. */
const effects = optionalField(LEVEL_OF.compaction, 'effects', bool);

const watchRequest = message({ ...scope, prefix: bytes });
export type GatewayWatchRequest = Decoded<typeof watchRequest>;

/** The first call on a connection to a cluster with users. Requests after its answer run as that user. */
export const gatewayLoginV1 = requestCall(
  0x04f0,
  /** Without a name the secret is a token, or the password of the user `default`. */
  message({ name: optional(text), secret: text }),
  /** The name is empty if the cluster has no users. */
  message({ name: text }),
);

/** The cluster, and the `--record-bytes-max` of the gateway that describes it. */
const gatewayDescription = joined(clusterDescription, optionalField(LEVEL_OF.largeValues, 'recordBytesMax', varint));
export type GatewayDescription = Decoded<typeof gatewayDescription>;

export const gatewayServiceV1 = {
  describe: requestCall(0x0401, nothing, gatewayDescription),
  append: requestCall(
    0x0402,
    message({
      ...target,
      acks: choice('none', 'leader', 'quorum', 'applied'),
      timeoutMs: u32,
      /** See AppendOptions in libs/command-log; 0: none is stated. */
      partitions: since(LEVEL_OF.splits, varint, 0),
      batch: rest,
    }),
    appendResponse,
  ),
  /** Fails as `append` would for a topic's schemas, and appends nothing. False: the topic is not checked. Gateways before 0.4.0 do not have this call. */
  validate: requestCall(0x0424, message({ topic: text, batch: rest }), bool),
  /** The answer is the JSON of `TidelineClient.needsOf`. Gateways before 0.6.0 do not have this call. */
  needs: requestCall(0x0440, message({ topic: text, batch: rest }), text),
  /** The answer is the JSON of `TidelineClient.declaration`. Gateways before 0.5.0 do not have this call. */
  declaration: requestCall(0x0426, message({ topic: text }), text),
  /** Writes to any topics atomically. Gateways before 0.4.0 have neither this call nor `committedOffset`. */
  transact: requestCall(0x0425, message({ request: transactionRequest, timeoutMs: u32 }), transactionOutcome),
  fetch: requestCall(
    0x0403,
    joined(message({ ...target, from: offset, maxBytes: u32, maxWaitMs: u32, raw }), effects),
    fetched,
  ),
  barrier: requestCall(0x0404, message(target), barrier),
  extent: requestCall(0x0422, message(target), extent),
  openSession: requestCall(0x0405, message(target), u64),
  offsetAtTime: requestCall(0x0406, message({ ...target, time: logTime }), offset),
  get: requestCall(0x0407, getRequest, message({ partition: varint, entry: optional(entry), position })),
  getMany: requestCall(0x040b, getManyRequest, foundTogether),
  scan: requestCall(0x0408, scanRequest, entriesFound),
  /** Finds entries of a projection by their value in an index. Gateways before 0.2.0 do not have this call. */
  lookup: requestCall(
    0x0423,
    message({ ...scope, ...read, index: text, value: text, ...pageRange, ...seen }),
    entriesFound,
  ),
  /** Returns entries in the order of a sorted index. Gateways before 0.3.0 do not have this call. */
  range: requestCall(
    0x042f,
    message({ ...scope, ...read, ...sortedRange, ...pageRange, ...seen }),
    message({ entries: list(placedEntry), ...pageEnd }),
  ),
  /** Returns the matches of a query. Gateways before 0.5.0 do not have this call. */
  find: requestCall(
    0x0427,
    message({ view: text, ...read, ...queryRange, ...pageRange, ...seen }),
    message({ ...foundEntries, ...pageEnd }),
  ),
  readCommands: requestCall(0x040f, readCommandsRequest, commandResults),
  createTopic: requestCall(0x040c, joined(message(newTopic), joined(expiredTo, compact)), nothing),
  alterTopic: requestCall(
    0x040d,
    joined(
      message({ name: text, ...topicChanges }),
      joined(
        joined(expiredToChange, compact),
        joined(partitionsChange, optionalMember(LEVEL_OF.scriptReceipts, 'force', bool)),
      ),
    ),
    nothing,
  ),
  deleteTopic: requestCall(0x040e, message({ name: text }), nothing),
  results: { ...viewServiceV1.results, method: 0x0409 },
  archive: { ...viewServiceV1.archive, method: 0x040a },
  views: { ...viewServiceV1.stats, method: 0x0420 },
  projections: requestCall(0x0421, nothing, projections),
  /** Returns a page of a stream's late events. Gateways before 0.6.0 do not have this call. */
  lateEvents: requestCall(
    0x042a,
    message({ view: text, after: message({ partition: varint, offset }), limit: varint, timeoutMs: u32 }),
    message({ events: list(parkedEvent), more: bool }),
  ),
  joinGroup: { ...groupServiceV1.join, method: 0x0430 },
  groupHeartbeat: { ...groupServiceV1.heartbeat, method: 0x0431 },
  commitOffsets: { ...groupServiceV1.commit, method: 0x0432 },
  leaveGroup: { ...groupServiceV1.leave, method: 0x0433 },
  /** The offset at which a group continues in a partition; null if it has none. */
  committedOffset: requestCall(0x0434, joined(message(groupPartition), letterLog), optional(u64)),
  ...groupFailuresV1,
  ...deletionServiceV1,
  /** `topicGroup` is the group of the first partition, or 0 for any. A resumed tail uses it to detect a recreated topic. */
  tail: streamCall(0x0410, joined(message({ ...target, topicGroup: groupId, from: offset, raw }), effects), tailed),
  watch: streamCall(0x0411, watchRequest, watchEvents),
  /** The changes of the rows that the user may read. Gateways before 0.5.0 do not have this call. */
  changes: streamCall(0x0412, joined(message({ view: text, fields: list(text) }), streamId), rowChanges),
  /** Flushes a stream of `changes` at this gateway. The stream itself tells when the flush has ended. */
  flushChanges: requestCall(0x042b, flushRequest, nothing),
  /** Briefly holds the writes to these views or their sources, or ends that hold. Gateways before 0.6.0 do not have this call. */
  holdWrites: requestCall(0x042c, message({ id: text, views: list(text), isHeld: bool }), nothing),
  /**
   * Pauses PostgreSQL's intake at one state of the database, if that changes any of the `busyViews`. The answer has those of the `views` that
   * then stand still. `confirm` gives the same `mark` as `hold` only if nothing was appended in between. Gateways before 0.6.0 do not have this call.
   */
  holdIntake: requestCall(0x042d, intakeHoldRequest, intakeHoldAnswer),
  /**
   * Makes a pin: a moment after the call's start, at which views can be read for PIN_MS. The answer leaves out the views that the user
   * may not read, that do not exist, or that come from another Kafka.
   */
  pin: requestCall(0x042e, message({ views: list(text), timeoutMs: u32 }), message({ id: text, views: list(text) })),
} as const;
