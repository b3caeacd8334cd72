import { TidelineError, isMemoryFull, toTidelineError, type ErrorCode } from '#kernel';
import { KafkaError } from '#kafka';
import { limitRefusalOf } from '../transactions/limit-refusal.js';

export { KafkaError };

const NUMBERS: Partial<Record<ErrorCode, number>> = {
  'unknown-topic': KafkaError.unknownTopicOrPartition,
  'unknown-partition': KafkaError.unknownTopicOrPartition,
  'offset-out-of-range': KafkaError.offsetOutOfRange,
  'malformed-batch': KafkaError.corruptMessage,
  'key-too-large': KafkaError.invalidRecord,
  'invalid-value': KafkaError.invalidRecord,
  'record-too-large': KafkaError.messageTooLarge,
  'request-too-large': KafkaError.messageTooLarge,
  'topic-exists': KafkaError.topicAlreadyExists,
  'bad-request': KafkaError.invalidRequest,
  'bad-option': KafkaError.invalidConfig,
  'not-leader': KafkaError.leaderNotAvailable,
  'no-leader': KafkaError.leaderNotAvailable,
  'not-ready': KafkaError.leaderNotAvailable,
  repartitioned: KafkaError.leaderNotAvailable,
  'shutting-down': KafkaError.leaderNotAvailable,
  overloaded: KafkaError.notEnoughReplicas,
  'storage-full': KafkaError.storageError,
  'sequence-gap': KafkaError.outOfOrderSequence,
  'sequence-reused': KafkaError.duplicateSequence,
  'producer-fenced': KafkaError.invalidProducerEpoch,
  'no-transaction': KafkaError.invalidTxnState,
  'unknown-transaction': KafkaError.invalidProducerIdMapping,
  'unsupported-version': KafkaError.unsupportedVersion,
  unauthorized: KafkaError.saslAuthenticationFailed,
  forbidden: KafkaError.topicAuthorizationFailed,
};

/** A refusal for which Kafka has a more exact number than Tideline has a code. */
export class KafkaRefusal extends TidelineError {
  constructor(
    readonly errorNumber: number,
    message: string,
  ) {
    super('bad-request', message);
  }
}

/** Returns Kafka's error number for a call about topics or records. */
export const errorNumberOf = (thrown: unknown): number => {
  if (thrown instanceof KafkaRefusal) return thrown.errorNumber;
  const { code, outcome, details } = toTidelineError(thrown);
  if (code === 'internal') return KafkaError.unknownServerError;
  if (outcome === 'unknown') return KafkaError.requestTimedOut;
  // Producers would retry a storage error in silence until their timeout.
  if (isMemoryFull({ code, details })) return KafkaError.policyViolation;
  if (details['intake'] !== undefined && code === 'method-not-allowed') return KafkaError.policyViolation;
  if (details['isOldEpoch'] === true) return KafkaError.invalidProducerEpoch;
  return NUMBERS[code] ?? KafkaError.unknownServerError;
};

/** The codes of a fetch that may succeed later, besides those that are always retriable. A view may be slow, or not know a new topic yet. */
const PASSING_IN_FETCHES: readonly ErrorCode[] = ['timeout', 'unknown-view'];

/** Returns Kafka's error number for a partition of a fetch. Java's consumer throws at the numbers that tell a producer to retry. */
export const fetchErrorNumberOf = (thrown: unknown): number => {
  const { code, retriable } = toTidelineError(thrown);
  return retriable || PASSING_IN_FETCHES.includes(code) ? KafkaError.notLeaderOrFollower : errorNumberOf(thrown);
};

export interface Rejection {
  readonly errorCode: number;
  readonly errorMessage: string;
}

export const rejectionOf = (thrown: unknown): Rejection => ({
  errorCode: errorNumberOf(thrown),
  errorMessage: toTidelineError(thrown).message,
});

const GROUP_NUMBERS: Partial<Record<ErrorCode, number>> = {
  'not-leader': KafkaError.notCoordinator,
  overloaded: KafkaError.coordinatorNotAvailable,
  'unknown-group': KafkaError.groupIdNotFound,
  'group-not-empty': KafkaError.nonEmptyGroup,
  'group-full': KafkaError.groupMaxSizeReached,
  'unknown-member': KafkaError.unknownMemberId,
  'member-id-required': KafkaError.memberIdRequired,
  'fenced-member': KafkaError.fencedInstanceId,
  'stale-generation': KafkaError.illegalGeneration,
  rebalancing: KafkaError.rebalanceInProgress,
  'inconsistent-protocol': KafkaError.inconsistentGroupProtocol,
  'record-too-large': KafkaError.offsetMetadataTooLarge,
};

/** Returns Kafka's error number for a group call. A coordinator's failure maps to a number that makes clients find it again. */
export const groupErrorNumberOf = (thrown: unknown): number => {
  const { code, outcome } = toTidelineError(thrown);
  const ofGroup = GROUP_NUMBERS[code];
  if (ofGroup !== undefined && outcome === 'rejected') return ofGroup;
  const number = errorNumberOf(thrown);
  if (number === KafkaError.topicAuthorizationFailed) return KafkaError.groupAuthorizationFailed;
  return number === KafkaError.leaderNotAvailable || number === KafkaError.requestTimedOut
    ? KafkaError.coordinatorNotAvailable
    : number;
};

/** Returns Kafka's error number for a call to the coordinator of transactions. Clients ask again after any failure that may pass. */
export const transactionErrorNumberOf = (thrown: unknown): number => {
  const { code, details, retriable } = toTidelineError(thrown);
  if (details['parameter'] === 'timeoutMs') return KafkaError.invalidTransactionTimeout;
  if (limitRefusalOf(thrown) !== null || details['intake'] !== undefined) return KafkaError.policyViolation;
  if (code === 'transaction-open') return KafkaError.concurrentTransactions;
  if (code === 'method-not-allowed') return KafkaError.unsupportedVersion;
  const number = groupErrorNumberOf(thrown);
  const isNameless = number === KafkaError.unknownServerError && (retriable || code === 'timeout');
  return isNameless || number === KafkaError.storageError ? KafkaError.coordinatorNotAvailable : number;
};

/** Whether a client sends its call to the coordinator again after this number. */
export const isAskedAgain = (errorNumber: number): boolean =>
  errorNumber === KafkaError.notCoordinator ||
  errorNumber === KafkaError.coordinatorNotAvailable ||
  errorNumber === KafkaError.concurrentTransactions;
