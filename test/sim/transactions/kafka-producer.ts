import { TidelineError, isTidelineError, randomChance, type Rng } from '#kernel';
import type { Target } from '#command-log';
import type { OffsetsRequest, ProducerAt, ProducerEpoch } from '#groups';
import type { Attempt } from '../checkers/whole-transactions.js';
import { EPOCH_MS } from '../machine.js';
import { between } from '../swarm.js';
import { Caller, orNull } from './caller.js';
import type { Transactions } from './transactions.js';
import { appendNumbered } from '../numbered-append.js';

export const TIMEOUT_MS_MAX = 4000;
const TIMEOUT_MS_MIN = 700;
const ABORT_RATE = 0.2;
/** The chance at each step that the process dies, and again that it stands still. */
const FAULT_RATE = 0.015;
const DELAY_RATE = 0.04;

export interface ProducedRecord {
  readonly key: string;
  readonly value: string;
}

/** A producer's application does this work in one transaction. */
export type Work = (attempt: Attempt) => Promise<void>;

/** One process of an application, which uses the gateways as Kafka's clients do, under either protocol. */
export class KafkaProducer {
  readonly caller: Caller;
  /** True when the process has ended. */
  isDead = false;
  /** True once another process has been started with its id. It then ends when it is fenced. */
  private isReplaced = false;
  private readonly raisesEpoch: boolean;
  timeoutMs: number;
  private readonly producing: Caller;
  private current: ProducerEpoch | null = null;
  private needsEpoch = true;
  /** The number of each partition's next record. */
  private readonly numbers = new Map<string, number>();

  constructor(
    private readonly run: Transactions,
    readonly transactionalId: string,
    owner: number,
    private readonly rng: Rng,
    /** Starts another process with the same id. */
    private readonly replace: () => void,
  ) {
    this.caller = new Caller(run.world, owner, rng);
    this.producing = new Caller(run.world, owner, rng);
    this.raisesEpoch = randomChance(rng, 0.5);
    this.timeoutMs = Math.floor(between(rng, TIMEOUT_MS_MIN, TIMEOUT_MS_MAX));
  }

  private get at(): ProducerAt {
    return { transactionalId: this.transactionalId, ...this.current! };
  }

  /** Gets a new epoch if it needs one, which ends what an error has left open. Returns false if that fails. */
  async prepare(): Promise<boolean> {
    if (!this.needsEpoch) return true;
    const { transactionalId, current, caller } = this;
    const timeoutMs = this.run.isPatient ? TIMEOUT_MS_MAX : this.timeoutMs;
    const request = { transactionalId, timeoutMs, current };
    try {
      await this.step();
      this.take(await caller.retried(({ transactions }) => transactions.producers.initProducer(request)));
      return true;
    } catch (error) {
      if (isTidelineError(error, 'producer-fenced')) [this.isDead, this.current] = [this.isReplaced, null];
      return orNull(error) ?? false;
    }
  }

  /** Runs one transaction, and returns whether it is known to be committed. */
  async transact(work: Work, commits = !randomChance(this.rng, ABORT_RATE)): Promise<boolean> {
    const { run, caller, raisesEpoch } = this;
    const attempt = run.whole.begin(this.transactionalId);
    const { unanswered } = caller;
    this.needsEpoch = true;
    try {
      await work(attempt);
      await this.step();
      const request = { ...this.at, commits, raisesEpoch };
      if (commits) attempt.state = 'asked';
      const next = await caller.retried(({ transactions }) => transactions.producers.end(request));
      attempt.state = commits ? 'committed' : 'refused';
      run.ended(attempt);
      if (raisesEpoch) this.take(next);
      // Under the first protocol only a new epoch keeps a delayed request out of the next transaction.
      else this.needsEpoch = caller.unanswered > unanswered;
      return commits;
    } catch (error) {
      if (isTidelineError(error, 'no-transaction')) attempt.state = 'refused';
      if (orNull(error) === null) run.world.trace.note(`${attempt.name} fails: ${(error as Error).message}`);
      return false;
    }
  }

  async send(target: Target, records: readonly ProducedRecord[]): Promise<void> {
    const { at, raisesEpoch } = this;
    const name = `${target.topic}/${target.partition}`;
    const { id: topicId } = await this.producing.retried(({ topics }) => topics.topic(target.topic));
    const adding = { ...at, partitions: [{ ...target, topicId }] };
    await this.step();
    if (!raisesEpoch) await this.caller.retried(({ transactions }) => transactions.producers.addPartitions(adding));
    await this.step();
    const batch = { ...at, firstNumber: this.numbers.get(name) ?? 0, createTime: EPOCH_MS };
    const given = records.map(({ key, value }) => ({ key: Buffer.from(key), value: Buffer.from(value) }));
    await this.producing.retried(async (gateway) => {
      if (raisesEpoch) await gateway.transactions.addPartitions(adding);
      return appendNumbered(gateway, target, given, batch);
    });
    this.numbers.set(name, batch.firstNumber + records.length);
  }

  async sendOffsets(offsets: Pick<OffsetsRequest, 'group' | 'member' | 'offsets'>): Promise<void> {
    const { at, raisesEpoch: addsGroup, caller } = this;
    await this.step();
    if (!addsGroup)
      await caller.retried(({ transactions }) => transactions.producers.addGroup({ ...at, group: offsets.group }));
    await this.step();
    await caller.retried(({ transactions }) => transactions.producers.commitOffsets({ ...at, ...offsets, addsGroup }));
  }

  private take(epoch: ProducerEpoch): void {
    this.current = epoch;
    this.needsEpoch = false;
    this.numbers.clear();
  }

  /** Before each request the process may die, or stand still beyond its timeout. It may be replaced in either case. */
  private async step(): Promise<void> {
    const { run, rng, caller } = this;
    caller.delayRate = this.producing.delayRate = run.hasFaults ? DELAY_RATE : 0;
    const dies = run.hasFaults && randomChance(rng, FAULT_RATE);
    const pauses = run.hasFaults && randomChance(rng, FAULT_RATE);
    if ((dies || (pauses && randomChance(rng, 0.5))) && !this.isReplaced) {
      this.isReplaced = true;
      void caller.sleep(this.timeoutMs).then(this.replace);
    }
    if (pauses) await caller.sleep(1.5 * this.timeoutMs);
    this.isDead ||= dies || run.isOver;
    if (this.isDead) throw new TidelineError('shutting-down', 'its process has ended');
  }
}
