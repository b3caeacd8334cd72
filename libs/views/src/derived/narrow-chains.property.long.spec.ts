/*
 * Random chains of random functions run with whole rows, and with narrow rows, dropped changes and shared rows. The chains are made as
 * source text, so that they also run as minified code. All of them must have the same rows, and leave out the same ones.
 */
import { compileFunction } from 'node:vm';
import { expect, test } from '@jest/globals';
import { transformSync } from 'esbuild';
import { z } from 'zod';
import { SeededRng, randomBelow } from '#kernel';
import { InPlaceTables } from '../testing/in-place-views.js';
import { topic } from '../topics/topic.js';
import * as aggregates from './aggregate-calls.js';
import { fieldsReadBy } from './read-fields.js';
import { SharedRows } from './shared-rows.js';
import { table } from './sources.js';
import type { Table } from './table.js';

const FIRST_SEED = Number(process.env['SIM_SEED'] ?? 1);
const SEEDS = Number(process.env['SIM_SEEDS'] ?? 0) || 60;
const ROUNDS = 30;
const KEYS = 6;
/** Rows get this number only after some rounds. A function reads the clock for it, and so does that first when changes have been dropped. */
const LATE_NUMBER = 7;
const FIELDS = ['a', 'b', 'c', 'd', 'list', 'at'];

const value = z.object({
  a: z.number(),
  b: z.number().nullable(),
  c: z.number().optional(),
  d: z.number().transform((n) => n + 1),
  list: z.array(z.number()),
  at: z.coerce.date(),
});

/** The chains' code has these names. `int` makes a small number of any field, and `sumOf` reads a whole row. */
const int = (field: unknown): number => Math.abs(Math.trunc(Number([field].flat().at(-1)) || 0)) % 97;
const sumOf = (row: unknown): number => Object.values(row ?? {}).reduce<number>((sum, each) => sum + int(each), 0);
/** A row behind an aggregate has no time, so its function gets the real one, which differs from call to call. */
const rowTime = (): number => (Date.now() < 1e9 ? Date.now() : 0);
const SCOPE = { ...aggregates, table, int, sumOf, rowTime, first: topic('first', { value }) };

/** Writes the source text of random chains. */
class Author {
  /** The statements that define the parts which chains have in common. */
  readonly parts: string[] = [];

  constructor(
    private readonly below: (bound: number) => number,
    /** A changed argument shows in a left-out row, so the values of those are compared only if no function does that. */
    private readonly mutates: boolean,
    private readonly readsClock: boolean,
  ) {}

  private one<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)];
  }

  /** Returns a number that is computed from the variable, which may be null. */
  private use(row: string): string {
    const field = this.one(FIELDS);
    if (this.readsClock && this.below(10) === 0)
      return `(int(${row}?.${field}) === ${LATE_NUMBER} ? int(rowTime() + 9 * Math.random()) : 0)`;
    if (this.below(12) > 0)
      return this.one([
        `int(${row}?.${field})`,
        `int(${row} && ${row}['${field}'])`,
        `(${row} === null ? 1 : int(${row}.${field}))`,
        `[1, 2].map((n) => n * int(${row}?.${field}))[1]`,
        `int({ ${row}: 1 }.${row} + int(${row}?.${field}))`,
      ]);
    return this.one([
      `sumOf(${row})`,
      `int({ ...${row} }.${field})`,
      `int(${row}?.[['${field}'][0]])`,
      `Number('${field}' in (${row} ?? {}))`,
      `((alias) => int(alias?.${field}))(${row})`,
      `[${row}].map((${row}) => int(${row}?.${field}))[0]`,
      `(int(${row}?.${field}) === 3 ? JSON.parse('') : 0)`,
      ...(this.mutates ? [`int(${row}?.list?.push?.(5))`, `(${row} ? (${row}.${field} = 2) : 0)`] : []),
    ]);
  }

  /** Returns a function of one row, or of two. `resultOf` makes its result of numbers that depend on those. */
  private call(resultOf: (number: () => string) => string, rows = ['row']): string {
    const form = this.below(6);
    if (form === 0) {
      const [one, other] = [this.one(FIELDS), this.one(FIELDS)];
      const number = (): string => this.one(['int(x)', 'int(y)', ...rows.slice(1).map((row) => this.use(row))]);
      return `({ ${one}: x, ${other}: y = 4 }, ${rows.slice(1).join()}) => (${resultOf(number)})`;
    }
    const result = resultOf(() => this.use(this.one(rows)));
    if (form === 1) return `function (${rows.join()}) { const result = ${result}; return result; }`;
    if (form === 2 && this.below(4) === 0)
      return `function () { const [${rows.join()}] = arguments; return ${result}; }`;
    return `(${rows.join()}) => (${result})`;
  }

  private number(modulus: number): string {
    return this.call((number) => `${number()} % ${modulus}`);
  }

  private row(rows?: string[]): string {
    const spread = this.below(8) === 0 && rows === undefined ? '...{ at: new Date(3) },' : '';
    return this.call((number) => `{ ${spread} a: ${number()} % 5, b: ${number()} % 3, list: [${number()} % 2] }`, rows);
  }

  chain(depth: number): string {
    if (depth === 0)
      return this.one(
        ['table(first)', "table('first')", "table('second')", ...this.parts.keys()].map((each) =>
          typeof each === 'number' ? `part${each}` : each,
        ),
      );
    const other = (): string => this.chain(this.below(depth));
    const key = (): string => this.call((number) => `'k' + (${number()} % ${KEYS})`);
    const pair = (): string => this.row(['row', 'other']);
    const input = this.chain(depth - 1);
    const step = this.one([
      () => `filter(${this.number(3)})`,
      () => `filter(${this.number(4)})`,
      () => `map(${this.row()})`,
      () => `flatMap(${this.call((number) => `[{ a: ${number()} }, { b: 1 }].slice(${number()} % 3)`)})`,
      () => `during(${this.call((number) => `{ from: 9 * ${number()}, until: 40 + 20 * ${number()} }`)})`,
      () => `union(${other()})`,
      () => `${this.one(['join', 'leftJoin'])}(${other()}, ${key()}, ${pair()})`,
      () => `${this.one(['join', 'leftJoin'])}(${other()}, ${key()}, ${pair()})`,
      () => `${this.one(['joinMany', 'leftJoinMany'])}(${other()}, ${this.number(3)}, ${this.number(3)}, ${pair()})`,
      () => `${this.one(['whereExists', 'whereNotExists'])}(${other()}, ${this.number(5)}, ${this.number(5)})`,
      () => this.grouping(key()),
      () => `view({ name: 'inner${this.below(1e9)}', version: 1 })`,
    ])();
    if (this.below(3) > 0) return `${input}.${step}`;
    return `part${this.parts.push(`const part${this.parts.length} = ${input}.${step};`) - 1}`;
  }

  private grouping(key: string): string {
    const list = this.one([
      `collect(${this.number(9)}, [desc(${this.number(4)}), ${this.number(97)}])`,
      `top(2, ${this.number(9)})`,
      `countDistinct(${this.number(9)})`,
      `max(${this.number(9)})`,
    ]);
    // The outer function passes its row on, so only the form without it lets a grouping have narrow rows.
    const fields =
      this.below(8) === 0 ? `(row) => ({ g: (${key})(row) })` : this.call((n) => `{ g: 'k' + (${n()} % 3) }`);
    return `groupBy(${fields}).aggregate({ a: sum(${this.number(7)}), b: count(), list: ${list} })`;
  }

  /** Returns the body of a function that returns some chains. Most end with a step that needs only some fields. */
  program(): string {
    const chains = [0, 1, 2].map(() => {
      const last = this.one([`.map(${this.row()})`, `.${this.grouping(this.number(2))}`, '']);
      return this.chain(1 + this.below(3)) + last;
    });
    return `${this.parts.join('\n')}\nreturn [\n${chains.join(',\n')}];`;
  }
}

const chainsOf = (program: string): Table<unknown>[] =>
  compileFunction(program, Object.keys(SCOPE))(...Object.values(SCOPE));

const minified = (program: string): string =>
  `${transformSync(`function program() { ${program} }`, { minify: true }).code} return program();`;

const totals = { rows: 0, leftOut: 0, rebuilds: 0 };

const play = (seed: number): void => {
  const rng = new SeededRng(seed);
  const below = (bound: number): number => randomBelow(rng, bound);
  const mutates = below(3) === 0;
  const program = new Author(below, mutates, below(3) === 0).program();
  const tables = new InPlaceTables();
  const stored = new Map<string, object>();
  const fieldOf = (name: string): unknown => {
    const n = tables.now > 30 && below(6) === 0 ? LATE_NUMBER : below(5);
    if (name === 'list') return [below(2), n];
    if (name === 'at') return new Date(n).toISOString();
    return below(12) === 0 ? [null, undefined][below(2)] : n;
  };
  const write = (): void => {
    const [name, key] = [['first', 'second'][below(2)], `k${below(KEYS)}`];
    const former = stored.get(name + key);
    // Most writes change one field, and some change none.
    const changed = former === undefined ? FIELDS : [FIELDS[below(FIELDS.length)]];
    const row = { ...former, ...Object.fromEntries(changed.map((field) => [field, fieldOf(field)])) };
    stored.set(name + key, row);
    tables.put(name, key, below(12) === 0 ? undefined : row, below(12) === 0 ? 1 + below(30) : null);
  };
  for (let left = below(20); left > 0; left--) write();
  const whole = tables.open(chainsOf(program));
  const hosts = [program, minified(program)].map((code, i) => {
    const shared = new SharedRows(i === 0 ? undefined : 20_000);
    return { shared, views: tables.open(chainsOf(code), { fieldsReadBy, shared }) };
  });
  const stateOf = (view: (typeof whole)[number]) => ({
    rows: view.texts(),
    leftOut: view.leftOut().map((each) => (mutates ? { ...each, value: '' } : each)),
  });
  for (let round = 1; round <= ROUNDS; round++) {
    tables.now += below(8);
    for (let left = below(5); left > 0; left--) write();
    for (const [i, expected] of whole.map(stateOf).entries()) {
      for (const { views } of hosts) {
        // A view that skips a round gets the changes of several at once.
        if (below(4) === 0) continue;
        const hasResumed = below(10) > 0 || views[i].restart();
        const place = `seed ${seed}, round ${round}, chain ${i} of\n${program}`;
        expect({ place, hasResumed, ...stateOf(views[i]) }).toEqual({ place, hasResumed: true, ...expected });
      }
      totals.rows += Object.keys(expected.rows).length;
      totals.leftOut += expected.leftOut.length;
    }
    if (below(4) === 0) for (const { shared } of hosts) shared.age();
  }
  const rebuilds = hosts.flatMap(({ views }) => views.flatMap((view) => view.rebuilds));
  // The guards would hide a mistake of the analysis, so that counts as a failure here.
  expect([seed, rebuilds.filter((why) => !why.includes('clock'))]).toEqual([seed, []]);
  totals.rebuilds += rebuilds.length;
};

test('random chains have the same rows with narrow rows and dropped changes as with whole rows, also as minified code', () => {
  for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) play(seed);
  expect([totals.rows > 100 * SEEDS, totals.leftOut > SEEDS, totals.rebuilds > 0]).toEqual([true, true, true]);
});
