import { TRANSACTIONAL_ID_MIN, randomChance, type SeededRng } from '#kernel';
import { encodeBatch, encodeMarker, producerSession } from '#wire';
import { CopiedOnceChecker } from '../checkers/copied-once.js';
import { TransactionLogsChecker } from '../checkers/transaction-logs.js';
import { WholeTransactionsChecker, type Attempt } from '../checkers/whole-transactions.js';
import { EPOCH_MS, type Machine } from '../machine.js';
import { between } from '../swarm.js';
import { must } from '../violation.js';
import type { World } from '../world.js';
import { COPIERS, copy, pay, type Application } from './applications.js';
import { Caller, orNull } from './caller.js';
import { CoordinatorFaults } from './coordinator-faults.js';
import { FailingCommands } from './failing-commands.js';
import { KafkaProducer, TIMEOUT_MS_MAX } from './kafka-producer.js';
import { TransactionReader } from './reader.js';
import { Restores } from './restores.js';
import { RoundClients } from './round-clients.js';
import { BALANCES, PAYMENTS, TransactionTopics, ACCOUNTS } from './topics.js';
import { Transfers } from './transfers.js';

/** The owner of the events of all clients here. */
export const OWNER = 800;
const APPLICATIONS: Readonly<Record<string, Application>> = {
  'payer-1': pay,
  'payer-2': pay,
  'copier-1': copy,
  'copier-2': copy,
};
const COORDINATOR_FAULT_RATE = 0.004;
const SERVED_MS = 60_000;
/** A transaction ends within this time after its timeout, once the faults are over. */
const ENDED_MS = 10_000;
const POLL_MS = 100;

/** The transactions of a run: their topics, clients, faults and checks. */
export class Transactions {
  readonly topics: TransactionTopics;
  readonly logs: TransactionLogsChecker;
  readonly whole: WholeTransactionsChecker;
  readonly copies: CopiedOnceChecker;
  readonly reader: TransactionReader;
  readonly rounds: RoundClients;
  readonly faults: CoordinatorFaults;
  readonly caller: Caller;
  /** Whether producers die and stand still, and their requests are delayed. */
  hasFaults = false;
  /** While this is true, the applications begin no transaction. */
  isIdle = false;
  /** Once this is true, timeouts are long enough for the slowest network. */
  isPatient = false;
  isOver = false;
  private commands: FailingCommands | null = null;
  private transfers: Transfers | null = null;
  private commits = 0;
  private aborts = 0;
  private strays = 0;

  constructor(
    readonly world: World,
    private readonly rng: SeededRng,
  ) {
    this.topics = new TransactionTopics(world);
    this.logs = new TransactionLogsChecker(world);
    this.whole = new WholeTransactionsChecker(this.topics, this.logs);
    this.copies = new CopiedOnceChecker(this.topics, this.logs, this.whole);
    this.faults = new CoordinatorFaults(world, rng.fork());
    this.caller = new Caller(world, OWNER, rng.fork());
    this.reader = new TransactionReader(this, rng.fork());
    this.reader.start(OWNER);
    this.rounds = new RoundClients(this, rng.fork());
    this.rounds.start(OWNER);
    for (const id of Object.keys(APPLICATIONS)) this.startProcess(id);
  }

  get seen(): Record<string, number> {
    return {
      committedTransactions: this.commits,
      abortedTransactions: this.aborts,
      failedTransactions: this.whole.attempts.size - this.commits - this.aborts,
      serializableTransactions: this.rounds.commits,
      conflictingTransactions: this.rounds.conflicts,
      strayTransactions: this.strays,
      coordinatorFaults: this.faults.struck,
      transactionPages: this.logs.pages,
      transactionGets: this.reader.gets,
      transactionBackups: this.reader.backups,
      groupTakeovers: this.copies.takeovers,
      ...this.transfers?.checker.counts,
    };
  }

  /** The transactions that have begun in a partition and not ended there, each as its group and producer. */
  get open(): string[] {
    const groups = this.topics.names.flatMap((name) => this.topics.groupsOf(name));
    return groups.flatMap((group) => this.logs.openIn(group).map((id) => `producer ${id} in group ${group}`));
  }

  /** Turns on the faults of producers and coordinators, and plans splits and a stray transaction within this time. */
  actAtRandom(ms: number): void {
    const { world, rng } = this;
    this.hasFaults = true;
    this.faults.rate = COORDINATOR_FAULT_RATE;
    const sometimes = (act: () => unknown): void => {
      if (randomChance(rng, 0.6)) world.queue.after(between(rng, 0, ms), 0, act);
    };
    sometimes(() => this.openStray().catch(orNull));
    // Gateways remember an old count by their wall clocks.
    if (world.swarm.everyMs.clockJump === 0)
      for (const name of [BALANCES, BALANCES, ACCOUNTS]) sometimes(() => this.topics.split(name));
  }

  /** Notes the answer to the end of a transaction. */
  ended({ state, values }: Attempt): void {
    if (state !== 'committed') this.aborts++;
    else {
      this.commits++;
      this.reader.acknowledge(values);
    }
  }

  /** Returns a process that a scenario drives itself. */
  producer(transactionalId: string, replace = (): void => undefined): KafkaProducer {
    return new KafkaProducer(this, transactionalId, OWNER, this.rng.fork(), replace);
  }

  startFailingCommands(): void {
    this.commands = new FailingCommands(this, this.rng.fork());
    this.commands.start(OWNER);
  }

  /** The machines must have the views of the transfers. */
  startTransfers(): Transfers {
    this.transfers = new Transfers(this, this.rng.fork());
    this.transfers.start(OWNER);
    return this.transfers;
  }

  /** Takes a process that has just started. */
  watch(machine: Machine): void {
    this.faults.watch(machine);
    this.transfers?.follow(machine);
  }

  restores(): Restores {
    return new Restores(this, OWNER, this.rng.fork());
  }

  /** Opens a transaction that no coordinator knows, as a restored log may have one. */
  async openStray(target = { topic: PAYMENTS, partition: 0 }): Promise<void> {
    const { world, whole } = this;
    const log = world.up.find(({ commandLog }) => commandLog !== null)?.commandLog;
    // A cluster that has never had a transaction has no sweep.
    if (!log || this.commits === 0) return;
    const producer = { producerId: 2 * TRANSACTIONAL_ID_MIN - ++this.strays, epoch: 0 };
    const marker = { ...producer, step: 'begin', number: 1, decision: 0, transactionalId: 'stray' } as const;
    const records = [{ value: Buffer.from(whole.valueIn(whole.begin('stray'))) }];
    const session = producerSession({ ...producer, firstNumber: 0 });
    await log.append(target, encodeMarker(marker, EPOCH_MS));
    await log.append(target, encodeBatch(records, { createTime: EPOCH_MS, session }));
  }

  /** Lets time pass until the condition holds. */
  within(ms: number, invariant: number, problem: () => string, holds: () => boolean): void {
    const { world } = this;
    for (const untilMs = world.queue.now + ms; !holds(); world.run(POLL_MS))
      must(world.queue.now < untilMs, invariant, problem);
  }

  /** Lets time pass until a client's task is done, and returns its result. */
  finish<T>(what: string, task: Promise<T>): T {
    const outcomes: PromiseSettledResult<T>[] = [];
    void Promise.allSettled([task]).then((settled) => outcomes.push(...settled));
    this.world.queue.settle();
    must(
      this.world.runUntil(() => outcomes.length > 0, SERVED_MS, 1),
      27,
      `${what} does not end`,
    );
    const [outcome] = outcomes;
    if (outcome.status === 'fulfilled') return outcome.value;
    orNull(outcome.reason);
    must(false, 27, `${what} fails: ${(outcome.reason as Error).message}`);
  }

  /** Waits until payers and copiers have committed again. */
  serves(): void {
    const first = this.whole.attempts.size;
    const { commits } = this.rounds;
    this.within(
      SERVED_MS,
      27,
      () => "none of Tideline's own transactions commits",
      () => this.rounds.commits > commits,
    );
    const hasCommitted = (kind: string): boolean =>
      [...this.whole.attempts.values()]
        .slice(first)
        .some(({ name, state }) => name.startsWith(kind) && state === 'committed');
    for (const kind of ['payer-1', 'payer-2', 'copier'])
      this.within(
        SERVED_MS,
        27,
        () => `no ${kind} commits a transaction`,
        () => hasCommitted(kind),
      );
  }

  /** 77: every transaction ends, also if its producer has. */
  untilNoneIsOpen(): void {
    this.within(
      TIMEOUT_MS_MAX + ENDED_MS,
      77,
      () => `still open: ${this.open.join(', ')}`,
      () => this.open.length === 0,
    );
  }

  /** Ends the faults, and later the clients, in the middle of their transactions. The nemesis must have stopped. */
  stop(): void {
    this.hasFaults = false;
    this.faults.rate = 0;
    this.isPatient = true;
    this.serves();
    this.within(
      SERVED_MS,
      59,
      () => 'a split beside transactions does not settle',
      () => this.topics.areAtRest,
    );
    this.transfers?.stop();
    this.isOver = true;
  }

  check(): void {
    const { caller } = this;
    this.untilNoneIsOpen();
    const offsets = this.finish(
      'a read of offsets',
      caller.retried(({ groups }) => groups.store.offsets(COPIERS)),
    );
    for (const { metadata } of offsets) this.whole.saw('the last reader of offsets', metadata, 75);
    this.whole.end();
    this.finish('the check of rounds', this.rounds.check(caller));
    this.commands?.check();
    if (this.transfers !== null) this.finish('a read of a derived view', this.transfers.check(caller));
    this.copies.end(offsets);
    this.finish('a read of the view', this.reader.checkView(caller));
  }

  private startProcess(id: string): void {
    void APPLICATIONS[id](
      this,
      this.producer(id, () => this.startProcess(id)),
      this.rng.fork(),
    );
  }
}
