import { TidelineError, isTidelineError, randomBelow, randomChance, type Rng } from '#kernel';
import { LINEARIZABLE } from '#view-reads';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { ConsumedRecord, TransactionRequest } from '../../../apps/gateway/src/transactions/transaction-request.js';
import { SerializabilityChecker, type Operation } from '../checkers/serializable.js';
import { oneOf } from '../swarm.js';
import { must } from '../violation.js';
import { Caller, orNull } from './caller.js';
import { ACCOUNTS, OUTBOX } from './topics.js';
import type { Transactions } from './transactions.js';

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
const THINK_MS_MAX = 120;
const DELAY_RATE = 0.02;
/** The clients' requests are repeated, and delayed, for less than this. */
const RETRY_FOR_MS = 200_000;
const RELAYS = 'relays';

type Act = (caller: Caller) => Promise<unknown>;

/** Clients of Tideline's own transactions, which contend for a few keys with one another and with plain puts. */
export class RoundClients {
  readonly checker = new SerializabilityChecker();
  commits = 0;
  conflicts = 0;
  /** The offset of the record that each transaction of a relay has consumed. */
  private readonly consumed = new Map<Operation, number>();

  constructor(
    private readonly run: Transactions,
    private readonly rng: Rng,
  ) {}

  start(owner: number): void {
    const { run, rng } = this;
    const loop = async (act: Act): Promise<void> => {
      const caller = new Caller(run.world, owner, rng);
      while (!run.isOver) {
        await caller.sleep(THINK_MS_MAX);
        caller.delayRate = run.hasFaults ? DELAY_RATE : 0;
        if (run.topics.exist && !run.isIdle) await act(caller).catch(orNull);
      }
    };
    for (let i = 0; i < 3; i++) void loop((caller) => this.transact(caller, null));
    for (let i = 0; i < 2; i++) void loop(this.relay());
    void loop((caller) => this.put(caller));
    void loop(async (caller) => {
      for (const key of this.some(4)) await this.get(caller, key);
    });
  }

  /** 75: each consumed record has one transaction, and the group's offset is behind the last. No transaction may be open. */
  async check(caller: Caller): Promise<void> {
    const offsets = await caller.retried(({ groups }) => groups.store.offsets(RELAYS));
    const { topics, logs } = this.run;
    const [accounts, outbox] = [ACCOUNTS, OUTBOX].map((name) => topics.groupsOf(name).map((id) => logs.recordsOf(id)));
    const relayed = this.checker.end(accounts, outbox).flatMap((operation) => this.consumed.get(operation) ?? []);
    const position = offsets.at(0)?.offset ?? 0;
    must(
      relayed.length === position && new Set(relayed).size === position,
      75,
      () => `the relays' offset is ${position}, and their transactions have consumed [${relayed.join()}]`,
    );
  }

  private some(countMax: number): string[] {
    return [...new Set(Array.from({ length: 1 + randomBelow(this.rng, countMax) }, () => oneOf(this.rng, KEYS)))];
  }

  private async get(caller: Caller, key: string): Promise<number> {
    const reads = new Map<string, number>();
    const operation = this.checker.send('get', reads, 0);
    const { entry } = await caller.any((gateway) =>
      gateway.reads.get(SYSTEM_USER, ACCOUNTS, Buffer.from(key), LINEARIZABLE),
    );
    reads.set(key, entry?.offset ?? 0);
    this.checker.answer(operation);
    return reads.get(key)!;
  }

  private async put(caller: Caller): Promise<void> {
    const key = Buffer.from(oneOf(this.rng, KEYS));
    const operation = this.checker.send('put', new Map(), 1);
    const entry = { value: Buffer.from(operation.name), contentType: null, ttlMs: null, condition: null };
    await caller.any(({ writes }) =>
      writes.put(SYSTEM_USER, ACCOUNTS, key, entry, { acks: 'quorum', idempotencyKey: null }),
    );
    this.checker.answer(operation, false);
  }

  /** Two relays consume the same records, as a member and its successor may. */
  private relay(): Act {
    let offset = 0;
    return async (caller) => {
      if (this.run.world.record(this.run.topics.groupsOf(OUTBOX)[0]).committed.length <= offset) return;
      await this.transact(caller, { group: RELAYS, topic: OUTBOX, partition: 0, offset });
      offset++;
    };
  }

  /** Reads some keys, and writes those, others, or none. */
  private async transact(caller: Caller, consumed: ConsumedRecord | null): Promise<void> {
    const { rng, checker } = this;
    const read = consumed !== null && randomChance(rng, 0.5) ? [] : this.some(3);
    const offsets = await Promise.all(read.map((key) => this.get(caller, key)));
    const written = oneOf(rng, [read, read, this.some(2), []]);
    const mails = consumed !== null || (written.length > 0 && randomChance(rng, 0.3)) ? 1 : 0;
    const reads = new Map(read.map((key, i) => [key, offsets[i]]));
    const operation = checker.send('transaction', reads, written.length + mails);
    if (consumed !== null) this.consumed.set(operation, consumed.offset);
    const value = Buffer.from(operation.name);
    const request: TransactionRequest = {
      conditions: [...reads].map(([key, offset]) => ({
        topic: ACCOUNTS,
        key: Buffer.from(key),
        condition: offset === 0 ? { kind: 'absent' } : { kind: 'offset', offset },
      })),
      writes: [
        ...written.map((key) => ({ topic: ACCOUNTS, record: { key: Buffer.from(key), value } })),
        ...(mails > 0 ? [{ topic: OUTBOX, record: { value } }] : []),
      ],
      consumed,
      idempotencyKey: operation.name,
      retryForMs: oneOf(rng, [RETRY_FOR_MS, null]),
      joinsRound: randomChance(rng, 0.5),
    };
    const { unanswered } = caller;
    try {
      const { isSkipped } = await caller.retried(({ transactor }) => transactor.run(SYSTEM_USER, request));
      if (isSkipped) operation.state = 'refused';
      else {
        checker.answer(operation);
        this.commits++;
      }
    } catch (error) {
      const isConflict = isTidelineError(error, 'condition-failed');
      if (isConflict) this.conflicts++;
      // An entry never gets an old offset back here, so after a failed condition no copy of the request can commit.
      if (isConflict || (error instanceof TidelineError && caller.unanswered === unanswered))
        operation.state = 'refused';
      throw error;
    }
  }
}
