/** The comparison of the topics' logs and views with all that the shop has written. */
import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';
import type { TidelineClient } from '#client';
import { ACCOUNT_KEYS, EVENT_KEYS, OWNERS, PARTITIONS, type Account, type Shop, type ShopEvent } from './shop.js';

export interface LogRecord<Value> {
  readonly key: string | null;
  readonly value: Value;
  readonly timestamp: number;
}

/** Returns the records of one partition after another. */
export const logOf = async <Value>(
  client: TidelineClient,
  topic: string,
  partitions: number,
): Promise<LogRecord<Value>[]> => {
  const all: LogRecord<Value>[] = [];
  for (let partition = 0; partition < partitions; partition++) {
    const { lastOffset } = await client.extent(topic, partition);
    for (let from = 0; Math.max(from, 1) <= lastOffset;) {
      const { records, nextOffset } = await client.fetch(topic, { partition, from, maxWaitMs: 1_000 });
      for (const { key, value, timestamp } of records)
        all.push({ key: key && String(key), value: JSON.parse(String(value ?? null)) as Value, timestamp });
      from = nextOffset;
    }
  }
  return all;
};

/** Returns the log of the topic, and the events that it lacks although the database has them. */
export const checkEvents = async (shop: Shop, client: TidelineClient, topic: ShopEvent['topic']) => {
  const log = await logOf<{ n: number; owner: string }>(client, topic, PARTITIONS[topic]);
  const written = new Map(shop.events.filter((event) => event.topic === topic).map((event) => [event.n, event]));
  const [arrived, lastOfKey] = [new Set<number>(), new Map<string | null, number>()];
  for (const { key, value } of log) {
    assert(written.get(value.n)?.key === key, `${topic} has event ${value.n} under ${key}, where it was not written`);
    assert(!arrived.has(value.n), `${topic} has event ${value.n} twice`);
    assert(key === null || value.n > (lastOfKey.get(key) ?? 0), `${topic} has event ${value.n} after a later one`);
    arrived.add(value.n);
    lastOfKey.set(key, value.n);
  }
  const missing = [...written.values()].filter(({ n, fate }) => !arrived.has(n) && fate !== 'undone');
  const kept = missing.find(({ fate }) => fate === 'kept');
  assert(kept === undefined, `${topic} lacks event ${kept?.n}, which the source has not lost`);
  return { log, missing };
};

/** A copy skips values, so the records of a key must be some of its versions, in their order and each at most once. */
export const checkAccountsLog = async (shop: Shop, client: TidelineClient): Promise<void> => {
  const log = await logOf<Account | null>(client, 'accounts', PARTITIONS.accounts);
  for (const key of ACCOUNT_KEYS) {
    const versions = shop.versionsOf(key).slice(1);
    let next = 0;
    for (const { value } of log.filter((record) => record.key === key)) {
      next = 1 + versions.findIndex((row, i) => i >= next && isDeepStrictEqual(row, value));
      assert(next > 0, `accounts has ${value?.n ?? 'a deletion'} of ${key} twice, out of order or with wrong fields`);
    }
  }
  for (const { key, value } of await logOf<Account | null>(client, 'anns', 2)) {
    const isVersion = value?.owner === 'ann' && shop.versionsOf(key!).some((row) => isDeepStrictEqual(row, value));
    assert(
      value === null || isVersion,
      `anns has ${value?.n} of ${key} with fields that it never had, or that do not match`,
    );
  }
};

const rowsOf = async (client: TidelineClient, view: string): Promise<Map<string, unknown>> => {
  const rows = new Map<string, unknown>();
  for await (const { key, value } of client.view(view).entries()) rows.set(key, value);
  return rows;
};

/** Compares the views with the database, and those of `mails` with its log. */
export const checkViews = async (
  shop: Shop,
  client: TidelineClient,
  mails: readonly LogRecord<{ n: number; owner: string }>[],
): Promise<void> => {
  const accounts = [...shop.accounts];
  const grouped = <Item>(
    keys: string[],
    itemsOf: (key: string) => Item[],
    rowOf: (all: Item[], key: string) => unknown,
  ) => new Map(keys.filter((key) => itemsOf(key).length > 0).map((key) => [key, rowOf(itemsOf(key), key)]));
  const expected = {
    accounts: shop.accounts,
    anns: new Map(accounts.filter(([, { owner }]) => owner === 'ann')),
    owners: shop.database.table('owners').rows,
    cards: new Map(accounts.map(([key, { n }]) => [key, { n }])),
    totals: grouped(
      OWNERS,
      (owner) => accounts.filter(([, row]) => row.owner === owner),
      (all, owner) => ({ owner, cents: all.reduce((sum, [, { cents }]) => sum + cents, 0) }),
    ),
    inboxes: grouped(
      EVENT_KEYS,
      (key) => mails.filter((mail) => mail.key === key),
      (all) => all.map(({ value }) => value.n),
    ),
    'mail-counts': grouped(
      OWNERS,
      (owner) => mails.filter(({ value }) => value.owner === owner),
      (all, owner) => ({ owner, mails: all.length }),
    ),
  };
  for (const [view, rows] of Object.entries(expected)) {
    const found = await rowsOf(client, view);
    const key = [...rows.keys(), ...found.keys()].find((each) => !isDeepStrictEqual(found.get(each), rows.get(each)));
    const [is, shouldBe] = [found, rows].map((each) => JSON.stringify(each.get(key!) ?? null).replaceAll(/ +/g, ' '));
    assert(key === undefined, `in the end ${view}/${key} is ${is} instead of ${shouldBe}`);
  }
};

/** The lookup of each mail must have found the change that its transaction made to the owner. */
export const checkLookups = async (shop: Shop, client: TidelineClient): Promise<void> => {
  const undone = new Set(shop.events.filter(({ fate }) => fate === 'undone').map(({ n }) => n));
  for (const { value } of await logOf<{ n: number; ownerN: number }>(client, 'named-mails', PARTITIONS['named-mails']))
    assert(value.ownerN >= value.n || undone.has(value.n), `the lookup of mail ${value.n} found row ${value.ownerN}`);
};

/** Windows go by commit times, so no outage may have closed one before all its mails had arrived. */
export const checkWindows = async (client: TidelineClient, mails: readonly LogRecord<unknown>[]): Promise<void> => {
  const expected = new Map<string, number>();
  for (const { key, timestamp } of mails) {
    const window = `${key} at ${timestamp - (timestamp % 1000)}`;
    expected.set(window, (expected.get(window) ?? 0) + 1);
  }
  const log = await logOf<{ windowStart: string; mails: number }>(client, 'mails-per-second', 1);
  const found = new Map(log.map(({ key, value }) => [`${key} at ${Date.parse(value.windowStart)}`, value.mails]));
  for (const [window, count] of expected)
    assert(found.get(window) === count, `the window of ${window} has ${found.get(window) ?? 0} of ${count} mails`);
  assert(log.length === expected.size, `there are ${log.length} windows instead of ${expected.size}`);
};
