/**
 * Makes random tables, lets `tideline declare` print their topics, and asks random queries both as TypeScript and as SQL. Each answer is
 * SQL's, unless the compiler, the dry run or the read refuses the query. random-sql/differences.ts has the only exceptions.
 * `TIDELINE_TEST_SQL_SEEDS=100-199` runs other seeds.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { describe, expect, jest, test } from '@jest/globals';
import type { TidelineClient } from '#client';
import { isTidelineError } from '#kernel';
import { isDeclaredTopic } from '#views';
import { projectFolder } from '../../processes/postgres/bank.js';
import { callTideline } from '../../support/command-call.js';
import { hasPostgres } from '../../support/postgres-server.js';
import { FollowedDatabase } from './followed-database.js';
import { exportsOf, typeErrorsOf } from './printed-files.js';
import { differenceOf, parseExactly } from './random-sql/answers.js';
import { isPadded } from './random-sql/column-types.js';
import { Dice } from './random-sql/dice.js';
import { DAY_MS } from './random-sql/random-expressions.js';
import { RandomQueries, type Query } from './random-sql/random-queries.js';
import { RandomTables, columnsOf, definitionOf, type Stage } from './random-sql/random-tables.js';

const [FIRST_SEED, LAST_SEED = FIRST_SEED] = (process.env['TIDELINE_TEST_SQL_SEEDS'] ?? '1').split('-').map(Number);
const SEEDS = Array.from({ length: LAST_SEED - FIRST_SEED + 1 }, (_, i) => FIRST_SEED + i);
const QUERIES = 200;
const SHOWN_FAILURES_MAX = 10;

const HEAD = [
  `import type { TidelineClient } from 'tideline';`,
  `import { asc, avg, collect, count, countDistinct, desc, max, min, round, sum, table, top } from 'tideline/views';`,
  `import * as t from './tables.js';`,
  `export * from './tables.js';`,
  `const DAY = ${DAY_MS};`,
];

type Read = (client: TidelineClient) => Promise<{ entries: readonly { value: unknown }[] }>;

type Outcome =
  | { readonly kind: 'equal' | 'both empty' | 'named by the dry run' | 'refused by the read' }
  | { readonly kind: 'wrong'; readonly detail: string };

const sourceOf = (queries: readonly Query[]): string => [...HEAD, ...queries.map(({ ts }) => ts)].join('\n');

/** Returns the queries that the compiler accepts, and their exports. */
const compiled = async (tables: string, all: readonly Query[]) => {
  const folder = projectFolder();
  const files = [join(folder, 'tables.ts'), join(folder, 'views.ts')];
  writeFileSync(files[0], tables);
  writeFileSync(files[1], sourceOf(all));
  const errors = typeErrorsOf(files);
  expect(errors.filter(({ file, line }) => file === files[0] || line < HEAD.length)).toEqual([]);
  const queries = all.filter((_, i) => !errors.some(({ line }) => line === HEAD.length + i));
  return { queries, exported: await exportsOf(folder, { tables, views: sourceOf(queries) }) };
};

/** A total may be too long for a number, and `find` refuses a text that lacks the padding of a key. */
const FAIR_REFUSAL = /more digits than a number holds|has texts such as "\w +"/;

/** Any other refusal needs the odd row as its reason. A new label is none. */
const mayRefuse = (error: unknown, { tables }: Query, { oddTable }: Stage): boolean =>
  isTidelineError(error) && (tables.some((table) => table === oddTable) || FAIR_REFUSAL.test(error.message));

const reportOf = (seed: number, stage: Stage, { tables, ts, sql }: Query, detail: string): string =>
  [`seed ${seed}, after ${stage.name}`, ...new Set(tables.map(definitionOf)), ts, sql, detail].join('\n  ');

(hasPostgres('random SQL') ? describe : describe.skip)('SQL that is copied word for word', () => {
  const db = new FollowedDatabase({
    settings: { TimeZone: 'UTC', IntervalStyle: 'iso_8601', lc_monetary: 'C', jit: 'off' },
  });

  const outcomeOf = async (query: Query, read: Read, stage: Stage, named: readonly string[]): Promise<Outcome> => {
    let rows: unknown[];
    try {
      rows = (await read(db.node.client)).entries.map(({ value }) => value);
    } catch (error) {
      return mayRefuse(error, query, stage)
        ? { kind: 'refused by the read' }
        : { kind: 'wrong', detail: String(error) };
    }
    const answer = await db.sql(`SELECT to_jsonb(answer)::text AS json FROM (${query.sql}) answer`).catch((cause) => {
      throw new Error(`PostgreSQL refuses ${query.sql}: ${cause}`, { cause });
    });
    const difference = differenceOf(
      query,
      rows,
      answer.map(({ json }) => parseExactly(json as string)),
    );
    if (difference === null) return { kind: rows.length === 0 ? 'both empty' : 'equal' };
    if (named.some((column) => new RegExp(`\\b${column}\\b`).test(query.ts))) return { kind: 'named by the dry run' };
    return {
      kind: 'wrong',
      detail: inspect(difference, { depth: null, maxArrayLength: 4, compact: true, breakLength: Infinity }),
    };
  };

  test.each(SEEDS)("gives SQL's answer or is refused, with the seed %i", async (seed) => {
    const dice = new Dice(seed);
    const { tables, stages } = new RandomTables(dice);
    const random = new RandomQueries(dice, tables);
    await db.sql(stages[0].sql);
    const declared = await callTideline(['declare', '--postgres', db.url]);
    expect(declared.code).toBe(0);
    const { queries, exported } = await compiled(
      declared.stdout.trim(),
      Array.from({ length: QUERIES }, () => random.next()),
    );

    // The dry run warns of other columns too, but only these may make an answer differ.
    const warnings = (await db.dryRun(Object.values(exported).filter(isDeclaredTopic))).join('\n');
    const named = tables
      .flatMap(columnsOf)
      .filter(({ type, isKey }) => ['citext', 'interval'].includes(type.family) || (isKey && isPadded(type)))
      .filter(({ name }) => new RegExp(`\\b${name}\\b`).test(warnings))
      .map(({ name }) => name);

    const failures = new Map<Query, string>();
    const outcomes: Outcome['kind'][] = [];
    // The test node warns of each query that no index serves.
    const warn = jest.spyOn(console, 'warn').mockImplementation(() => undefined);
    try {
      await db.follow(Object.values(exported), { 'log-level': 'silent' });
      for (const stage of stages) {
        if (stage !== stages[0]) await db.sql(stage.sql);
        for (const query of queries) {
          const outcome = await outcomeOf(query, exported[query.name] as Read, stage, named);
          outcomes.push(outcome.kind);
          if (outcome.kind === 'wrong' && !failures.has(query))
            failures.set(query, reportOf(seed, stage, query, outcome.detail));
        }
      }
    } finally {
      warn.mockRestore();
    }

    const shortest = [...failures.values()].sort((one, other) => one.length - other.length);
    if (shortest.length > 0)
      throw new Error(
        [`${shortest.length} of ${QUERIES} queries are wrong`, ...shortest.slice(0, SHOWN_FAILURES_MAX)].join('\n\n'),
      );
    // Refusing everything must not pass, and neither must queries that find nothing.
    expect(queries.length).toBeGreaterThan(0.8 * QUERIES);
    const shareOf = (wanted: Outcome['kind']): number =>
      outcomes.filter((kind) => kind === wanted).length / (QUERIES * stages.length);
    expect(shareOf('equal') + shareOf('both empty')).toBeGreaterThan(0.6);
    expect(shareOf('equal')).toBeGreaterThan(0.35);
  });
});
