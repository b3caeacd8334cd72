import { JSON_TYPE, VIEW_DEFAULTS, randomBelow, randomChance, type Rng } from '#kernel';
import { SYSTEM_USER } from '../../../apps/gateway/src/access/user.js';
import type { TransactionRequest } from '../../../apps/gateway/src/transactions/transaction-request.js';
import { ALL, WholeStatesChecker } from '../checkers/whole-states.js';
import type { Machine } from '../machine.js';
import { oneOf } from '../swarm.js';
import { must, quietly } from '../violation.js';
import { Caller, orNull } from './caller.js';
import type { Transactions } from './transactions.js';
import { TRANSFER_VIEW_NAMES, VAULTS, WALLETS, type Leg } from './transfer-views.js';

const KEY_SETS = 12;
const PLAIN_KEYS = 4;
const CENTS_MAX = 1_000_000;
const READ_PAUSE_MS_MAX = 100;
const DELAY_RATE = 0.02;
const ROWS_MIN = 3;
const MOVED_MS = 60_000;

/**
 * Clients whose transactions keep sums at 0, and readers of the derived views of those sums. A transfer overwrites or deletes all keys of one
 * set, so the sums hold whichever transfers commit, and in whatever order.
 */
export class Transfers {
  readonly checker = new WholeStatesChecker({
    views: TRANSFER_VIEW_NAMES,
    isWhole: (_view, row) => row === 'null' || (JSON.parse(row) as { gap: number }).gap === 0,
    fail: (problem, message) => quietly(() => must(false, problem === 'divided' ? 88 : 89, message)),
  });
  /** The longest pause of a writer between two requests. */
  thinkMsMax = 150;
  private isOver = false;
  private last = 0;

  constructor(
    private readonly run: Transactions,
    private readonly rng: Rng,
  ) {}

  start(owner: number): void {
    const { run, rng } = this;
    const view = { kind: 'map', ...VIEW_DEFAULTS, archive: false } as const;
    run.topics.add({ name: WALLETS, partitions: 3, retention: { ms: null, bytes: null }, view });
    run.topics.add({ name: VAULTS, partitions: 1, retention: { ms: null, bytes: null }, view });
    for (const machine of run.world.up) this.follow(machine);
    const loop = async (pauseMsMax: () => number, act: (caller: Caller) => Promise<unknown>): Promise<void> => {
      const caller = new Caller(run.world, owner, rng);
      while (!this.isOver) {
        await caller.sleep(pauseMsMax());
        caller.delayRate = run.hasFaults ? DELAY_RATE : 0;
        if (run.topics.exist) await act.call(this, caller).catch(orNull);
      }
    };
    for (const write of [this.transfer, this.transfer, this.transfer, this.put])
      void loop(() => this.thinkMsMax, write);
    for (const kind of ['stale', 'default'] as const)
      void loop(
        () => READ_PAUSE_MS_MAX,
        (caller) => this.read(caller, kind, oneOf(rng, TRANSFER_VIEW_NAMES)),
      );
  }

  follow({ id, views }: Machine): void {
    if (views !== null) this.checker.follow(`node ${id}`, views);
  }

  /** Lets time pass until every view has published further rows. */
  untilViewsMove(): void {
    const before = this.checker.rowCounts;
    const still = (): string[] =>
      Object.entries(this.checker.rowCounts).flatMap(([name, count]) => (count < before[name] + ROWS_MIN ? name : []));
    this.run.within(
      MOVED_MS,
      27,
      () => `the views ${still().join(', ')} stand still`,
      () => still().length === 0,
    );
  }

  /** The faults must be over. */
  stop(): void {
    this.untilViewsMove();
    this.isOver = true;
  }

  /** Each view must answer a default read, now that no transaction is open. */
  async check(caller: Caller): Promise<void> {
    for (const view of TRANSFER_VIEW_NAMES) await this.read(caller, 'default', view, 'retried');
    const { watchedStates, staleStates } = this.checker.counts;
    must(watchedStates > 0 && staleStates > 0, 27, 'the watches or the stale reads of derived views have got nothing');
  }

  async read(caller: Caller, kind: 'stale' | 'default', view: string, way: 'any' | 'retried' = 'any'): Promise<void> {
    const { entry } = await caller[way](({ reads }) => reads.get(SYSTEM_USER, view, Buffer.from(ALL), { kind }));
    this.checker.read(kind, view, String(entry?.value ?? null));
  }

  /** A write outside transactions, which two sources of one topic must still show together. */
  private put(caller: Caller): Promise<unknown> {
    const key = Buffer.from(`plain-${randomBelow(this.rng, PLAIN_KEYS)}`);
    const value = Buffer.from(JSON.stringify({ n: ++this.last, own: 0, shared: 0 } satisfies Leg));
    const entry = { value, contentType: JSON_TYPE, ttlMs: null, condition: null };
    return caller.any(({ writes }) =>
      writes.put(SYSTEM_USER, WALLETS, key, entry, { acks: 'quorum', idempotencyKey: null }),
    );
  }

  private transfer(caller: Caller): Promise<unknown> {
    const { rng } = this;
    const [set, n] = [randomBelow(rng, KEY_SETS), ++this.last];
    const [own, cents] = [1 + randomBelow(rng, CENTS_MAX), 1 + randomBelow(rng, CENTS_MAX)];
    const [payer, payee] = [Buffer.from(`payer-${set}`), Buffer.from(`payee-${set}`)];
    const hasVault = set % 2 === 0;
    const legs: [string, Buffer, Leg][] = [
      [WALLETS, payer, { n, own: -own, shared: -cents }],
      [WALLETS, payee, { n, own, shared: hasVault ? 0 : cents }],
    ];
    if (hasVault) legs.push([VAULTS, payee, { n, own: 0, shared: cents }]);
    const isDeletion = randomChance(rng, 0.1);
    const request: TransactionRequest = {
      conditions: randomChance(rng, 0.2) ? [{ topic: WALLETS, key: payer, condition: { kind: 'absent' } }] : [],
      writes: legs.map(([topic, key, leg]) => ({
        topic,
        record: { key, value: isDeletion ? null : Buffer.from(JSON.stringify(leg)) },
      })),
      consumed: null,
      idempotencyKey: null,
      retryForMs: null,
      joinsRound: randomChance(rng, 0.5),
    };
    return caller.any(({ transactor }) => transactor.run(SYSTEM_USER, request));
  }
}
