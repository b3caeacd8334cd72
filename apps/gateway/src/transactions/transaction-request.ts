import { TidelineError, type ErrorCode, type Offset } from '#kernel';
import type { ApplyResult } from '#maps';
import { queryOf, type RangeCondition } from '#views';
import type { KeyCondition, RecordInput } from '#wire';

export interface TopicCondition extends KeyCondition {
  readonly topic: string;
  /** True for one of `RoundTerms.guards`. */
  readonly isProvisional?: boolean;
}

/** A put, a deletion, a command of a data type, or any other record. */
export interface TopicWrite {
  readonly topic: string;
  readonly record: RecordInput;
}

/** The record whose effects a transaction has. The transaction commits the offset after it for the group. */
export interface ConsumedRecord {
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** Present for a dead letter that is given again. `offset` is then the letter's offset in this log. */
  readonly letterLog?: string;
}

/** Writes to any keys and topics, which all take effect if the conditions hold, and otherwise none does. */
export interface TransactionRequest {
  readonly conditions: readonly TopicCondition[];
  readonly writes: readonly TopicWrite[];
  readonly consumed: ConsumedRecord | null;
  readonly idempotencyKey: string | null;
  /** How long the caller may repeat the request, if it has made up the key itself. Null: the key is remembered as long as any other. */
  readonly retryForMs: number | null;
  /** If true, a command that fails on its entry rejects the transaction. Otherwise the other writes still take effect. */
  readonly allOrNothing?: boolean;
  /**
   * If true, the request takes a round even if one partition has all its keys. Batches and rounds remember idempotency keys in different
   * places, so all attempts must take the same way: the caller chooses before the first, and no gateway ever does.
   */
  readonly joinsRound?: boolean;
  /** Conditions on the matches of queries. A request that has one always takes a round. */
  readonly ranges?: readonly RangeCondition[];
  /** Only the coordinator has these two; see `RoundTerms`. */
  readonly partitions?: number;
  readonly refusal?: TidelineError;
}

/** The terms that a gateway adds to a request for the constraints of its topics. */
export interface RoundTerms {
  /** Further conditions. The gateway may send the request again with others, so their failure is not stored. */
  readonly guards?: readonly TopicCondition[];
  /** The count of partitions by which the writes to the first topic were placed. A higher one refuses them with `repartitioned`. */
  readonly partitions?: number;
  /** The error with which the request is refused if it is no repeat and its conditions hold. `details` is JSON. */
  readonly refusal?: { readonly code: string; readonly message: string; readonly details: string };
}

export const withTerms = (
  request: TransactionRequest,
  { guards, partitions, refusal }: RoundTerms,
): TransactionRequest => ({
  ...request,
  ...(guards && { conditions: [...request.conditions, ...guards.map((guard) => ({ ...guard, isProvisional: true }))] }),
  ...(partitions !== undefined && { partitions }),
  ...(refusal && {
    refusal: new TidelineError(refusal.code as ErrorCode, refusal.message, {
      details: JSON.parse(refusal.details) as TidelineError['details'],
    }),
  }),
});

type ReceivedRequest = Omit<TransactionRequest, 'ranges'> & {
  readonly ranges?: readonly (Omit<RangeCondition, 'query'> & { readonly query: unknown })[];
};

/** Checks the queries of a request that has come over the wire. @throws TidelineError `bad-request` */
export const withCheckedQueries = (request: ReceivedRequest): TransactionRequest =>
  request.ranges === undefined
    ? (request as TransactionRequest)
    : { ...request, ranges: request.ranges.map((range) => ({ ...range, query: queryOf(range.query) })) };

export interface WriteOutcome {
  readonly topic: string;
  readonly partition: number;
  readonly offset: Offset;
  /** The view's result for a command of a data type; otherwise null. */
  readonly result: ApplyResult | null;
}

export interface TransactionOutcome {
  /** True if the group was past the consumed record already, so that nothing was written. */
  readonly isSkipped: boolean;
  /** The outcomes have the order of the request's writes. */
  readonly writes: readonly WriteOutcome[];
}
