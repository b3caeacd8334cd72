import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import type { TidelineClient } from '#client';
import { isTidelineError } from '#kernel';
import { untilTrue } from '../support/until-true.js';
import { EXAMPLE } from './database.js';

/** The SQL of each query, by the name of its view. */
export const QUERIES: Readonly<Record<string, string>> = Object.fromEntries(
  Array.from(readFileSync(join(EXAMPLE, 'queries.sql'), 'utf8').matchAll(/^-- (q\d+):.*\n([^;]+);/gm), (found) =>
    found.slice(1),
  ),
);

export type Row = Readonly<Record<string, unknown>>;

/** A quotient is rounded differently by `numeric` and by a double. Every other column must be equal to the last digit. */
const QUOTIENTS = ['avg_qty', 'avg_price', 'avg_disc', 'mkt_share', 'promo_revenue', 'avg_yearly'];
const QUOTIENT_RELATIVE_ERROR_MAX = 1e-12;
const PAGE_ROWS = 10_000;
const READ_MS_MAX = 60_000;
const BUILD_MS_MAX = 1_200_000;

/** A query with a limit is a view of one row, whose `top` is the ordered list. Other views are unordered. */
const isRanking = (name: string): boolean => /\bLIMIT\b/.test(QUERIES[name]);

/** `pg` would parse a date in the local time zone. */
const AS_TEXTS: pg.CustomTypesConfig = { getTypeParser: () => String };

/** Runs a query as a prepared statement. The rows have PostgreSQL's texts. */
export const runQuery = async (sql: pg.Client, name: string): Promise<Row[]> =>
  (await sql.query<Row>({ name, text: QUERIES[name], types: AS_TEXTS })).rows;

/** Returns the whole result of a query from its view, by default reads. */
export const readView = async (client: TidelineClient, name: string): Promise<Row[]> => {
  const rows: Row[] = [];
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await client.view<Row>(name).find({ limit: PAGE_ROWS, total: false, cursor, timeoutMs: READ_MS_MAX });
    rows.push(...page.entries.map(({ value }) => value));
    cursor = page.cursor;
  }
  return isRanking(name) ? rows.flatMap(({ top }) => top as Row[]) : rows;
};

/** Resolves when the node has copied the tables and built all views. */
export const untilReadable = async (client: TidelineClient): Promise<void> => {
  const isReadable = (name: string): Promise<boolean> =>
    readView(client, name).then(
      () => true,
      (error: unknown) => (isTidelineError(error) && error.retriable ? false : Promise.reject(error)),
    );
  for (const name of Object.keys(QUERIES))
    await untilTrue(`an answer of ${name}`, () => isReadable(name), BUILD_MS_MAX);
};

/** Gives 1.5, '1.50' and '1.5000' the same text, and likewise a date and its midnight. */
const textOf = (value: unknown): string =>
  String(value).replace(/^-?\d+\.\d+$/.test(String(value)) ? /\.?0+$/ : /T00:00:00\.000Z$/, '');

const exactPartOf = (row: Row): string =>
  JSON.stringify(Object.entries(row).filter(([field]) => !QUOTIENTS.includes(field)));

/** Brings the rows of a query or of its view into one form. */
const normalized = (name: string, rows: readonly Row[]): Row[] => {
  const texts = rows
    // SQL aggregates no input to a row of nulls, where a view has no row.
    .filter((row) => Object.values(row).some((value) => value !== null))
    .map((row) => Object.entries(row).map(([field, value]) => [field, textOf(value)]))
    .map((fields) => Object.fromEntries(fields.sort()) as Row);
  return isRanking(name) ? texts : texts.sort((a, b) => exactPartOf(a).localeCompare(exactPartOf(b)));
};

const isNear = (found: unknown, expected: unknown): boolean =>
  Math.abs(Number(found) - Number(expected)) <= QUOTIENT_RELATIVE_ERROR_MAX * Math.abs(Number(expected));

/** Returns both answers to a query in a form in which they are deeply equal if the view is right. */
export const comparable = (
  name: string,
  answers: { readonly view: readonly Row[]; readonly postgres: readonly Row[] },
): { readonly view: Row[]; readonly postgres: Row[] } => {
  const postgres = normalized(name, answers.postgres);
  const view = normalized(name, answers.view).map((row, i) => {
    const near = QUOTIENTS.filter((field) => isNear(row[field], postgres[i]?.[field]));
    return { ...row, ...Object.fromEntries(near.map((field) => [field, postgres[i][field]])) };
  });
  return { view, postgres };
};
