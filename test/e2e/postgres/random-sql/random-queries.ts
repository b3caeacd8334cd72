/** Random queries, each as a chain of calls with a typed read, and as SQL. */
import { DOUBLE, INTEGER, arrayOf, isPadded, rowOf, type Field, type Typed } from './column-types.js';
import type { Dice } from './dice.js';
import { DIFFERENCES } from './differences.js';
import {
  RandomExpressions,
  comparisonOf,
  convertedOf,
  fieldOf,
  fitsNumber,
  isScalar,
  literalOf,
} from './random-expressions.js';
import { nullableOf, groupableOf, joinedPairOf, rankOf, type Expression, type Forms } from './random-expressions.js';
import { columnsOf, type Table } from './random-tables.js';

/** The rows of a chain, and of its `SELECT`. */
interface Relation extends Forms {
  readonly fields: readonly Field[];
  /** No two rows have the same values in these fields. */
  readonly serials: readonly Field[];
  readonly tables: readonly Table[];
}

export interface Query extends Forms {
  /** `ts` is one line, which exports a function of this name. That function takes a client, and resolves with a page. */
  readonly name: string;
  readonly fields: readonly Field[];
  readonly tables: readonly Table[];
  readonly isOrdered: boolean;
}

/** One column of a result, with the TypeScript of its value or of its aggregate. */
type Output = Field & Forms;

const COUNT = { ...INTEGER, digits: [4, 0] as const };
const ROWS_MAX = 1000;

const from = ({ sql }: Relation, alias = 'row'): string => `(${sql}) "${alias}"`;
const objectOf = (outputs: readonly Output[]): string =>
  `{ ${outputs.map(({ name, ts }) => `${name}: ${ts}`).join(', ')} }`;
const listOf = (outputs: readonly Output[]): string => outputs.map(({ name, sql }) => `${sql} AS ${name}`).join(', ');

const outputOf = (name: string, value: Expression): Output => {
  const { type, isKey = false, guards, sql } = value;
  return { name, type, isKey, isNullable: guards.length > 0, ts: nullableOf(value), sql };
};

const keptOf = (field: Field, row = 'row'): Output => outputOf(field.name, fieldOf(field, row));

const rowsOf = (table: Table): Relation => ({
  ts: `table(t.${table.name})`,
  sql: `SELECT * FROM ${table.name}`,
  fields: columnsOf(table),
  serials: [table.serial],
  tables: [table],
});

const where = (rows: Relation, call: string, sql: string): Relation => ({
  ...rows,
  ts: `${rows.ts}.${call}`,
  sql: `SELECT * FROM ${from(rows)} WHERE ${sql}`,
});

export class RandomQueries {
  constructor(
    private readonly dice: Dice,
    private readonly tables: readonly Table[],
  ) {}

  next(): Query {
    const { dice } = this;
    const table = dice.pick(this.tables);
    if (dice.chance(0.12)) return this.found(rowsOf(table), '', `topic(t.${table.name})`);
    let rows = rowsOf(table);
    if (dice.chance(0.15)) rows = this.during(rows);
    if (dice.chance(0.2)) rows = this.filtered(rows);
    if (dice.chance(0.5)) rows = this.joined(rows);
    if (dice.chance(0.15)) rows = this.filtered(rows);
    if (dice.chance(0.5)) return this.viewed(this.summary(rows), false);
    return this.viewed(dice.chance(0.85) ? this.mapped(rows) : rows, dice.chance(0.3));
  }

  private expressionsOf({ fields }: Relation): RandomExpressions {
    return new RandomExpressions(this.dice, fields);
  }

  private filtered(rows: Relation): Relation {
    const { ts, sql } = this.expressionsOf(rows).condition();
    return where(rows, `filter((row) => ${ts})`, sql);
  }

  private during(rows: Relation): Relation {
    const { dice } = this;
    const moments = rows.fields.filter(({ type }) => type.family === 'moment');
    if (moments.length === 0) return rows;
    const bounds = dice.some(['from', 'until'], dice.pick([1, 1, 2])).map((name) => {
      let bound = convertedOf(fieldOf(dice.pick(moments)));
      if (dice.chance(0.4))
        bound = { ...bound, ts: `${bound.ts}.getTime() + 30 * DAY`, sql: `${bound.sql} + interval '30 days'` };
      return { ts: `${name}: ${nullableOf(bound)}`, sql: `${bound.sql} ${name === 'from' ? '<=' : '>'} now()` };
    });
    const call = `during((row) => ({ ${bounds.map(({ ts }) => ts).join(', ')} }))`;
    return where(rows, call, bounds.map(({ sql }) => sql).join(' AND '));
  }

  private mapped(rows: Relation, make = (expressions: RandomExpressions) => expressions.any()): Relation {
    const values = this.dice.times(2, 4, () => outputOf(this.dice.name('value'), make(this.expressionsOf(rows))));
    const fields = [...rows.serials.map((each) => keptOf(each)), ...values];
    const ts = `${rows.ts}.map((row) => (${objectOf(fields)}))`;
    return { ...rows, fields, ts, sql: `SELECT ${listOf(fields)} FROM ${from(rows)}` };
  }

  private joined(rows: Relation): Relation {
    const { dice } = this;
    const [table] = rows.tables;
    const kind = dice.pick(['key', 'key', 'values', 'exists', 'groups', 'scalar']);
    if (kind === 'key' && table.references.length > 0) return this.joinedByKey(rows);
    let other = rowsOf(dice.pick(this.tables.filter((each) => each !== table)));
    if (kind === 'scalar') return this.withScalar(rows, dice.pick([other, rowsOf(table)]));
    if (dice.chance(0.2)) other = this.filtered(other);
    const pairs = rows.fields
      .filter(isScalar)
      .flatMap((own) => other.fields.filter(({ type }) => type.family === own.type.family).map((each) => [own, each]));
    // Most pairs are of decimals, so the family is chosen first.
    const family = dice.pick([...new Set(pairs.map(([{ type }]) => type.family))]);
    const pair = dice.pick(pairs.filter(([{ type }]) => type.family === family));
    if (kind === 'groups') return this.withGroups(rows, other, pair);
    const chosen = dice.chance(0.2) ? [pair, dice.pick(pairs)] : [pair];
    const sides = chosen.map(([own, each]) => joinedPairOf(fieldOf(own), fieldOf(each, 'other')));
    const [mine, theirs] = [0, 1].map((side) => {
      const values = sides.map((each) => nullableOf(each[side]));
      return values.length === 1 ? values[0] : `[${values.join(', ')}]`;
    });
    const on = {
      ts: `(row) => ${mine}, (other) => ${theirs}`,
      sql: sides.map(([own, each]) => `${own.sql} = ${each.sql}`).join(' AND '),
    };
    if (kind === 'exists') return this.withPartner(rows, other, on);
    return this.combined(rows, other, dice.pick(['joinMany', 'leftJoinMany']), on);
  }

  private joinedByKey(rows: Relation): Relation {
    const { dice } = this;
    const [{ name, references }] = rows.tables;
    const { parent, columns } = dice.pick(references);
    const other = dice.chance(0.3) ? this.filtered(rowsOf(parent)) : rowsOf(parent);
    const on = {
      ts: `t.${name}To.${parent.name}`,
      sql: columns.map((own, i) => `"row".${own.name} = other.${parent.key[i].name}`).join(' AND '),
    };
    if (dice.chance(0.2)) return this.withPartner(rows, other, on);
    return this.combined(rows, other, dice.pick(['join', 'leftJoin']), on);
  }

  private withPartner(rows: Relation, other: Relation, on: Forms): Relation {
    const [call, sql] = this.dice.pick([
      ['whereExists', 'EXISTS'],
      ['whereNotExists', 'NOT EXISTS'],
    ]);
    const kept = where(
      rows,
      `${call}(${other.ts}, ${on.ts})`,
      `${sql} (SELECT FROM ${from(other, 'other')} WHERE ${on.sql})`,
    );
    return { ...kept, tables: [...rows.tables, ...other.tables] };
  }

  private withGroups(rows: Relation, other: Relation, [own, grouped]: readonly Field[]): Relation {
    const [mine, theirs] = joinedPairOf(fieldOf(own), fieldOf(grouped));
    // If the code trims a `varchar` to group by it, SQL must make the same groups.
    const isTrimmed = isPadded(own.type) && grouped.type.sql.startsWith('varchar');
    const sql = isTrimmed ? `rtrim(${theirs.sql})` : theirs.sql;
    const group = outputOf(this.dice.name('group'), { ...theirs, sql });
    const groups = this.aggregated(other, [group], [this.count(), this.aggregate(other)]);
    const on = { ts: `(row) => ${nullableOf(mine)}`, sql: `${mine.sql} = other.${group.name}` };
    return this.combined(rows, groups, this.dice.pick(['join', 'leftJoin']), on);
  }

  /** Joins a subquery with one row, and mostly compares a field with it, as in `price > (SELECT avg(price) …)`. */
  private withScalar(rows: Relation, other: Relation): Relation {
    const { dice } = this;
    const source = dice.chance(0.3) ? this.filtered(other) : other;
    const total = { ...this.aggregate(source), ...DIFFERENCES.wholeAggregate };
    const whole = this.aggregated(source, [], [this.count(), total]);
    const joined = this.combined(rows, whole, 'join', { ts: `() => 'all'`, sql: 'true' });
    const own = joined.fields.findLast(
      ({ name, type }) => type.family === total.type.family && rows.fields.some((each) => each.name === name),
    );
    if (own === undefined || !fitsNumber(own.type) || total.type.family === 'double' || dice.chance(0.3)) return joined;
    const { ts, sql } = comparisonOf(fieldOf(own), dice.pick(['>', '<=']), fieldOf(total));
    return where(joined, `filter((row) => ${ts})`, sql);
  }

  private combined(rows: Relation, other: Relation, call: string, on: Forms): Relation {
    const isLeft = call.startsWith('left');
    const someOf = ({ fields, serials }: Relation): Field[] => [...new Set([...serials, ...this.dice.some(fields, 3)])];
    const theirs = someOf(other).map((field) => {
      const kept = keptOf(field, 'other');
      return isLeft ? { ...kept, isNullable: true, ts: `other?.${field.name} ?? null` } : kept;
    });
    const fields = [...someOf(rows).map((field) => keptOf(field)), ...theirs];
    const serials = [...rows.serials, ...other.serials].map(({ name }) => fields.find((each) => each.name === name)!);
    return {
      ts: `${rows.ts}.${call}(${other.ts}, ${on.ts}, (row, other) => (${objectOf(fields)}))`,
      sql: `SELECT ${listOf(fields)} FROM ${from(rows)} ${isLeft ? 'LEFT ' : ''}JOIN ${from(other, 'other')} ON ${on.sql}`,
      fields,
      serials,
      tables: [...rows.tables, ...other.tables],
    };
  }

  private summary(input: Relation): Relation {
    const { dice } = this;
    const hasTop = dice.chance(0.2);
    const rows = hasTop ? this.mapped(input) : input;
    const isExact = ({ type }: Typed): boolean => !type.isApproximate;
    const groups = dice
      .times(0, 2, () => outputOf(dice.name('group'), groupableOf(this.expressionsOf(rows).scalar())))
      .filter(isExact);
    const columns = dice.times(1, 3, () => (dice.chance(0.15) ? this.collect(rows) : this.aggregate(rows)));
    const summary = this.aggregated(rows, groups, hasTop ? [...columns, this.top(rows)] : columns);
    const stored =
      groups.length > 0 ? summary : { ...summary, sql: `${summary.sql} ${DIFFERENCES.sqlOfWholeAggregate}` };
    const compared = summary.fields.filter((field) => isExact(field) && field.type.element?.type.members === undefined);
    if (compared.length === 0 || dice.chance(0.75)) return stored;
    return { ...this.filtered({ ...stored, fields: compared }), fields: summary.fields };
  }

  private aggregated(rows: Relation, groups: readonly Output[], columns: readonly Output[]): Relation {
    const fields = [...groups, ...columns];
    const groupBy = groups.length === 0 ? '' : `.groupBy((row) => (${objectOf(groups)}))`;
    const positions = groups.length === 0 ? '' : ` GROUP BY ${groups.map((_, i) => i + 1).join(', ')}`;
    return {
      ts: `${rows.ts}${groupBy}.aggregate(${objectOf(columns)})`,
      sql: `SELECT ${listOf(fields)} FROM ${from(rows)}${positions}`,
      fields,
      serials: [],
      tables: rows.tables,
    };
  }

  private count(ts = 'count()', sql = 'count(*)'): Output {
    return { name: this.dice.name('count'), type: COUNT, isNullable: false, ts, sql };
  }

  private aggregate(rows: Relation): Output {
    const { dice } = this;
    const expressions = this.expressionsOf(rows);
    const call = dice.pick(['count', 'countDistinct', 'sum', 'sum', 'avg', 'min', 'max']);
    const isSumming = call === 'sum' || call === 'avg';
    const value = isSumming
      ? expressions.amount()
      : call === 'count'
        ? expressions.any()
        : groupableOf(expressions.scalar());
    const { type } = value;
    const of = `(row) => ${nullableOf(value)}`;
    if (call === 'count') return dice.chance(0.3) ? this.count() : this.count(`count(${of})`, `count(${value.sql})`);
    if (call === 'countDistinct' || type.isApproximate)
      return this.count(`countDistinct(${of})`, `count(DISTINCT ${value.sql})`);
    const output = { ...outputOf(dice.name(call), value), ts: `${call}(${of})`, sql: `${call}(${value.sql})` };
    // SQL has no least uuid or boolean, and a view has the least rank of a label, but not that label.
    if (!isSumming) return ['uuid', 'boolean', 'enum'].includes(type.family) ? this.count() : output;
    if (type.family === 'double') return { ...output, type: { ...DOUBLE, isApproximate: true } };
    const [whole, scale] = type.digits!;
    const ts = scale === 0 && dice.chance(0.5) ? output.ts : `${call}(${of}, { scale: ${scale} })`;
    return {
      ...output,
      ts,
      type: { ...type, sql: 'numeric', digits: [whole + 2, scale], isApproximate: call === 'avg' },
    };
  }

  /** Returns a total order. Null comes last in both directions. */
  private orderOf(rows: Relation): Forms {
    const values = [rankOf(this.expressionsOf(rows).scalar()), ...rows.serials.map((each) => fieldOf(each))];
    const parts = values.map((value) => ({ value, direction: this.dice.pick(['asc', 'desc']) }));
    return {
      ts: `[${parts.map(({ value, direction }) => `${direction}((row) => ${nullableOf(value)})`).join(', ')}]`,
      sql: `ORDER BY ${parts.map(({ value, direction }) => `${value.sql} ${direction} NULLS LAST`).join(', ')}`,
    };
  }

  private collect(rows: Relation): Output {
    const value = this.expressionsOf(rows).scalar();
    const order = this.orderOf(rows);
    return {
      name: this.dice.name('list'),
      type: arrayOf(value),
      isNullable: false,
      ts: `collect((row) => ${nullableOf(value)}, ${order.ts})`,
      sql: `array_agg(${value.sql} ${order.sql})`,
    };
  }

  private top(rows: Relation): Output {
    const limit = this.dice.between(1, 3);
    const order = this.orderOf(rows);
    return {
      name: this.dice.name('top'),
      type: arrayOf({ type: rowOf(rows.fields) }),
      isNullable: false,
      ts: `top(${limit}, ${order.ts})`,
      sql: `(array_agg(to_jsonb("row") ${order.sql}))[1:${limit}]`,
    };
  }

  private viewed(rows: Relation, isSearched: boolean): Query {
    const view = this.dice.name('view');
    const declaration = `export const ${view} = ${rows.ts}.view({ name: '${view}', version: 1 }); `;
    if (isSearched) return this.found(rows, declaration, `view(${view})`);
    return this.query(rows, declaration, `view(${view}).find({ limit: ${ROWS_MAX} })`, '');
  }

  private found(rows: Relation, declaration: string, handle: string): Query {
    const { dice } = this;
    const scalars = rows.fields.filter((field) => isScalar(field) && !field.type.isApproximate);
    const conditions = dice.some(scalars, dice.pick([0, 1, 1, 2])).map((field) => this.searchOf(field));
    const sortable = scalars.filter(({ name, type }) => type.family !== 'enum' && !name.startsWith('serial'));
    const order = [...dice.some(sortable, 1), ...rows.serials].map((field) => ({
      field,
      direction: dice.pick(['asc', 'desc']),
    }));
    const nulls = dice.pick(['first', 'last']);
    const limit = dice.pick([3, ROWS_MAX]);
    const options = [
      `where: { ${conditions.map(({ ts }) => ts).join(', ')} }`,
      `orderBy: [${order.map(({ field, direction }) => `['${field.name}', '${direction}']`).join(', ')}]`,
      `nulls: '${nulls}', limit: ${limit}`,
    ];
    const clauses = [
      ` WHERE ${conditions.map(({ sql }) => sql).join(' AND ') || 'true'}`,
      `ORDER BY ${order.map(({ field, direction }) => `${fieldOf(field).sql} ${direction} NULLS ${nulls}`).join(', ')}`,
      `LIMIT ${limit}`,
    ];
    return this.query(rows, declaration, `${handle}.find({ ${options.join(', ')} })`, clauses.join(' '));
  }

  private searchOf(field: Field): Forms {
    const { dice } = this;
    const { name, type, isNullable } = field;
    const { sql } = fieldOf(field);
    const [one, other] = [literalOf(dice, type), literalOf(dice, type)];
    const searches = [
      [one.ts, `${sql} = ${one.sql}`],
      [`[${one.ts}, ${other.ts}]`, `${sql} IN (${one.sql}, ${other.sql})`],
      [isNullable ? DIFFERENCES.notInFind(one.ts) : `{ not: ${one.ts} }`, `${sql} <> ${one.sql}`],
    ];
    if (isNullable) searches.push(['null', `${sql} IS NULL`]);
    if (type.family === 'text') searches.push([`{ startsWith: ${one.ts} }`, `starts_with(${sql}, ${one.sql})`]);
    if (type.family !== 'enum' && type.family !== 'boolean')
      searches.push(
        [`{ gt: ${one.ts} }`, `${sql} > ${one.sql}`],
        [`{ lte: ${one.ts} }`, `${sql} <= ${one.sql}`],
        [`{ gte: ${one.ts}, lt: ${other.ts} }`, `${sql} >= ${one.sql} AND ${sql} < ${other.sql}`],
      );
    const [ts, condition] = dice.pick(searches);
    return { ts: `${name}: ${ts}`, sql: condition };
  }

  private query(rows: Relation, declaration: string, read: string, clauses: string): Query {
    const { fields, tables } = rows;
    const name = this.dice.name('read');
    return {
      name,
      ts: `${declaration}export const ${name} = (client: TidelineClient) => client.${read};`,
      sql: `SELECT ${listOf(fields.map((field) => keptOf(field)))} FROM ${from(rows)}${clauses}`,
      fields,
      tables,
      isOrdered: clauses !== '',
    };
  }
}
