import { randomBelow } from '#kernel';
import type { MemoryCommit, MemoryDatabase, MemoryTransaction } from '../../../../libs/kernel/src/testing/index.js';
import type { Simulation } from '../simulation.js';

export const POSTGRES = '--postgres=postgres://memory/shop';
export const OWNERS = ['ann', 'bob', 'cy'];
export const EVENT_KEYS = ['k0', 'k1', 'k2', 'k3', 'k4'];
export const EVENT_TOPICS = ['mails', 'audit'] as const;
export const ACCOUNT_KEYS = Array.from({ length: 16 }, (_, n) => `a${n}`);
export const PARTITIONS = { accounts: 3, owners: 1, mails: 2, audit: 2, 'named-mails': 2 };
/** A large transaction has so many statements with this much text each, which takes the writer several rounds. */
const LARGE = { statements: 160, padding: 12 * 1024 };

/** Two tables, a part of one of them, an outbox and messages, with two derived views, a projection, a stream with windows, one with a lookup, and a view behind that. */
export const SHOP_VIEWS = `
  import { z } from 'zod';
  import { count, events, fold, sum, table, topic } from 'tideline/views';
  const account = z.object({ n: z.number(), owner: z.string(), cents: z.number(), note: z.string() });
  const sent = z.object({ n: z.number(), owner: z.string(), padding: z.string() });
  export const accounts = topic('accounts', {
    value: account, partitions: ${PARTITIONS.accounts}, by: [['owner']], postgres: { table: 'accounts' },
  });
  export const anns = topic('anns', {
    value: account, partitions: 2, postgres: { table: 'accounts', where: ({ owner }) => owner === 'ann' },
  });
  export const owners = topic('owners', { value: z.object({ n: z.number() }), partitions: 1, postgres: { table: 'owners' } });
  export const mails = topic('mails', { events: { sent }, partitions: ${PARTITIONS.mails}, postgres: { outbox: 'outbox' } });
  export const audit = topic('audit', {
    events: { sent }, partitions: ${PARTITIONS.audit}, view: { kind: 'none' }, postgres: { messages: 'audit' },
  });
  export const cards = table(accounts).map(({ n }) => ({ n })).view({ name: 'cards', version: 1 });
  export const totals = table(accounts)
    .groupBy(({ owner }) => ({ owner }))
    .aggregate({ cents: sum(({ cents }) => cents) })
    .view({ name: 'totals', version: 1 });
  export const inboxes = fold(mails, { name: 'inboxes', version: 1, initial: [], on: { sent: (all, { n }) => [...all, n] } });
  export const named = events(mails)
    .keyBy(({ owner }) => owner)
    .lookup(table(owners), ({ owner }) => owner, ({ n, owner }, row) => ({ n, owner, ownerN: row?.n ?? 0 }))
    .to(topic('named-mails', { events: { sent: z.any() }, partitions: ${PARTITIONS['named-mails']} }), { name: 'named', version: 1 });
  export const perSecond = events(mails)
    .finalWindows({ sizeMs: 1000 }, { mails: count() })
    .to(topic('mails-per-second', { events: { sent: z.any() }, partitions: 1 }), { name: 'per-second', version: 1 });
  export const mailCounts = named.groupBy(({ owner }) => ({ owner })).aggregate({ mails: count() }).view({ name: 'mail-counts', version: 1 });`;

/** `n` is the number of the statement that wrote the row. */
export type Account = { readonly n: number; readonly owner: string; readonly cents: number; readonly note: string };

export interface ShopEvent {
  readonly n: number;
  readonly topic: (typeof EVENT_TOPICS)[number];
  readonly key: string | null;
  readonly owner: string;
  position: number;
  /** `doubtful`: the source may have lost it. `undone`: the database has gone back to a state before it. */
  fate: 'kept' | 'doubtful' | 'undone';
}

/** The application that writes to the database, and remembers all that it has written. */
export class Shop {
  readonly database: MemoryDatabase;
  /** The number of the last statement. It goes on rising when the database goes back. */
  n = 0;
  readonly events: ShopEvent[] = [];
  /** The number of the last statement before the last loss; null if there was none. */
  lostAtN: number | null = null;
  /** The number of the last statement before the cluster was first known to follow; null until then. */
  firstFollowedAtN: number | null = null;
  /** Events are safe from the first default read on that has begun after the start, or after the last loss. */
  private isFollowed = false;
  /** Every value that each account has had, with null for none, and the number of the statement since which it had it. */
  private readonly versions = new Map(ACCOUNT_KEYS.map((key) => [key, [{ sinceN: 0, row: null as Account | null }]]));

  constructor(private readonly simulation: Simulation) {
    this.database = simulation.database;
    this.database.createTable('accounts', ['note']);
    this.database.createTable('owners');
    this.database.createTable('outbox');
  }

  get accounts(): ReadonlyMap<string, Account> {
    return this.database.table('accounts').rows as Map<string, Account>;
  }

  /** Returns the values that the account has had from the end of this statement on. */
  versionsOf(key: string, sinceN = 0): (Account | null)[] {
    const all = this.versions.get(key)!;
    return all.slice(all.findLastIndex((each) => each.sinceN <= sinceN)).map(({ row }) => row);
  }

  write(): MemoryCommit {
    return this.commit(1 + randomBelow(this.simulation.rng, 4), 0);
  }

  writeLarge(): MemoryCommit {
    return this.commit(LARGE.statements, LARGE.padding);
  }

  /** Truncates the accounts between two other statements. */
  truncate(): void {
    this.database.commit((transaction) => {
      this.changeAccount(transaction, 0);
      transaction.truncate('accounts');
      this.noteAccounts();
      this.changeAccount(transaction, 0);
    });
  }

  /** Changes some accounts and removes others, and logs none of that. */
  migrate(): void {
    const rewrite = (row: object) => this.simulation.pick([row, row, { ...row, n: ++this.n, cents: 1 }, undefined]);
    this.database.commit((transaction) => transaction.migrate('accounts', rewrite as never));
    this.noteAccounts();
  }

  /** Runs a fault after which the events from this position on may never arrive, nor those of the next moments. */
  lose(fault: () => void, position = this.database.slot?.confirmed ?? 0): void {
    fault();
    for (const event of this.events) {
      if (event.position >= this.database.end) event.fate = 'undone';
      else if (event.position >= position && event.fate === 'kept') event.fate = 'doubtful';
    }
    this.noteAccounts();
    [this.lostAtN, this.isFollowed] = [this.n++, false];
  }

  /** Notes the success of a default read of `mails` that began after this statement. */
  noteFollowed(sinceN: number): void {
    this.isFollowed ||= sinceN > (this.lostAtN ?? -1);
    this.firstFollowedAtN ??= this.n;
  }

  private commit(statements: number, padding: number): MemoryCommit {
    const first = this.events.length;
    const commit = this.database.commit((transaction) => {
      for (let left = statements; left > 0; left--)
        if (this.simulation.pick([true, false])) this.changeAccount(transaction, padding);
        else this.addEvent(transaction, padding);
    });
    for (const event of this.events.slice(first)) event.position = commit.position;
    return commit;
  }

  private changeAccount(transaction: MemoryTransaction, padding: number): void {
    const { simulation, accounts } = this;
    const [key, other, n] = [simulation.pick(ACCOUNT_KEYS), simulation.pick(ACCOUNT_KEYS), this.n + 1];
    const former = accounts.get(key);
    const note = former && simulation.pick([true, false]) ? former.note : `${n}`.padEnd(padding);
    const row = { n, owner: simulation.pick(OWNERS), cents: 1 + randomBelow(simulation.rng, 999), note };
    const what = simulation.pick(['put', 'put', 'put', 'move', 'delete']);
    if (what === 'delete') transaction.delete('accounts', key);
    else transaction.put('accounts', what === 'move' && former && !accounts.has(other) ? other : key, row, key);
    this.noteAccounts();
  }

  /** The owner's row changes just before the event, so a lookup must find that change. */
  private addEvent(transaction: MemoryTransaction, padding: number): void {
    const { simulation } = this;
    const [topic, owner, n] = [simulation.pick(EVENT_TOPICS), simulation.pick(OWNERS), ++this.n];
    const key = simulation.pick(topic === 'audit' ? [...EVENT_KEYS, null] : EVENT_KEYS);
    const event = { key, type: 'sent', value: { n, owner, padding: ' '.repeat(padding) } };
    transaction.put('owners', owner, { n });
    if (topic === 'mails') transaction.insertEvent('outbox', event);
    else transaction.emitMessage('audit', event);
    this.events.push({ n, topic, key, owner, position: Infinity, fate: this.isFollowed ? 'kept' : 'doubtful' });
  }

  private noteAccounts(): void {
    const sinceN = ++this.n;
    for (const [key, versions] of this.versions) {
      const row = this.accounts.get(key) ?? null;
      if (row !== versions.at(-1)!.row) versions.push({ sinceN, row });
    }
  }
}
