/** The definitions that a printed file has before its topics. They are part of that file, so that its owner can read and change them. */
import { TINY, capitalsOf } from '../key-forms.js';

/*
 * The intake sends a `numeric` as a number only if the field's JSON Schema has numbers and no texts. `z.custom` has no JSON Schema, so it
 * takes the exceptional texts without changing that.
 */
const definitionsOf = (lowered: string) => ({
  pgNumber: `
/**
 * A number. NaN and the infinities arrive as texts, because JSON lacks them. For the same reason no view can store or sum
 * them, so if your column has such values, test the field with Number.isFinite first.
 */
export const pgNumber = z.union([
  z.number(),
  z.custom<number | string>((value) => /^(NaN|-?Infinity)$/.test(String(value))).transform(Number),
]);`,
  pgDecimal: `
/** A bigint or a numeric as its text. The type reminds you to order it with { numeric: true }, since '9' sorts after '10'. */
export const pgDecimal: z.ZodType<DecimalText, string> = z.string();`,
  pgNumericKey: `
/**
 * The text of a numeric that foreign keys refer to. It is read as a number where it can be, so that 7.50 has the key 7.5.
 * The field rounds a fraction of more than six places to about 15 digits, whereas the key has all digits.
 */
export const pgNumericKey = z
  .union([z.int(), z.custom<number | string>((value) => typeof value === 'number' || typeof value === 'string')])
  .transform(String);`,
  pgArray: `
/** Any array of PostgreSQL can have nulls and further dimensions. If yours has neither, z.array is easier to use. */
export type PgArray<Element> = (Element | null | PgArray<Element>)[];
export const pgArray = <Output, Input>(element: z.ZodType<Output, Input>) => {
  const array: z.ZodType<PgArray<Output>, PgArray<Input>> = z.array(z.union([element, z.null(), z.lazy(() => array)]));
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

type DefinedName = keyof ReturnType<typeof definitionsOf>;

export const DEFINED_NAMES = Object.keys(definitionsOf('')) as DefinedName[];

/** Collects the definitions that a file uses. They are exported, so that one that only a comment uses is no error for the compiler. */
export class Preamble {
  private readonly used = new Set<DefinedName>();

  use(name: DefinedName): string {
    this.used.add(name);
    return name;
  }

  uses(name: DefinedName): boolean {
    return this.used.has(name);
  }

  /** See `CatalogTable.lowered` for the argument. */
  definitions(lowered: string): string[] {
    const definitions = definitionsOf(lowered);
    return DEFINED_NAMES.filter((name) => this.used.has(name)).map((name) => definitions[name].trim());
  }
}
