import { VIEW_DEFAULTS, isTidelineError, randomChance, type Rng } from '#kernel';
import { encodeOp } from '#wire';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { TransactionRequest } from '../../../apps/gateway/src/transactions/transaction-request.js';
import { isShown } from '../checkers/transaction-logs.js';
import { oneOf } from '../swarm.js';
import { must } from '../violation.js';
import { Caller, orNull } from './caller.js';
import type { Transactions } from './transactions.js';

export const COUNTERS = 'counters';
const KEYS = ['a', 'b', 'c', 'd'];
const TEXT = 'text';
const THINK_MS_MAX = 80;
const DELAY_RATE = 0.05;
const INCREMENT = encodeOp('incrby', [Buffer.from('1')]);

/** Transactions that increment two counters, while plain puts keep turning the counters into text and back. */
export class FailingCommands {
  /** What each transaction's client knows. Its records have its name as their value. */
  private readonly states = new Map<string, 'asked' | 'done' | 'refused'>();
  private puts = 0;

  constructor(
    private readonly run: Transactions,
    private readonly rng: Rng,
  ) {}

  start(owner: number): void {
    const { run, rng } = this;
    const view = { kind: 'map', ...VIEW_DEFAULTS, archive: false } as const;
    run.topics.add({ name: COUNTERS, partitions: 2, retention: { ms: null, bytes: null }, view });
    const loop = async (act: (caller: Caller) => Promise<unknown>): Promise<void> => {
      const caller = new Caller(run.world, owner, rng);
      while (!run.isOver) {
        await caller.sleep(THINK_MS_MAX);
        caller.delayRate = run.hasFaults ? DELAY_RATE : 0;
        if (run.topics.exist) await act(caller).catch(orNull);
      }
    };
    for (let i = 0; i < 3; i++) void loop((caller) => this.transact(caller));
    for (let i = 0; i < 2; i++) void loop((caller) => this.put(caller));
  }

  /** 81: no committed command fails, and a transaction that is refused for one never commits. No transaction may be open. */
  check(): void {
    const { topics, logs } = this.run;
    const texts = new Set<string>();
    const counts = new Map<string, number>();
    const records = topics.groupsOf(COUNTERS).flatMap((group) => logs.recordsOf(group).filter(isShown));
    for (const { key, value, op, offset } of records) {
      if (op !== undefined) {
        must(!texts.has(key), 81, () => `${value} is committed, and its command on ${key} at offset ${offset} fails`);
        counts.set(value, (counts.get(value) ?? 0) + 1);
      } else if (value.startsWith(TEXT)) texts.add(key);
      else texts.delete(key);
    }
    for (const [name, state] of this.states) {
      const count = counts.get(name) ?? 0;
      const isRight = (count === 2 && state !== 'refused') || (count === 0 && state !== 'done');
      must(isRight, 81, () => `${name} is ${state}, and ${count} of its 2 commands take effect`);
    }
    for (const state of ['done', 'refused'] as const)
      must([...this.states.values()].includes(state), 27, `no transaction with commands is ${state}`);
  }

  private put(caller: Caller): Promise<unknown> {
    const key = Buffer.from(oneOf(this.rng, KEYS));
    // Other checkers tell plain writes apart by their values.
    const value = Buffer.from(`${randomChance(this.rng, 0.3) ? TEXT : '-'}${++this.puts}`);
    const entry = { value, contentType: null, ttlMs: null, condition: null };
    return caller.any(({ writes }) =>
      writes.put(SYSTEM_USER, COUNTERS, key, entry, { acks: 'quorum', idempotencyKey: null }),
    );
  }

  private async transact(caller: Caller): Promise<void> {
    const name = `increments@${this.states.size}`;
    this.states.set(name, 'asked');
    const request: TransactionRequest = {
      conditions: [],
      writes: [oneOf(this.rng, KEYS), oneOf(this.rng, KEYS)].map((key) => ({
        topic: COUNTERS,
        record: { key: Buffer.from(key), value: Buffer.from(name), op: INCREMENT },
      })),
      consumed: null,
      idempotencyKey: name,
      retryForMs: 200_000,
      allOrNothing: true,
    };
    try {
      await caller.retried(({ transactor }) => transactor.run(SYSTEM_USER, request));
      this.states.set(name, 'done');
    } catch (error) {
      if (!isTidelineError(error, 'not-an-integer')) throw error;
      this.states.set(name, 'refused');
    }
  }
}
