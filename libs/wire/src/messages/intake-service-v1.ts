import { LEVEL_OF } from '#kernel';
import {
  bool,
  choice,
  joined,
  list,
  message,
  nothing,
  optional,
  optionalField,
  text,
  u32,
  u64,
  type Decoded,
} from '../codec.js';
import { requestCall } from '../service-call.js';

/**
 * The calls about intakes, version 1; part of a materializer's service. Any host takes them, and sends them on with `isForwarded` if
 * another node runs the intake. Hosts before 0.5.0 do not have them, and no topic is bound while there is one.
 */

/** The steps of a live query's hold on the intake of PostgreSQL. */
export const holdStep = choice('hold', 'confirm', 'release');

/** With `hold`, the intake also pauses after the drain, tells whether it has appended anything since, or goes on. */
const drainRequest = joined(
  message({ topic: text, timeoutMs: u32, isForwarded: bool }),
  optionalField(LEVEL_OF.liveMoments, 'hold', message({ id: text, step: holdStep })),
);
export type IntakeDrainRequest = Decoded<typeof drainRequest>;

/** The topic lacks rows of its table. `reason` names some with the remedy. `halted` has those of its map view and projections that halt for it. */
const lack = message({ reason: text, halted: list(text) });

/** `isDecoded`: the source has the topic's records in another form, such as Avro. `mark` names the batches that a held topic has. */
const drainAnswer = joined(
  message({ isDecoded: bool }),
  joined(optionalField(LEVEL_OF.liveMoments, 'mark', text), optionalField(LEVEL_OF.lackingRows, 'lack', lack)),
);
export type IntakeDrainAnswer = Decoded<typeof drainAnswer>;

/** The caller is a stream that needs all records up to the time `wanted`. */
const timeRequest = message({ topic: text, wanted: u64, isForRead: bool, timeoutMs: u32, isForwarded: bool });
export type IntakeTimeRequest = Decoded<typeof timeRequest>;

/** All records before that time are appended. The source's `partition` is furthest behind; the reason is empty if it is not known. */
const timeAnswer = message({ before: u64, partition: u32, reason: text });
export type IntakeTimeAnswer = Decoded<typeof timeAnswer>;

/** `remove` without a topic unbinds all topics. When none is left, the source keeps nothing for the intake any more. */
const changeRequest = message({ action: choice('accept-gap', 'remove'), topic: optional(text), isForwarded: bool });
export type IntakeChangeRequest = Decoded<typeof changeRequest>;

/** `follows` is the JSON of a FollowedTopic (libs/kernel). */
const followRequest = message({ follows: text, timeoutMs: u32, isForwarded: bool });
export type IntakeFollowRequest = Decoded<typeof followRequest>;

const followedStatus = message({
  name: text,
  kind: choice('table', 'outbox', 'messages', 'topic'),
  origin: text,
  /** `waiting`: the topic is to be copied after another one. */
  state: choice('following', 'waiting', 'copying', 'stopped'),
  /** The rows that the present copy has read, and the source's estimate of all rows. */
  rowsCopied: u64,
  rowsEstimate: optional(u64),
  /** Whether events may have been lost, and nobody has accepted that yet. */
  hasGap: bool,
});

/** The report of the node that runs an intake. Its figures are null until the source has answered. */
export const intakeStatus = message({
  source: text,
  /** Where the source is, without a secret. */
  label: text,
  state: choice('starting', 'following', 'stopped'),
  /** The time since the intake last had all changes of the source, as seen once a second. */
  lagMs: optional(u64),
  /** The bytes of the source's log that the intake has not appended. */
  lagBytes: optional(u64),
  /** The bytes that the source keeps on its disk for the intake. */
  retainedBytes: optional(u64),
  topics: list(followedStatus),
});
export type IntakeStatus = Decoded<typeof intakeStatus>;

export const intakeServiceV1 = {
  /** Answers once the topic has every change that its source had committed before the call. */
  drainIntake: requestCall(0x0370, drainRequest, drainAnswer),
  /** Answers with the names of the topics that it has changed. */
  changeIntake: requestCall(0x0371, changeRequest, list(text)),
  /** Tells the intake what a bound topic follows, in case its node lacks the declaration. Answers once it follows the source for that topic. */
  followTopic: requestCall(0x0372, followRequest, nothing),
  /** Answers once the wanted time has passed, or after a moment. */
  intakeTime: requestCall(0x0373, timeRequest, timeAnswer),
  /** Answers whether the asked node has the topic in `--kafka-follow`. */
  followsKafka: requestCall(0x0374, message({ topic: text }), bool),
} as const;
