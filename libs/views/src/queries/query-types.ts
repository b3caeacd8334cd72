import type { FieldValue } from './fields.js';

type Leaf = FieldValue | Date | undefined;
type Wanted<Value> = Value extends undefined ? null : Value;

interface Field<Path, Value, IsList> {
  readonly path: Path;
  readonly value: Value;
  readonly isList: IsList;
}

type FieldsAt<Path extends string, Value, Depth extends readonly 0[]> = unknown extends Value
  ? Field<Path | `${Path}.${string}`, FieldValue | Date, false>
  : Value extends Leaf
    ? Field<Path, Wanted<Value>, false>
    : Value extends readonly (infer Element)[]
      ? Field<Path, Wanted<Extract<Element, Leaf>>, true>
      : Depth extends readonly [0, ...infer Rest extends 0[]]
        ? MembersOf<`${Path}.`, Value, Rest>
        : never;

type MembersOf<Start extends string, Row, Depth extends readonly 0[]> = Row extends Leaf | readonly unknown[]
  ? never
  : { [Name in keyof Row & string]-?: FieldsAt<`${Start}${Name}`, Row[Name], Depth> }[keyof Row & string];

/** The fields of a row, up to three levels deep. A row of an unknown type has any field. */
type FieldsOf<Row> = unknown extends Row
  ? Field<string, FieldValue | Date, false>
  : [Row] extends [never]
    ? Field<string, FieldValue | Date, false>
    : MembersOf<'', Row, [0, 0]>;

type PathOf<Fields> = Fields extends Field<infer Path extends string, unknown, boolean> ? Path : never;
type ValueAt<Fields, Name> =
  Fields extends Field<infer Path, infer Value, boolean> ? (Name extends Path ? Value : never) : never;
/** The operand of `isEmpty`. Only a list takes one, or a field of an unknown type. */
type EmptinessAt<Fields, Name> =
  Fields extends Field<infer Path, infer Value, infer IsList>
    ? Name extends Path
      ? IsList extends true
        ? boolean
        : FieldValue | Date extends Value
          ? boolean
          : never
      : never
    : never;
type AnyOf<Value> = Value | readonly Value[];

/** The name of a field that holds a text, a number, a boolean, a date or a list. Dots lead into nested objects. */
export type FieldOf<Row> = PathOf<FieldsOf<Row>>;

/** The name of a field that holds one value, and no list. */
export type SingleFieldOf<Row> = Exclude<FieldOf<Row>, PathOf<Extract<FieldsOf<Row>, { isList: true }>>>;

/** `tideline declare` gives the texts of numbers the member `noOrderBy`. A plain `DecimalText` passes, since released programs order by it. */
type UnorderedPathOf<Fields> =
  Fields extends Field<infer Path extends string, infer Value, boolean>
    ? 'noOrderBy' extends keyof Value
      ? Path
      : never
    : never;

/** The name of a field by which rows can be ordered. That is any but a list, or a number that `tideline declare` has left as a text. */
export type OrderFieldOf<Row> = Exclude<SingleFieldOf<Row>, UnorderedPathOf<FieldsOf<Row>>> | '$key';

type KeyPathOf<Fields> =
  Fields extends Field<infer Path extends string, infer Value, false>
    ? [Extract<Exclude<Value, null>, string | number>] extends [never]
      ? never
      : Path
    : never;

/** The name of a field that can hold a key, as a text or a number. */
export type KeyFieldOf<Row> = KeyPathOf<FieldsOf<Row>>;

/**
 * The indexes of a topic or view, each as a list of fields. An index serves a query that gives values for its first fields, and bounds or sorts by
 * the next: `['author', 'createdAt']`. A field that holds a list gives an item for each element. Conditions on later fields are checked on the
 * items, up to 200,000 of them, and conditions on other fields on the rows, up to 10,000. A query with more than about eight conditions may
 * check fewer items and bytes, in proportion.
 *
 * There are up to 16 indexes of 8 fields. An item holds its fields' values and its key. A node builds new indexes at a deploy or at its start,
 * so `by` can change without a new version. A starting node is ready only when it has built them, and until then passes the queries that need
 * them on to another host.
 */
export type By<Row> = readonly (readonly FieldOf<Row>[])[];

/** The option `by` of a view. It stands apart, so that options of an unknown row still pass for those of any row. */
export interface Indexed<Row = unknown> {
  /** The indexes that serve `find`. */
  readonly by?: By<Row>;
}

/** The types that `gt` and `lt` compare. A `DecimalText` is left out, since `'9'` would be greater than `'10'`. */
type Comparable<Value> = Value extends string
  ? 'decimalText' extends keyof Value
    ? never
    : Value
  : Value extends number
    ? number
    : Extract<Value, Date>;
type TextIn<Value> = [Extract<Value, string>] extends [never] ? never : string;

/**
 * The operators on one field. All that you give must hold, as in `{ gte: 1, lt: 5 }`. If the field holds a list, one element must pass the
 * comparisons and the text operators together. A comparison matches only values of its own type, and so never null. A client with
 * `operators: 'marked'` takes them only from its function `op`.
 */
export interface Operators<Value, Emptiness extends boolean = never> {
  /**
   * The field has this one value. Null, a list and an object are refused, so write `op({ equals: body.token })` for a value from a request: as
   * a bare `body.token`, `null` or `{ "not": "" }` would match other users' rows.
   */
  readonly equals?: Exclude<Value, null>;
  /**
   * The field does not match this value, list or operators. Unlike in SQL, null and a missing field match `{ not: 'ann' }`; exclude them with
   * `{ not: ['ann', null] }`. A field that holds a list matches if no element does.
   */
  readonly not?: AnyOf<Value> | Omit<Operators<Value, Emptiness>, 'not'>;
  /** The field is greater. Texts compare by their UTF-8 bytes. */
  readonly gt?: Comparable<Value>;
  /** The field is greater or equal. */
  readonly gte?: Comparable<Value>;
  /** The field is less. */
  readonly lt?: Comparable<Value>;
  /** The field is less or equal. */
  readonly lte?: Comparable<Value>;
  /** The text begins with this one. No character has a special meaning. */
  readonly startsWith?: TextIn<Value>;
  /** The text contains this one. No character has a special meaning. */
  readonly contains?: TextIn<Value>;
  /** The text ends with this one. No character has a special meaning. */
  readonly endsWith?: TextIn<Value>;
  /** The list has each of these values. An empty list of values matches every entry. */
  readonly all?: readonly Value[];
  /**
   * With true, the field is a list without elements. With false, it has an element other than null, which may be an object. Null and a missing
   * field match neither, so `{ not: { isEmpty: false } }` finds them together with the empty lists. For an empty text, give the value `''`.
   */
  readonly isEmpty?: Emptiness;
  /** With `insensitive`, `equals`, `not`, `startsWith`, `contains`, `endsWith` and `all` ignore case, in all scripts. Accents still count. */
  readonly mode?: [TextIn<Value>] extends [never] ? never : 'default' | 'insensitive';
}

type Condition<Value, Emptiness extends boolean = never> = AnyOf<Value> | Operators<Value, Emptiness>;

/**
 * The conditions on a row's fields, which must all hold. A condition is a value, a list that stands for any of its values, or `Operators`. An
 * empty list matches nothing. A field that holds a list matches by any element. Null also matches a missing field, and undefined is refused:
 * write an optional condition as `...(tag !== undefined && { tags: tag })`.
 *
 * `$key` is the entry's key. `or` lists alternatives, of which one must hold; with values instead of objects, it is a field of that name.
 * A query has up to 32 different fields, 100 conditions, 16 of them with `contains` or `endsWith`, 10,000 values and 4 levels of `or`.
 * Its texts with `mode: 'insensitive'` have up to 2,000,000 characters together.
 *
 * A field that is declared as a date is compared as a moment, even if its stored text is a plain date or has six decimal places.
 */
export type Where<Row> = {
  [Name in FieldOf<Row>]?:
    | Condition<ValueAt<FieldsOf<Row>, Name>, EmptinessAt<FieldsOf<Row>, Name>>
    | ('or' extends Name ? readonly Where<Row>[] : never);
} & {
  $key?: Condition<string>;
  or?: 'or' extends FieldOf<Row> ? unknown : readonly Where<Row>[];
};

/** A field of `orderBy`, alone or with its own direction. */
export type SortBy<Row> = OrderFieldOf<Row> | readonly [field: OrderFieldOf<Row>, direction: 'asc' | 'desc'];

type Bound<Row, Order> = Order extends '$key' ? string : Exclude<ValueAt<FieldsOf<Row>, Order>, boolean | null>;

export interface QueryOptions<Row = unknown, Order = OrderFieldOf<Row>> {
  /** The conditions, which must all hold. */
  where?: Where<Row> | undefined;
  /**
   * Selects the keys that begin with this text. A reader with rights to some keys gives this or `$key`. Undefined selects all keys, so write
   * a tenant's prefix as `where: { $key: op({ startsWith }) }`, which does the same but refuses undefined.
   */
  prefix?: string | undefined;
  /**
   * A field, or up to 8 as in `[['priority', 'desc'], 'due']`. Default: the key. Null sorts below booleans, then come numbers and texts. Texts
   * sort by their UTF-8 bytes. Entries with equal values sort by their keys, in the direction of the first field.
   */
  orderBy?: Order | readonly SortBy<Row>[] | undefined;
  /** The direction of the fields of `orderBy` that name none. Default `asc`. */
  order?: 'asc' | 'desc' | undefined;
  /** Puts null and missing fields before or behind all values, in either direction. By default they come first in `asc`, and last in `desc`. */
  nulls?: 'first' | 'last' | undefined;
  /** The least value of the first field of `orderBy`, inclusive. */
  from?: Bound<Row, NoInfer<Order>> | undefined;
  /** The greatest value of that field, exclusive. */
  to?: Bound<Row, NoInfer<Order>> | undefined;
  /** The most entries, 0 … 10,000. Default 100. */
  limit?: number | undefined;
  /** The number of entries to skip, at most 100,000. */
  offset?: number | undefined;
  /** The cursor of the previous page, which had the same order. An entry that moves between two pages may be missed, or come twice. */
  cursor?: string | null | undefined;
  /** With false the matches are not counted, so that a query without a fitting index can end at its limit. Default true. */
  total?: boolean | undefined;
}
