/** Marks the text of a number that a double cannot hold, or that JavaScript would print differently. */
const EXACT_NUMBER = '\u{f8ff}';

/** Matches numbers that may not survive parsing. Most texts have none, and are parsed four times as fast. */
const SUSPECT = /\d{16}|\d\.\d*0\b|\.0{6}|\d[eE]|-0\b/;

/** Text that merely begins with the mark, which is a logo in some fonts, stays text. */
const MARKED = new RegExp(`^${EXACT_NUMBER}-?\\d[\\d.eE+-]*$`);
const MARKED_IN_JSON = new RegExp(`(?<!\\\\)"${EXACT_NUMBER}(-?\\d[\\d.eE+-]*)"(?!:)`, 'g');

/** Parses JSON. A number that would lose digits becomes its text behind EXACT_NUMBER, and `exactText` writes it as it was. */
export const exactJson = (text: string): unknown =>
  JSON.parse(
    SUSPECT.test(text)
      ? text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) =>
          token.startsWith('"') || String(Number(token)) === token ? token : JSON.stringify(EXACT_NUMBER + token),
        )
      : text,
  );

/** Serializes a result of `exactJson`, with every digit of its numbers. */
export const exactText = (value: unknown, indent = 0): string =>
  JSON.stringify(value, null, indent).replace(MARKED_IN_JSON, '$1');

/** Returns a scalar from `exactJson` as it was written. */
export const scalarText = (value: string | number | boolean): string =>
  typeof value === 'string' && MARKED.test(value) ? value.slice(1) : String(value);
