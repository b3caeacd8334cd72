import { SqliteDatabase } from '#sqlite';
import type { QueryOptions } from '#views';

export type Row = Record<string, unknown>;
type Sql = [text: string, ...parameters: unknown[]];

/** The letters outside ASCII that the tests use. The oracle folds case by this table, and not as the product does. */
const LOWER: Record<string, string> = { İ: 'i', É: 'é', Ë: 'ë', ß: 'ss', Σ: 'σ', ς: 'σ' };
const folded = (text: string) => text.replace(/[A-ZİÉËßΣς]/g, (letter) => LOWER[letter] ?? letter.toLowerCase());

const typeOf = (value: unknown) =>
  value === null ? null : ['boolean', 'number', 'string', 'object'].indexOf(typeof value) + 1;
const TEXT = 3;
/** The type of the one cell that stands for the elements of an empty list. */
const NO_ELEMENT = 9;
/** Texts are blobs, so that SQLite compares their bytes, also behind a NUL. */
const storedOf = (value: unknown, ignoresCase: boolean) => {
  if (typeof value === 'string') return Buffer.from(ignoresCase ? folded(value) : value);
  return typeof value === 'object' ? null : Number(value);
};

const joined = (parts: readonly Sql[], by: 'AND' | 'OR'): Sql =>
  parts.length === 0
    ? [by === 'AND' ? '1' : '0']
    : [`(${parts.map(([text]) => text).join(` ${by} `)})`, ...parts.flatMap(([, ...parameters]) => parameters)];

const isObject = (given: unknown): given is Row => typeof given === 'object' && given !== null && !Array.isArray(given);
const SIGNS: Record<string, string> = { equals: 'IS', gt: '>', gte: '>=', lt: '<', lte: '<=' };

const conditionSql = (field: string, condition: unknown, inherited = false): Sql => {
  const { mode, not, all = [], ...tests } = isObject(condition) ? condition : ({ oneOf: [condition].flat() } as Row);
  const ignoresCase = inherited || mode === 'insensitive';
  const column = ignoresCase ? 'folded' : 'value';
  const testSql = ([name, operand]: [string, unknown]): Sql => {
    const stored = storedOf(operand, ignoresCase);
    if (name === 'oneOf')
      return joined(
        (operand as unknown[]).map((value) => testSql(['equals', value])),
        'OR',
      );
    if (name === 'isEmpty')
      return [operand ? `type IS ${NO_ELEMENT}` : `coalesce(type, ${NO_ELEMENT}) != ${NO_ELEMENT}`];
    if (name === 'endsWith') return [`(type IS ${TEXT} AND hex(${column}) GLOB '*' || hex(?))`, stored];
    if (name in SIGNS) return [`(type IS ? AND ${column} ${SIGNS[name]} ?)`, typeOf(operand), stored];
    return [`(type IS ${TEXT} AND instr(${column}, ?) ${name === 'contains' ? '>= 1' : '= 1'})`, stored];
  };
  const hasElement = (given: [string, unknown][]): Sql => {
    const [text, ...parameters] = joined(given.map(testSql), 'AND');
    return [`key IN (SELECT key FROM cells WHERE field = ? AND isElement AND ${text})`, field, ...parameters];
  };
  const parts = (all as unknown[]).map((value) => hasElement([['equals', value]]));
  if (Object.keys(tests).length > 0) parts.push(hasElement(Object.entries(tests)));
  if (not !== undefined) {
    const [text, ...parameters] = conditionSql(field, not, ignoresCase);
    parts.push([`NOT ${text}`, ...parameters]);
  }
  return joined(parts, 'AND');
};

const whereSql = (where: Row): Sql =>
  joined(
    Object.entries(where).map(([field, given]) =>
      field === 'or' && Array.isArray(given) && given.some(isObject)
        ? joined(given.map(whereSql), 'OR')
        : conditionSql(field, given),
    ),
    'AND',
  );

/** Rows in SQLite, which answers the queries of `find` in SQL. A row has a cell for each field's whole value, and one for each element of a list. */
export class SqliteOracle {
  private readonly database = new SqliteDatabase(':memory:');
  private readonly insert;
  private readonly remove;

  constructor(private readonly fields: readonly string[]) {
    this.database.exec(`CREATE TABLE cells (key, field, isWhole, isElement, type, value, folded);
      CREATE INDEX by_key ON cells (key, field)`);
    this.insert = this.database.prepare('INSERT INTO cells VALUES (?, ?, ?, ?, ?, ?, ?)');
    this.remove = this.database.prepare('DELETE FROM cells WHERE key = ?');
  }

  /** Null deletes the row. */
  set(key: string, row: Row | null): void {
    const bytes = Buffer.from(key);
    this.remove.run(bytes);
    for (const field of row === null ? [] : ['$key', ...this.fields]) {
      const whole =
        field.split('.').reduce<unknown>((part, name) => (part as Row)?.[name], { ...row, $key: key }) ?? null;
      const add = (value: unknown, isWhole: number, isElement: number) =>
        this.insert.run(bytes, field, isWhole, isElement, typeOf(value), storedOf(value, false), storedOf(value, true));
      add(whole, 1, Array.isArray(whole) ? 0 : 1);
      if (Array.isArray(whole)) for (const element of whole) add(element, 0, 1);
      if (Array.isArray(whole) && whole.length === 0) this.insert.run(bytes, field, 0, 1, NO_ELEMENT, null, null);
    }
  }

  /** Returns the keys of all matches, in their order. */
  keysOf({ where = {}, prefix = '', orderBy = '$key', order = 'asc', nulls, from, to }: QueryOptions): string[] {
    const given = [orderBy].flat().map((each) => (typeof each === 'string' ? [each, order] : each));
    const sortKeys = [...given, ['$key', given[0]?.[1] ?? order]];
    const cell = (column: string, field: string) =>
      `(SELECT ${column} FROM cells WHERE key = row.key AND field = '${field}' AND isWhole)`;
    const [[first]] = sortKeys;
    const bound = (value: unknown, sign: string): Sql[] =>
      value === undefined
        ? []
        : [
            [
              `${cell('type', first)} IS ? AND ${cell('value', first)} ${sign} ?`,
              typeOf(value),
              storedOf(value, false),
            ],
          ];
    const [matches, ...parameters] = joined(
      [whereSql(where), conditionSql('$key', { startsWith: prefix }), ...bound(from, '>='), ...bound(to, '<')],
      'AND',
    );
    const sorting = sortKeys.map(
      ([field, direction]) =>
        `${cell('type', field)} ${direction} ${nulls ? `NULLS ${nulls}` : ''}, ${cell('value', field)} ${direction}`,
    );
    return this.database
      .prepare(`SELECT key FROM (SELECT DISTINCT key FROM cells) row WHERE ${matches} ORDER BY ${sorting.join()}`)
      .all(...parameters)
      .map(({ key }) => String(key));
  }

  close(): void {
    this.database.close();
  }
}
