import { toTidelineError, type ErrorCode } from '#kernel';
import { KafkaError } from '#kafka';

export { KafkaError };

const NUMBERS: Partial<Record<ErrorCode, number>> = {
  'unknown-topic': KafkaError.unknownTopicOrPartition,
  'unknown-partition': KafkaError.unknownTopicOrPartition,
  'offset-out-of-range': KafkaError.offsetOutOfRange,
  'malformed-batch': KafkaError.corruptMessage,
  'key-too-large': KafkaError.invalidRecord,
  'record-too-large': KafkaError.messageTooLarge,
  'request-too-large': KafkaError.messageTooLarge,
  'topic-exists': KafkaError.topicAlreadyExists,
  'bad-request': KafkaError.invalidRequest,
  'bad-option': KafkaError.invalidConfig,
  'not-leader': KafkaError.leaderNotAvailable,
  'no-leader': KafkaError.leaderNotAvailable,
  'not-ready': KafkaError.leaderNotAvailable,
  'shutting-down': KafkaError.leaderNotAvailable,
  overloaded: KafkaError.notEnoughReplicas,
  'storage-full': KafkaError.storageError,
  'sequence-gap': KafkaError.outOfOrderSequence,
  'unsupported-version': KafkaError.unsupportedVersion,
  unauthorized: KafkaError.saslAuthenticationFailed,
  forbidden: KafkaError.topicAuthorizationFailed,
};

/** Returns Kafka's error number for a call about topics or records. */
export const errorNumberOf = (thrown: unknown): number => {
  const { code, outcome } = toTidelineError(thrown);
  if (code === 'internal') return KafkaError.unknownServerError;
  return outcome === 'unknown' ? KafkaError.requestTimedOut : (NUMBERS[code] ?? KafkaError.unknownServerError);
};

const GROUP_NUMBERS: Partial<Record<ErrorCode, number>> = {
  'not-leader': KafkaError.notCoordinator,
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
