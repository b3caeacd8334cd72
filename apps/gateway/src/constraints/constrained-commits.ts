import { inTraceOf, type RecordNeeds } from '#client/internal';
import { abilitiesOf, type GroupCalls } from '#command-log';
import {
  COMMANDS_MAX,
  LEVEL_OF,
  TidelineError,
  errorOfCall,
  partitionOf,
  pause,
  randomBelow,
  toTidelineError,
  type Rng,
} from '#kernel';
import { encodeErasure, isErasureIn } from '#maps';
import { InvalidRecords, type DeclaredTopics, type RangeCondition } from '#views';
import { recordInputsOf, type RecordInput } from '#wire';
import type { User } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayLimits, GatewayTime } from '../service/gateway-options.js';
import type { ReadPath } from '../service/reads/read-path.js';
import type { SystemServices } from '../service/system-services.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { EXCEPTIONS, type Admission, type Exception } from '../service/writes/admission.js';
import { needsRound } from '../service/writes/constrained-records.js';
import type {
  RoundTerms,
  TopicWrite,
  TransactionOutcome,
  TransactionRequest,
} from '../transactions/transaction-request.js';
import { bytesOf } from '../transactions/round-plan.js';
import type { ConstrainedCommitter } from '../transactions/transactor.js';
import { isOfOwnParents } from './cascade-reads.js';
import { Cascade, type Reached } from './cascade.js';
import { refusalFor, type Dependent } from './dependents.js';
import type { RowName } from './doomed-rows.js';
import { changesOf } from './end-state.js';
import { GuardedReads } from './guarded-reads.js';
import { KeyOrder } from './key-order.js';
import { needsOf } from './record-needs.js';
import { RowRewrites } from './nulled-rows.js';
import { withKeylessRefusal } from './stored-refusals.js';
import { violationsOf, type Violation } from './violations.js';
import { entryName } from '../transactions/request-names.js';

const PAUSE_MS_MAX = 100;
/** Reads of a round's partitions wait for it, so a bulk load keeps its rounds short. */
const BULK_RECORDS_MAX = 1000;

export interface ConstrainedCommitsParts {
  readonly declared: DeclaredTopics;
  readonly topics: TopicDirectory;
  readonly reads: ReadPath;
  readonly admission: Admission;
  readonly system: SystemServices;
  readonly level: ClusterLevel;
  readonly limits: GatewayLimits;
  readonly time: GatewayTime;
  readonly rng: Rng;
}

/** A request with admitted records and an idempotency key, as the coordinator takes it. */
export interface Commit extends Pick<RoundTerms, 'partitions'> {
  /** An error that the caller has found. It counts unless the request is a repeat. */
  readonly refusal?: TidelineError;
  readonly request: TransactionRequest;
  readonly digest: string;
  readonly leftMs: () => number;
  /**
   * `transaction`: only the end state counts. `sequence`: a deletion also deletes its rows if the key is written again. `batch`: a sequence
   * that several callers may share, so that its refusal lists the records to blame.
   */
  readonly kind: 'transaction' | 'sequence' | 'batch';
  /** Present for a step of a larger deletion. */
  readonly step?: {
    /** The record that stands for the whole deletion. */
    readonly cause: RecordInput;
    /** Rows whose field becomes null ahead of their parent's deletion. The request has a condition on each. */
    readonly nulled: readonly Dependent[];
    /** Takes the rows that an attempt deletes or changes beyond the request's own writes. */
    note(rows: readonly Dependent[]): void;
  };
}

type Attempt = { readonly request: TransactionRequest } & RoundTerms;

const tooLarge = (what: string): TidelineError =>
  new TidelineError(
    'request-too-large',
    `a write to a topic with constraints is a transaction, which has at most ${COMMANDS_MAX} ${what}: send fewer records at a time`,
    { details: { limit: COMMANDS_MAX } },
  );

const errorOf = (violations: readonly Violation[], kind: Commit['kind']): TidelineError => {
  const listed = new InvalidRecords();
  if (kind === 'batch') for (const { index, error } of violations) if (!listed.add(index, error)) break;
  return listed.error ?? violations[0].error;
};

const refused = (request: TransactionRequest, { code, message, details }: TidelineError): Attempt => ({
  request,
  refusal: { code, message, details: JSON.stringify(details) },
});

/**
 * Commits the requests that must obey `unique` and `belongsTo`. Each attempt is one optimistic transaction:
 *
 *     read parents, holders and children ──► a round: the request, the cascade's writes, and those reads as guards
 *                   ▲                                       │ a guard has failed
 *                   └─────────── a random pause ◄───────────┘
 *
 * All attempts have one idempotency key, so at most one commits. A violation goes to the coordinator too, as the request's `refusal`: an
 * earlier copy may have committed, a later one must not, and a caller whose own reads are outdated has to hear of that first.
 */
export class ConstrainedCommits implements ConstrainedCommitter {
  private readonly order = new KeyOrder();

  constructor(
    private readonly parts: ConstrainedCommitsParts,
    /** Undefined if the log is not a Tideline cluster. */
    private readonly calls: GroupCalls | undefined,
  ) {}

  needRound(writes: readonly TopicWrite[]): boolean {
    const { constrained } = this.parts.declared;
    return constrained.size > 0 && writes.some(({ topic, record }) => needsRound(constrained.get(topic), record));
  }

  isOfOwnParents(user: User, range: RangeCondition): boolean {
    return isOfOwnParents(this.parts.declared.constrained, user, range);
  }

  /** Returns the number of puts that always fit in one request, or undefined if they need no round. */
  recordsMaxOf(topic: string): number | undefined {
    const { unique = [], parents = [] } = this.parts.declared.constrained.get(topic) ?? {};
    return unique.length + parents.length === 0
      ? undefined
      : Math.min(BULK_RECORDS_MAX, Math.floor(COMMANDS_MAX / (parents.length + 1)));
  }

  /** Tells what the constraints ask of each record of a checked batch. @throws (rejects) TidelineError `bad-request` · `request-too-large` · as `needsOf` */
  async needsOf(user: User, topic: string, batch: Buffer, timeoutMs: number): Promise<RecordNeeds[]> {
    const [topics, records] = [this.parts.declared.constrained, recordInputsOf(batch)];
    if (!topics.has(topic)) throw new TidelineError('bad-request', `this node has no constraints for topic ${topic}`);
    if (records.length > COMMANDS_MAX) throw tooLarge('writes');
    const reads = new GuardedReads(this.parts.reads, () => timeoutMs);
    return needsOf({ user, topics, reads, changes: new Map() }, topic, records);
  }

  /** Starts a write that needs no round, behind the earlier ones of its keys that do. */
  inOrder<Result>(writes: readonly TopicWrite[], write: () => Promise<Result>): Promise<Result> {
    return this.order.run(this.namesOf(writes), false, write);
  }

  /** The outcome has only the request's own writes. @throws (rejects) `not-unique` · `missing-parent` · as `Transactor.run` */
  commit(user: User, commit: Commit): Promise<TransactionOutcome> {
    return this.order.run(this.namesOf(commit.request.writes), true, () => this.untilDecided(user, commit));
  }

  private namesOf(writes: readonly TopicWrite[]): string[] {
    const { constrained } = this.parts.declared;
    return writes.flatMap(({ topic, record: { key } }) => (key && constrained.has(topic) ? entryName(topic, key) : []));
  }

  private async untilDecided(user: User, commit: Commit): Promise<TransactionOutcome> {
    const { request, digest, partitions, leftMs } = commit;
    const { time, rng } = this.parts;
    const calls = await this.coordinator(request);
    const isOfGuard = ({ code, details }: TidelineError): boolean =>
      code === 'condition-failed' &&
      (details['isProvisional'] === true || Number(details['range']) >= (request.ranges?.length ?? 0));
    let inDoubt = false;
    while (leftMs() > 1) {
      const startMs = time.clock.monotonicMs();
      try {
        const attempt = await this.attemptOf(user, commit).catch(rethrowRejected);
        const outcome = await withKeylessRefusal(attempt, (each) =>
          calls.runInRound({ ...each, digest, ...(partitions && { partitions }) }),
        );
        return { ...outcome, writes: outcome.writes.slice(0, request.writes.length) };
      } catch (thrown) {
        const error = toTidelineError(thrown);
        if (!isOfGuard(error)) throw errorOfCall(error, inDoubt, false);
        inDoubt ||= error.outcome === 'unknown';
      }
      await pause(time.scheduler, randomBelow(rng, Math.min(time.clock.monotonicMs() - startMs, PAUSE_MS_MAX) + 1));
    }
    const message = `other writers have kept changing what the constraints of topic ${(request.writes.at(0) ?? request.conditions[0]).topic} depend on`;
    throw new TidelineError('timeout', message, { outcome: inDoubt ? 'unknown' : 'rejected' });
  }

  /** @throws (rejects) TidelineError `method-not-allowed` · `unsupported-version` · `request-too-large` */
  private async coordinator({ writes }: TransactionRequest): Promise<GroupCalls> {
    const { topics, level, system } = this.parts;
    if (this.calls === undefined || writes.some(({ topic }) => !abilitiesOf(topics.known(topic)).takesTransactions))
      throw new TidelineError('method-not-allowed', "unique and belongsTo need Tideline's own log, not a Kafka's");
    level.assert(LEVEL_OF.constraints, 'unique and belongsTo');
    if (writes.length > COMMANDS_MAX) throw tooLarge('writes');
    await system.groups.open();
    return this.calls;
  }

  private async attemptOf(user: User, { request, refusal, kind, leftMs, step }: Commit): Promise<Attempt> {
    if (refusal !== undefined) return refused(request, refusal);
    const topics = this.parts.declared.constrained;
    const reads = new GuardedReads(this.parts.reads, leftMs);
    const changes = await changesOf(request.writes, topics, reads);
    const judged = { user, topics, reads, changes };
    const guarded = (writes: readonly TopicWrite[]): Attempt => ({
      request: { ...request, writes, ranges: [...(request.ranges ?? []), ...reads.ranges] },
      guards: reads.guardsBeside(request.conditions),
    });
    // The rows were read at several moments, so the refusal counts only if its guards hold.
    const refusedFor = (rows: readonly Reached[]): Attempt => {
      const listed = rows
        .map((row) => ({ index: row.index, error: refusalFor(user, row) }))
        .sort((a, b) => a.index - b.index);
      return { ...refused(request, errorOf(listed, kind)), ...guarded(request.writes) };
    };
    const cascade = new Cascade(judged, COMMANDS_MAX - request.writes.length);
    await cascade.deleteBelow(
      [...changes.values()].filter(({ exists, deletedAt }) => (kind === 'transaction' ? !exists : deletedAt !== null)),
    );
    const refusing = await cascade.refusingRows();
    if (refusing.length > 0) return refusedFor(refusing);
    const hasDefaultTtl = (topic: string): boolean => this.parts.topics.known(topic)?.view.defaultTtlMs !== null;
    const nulls = await cascade.setNulls(new RowRewrites(judged, request.writes, hasDefaultTtl), {
      further: step?.nulled ?? [],
      requestBytes: bytesOf(request),
    });
    if (nulls.unfit.length > 0) return refusedFor(nulls.unfit);
    const violations = (await violationsOf(judged)).map((violation) =>
      withoutHiddenRow(user, violation, cascade.nulled),
    );
    if (violations.length > 0) return refused(request, errorOf(violations, kind));
    // Admission lets only a gateway write an erasure, and the writes of a step are all of one kind.
    const erases = request.writes.some(({ topic, record }) => isErasureIn(topic, record));
    const causeOf = (index: number): RecordInput => step?.cause ?? request.writes[index].record;
    const attempt = guarded([
      ...request.writes,
      ...(await Promise.all([
        ...cascade.deleted.map(({ reference, key, index }) =>
          this.deletionOf(user, { topic: reference.child, key }, causeOf(index), erases),
        ),
        ...nulls.writes.map((write) => this.admitted(user, write, causeOf(write.index))),
      ])),
    ]);
    if (request.conditions.length + attempt.guards!.length > COMMANDS_MAX)
      throw tooLarge('conditions, with one for each parent');
    step?.note([...cascade.deleted, ...cascade.nulled]);
    return attempt;
  }

  /**
   * Returns the deletion of a row that goes with its parent. `cause` is the record that deletes that parent, or an entry above it. If that
   * entry is erased, so is the row.
   */
  deletionOf(user: User, { topic, key }: RowName, cause: RecordInput, erases = false): Promise<TopicWrite> {
    if (erases) return this.admitted(user, { topic, record: encodeErasure(topic, key) }, cause, EXCEPTIONS.erasure);
    return this.admitted(user, { topic, record: { key, value: null } }, cause);
  }

  /** A record of a cascade bears the name of the user who has deleted the parent, and continues the trace of that deletion. */
  private async admitted(
    user: User,
    { topic: name, record }: TopicWrite,
    cause: RecordInput,
    except: Exception = EXCEPTIONS.cascade,
  ): Promise<TopicWrite> {
    const { topics, admission, limits } = this.parts;
    const topic = topics.known(name) ?? (await topics.topic(name));
    const [allowed] = admission.allow(user, name, [inTraceOf(cause, record, limits.recordBytesMax)], except);
    const partition = partitionOf(record.key!, topic.partitions);
    return { topic: name, record: admission.into(user, topic, partition, except)(allowed) };
  }
}

/** A field that becomes null can bring a row under the condition of a `unique`. That error must not name a row that the user may not read. */
const withoutHiddenRow = (user: User, violation: Violation, nulled: readonly Reached[]): Violation => {
  const { topic, key } = violation.error.details;
  const row = nulled.find((each) => each.reference.child === topic && each.key.toString().startsWith(String(key)));
  return row === undefined || user.mayReadKey(row.reference.child, row.key)
    ? violation
    : { ...violation, error: refusalFor(user, row) };
};

/** A read that has failed has written nothing, whatever its code says. */
export const rethrowRejected = (thrown: unknown): never => {
  const { code, message, details } = toTidelineError(thrown);
  throw new TidelineError(code, message, { outcome: 'rejected', details, cause: thrown });
};
