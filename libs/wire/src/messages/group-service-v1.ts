import { LEVEL_OF } from '#kernel';
import {
  bool,
  joined,
  list,
  message,
  nothing,
  optional,
  since,
  text,
  u32,
  u64,
  varint,
  encode,
  type Decoded,
  type FieldValues,
} from '../codec.js';
import { requestCall } from '../service-call.js';
import { roundTerms, transactionOutcome, transactionRequest } from './transaction-request-v1.js';

/**
 * Consumer groups for native clients, version 1. The leader of the groups topic serves it on the port of the log service; other nodes
 * answer `not-leader`. A member joins and gets its partitions in one call. Kafka's clients use the same groups.
 */

/** Members of releases before 0.4.0 have a bare UUID as their id. Later ones add their level, and Kafka's clients have a prefix. */
export const MEMBER_ID_ENDING = `-${LEVEL_OF.groupFailures}`;

/** Returns the level in a member's id, which is 0 before 0.4.0, or null for a Kafka client. */
export const levelOfMember = (id: string): number | null => {
  const found = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}(?:-(\d{1,3}))?$/.exec(id);
  return found && Number(found[1] ?? 0);
};

export const isEarlierMember = (id: string): boolean => levelOfMember(id) === 0;

const member = {
  group: text,
  /** The member chooses its own id, so that a repeated call is recognised. */
  member: text,
};

const joinRequest = {
  ...member,
  /** The client's name and host, for display. */
  clientId: text,
  clientHost: text,
  topics: list(text),
  /** A member that sends no heartbeat for this long is removed. */
  sessionTimeoutMs: u32,
  /** Time that members have to finish their work and rejoin. */
  rebalanceTimeoutMs: u32,
  /** Whether the member begins at the end of a partition in which the group has no position. */
  startsAtEnd: since(LEVEL_OF.heldMembers, bool, false),
  /** Whether the member reads the results of commands. */
  effects: since(LEVEL_OF.heldMembers, bool, false),
};
export type GroupJoinRequest = FieldValues<typeof joinRequest>;

const assignedPartition = message({
  topic: text,
  partition: varint,
  /** The committed offset at which to continue; null if there is none. */
  offset: optional(u64),
});

const groupAssignment = message({
  generation: u32,
  partitions: list(assignedPartition),
  /** Whether the generation may have a member that knows no hidden keys. */
  hasEarlierMembers: since(LEVEL_OF.hiddenKeys, bool, true),
});
export type GroupAssignment = Decoded<typeof groupAssignment>;

const generation = { ...member, generation: u32 };

const committed = message({ topic: text, partition: varint, offset: u64 });

const addedPartitions = message({
  transactionalId: text,
  producerId: u64,
  epoch: u32,
  partitions: list(message({ topic: text, topicId: text, partition: varint })),
});

export const groupServiceV1 = {
  /** Waits for the assignment of partitions. After `rebalancing` the member repeats the call. */
  join: requestCall(0x0701, message(joinRequest), groupAssignment),
  /** Rejects with `rebalancing` if the member must rejoin. */
  heartbeat: requestCall(0x0702, message(generation), nothing),
  commit: requestCall(0x0703, message({ ...generation, offsets: list(committed) }), nothing),
  leave: requestCall(0x0704, message(member), nothing),
  /** Runs a transaction that a gateway has checked. The digest tells a repeat from another request under the same key. Level 6. */
  runInRound: requestCall(
    0x0705,
    joined(message({ request: transactionRequest, digest: text }), roundTerms),
    transactionOutcome,
  ),
  /** Adds partitions to the transaction of a Kafka producer, which sends its batches to any gateway. */
  addPartitions: requestCall(0x0706, addedPartitions, nothing),
  abortTransaction: requestCall(0x0707, message({ transactionalId: text }), message({ wasOpen: bool })),
  /** Answers when the writes to these topics are held for a live query, or ends that hold. It needs LEVEL_OF.liveMoments. */
  holdWrites: requestCall(0x0708, message({ id: text, topics: list(text), isHeld: bool }), nothing),
  /**
   * Makes a pin of the views behind which these topics are, and answers with its id. It pauses PostgreSQL's intake for the followed topics, and
   * with `holdsWrites` it holds the others. It needs LEVEL_OF.pins.
   */
  pin: requestCall(0x0709, message({ views: list(text), topics: list(text), holdsWrites: bool }), text),
} as const;

/** Returns bytes that are equal for equal requests. */
export const encodeTransactionRequest = (request: Parameters<typeof transactionRequest.write>[1]): Uint8Array =>
  encode(transactionRequest, request) as Uint8Array;
