import {
  bool,
  list,
  logTime,
  message,
  nothing,
  offset,
  optional,
  text,
  u32,
  u64,
  varint,
  type Decoded,
} from '../codec.js';
import { requestCall } from '../service-call.js';
import { groupPartition, record } from './transaction-request-v1.js';

/** The calls by which a consumer tells any gateway of its failures, and gets its dead letters again, version 1. They need level 7. */

/** The most characters of an error's message, and of its stack, that are kept. */
export const FAILURE_CHARS_MAX = 2_000;

const failureReport = message({
  ...groupPartition,
  offset: u64,
  /** Names a series of attempts. Those of different series at one record add up. */
  series: text,
  attempts: u32,
  error: text,
  stack: text,
  /** Whether the consumer has ended because of the record. */
  hasStopped: bool,
  /** The id of the dead letter, if the record is given again. */
  letterId: optional(text),
});
export type FailureReport = Decoded<typeof failureReport>;

const consumer = { group: text, topic: text, deadLetterTopic: text };

const replayedLetter = message({
  /** The letter's name among those that wait. */
  id: text,
  /** Names the partition of the dead-letter topic. The letters of one log come in the order of their offsets. */
  log: text,
  offset,
  /** Null if the dead-letter topic no longer has the letter. */
  content: optional(message({ record, logTime })),
});
export type ReplayedLetter = Decoded<typeof replayedLetter>;

export const groupFailuresV1 = {
  reportFailure: requestCall(0x0435, failureReport, nothing),
  /** Returns the partitions for which dead letters wait. A consumer's first call also records its dead-letter topic. */
  replayPartitions: requestCall(0x0436, message({ ...consumer, isFirst: bool }), list(varint)),
  /** Removes the letter whose id is `handled`, and returns the partition's next one. */
  nextReplay: requestCall(
    0x0437,
    message({ ...consumer, partition: varint, handled: optional(text) }),
    optional(replayedLetter),
  ),
} as const;
