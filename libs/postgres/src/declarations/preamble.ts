/** The definitions that a printed file has before its topics. They are part of that file, so that its owner can read and change them. */
import { NUMBER_DIGITS_MAX } from '../column-json.js';
import { TINY, capitalsOf } from '../key-forms.js';
import { camelCaseOf, literalOf, type UniqueNames } from './source-text.js';

/** The settings of the database on which some definitions depend. */
export interface DatabaseLocale {
  /** See `CatalogTable.lowered`. */
  readonly lowered: string;
  /** The decimal places of the type `money`, which `lc_monetary` decides. */
  readonly moneyScale: number;
}

/*
 * The intake sends a `numeric` as a number only if the field's JSON Schema has numbers and no texts. `z.unknown` names no type there, so it
 * takes the exceptional texts without changing that. Unlike `z.custom`, it does not keep zod from giving a JSON Schema. `find` refuses a
 * value of the wrong type by the JSON Schema of the output, so each transformation is followed by a schema or a note that names its type.
 */
const definitionsOf = ({ lowered, moneyScale }: DatabaseLocale) => ({
  pgRefusal: `
/** The error for a value that a field cannot hold. It says which schema to write instead. */
export const pgRefusal = (holder: string, remedy: string) => ({
  error: ({ input }: { input?: unknown }) =>
    input === null
      ? 'the column has null: add .nullable() to the field'
      : input === undefined
        ? 'the row lacks this field'
        : holder + ' cannot hold ' + String(input).slice(0, 60) + ': declare the field as ' + remedy,
});`,
  pgBigint: `
/** A bigint as a number. A value from 2^53 on is an error. */
export const pgBigint = z.int(pgRefusal('a number', 'pgDecimal, which is its text'));`,
  pgNumber: `
/**
 * A number. An amount that a number would change is an error. In a numeric without a scale, a fraction of more than six
 * places counts as an approximation, such as a third, and is rounded to about 15 digits.
 * NaN and the infinities arrive as texts, because JSON lacks them. For the same reason no view can store or sum them, and
 * only SQL takes NaN as the greatest number. So if your column has such values, test the field with Number.isFinite first.
 */
export const pgNumber = z.union(
  [
    z.number(),
    z
      .unknown()
      .refine((value) => value === 'NaN' || value === 'Infinity' || value === '-Infinity', { abort: true })
      .transform(Number)
      .meta({ type: 'number' }),
  ],
  pgRefusal('a number', 'pgDecimal, which is its text'),
);`,
  pgAmount: String.raw`
/** A numeric with many decimal places as a number. It arrives as a text, so that the loss of any digit is an error. */
export const pgAmount = z
  .union([z.string(), z.number()], pgRefusal('a number', 'pgDecimal, which is its text'))
  .transform((value): unknown => {
    const digitsOf = (text: string) => text.replace(/e.*|\D/g, '').replace(/^0+|0+$/g, '');
    return digitsOf(String(value)) === digitsOf(String(Number(value))) && /\d/.test(String(value)) ? Number(value) : value;
  })
  .pipe(pgNumber);`,
  pgMoney: String.raw`
/** The type money as a number. It arrives as a text in the form of the database's lc_monetary, which has ${moneyScale} decimal places. */
export const pgMoney = z
  .union([z.string(), z.number()], pgRefusal('a number', 'z.string()'))
  .transform((value): unknown => {
    if (typeof value === 'number') return value;
    const digits = value.replace(/\D/g, '');
    return digits.length > ${NUMBER_DIGITS_MAX} ? value : Number((/[-(]/.test(value) ? '-' : '') + digits + 'e-${moneyScale}');
  })
  .pipe(z.number(pgRefusal('a number', 'z.string()')));`,
  pgDate: String.raw`
/**
 * A time as a Date, which drops the microseconds. A date is its midnight in UTC, so read it with getUTCFullYear and the
 * like. A timestamp is taken as UTC, unless its topic has a timeZone. Infinity and the years outside of 1 to 9999 are
 * errors. Compare two of them with <, or by getTime(): === asks whether they are the same object.
 */
export const pgDate = z
  .unknown()
  .refine(
    (value) => value instanceof Date || (typeof value === 'string' && /^\d{4}-\d\d-\d\d(T|$)/.test(value)),
    pgRefusal('a Date', 'z.string()'),
  )
  .meta({ type: 'string' })
  .pipe(z.coerce.date());`,
  pgChar: `
/** A char(n) without the spaces that fill it, which SQL ignores too. */
export const pgChar = z.string().overwrite((text) => text.replace(/ +$/, ''));`,
  pgEnum: `
/** An enum. Its type has the present labels, but it takes any, so that a migration can add one while the views go on. */
export const pgEnum = <Label extends string>(labels: readonly Label[]) =>
  z.string().meta({ examples: [...labels] }) as unknown as z.ZodType<Label, Label>;`,
  pgRank: `
/**
 * The position of a label in its enum. SQL orders an enum by that, whereas <, min, max and orderBy go by the label's text.
 * So write max((row) => pgRank(labels, row.field)), and labels[rank] for the label.
 */
export const pgRank = <Label extends string>(labels: readonly Label[], label: Label) => {
  if (!labels.includes(label)) throw new Error('the label ' + label + ' is new: add it to the list ' + labels.join(', '));
  return labels.indexOf(label);
};`,
  pgDecimal: `
/**
 * A bigint or a numeric as its text, which keeps every digit. Keys and foreign keys have this form.
 * The text '9' is greater than '10', and '1' + '2' is '12'. So write Number(a.id) < Number(b.id), and give min, max and
 * top { numeric: true }. The compiler refuses it in the orderBy of find, so sort a view by a field that has Number(id).
 */
export const pgDecimal: z.ZodType<PgDecimal, string> = z.string();
export type PgDecimal = DecimalText & { readonly noOrderBy?: true };`,
  pgKeyText: `
/**
 * A text of a key or a foreign key. A text of another form would match the wrong rows. So find refuses one, and a row that
 * has one is an error, as after a migration has changed the column's type.
 */
export const pgKeyText = (source: RegExp, example: string) => {
  const form = new RegExp(source, 'su');
  const error = 'the text lacks the form of "' + example + '": if its column has a new type, run tideline declare again';
  return z.string().refine((text) => form.test(text), { error }).meta({ 'x-form': form.source, examples: [example] });
};`,
  pgCharText: `
/** A char(n) in a key or a foreign key, with the spaces that fill it. To join or find it by a shorter text, give pgPadded(text, n). */
export const pgCharText = (length: number) => pgKeyText(new RegExp('^.{' + length + '}$'), pgPadded('a', length));`,
  pgDayText: `
/** A date in a key or a foreign key, as the text '2026-03-01'. To compare, join or find it by a Date, give pgDayOf(date). */
export const pgDayText = pgKeyText(/-\\d\\d( BC)?$|infinity$/, '2026-03-01') as unknown as z.ZodType<PgDayText, string>;
export type PgDayText = \`\${number}-\${number}-\${number}\`;
export const pgDayOf = (date: Date) => date.toISOString().slice(0, 10) as PgDayText;`,
  pgTimeText: `
/**
 * A time in a key or a foreign key, as the text '2026-03-01T07:10:11.000000Z'. To compare, join or find it by a Date,
 * give pgTimeOf(date). The text of toISOString() has three decimal places, so it is never equal, and sorts wrongly.
 */
export const pgTimeText = pgKeyText(/\\.\\d{6}(0?Z|-\\d\\d:\\d\\d)$|^\\d{5}| BC$|infinity$/, '2026-03-01T07:10:11.000000Z').brand<'pgTimeText'>();
export const pgTimeOf = (date: Date) => date.toISOString().replace('Z', '000Z') as z.output<typeof pgTimeText>;`,
  pgNumericKey: `
/**
 * The text of a numeric that foreign keys refer to. It is read as a number where it can be, so that 7.50 has the key 7.5.
 * The field rounds a fraction of more than six places to about 15 digits, whereas the key has all digits.
 */
export const pgNumericKey = z
  .union([z.int(), z.unknown().refine((value) => typeof value === 'number' || typeof value === 'string')])
  .transform((value): PgDecimal => String(value));`,
  pgArray: `
/** Any array of PostgreSQL can have nulls and further dimensions. If yours has neither, z.array is easier to use. */
export type PgArray<Element> = (Element | null | PgArray<Element>)[];
export const pgArray = <Output, Input>(element: z.ZodType<Output, Input>) => {
  const array: z.ZodType<PgArray<Output>, PgArray<Input>> = z.array(
    z.union([element, z.null(), z.lazy(() => array)], {
      error: (issue) => issue.errors[Array.isArray(issue.input) ? 2 : 0]?.[0]?.message,
    }),
  );
  return array;
};`,
  pgLower: `
/** A key of citext has those letters in lower case that this database takes as equal. */
export const pgLower = (text: string) => text.replace(${capitalsOf(lowered)}, (capital) => capital.toLowerCase());`,
  pgPadded: `
/** A key of char(n) is filled with spaces. */
export const pgPadded = (text: string, length: number) => [...(text + ' '.repeat(length))].slice(0, length).join('');`,
  pgScaled: String.raw`
/** A key of numeric(p, s) that is declared as a text has exactly s decimal places. */
export const pgScaled = (text: string, scale: number) =>
  text.replace(/(\d+)\.?(\d*)/, (_, whole: string, places: string) =>
    scale > 0 ? whole + '.' + places.padEnd(scale, '0').slice(0, scale) : whole,
  );`,
  pgTrimmed: String.raw`
/** A key of pgNumericKey has no zeros at the end of its fraction, and a tiny one has an exponent. */
export const pgTrimmed = (text: string) =>
  text.replace(/^(-?\d+)(?:\.0*|(\.\d*?)0+)$/, '$1$2').replace(${TINY}, (tiny) => String(Number(tiny)));`,
  pgReal: `
/** A key of real has the fewest digits that give its value. */
export const pgReal = (value: number) =>
  [1, 2, 3, 4, 5, 6, 7, 8, 9]
    .map((digits) => Number(Math.fround(value).toPrecision(digits)))
    .find((short) => Object.is(Math.fround(short), Math.fround(value))) ?? value;`,
  pgMidnight: String.raw`
/** The time at which a date begins. Outside of the years 1 to 9999, a time has PostgreSQL's own form. */
export const pgMidnight = (date: string, zone: string) =>
  /^\d{4}-\d\d-\d\d$/.test(date) ? date + 'T00:00:00.000000Z' : date.replace(/^\d\S+/, '$& 00:00:00' + zone);`,
});

export type DefinedName = keyof ReturnType<typeof definitionsOf>;

const DEFINED_NAMES = Object.keys(definitionsOf({ lowered: '', moneyScale: 0 })) as DefinedName[];

/** No topic can have these as its variable. */
export const PREAMBLE_NAMES = [...DEFINED_NAMES, 'pgDayOf', 'pgTimeOf'];

/** The definitions that a definition uses, or that its error or its comment recommends. */
const NEEDS: Partial<Record<DefinedName, readonly DefinedName[]>> = {
  pgBigint: ['pgRefusal', 'pgDecimal'],
  pgNumber: ['pgRefusal', 'pgDecimal'],
  pgAmount: ['pgNumber'],
  pgMoney: ['pgRefusal'],
  pgDate: ['pgRefusal'],
  pgEnum: ['pgRank'],
  pgCharText: ['pgKeyText', 'pgPadded'],
  pgDayText: ['pgKeyText'],
  pgTimeText: ['pgKeyText'],
  pgNumericKey: ['pgDecimal'],
};

/** Collects the definitions that a file uses. They are exported, so that one that only a comment uses is no error for the compiler. */
export class Preamble {
  private readonly used = new Set<DefinedName>();
  /** The variable of each enum's labels, by the enum's name and labels. Two schemas can each have an enum of one name. */
  private readonly enums = new Map<string, { readonly variable: string; readonly labels: readonly string[] }>();

  constructor(private readonly variables: UniqueNames) {}

  use(name: DefinedName): string {
    this.used.add(name);
    for (const needed of NEEDS[name] ?? []) this.use(needed);
    return name;
  }

  uses(name: DefinedName): boolean {
    return this.used.has(name);
  }

  /** Returns the variable that lists the labels of an enum. */
  labelsOf(type: string, labels: readonly string[]): string {
    const id = JSON.stringify([type, labels]);
    if (!this.enums.has(id))
      this.enums.set(id, { variable: this.variables.take(`${camelCaseOf(type)}Labels`), labels });
    return this.enums.get(id)!.variable;
  }

  definitions(locale: DatabaseLocale): string[] {
    const definitions = definitionsOf(locale);
    const lists = [...this.enums.values()].map(
      ({ variable, labels }) => `export const ${variable} = [${labels.map(literalOf).join(', ')}] as const;`,
    );
    return [
      ...DEFINED_NAMES.filter((name) => this.used.has(name)).map((name) => definitions[name].trim()),
      ...(lists.length === 0 ? [] : [["// The labels of each enum, in SQL's order.", ...lists].join('\n')]),
    ];
  }
}
