import { TidelineError } from '#kernel';
import { CLAIM_MS_MIN } from './pending-offsets.js';
import {
  EPOCH_MAX,
  OF_THIS_WRITE,
  epochOf,
  isCommit,
  isSameEpoch,
  type ProducerEpoch,
  type ProducerRecord,
  type ProducerTransaction,
} from './producer-record.js';
import { placeName, type GroupCommits, type TransactionPlace } from './transaction-ports.js';

/**
 * The steps of a transactional id, as pure functions from its record to the next. A step that changes nothing returns the same record.
 *
 *     none, committed, aborted ──add──► open ──end──────────────────────► committing, aborting ──markers──► committed, aborted
 *                                         └────init, timeout, operator──► aborting, with a raised epoch
 *
 * No step may be taken while a transaction is `committing` or `aborting`.
 */
export interface StepContext {
  readonly clusterId: string;
  readonly nowMs: number;
}

export interface InitRequest {
  readonly transactionalId: string;
  readonly timeoutMs: number;
  /** A running producer states its id and epoch when it asks for a new epoch to recover from an error (KIP-360). */
  readonly current?: ProducerEpoch | null;
}

export interface EndRequest extends ProducerEpoch {
  readonly commits: boolean;
  /** True under the second protocol (KIP-890), in which each transaction has an epoch of its own. */
  readonly raisesEpoch?: boolean;
}

const fenced = (): TidelineError =>
  new TidelineError('producer-fenced', 'a newer producer has the transactional id, or the transaction was aborted');
const noTransaction = (why: string): TidelineError => new TidelineError('no-transaction', why);
const unknownProducer = (): TidelineError =>
  new TidelineError('unknown-transaction', 'the transactional id does not have this producer id, or has expired');

/** Returns the record if the caller is its present producer. @throws TidelineError `unknown-transaction` · `producer-fenced` */
export const ownedBy = (record: ProducerRecord | null, caller: ProducerEpoch, at: StepContext): ProducerRecord => {
  if (record === null) throw unknownProducer();
  if (isSameEpoch(record.previous, caller)) throw fenced();
  if (record.producerId !== caller.producerId || record.clusterId !== at.clusterId) throw unknownProducer();
  if (record.epoch !== caller.epoch) throw fenced();
  return record;
};

/** Gives the id to a producer, and aborts what its predecessor has left open. @throws TidelineError `producer-fenced` */
export const initialised = (record: ProducerRecord | null, request: InitRequest, at: StepContext): ProducerRecord => {
  const { timeoutMs, current: previous = null } = request;
  const { clusterId, nowMs: usedAtMs } = at;
  if (record === null)
    return { producerId: OF_THIS_WRITE, epoch: 0, previous, timeoutMs, clusterId, usedAtMs, transaction: null };
  if (previous !== null && record.clusterId === clusterId) {
    if (isSameEpoch(record.previous, previous)) return record;
    if (!isSameEpoch(record, previous)) throw fenced();
  }
  const next =
    record.transaction?.state === 'open' ? aborted(record, at) : { ...raised(record, at), transaction: null };
  return { ...next, previous, timeoutMs };
};

/** Returns the record with an open transaction. */
export const opened = (record: ProducerRecord, at: StepContext): ProducerRecord =>
  record.transaction?.state === 'open' ? record : { ...record, previous: null, transaction: begun(record, at) };

/** The record must have an open transaction. */
export const withPartitions = (record: ProducerRecord, places: readonly TransactionPlace[]): ProducerRecord => {
  const transaction = record.transaction!;
  const all = new Map(transaction.partitions.map((place) => [placeName(place), place]));
  for (const { topic, topicId, partition } of places)
    all.set(placeName({ topicId, partition }), { topic, topicId, partition });
  if (all.size === transaction.partitions.length) return record;
  return { ...record, transaction: { ...transaction, partitions: [...all.values()] } };
};

/** A partition's offset replaces the one that the transaction has had for it. The record must have an open transaction. */
export const withOffsets = (record: ProducerRecord, { group, offsets }: GroupCommits): ProducerRecord => {
  const transaction = record.transaction!;
  if (offsets.length === 0) return record;
  const earlier = transaction.commits.find((each) => each.group === group)?.offsets ?? [];
  const merged = new Map([...earlier, ...offsets].map((offset) => [placeName(offset), offset]));
  const others = transaction.commits.filter((each) => each.group !== group);
  return { ...record, transaction: { ...transaction, commits: [...others, { group, offsets: [...merged.values()] }] } };
};

/** Decides the transaction as its producer asks. @throws TidelineError `no-transaction` · as `ownedBy` */
export const ended = (found: ProducerRecord | null, request: EndRequest, at: StepContext): ProducerRecord => {
  const { commits, raisesEpoch = false } = request;
  const last = found?.transaction ?? null;
  if (found !== null && last !== null && last.state !== 'open') {
    const isRepeat = isSameEpoch(raisesEpoch ? found.previous : found, request);
    if (isRepeat && isCommit(last) === commits) return found;
    if (isRepeat) throw noTransaction(`the transaction has been ${isCommit(last) ? 'committed' : 'aborted'}`);
  }
  const record = ownedBy(found, request, at);
  // Under the second protocol, a producer aborts also if it does not know whether a request has opened a transaction.
  if (last?.state !== 'open' && (commits || !raisesEpoch)) throw noTransaction('the producer has no open transaction');
  const open = opened(record, at);
  // After an outage, a commit can come before the timeout is noticed. It would store the records, and lose the offsets with their claims.
  if (commits && at.nowMs - open.transaction!.startedAtMs >= CLAIM_MS_MIN) throw fenced();
  return raisesEpoch ? raised(decided(open, commits), at) : decided(open, commits);
};

/** Aborts the open transaction without its producer, whose later requests are then refused. */
export const aborted = (record: ProducerRecord, at: StepContext): ProducerRecord => raised(decided(record, false), at);

const begun = (record: ProducerRecord, at: StepContext): ProducerTransaction => ({
  state: 'open',
  ...epochOf(record),
  number: OF_THIS_WRITE,
  decision: null,
  startedAtMs: at.nowMs,
  partitions: [],
  commits: [],
});

const decided = (record: ProducerRecord, commits: boolean): ProducerRecord => ({
  ...record,
  transaction: {
    ...record.transaction!,
    state: commits ? 'committing' : 'aborting',
    decision: OF_THIS_WRITE,
    commits: [],
  },
});

/** The end markers get the raised epoch, so the partitions refuse the former one. */
const raised = (record: ProducerRecord, { clusterId }: StepContext): ProducerRecord => {
  const epoch = record.epoch + 1;
  const needsNewId = epoch > EPOCH_MAX || record.clusterId !== clusterId;
  return {
    ...record,
    ...(needsNewId ? { producerId: OF_THIS_WRITE, epoch: 0 } : { epoch }),
    previous: epochOf(record),
    clusterId,
    transaction: record.transaction && { ...record.transaction, epoch },
  };
};
