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
      ? [Extract<Element, Leaf>] extends [never]
        ? never
        : Field<Path, Wanted<Extract<Element, Leaf>>, true>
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
type AnyOf<Value> = Value | readonly Value[];

/** The name of a field that holds a text, a number, a boolean, a date or a list of those. Dots lead into nested objects. */
export type FieldOf<Row> = PathOf<FieldsOf<Row>>;

/** The name of a field by which rows can be ordered, which is any but a list. */
export type OrderFieldOf<Row> = Exclude<FieldOf<Row>, PathOf<Extract<FieldsOf<Row>, { isList: true }>>> | '$key';

type KeyPathOf<Fields> =
  Fields extends Field<infer Path extends string, infer Value, false>
    ? [Extract<Exclude<Value, null>, string | number>] extends [never]
      ? never
      : Path
    : never;

/** The name of a field that can hold a key, as a text or a number. */
export type KeyFieldOf<Row> = KeyPathOf<FieldsOf<Row>>;

/**
 * The indexes of a topic or view, each as a list of fields. An index serves a query that gives values for its first fields, and is ordered by
 * the next: `['author', 'createdAt']`. A field that holds a list gives an item for each element. Conditions on later fields are checked on the
 * items, up to 200,000 of them, and conditions on other fields on the rows, up to 10,000.
 *
 * There are up to 16 indexes of 8 fields. An item holds its fields' values and its key. Each node builds the indexes when it
 * starts, so `by` can change without a new version.
 */
export type By<Row> = readonly (readonly FieldOf<Row>[])[];

/** The option `by` of a view. It stands apart, so that options of an unknown row still pass for those of any row. */
export interface Indexed<Row = unknown> {
  /** The indexes that serve `find`. */
  readonly by?: By<Row>;
}

/**
 * The values that fields must have. A list stands for any of its values, so an empty one matches nothing. A field that holds a list matches
 * by any element. Null also matches a missing field, and undefined is refused: write an optional condition as `...(tag !== undefined && { tags: tag })`.
 * `$key` selects by keys.
 */
export type Where<Row> = { readonly [Name in FieldOf<Row>]?: AnyOf<ValueAt<FieldsOf<Row>, Name>> } & {
  readonly $key?: AnyOf<string>;
};

type Bound<Row, Order> = Order extends '$key' ? string : Exclude<ValueAt<FieldsOf<Row>, Order>, boolean | null>;

export interface QueryOptions<Row = unknown, Order = OrderFieldOf<Row>> {
  /** The conditions, which must all hold. They have at most 10,000 values. */
  readonly where?: Where<Row> | undefined;
  /** Selects the keys that begin with this text. A reader with rights to some keys gives this or `$key`. */
  readonly prefix?: string | undefined;
  /** Default: the key. Null comes first, then booleans, numbers and texts. Texts sort by their UTF-8 bytes, and equal values by their keys. */
  readonly orderBy?: Order | undefined;
  /** Default `asc`. */
  readonly order?: 'asc' | 'desc' | undefined;
  /** The least value of `orderBy`, inclusive. */
  readonly from?: Bound<Row, NoInfer<Order>> | undefined;
  /** The greatest value of `orderBy`, exclusive. */
  readonly to?: Bound<Row, NoInfer<Order>> | undefined;
  /** The most entries, 0 … 10,000. Default 100. */
  readonly limit?: number | undefined;
  /** The number of entries to skip, at most 100,000. */
  readonly offset?: number | undefined;
  /** The cursor of the previous page, which had the same order. An entry that moves between two pages may be missed, or come twice. */
  readonly cursor?: string | null | undefined;
  /** With false the matches are not counted, so that a query without a fitting index can end at its limit. Default true. */
  readonly total?: boolean | undefined;
}
