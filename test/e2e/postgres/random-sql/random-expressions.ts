/** Random expressions over the fields of one row, each as TypeScript and as SQL. */
import { BOOLEAN, DOUBLE, INTEGER, TEXT, TIMESTAMPTZ, decimal, isPadded, quoted } from './column-types.js';
import type { Family, Field, Typed, ValueType } from './column-types.js';
import type { Dice } from './dice.js';
import { DIFFERENCES } from './differences.js';

export interface Forms {
  readonly ts: string;
  readonly sql: string;
}

export interface Expression extends Forms, Typed {
  /** The value is null unless all these conditions hold, and only then may `ts` be evaluated. */
  readonly guards: readonly string[];
  /** Whether binary arithmetic may have left noise in a decimal. */
  readonly isNoisy?: boolean;
}

export const DAY_MS = 86_400_000;
const OPERATORS = { '===': '=', '!==': '<>', '<': '<', '<=': '<=', '>': '>', '>=': '>=' };
type Operator = keyof typeof OPERATORS;

export const isScalar = ({ type }: Typed): boolean => !['json', 'array', 'row'].includes(type.family);

export const fitsNumber = ({ digits = [0, 0] }: ValueType): boolean => digits[0] + digits[1] <= DIFFERENCES.digitsMax;

const decimalOf = (whole: number, scale: number, like: ValueType = INTEGER): ValueType => ({
  sql: 'numeric',
  family: 'decimal',
  values: like.values,
  digits: [whole, scale],
});

const guarded = (guards: readonly string[], ts: string): string => [...new Set(guards), ts].join(' && ');

/** Reads a field as it is. `row` is the name of the row in both languages. */
export const fieldOf = ({ name, type, isNullable, isKey = false }: Field, row = 'row'): Expression => {
  const ts = `${row}.${name}`;
  let sql = `"${row}".${name}`;
  // SQL itself has few operators for money.
  if (type.sql === 'money') sql += '::numeric';
  if (type.family === 'json') sql = DIFFERENCES.sqlOfJson(sql);
  if (type.family === 'moment' && type.sql !== 'date' && !isKey) sql = DIFFERENCES.sqlOfDate(sql);
  return { ts, sql, type, isKey, guards: isNullable || type.family === 'json' ? [DIFFERENCES.notNull(ts)] : [] };
};

/** Returns the TypeScript that gives the value, or null. */
export const nullableOf = ({ ts, guards }: Expression): string =>
  guards.every((guard) => guard === DIFFERENCES.notNull(ts))
    ? ts
    : `(${[...new Set(guards)].join(' && ')} ? ${ts} : null)`;

export const exactOf = (value: Expression): Expression =>
  value.isNoisy ? { ...value, ts: DIFFERENCES.exactDecimal(value.ts, value.type.digits![1]), isNoisy: false } : value;

export const convertedOf = (value: Expression): Expression => {
  if (!value.isKey) return value;
  const sql = value.type.family === 'moment' ? DIFFERENCES.sqlOfDate(value.sql) : value.sql;
  return { ...value, ts: DIFFERENCES.valueOfKey(value.ts, value.type), sql, isKey: false };
};

export const rankOf = (value: Expression): Expression =>
  value.type.family === 'enum' ? { ...value, ts: DIFFERENCES.rankOfLabel(value.ts) } : value;

/** Returns the two sides of a comparison, of which SQL may ignore the padding. */
const pairOf = (one: Expression, other: Expression): Expression[] => {
  const hasPadded = isPadded(one.type) || isPadded(other.type);
  return [one, other].map((side) =>
    hasPadded && side.type.sql.startsWith('varchar') ? { ...side, ts: DIFFERENCES.besidePadded(side.ts) } : side,
  );
};

/** Returns a value to group by. A key of `numeric` without a scale has the zeros that it was written with. */
export const groupableOf = (value: Expression): Expression =>
  value.type.sql === 'numeric' ? convertedOf(value) : value;

/** Returns the two sides of a join. A key needs no conversion if equal values have equal texts on both sides. */
export const joinedPairOf = (one: Expression, other: Expression): Expression[] => {
  const areWhole = [one, other].every(({ type }) => type.digits?.[1] === 0);
  const areAlike = areWhole || (one.type.sql === other.type.sql && one.isKey === other.isKey);
  const [own, its] = [one, other].map(areAlike ? groupableOf : convertedOf);
  return pairOf(own, its);
};

export const literalOf = (dice: Dice, type: ValueType): Expression => {
  const text = dice.pick(type.values);
  const literal = { type, guards: [], sql: `${quoted(text)}::${type.sql}` };
  switch (type.family) {
    case 'decimal':
      return {
        type: decimal('numeric', [text]),
        guards: [],
        ts: text.startsWith('-') ? `(${text})` : text,
        sql: `(${text})`,
      };
    case 'double':
    case 'real':
    case 'boolean':
      return { ...literal, ts: text.startsWith('-') ? `(${text})` : text };
    case 'moment': {
      const iso = new Date(text).toISOString();
      return { ...literal, ts: `new Date('${iso}')`, sql: `timestamptz '${iso}'` };
    }
    case 'uuid':
      return { ...literal, ts: `'${text.toLowerCase()}'` };
    default:
      return { ...literal, ts: JSON.stringify(isPadded(type) ? text.replace(/ +$/, '') : text) };
  }
};

export const comparisonOf = (left: Expression, operator: Operator, right: Expression): Forms => {
  const isEquality = operator.length === 3;
  const sides = pairOf(exactOf(convertedOf(left)), exactOf(convertedOf(right)));
  const [one, other] = sides.map((side) => {
    if (!isEquality) return rankOf(side).ts;
    return side.type.family === 'moment' ? DIFFERENCES.comparableDate(side.ts) : side.ts;
  });
  const needsNoGuard = operator === '===' && right.guards.length === 0 && nullableOf(left) === one;
  return {
    ts: guarded(needsNoGuard ? [] : [...left.guards, ...right.guards], `${one} ${operator} ${other}`),
    sql: `${sides[0].sql} ${OPERATORS[operator]} ${sides[1].sql}`,
  };
};

export class RandomExpressions {
  constructor(
    private readonly dice: Dice,
    private readonly fields: readonly Field[],
  ) {}

  /** Returns any field as it is, or a computed value. */
  any(): Expression {
    return this.dice.chance(0.4) ? fieldOf(this.dice.pick(this.fields)) : exactOf(this.computed(2));
  }

  /** Returns a value that can be compared, and that is mostly a field as it is. */
  scalar(): Expression {
    const field = this.dice.pick(this.fields.filter(isScalar));
    return field !== undefined && this.dice.chance(0.7) ? fieldOf(field) : exactOf(this.computed(1));
  }

  /** Returns a decimal or a double, for a sum. */
  amount(): Expression {
    return this.of(this.has('double', 'real') && this.dice.chance(0.3) ? DOUBLE : INTEGER, this.dice.between(0, 2));
  }

  condition(depth = 1): Forms {
    const { dice } = this;
    if (depth > 0 && dice.chance(0.3)) {
      const [one, other] = [this.condition(depth - 1), this.condition(depth - 1)];
      const [ts, sql] = dice.pick([
        ['&&', 'AND'],
        ['||', 'OR'],
        ['||', 'OR'],
      ]);
      return { ts: `(${one.ts} ${ts} ${other.ts})`, sql: `(${one.sql} ${sql} ${other.sql})` };
    }
    const field = fieldOf(dice.pick(this.fields));
    const { type, guards, ts, sql } = field;
    if (guards.length > 0 && (type.family === 'json' || dice.chance(0.15)))
      return dice.pick([
        { ts: `${ts} === null`, sql: `${sql} IS NULL` },
        { ts: `${ts} !== null`, sql: `${sql} IS NOT NULL` },
      ]);
    if (type.family === 'boolean')
      return dice.pick([
        { ts, sql },
        { ts: guarded(guards, `!${ts}`), sql: `NOT ${sql}` },
      ]);
    if (type.family === 'array' && type.element!.type.family !== 'moment' && isScalar(type.element!)) {
      const wanted = literalOf(dice, type.element!.type);
      return { ts: guarded(guards, `${ts}.includes(${wanted.ts})`), sql: `${wanted.sql} = ANY (${sql})` };
    }
    const like = isScalar(field) && fitsNumber(type) ? type : INTEGER;
    const left = like === type && dice.chance(0.6) ? field : this.of(like, depth);
    const other = this.of(like, 0);
    const right = other.ts === left.ts || dice.chance(0.5) ? literalOf(dice, left.type) : other;
    return comparisonOf(left, dice.pick(Object.keys(OPERATORS) as Operator[]), right);
  }

  private has(...families: Family[]): boolean {
    return this.fields.some(({ type }) => families.includes(type.family));
  }

  private computed(depth: number): Expression {
    const field = this.dice.pick(this.fields);
    return this.of(isScalar(field) && fitsNumber(field.type) ? field.type : INTEGER, depth);
  }

  /** Returns a value of the family of `like`. */
  private of(like: ValueType, depth: number): Expression {
    const { dice } = this;
    if (depth === 0) return this.leaf(like);
    const value = this.of(like, depth - 1);
    if (value.type.isApproximate) return value;
    const other = dice.chance(0.3) ? literalOf(dice, value.type) : this.of(like, depth - 1);
    if (other.type.isApproximate) return value;
    if (dice.chance(0.35)) return this.choice(value, other);
    switch (like.family) {
      case 'decimal':
        return dice.chance(0.35) ? this.rounded(value, other) : this.arithmetic(value, other);
      case 'double': {
        const operator = dice.pick(['+', '-', '*']);
        return this.combined(
          value,
          other,
          DOUBLE,
          `(${value.ts} ${operator} ${other.ts})`,
          `(${value.sql} ${operator} ${other.sql})`,
        );
      }
      case 'text':
        return this.combined(value, other, TEXT, `(${value.ts} + ${other.ts})`, `(${value.sql} || ${other.sql})`);
      case 'moment': {
        const days = dice.pick([1, 30]);
        const ts = `new Date(${value.ts}.getTime() + ${days} * DAY)`;
        return { ...value, type: TIMESTAMPTZ, ts, sql: `(${value.sql} + interval '${days} days')` };
      }
      case 'boolean': {
        const { ts, sql } = this.condition(0);
        return { type: BOOLEAN, guards: [], ts: `(${ts} ? true : false)`, sql: `((${sql}) IS TRUE)` };
      }
      default:
        return value;
    }
  }

  /** Returns a field of that family, or what a field of another family gives for it. */
  private leaf(like: ValueType): Expression {
    const leaves = this.fields.flatMap((field): Expression[] => {
      const value = convertedOf(fieldOf(field));
      const { ts, sql, type } = value;
      if (type.family === like.family) return fitsNumber(type) ? [value] : [];
      if (like.family === 'double' && type.family === 'real')
        return [{ ...value, type: DOUBLE, ts: DIFFERENCES.realAsDouble(ts), sql: `${sql}::float8` }];
      if (like.family !== 'decimal' || this.dice.chance(0.7)) return [];
      const count = { ...value, type: decimalOf(4, 0) };
      if (type.family === 'array') return [{ ...count, ts: `${ts}.length`, sql: `cardinality(${sql})` }];
      if (type.family === 'text') return [{ ...count, ts: `${ts}.length`, sql: `length(${sql})` }];
      if (type.family === 'moment')
        return [{ ...count, ts: `${ts}.getUTCFullYear()`, sql: `extract(year FROM ${sql})` }];
      if (type.family !== 'json') return [];
      const member = `((${ts} as { n?: number } | null)?.n ?? 0)`;
      return [{ ...count, guards: [], ts: member, sql: `coalesce((${sql} ->> 'n')::int, 0)` }];
    });
    return this.dice.pick(leaves) ?? literalOf(this.dice, like);
  }

  private combined(one: Expression, other: Expression, type: ValueType, ts: string, sql: string): Expression {
    return { type, ts, sql, guards: [...one.guards, ...other.guards] };
  }

  private arithmetic(one: Expression, other: Expression): Expression {
    const operator = this.dice.pick(['+', '-', '*']);
    const [whole, scale] = one.type.digits!;
    const [otherWhole, otherScale] = other.type.digits!;
    const type =
      operator === '*'
        ? decimalOf(whole + otherWhole, scale + otherScale, one.type)
        : decimalOf(Math.max(whole, otherWhole) + 1, Math.max(scale, otherScale), one.type);
    if (!fitsNumber(type)) return one;
    // The cast keeps SQL's small integers from overflowing.
    const sql = `(${one.sql}::numeric ${operator} ${other.sql})`;
    return {
      ...this.combined(one, other, type, `(${one.ts} ${operator} ${other.ts})`, sql),
      isNoisy: type.digits![1] > 0,
    };
  }

  private rounded(one: Expression, other: Expression): Expression {
    const { dice } = this;
    const value = dice.chance(0.5) ? this.arithmetic(one, other) : one;
    const [whole, scale] = value.type.digits!;
    const divisor = dice.pick([1, 1, 2, 3, 8]);
    if (scale === 0 && divisor > 1 && dice.chance(0.5))
      return dice.pick([
        { ...value, ts: DIFFERENCES.integerQuotient(value.ts, divisor), sql: `div(${value.sql}, ${divisor})` },
        { ...value, ts: `(${value.ts} % ${divisor})`, sql: `(${value.sql} % ${divisor})` },
      ]);
    const places = dice.pick([2, 2, 2, 1, 0, -1]);
    const type = decimalOf(whole + 1, Math.max(places, 0), value.type);
    if (!fitsNumber(type)) return value;
    const divided = divisor === 1 ? '' : ` / ${divisor}`;
    const sql = `round(${value.sql}::numeric${divided}, ${places})`;
    return { type, guards: value.guards, ts: `round(${value.ts}${divided}, ${places})`, sql };
  }

  /** Returns a `coalesce` or a `CASE`. */
  private choice(one: Expression, other: Expression): Expression {
    let { type } = one;
    if (type.family === 'decimal') {
      const most = (part: number): number => Math.max(one.type.digits![part], other.type.digits![part]);
      type = decimalOf(most(0), most(1), type);
      if (!fitsNumber(type)) return one;
    }
    if (type.family === 'text') type = TEXT;
    if (type.family === 'moment') type = TIMESTAMPTZ;
    // SQL would give the result the type of either branch, and so perhaps the padding.
    const [first, second] = [one, other].map(({ sql }) => (type === TEXT ? `${sql}::text` : sql));
    const chosen = { type, isNoisy: one.isNoisy === true || other.isNoisy === true };
    if (one.guards.length > 0 && other.guards.length === 0)
      return { ...chosen, guards: [], ts: `(${nullableOf(one)} ?? ${other.ts})`, sql: `coalesce(${first}, ${second})` };
    const { ts, sql } = this.condition(0);
    if (one.guards.length > 0 || other.guards.length > 0)
      return { ...chosen, guards: [ts, ...one.guards], ts: one.ts, sql: `(CASE WHEN ${sql} THEN ${first} END)` };
    const both = `(CASE WHEN ${sql} THEN ${first} ELSE ${second} END)`;
    return { ...chosen, guards: [], ts: `(${ts} ? ${one.ts} : ${other.ts})`, sql: both };
  }
}
