/** A database of accounts that Tideline follows in every way, its load, and the comparison of both sides. */
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect } from '@jest/globals';
import type { Cluster } from '#api';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import type { PostgresServer } from '../../support/postgres-server.js';
import { untilTrue } from '../../support/until-true.js';
import { recordsOf, rest, withClient } from '../backup/shop.js';

export const ACCOUNTS = 200;
export const EVENT_TOPICS = ['audit', 'mails'];

const VIEWS = `
import { count, sum, table, topic } from 'tideline/views';
import { z } from 'zod';

const events = { moved: z.object({ move: z.int() }) };
const account = z.object({ branch: z.int(), cents: z.int(), moves: z.int() });
export const accounts = topic('accounts', { value: account, partitions: 3, postgres: { table: 'accounts' } });
export const mails = topic('mails', { events, partitions: 2, postgres: { outbox: 'outbox' } });
export const audit = topic('audit', { events, partitions: 2, postgres: { messages: 'audit' } });
export const branches = table(accounts)
  .groupBy(({ branch }) => ({ branch }))
  .aggregate({ accounts: count(), cents: sum(({ cents }) => cents) })
  .view({ name: 'branches', version: 1 });
`;

/** Each call of `move` numbers the account's move, and sends that number by both routes. So the row says which events are due. */
export const BANK_SQL = `
  CREATE TABLE accounts (id int PRIMARY KEY, branch int NOT NULL, cents int NOT NULL DEFAULT 0, moves int NOT NULL DEFAULT 0);
  CREATE TABLE outbox (id bigserial PRIMARY KEY, key text, type text, value jsonb);
  INSERT INTO accounts SELECT id, id % 5 FROM generate_series(1, ${ACCOUNTS}) id;
  CREATE FUNCTION move(account int, amount int) RETURNS void LANGUAGE plpgsql AS $$
  DECLARE event jsonb;
  BEGIN
    UPDATE accounts SET cents = cents + amount, moves = moves + 1, branch = (branch + 1) % 5 WHERE id = account
      RETURNING jsonb_build_object('move', moves) INTO STRICT event;
    INSERT INTO outbox (key, type, value) VALUES (account, 'moved', event);
    PERFORM pg_logical_emit_message(true, 'audit', jsonb_build_object('key', account::text, 'type', 'moved', 'value', event)::text);
  END $$`;

/** Returns a folder that is removed after the test, and in which a file of views can import zod. */
export const projectFolder = (): string => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-bank-'));
  cleanups.push(() => rmSync(folder, { recursive: true }));
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'));
  return folder;
};

export const bankViewsFile = (more = ''): string => {
  const path = join(projectFolder(), 'views.ts');
  writeFileSync(path, VIEWS + more);
  return path;
};

/** Moves money in the accounts from `first` to `last`, in one transaction. */
export const moveIn = (server: PostgresServer, first: number, last: number): Promise<unknown> =>
  server.sql(`SELECT count(move(id, id)) FROM generate_series(${first}, ${last}) id`);

export const problemsOf = async (port: number): Promise<Cluster['problems']> =>
  ((await rest(port, 'GET', '/cluster')) as Cluster).problems;

/** Waits until a node answers default reads of all followed topics, which it does not during a copy or without the database. */
export const untilFollowing = async (port: number): Promise<void> => {
  let refusal: unknown;
  const isAnswered = (view: string): Promise<boolean> =>
    rest(port, 'GET', `/views/${view}/entries?limit=1&timeoutMs=2000`).then(
      () => true,
      (error: unknown) => {
        refusal = error;
        return false;
      },
    );
  for (const view of ['accounts', 'branches', ...EVENT_TOPICS])
    await untilTrue(`a read of ${view}`, () => isAnswered(view), 90_000).catch((error: Error) => {
      throw new Error(`${error.message}; ${String(refusal)}`);
    });
};

const entriesOf = (port: number, view: string): Promise<Record<string, unknown>> =>
  withClient(port, async (client) => {
    const entries: Record<string, unknown> = {};
    for await (const entry of client.entries(view)) entries[entry.keyText()] = entry.json();
    return entries;
  });

/** Compares the first answers that a node gives with SQL. */
export const expectRowsOf = async (server: PostgresServer, port: number): Promise<void> => {
  await untilFollowing(port);
  const [expected] = await server.sql(`SELECT
    (SELECT json_object_agg(id, to_jsonb(accounts) - 'id') FROM accounts) AS accounts,
    (SELECT json_object_agg(branch, b) FROM (SELECT branch, count(*) AS accounts, sum(cents) AS cents FROM accounts GROUP BY 1) b) AS branches`);
  expect({ accounts: await entriesOf(port, 'accounts'), branches: await entriesOf(port, 'branches') }).toEqual(
    expected,
  );
};

/** Returns the numbers of each account's moves, in the order of the topic. */
export const movesOf = async (port: number, topic: string): Promise<Record<string, number[]>> => {
  const moves: Record<string, number[]> = {};
  for (const { key, value } of await recordsOf(port, topic)) (moves[key] ??= []).push(JSON.parse(value).move);
  return moves;
};

/** Checks that each move has arrived once and in order, by both routes. */
export const expectEventsOf = async (server: PostgresServer, port: number): Promise<void> => {
  const [{ due }] = await server.sql(
    'SELECT json_object_agg(id, ARRAY(SELECT generate_series(1, moves))) AS due FROM accounts WHERE moves > 0',
  );
  for (const topic of EVENT_TOPICS) expect(await movesOf(port, topic)).toEqual(due);
};

/** Returns the topics that the status names as having lost events. */
export const gapsOf = async (port: number): Promise<string[]> => {
  const details = (await problemsOf(port)).filter(({ code }) => code === 'intake-gap').map(({ detail }) => detail);
  return EVENT_TOPICS.filter((topic) => details.some((detail) => detail.includes(topic)));
};
