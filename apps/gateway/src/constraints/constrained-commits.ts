import type { RecordNeeds } from '#client';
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
import { InvalidRecords, type DeclaredTopics } from '#views';
import { recordInputsOf } from '#wire';
import type { User } from '../access/user.js';
import type { ClusterLevel } from '../service/cluster-level.js';
import type { GatewayTime } from '../service/gateway-options.js';
import type { ReadPath } from '../service/reads/read-path.js';
import type { SystemServices } from '../service/system-services.js';
import type { TopicDirectory } from '../service/topic-directory.js';
import { EXCEPTIONS, type Admission } from '../service/writes/admission.js';
import { needsRound } from '../service/writes/constrained-records.js';
import type {
  RoundTerms,
  TopicWrite,
  TransactionOutcome,
  TransactionRequest,
} from '../transactions/transaction-request.js';
import type { ConstrainedCommitter } from '../transactions/transactor.js';
import { cascade } from './cascade.js';
import { changesOf, type Change } from './end-state.js';
import { GuardedReads } from './guarded-reads.js';
import { KeyOrder } from './key-order.js';
import { needsOf } from './record-needs.js';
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
 *     read parents, holders and children ──► a round: the request, the cascade's deletions, and those reads as guards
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
        const outcome = await calls.runInRound({ ...attempt, digest, ...(partitions && { partitions }) });
        return { ...outcome, writes: outcome.writes.slice(0, request.writes.length) };
      } catch (thrown) {
        const error = toTidelineError(thrown);
        if (!isOfGuard(error)) throw errorOfCall(error, inDoubt, false);
        inDoubt ||= error.outcome === 'unknown';
      }
      await pause(time.scheduler, randomBelow(rng, Math.min(time.clock.monotonicMs() - startMs, PAUSE_MS_MAX) + 1));
    }
    const message = `other writers have kept changing what the constraints of topic ${request.writes[0].topic} depend on`;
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

  private async attemptOf(user: User, { request, refusal, kind, leftMs }: Commit): Promise<Attempt> {
    if (refusal !== undefined) return refused(request, refusal);
    const topics = this.parts.declared.constrained;
    const reads = new GuardedReads(this.parts.reads, leftMs);
    const changes = await changesOf(request.writes, topics, reads);
    const judged = { user, topics, reads, changes };
    const deleted = [...changes.values()].filter(({ exists, deletedAt }) =>
      kind === 'transaction' ? !exists : deletedAt !== null,
    );
    const deletions = await cascade(judged, deleted, COMMANDS_MAX - request.writes.length);
    const violations = await violationsOf(judged);
    if (violations.length > 0) return refused(request, errorOf(violations, kind));
    const guards = reads.guardsBeside(request.conditions);
    if (request.conditions.length + guards.length > COMMANDS_MAX)
      throw tooLarge('conditions, with one for each parent');
    const writes = [...request.writes, ...(await Promise.all(deletions.map((row) => this.deletionOf(user, row))))];
    return { request: { ...request, writes, ranges: [...(request.ranges ?? []), ...reads.ranges] }, guards };
  }

  /** The record bears the name of the user who has deleted the parent. */
  private async deletionOf(user: User, { topic: name, key }: Change): Promise<TopicWrite> {
    const { topics, admission } = this.parts;
    const topic = topics.known(name) ?? (await topics.topic(name));
    const [allowed] = admission.allow(user, name, [{ key, value: null }], EXCEPTIONS.cascade);
    return {
      topic: name,
      record: admission.into(user, topic, partitionOf(key, topic.partitions), EXCEPTIONS.cascade)(allowed),
    };
  }
}

/** A read that has failed has written nothing, whatever its code says. */
const rethrowRejected = (thrown: unknown): never => {
  const { code, message, details } = toTidelineError(thrown);
  throw new TidelineError(code, message, { outcome: 'rejected', details, cause: thrown });
};
