/** Recognises rows that would silently give wrong records: data in place of a header, a total, and an object around the real rows. */

const NUMBER = /^[-+(]?\p{Sc}?\s?\d[\d.,' \u00a0\u202f]*(?:e[-+]?\d+)?\s?[%)\p{Sc}]?$/iu;
/** Forms of text that are rare in a column's name. A year is a form of its own, since years often name columns of numbers. */
const FORMS: readonly RegExp[] = [
  /^(?:19|20)\d\d$/,
  /^\d{1,4}([-./])\d{1,2}\1\d{1,4}|^\d{1,2}:\d\d/,
  NUMBER,
  /^\S+@\S+\.\S+$/,
  /^https?:\/\//i,
  /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i,
  /^(?:true|false)$/i,
];

const formOf = (cell: string): number => FORMS.findIndex((form) => form.test(cell));
const withoutDigits = (cell: string): string => cell.replace(/\d/g, '0');

/** Returns a cell of the first row that resembles the cells below it, such as 7 above 8 or order-1 above order-2; null if there is none. */
export const dataCellOf = (first: readonly string[], below: readonly (readonly string[])[]): string | null => {
  const others = below.filter((cells) => cells.some((cell, i) => cell !== first[i]));
  for (const [i, given] of first.entries()) {
    const cell = given.trim();
    const form = formOf(cell);
    const column = others.map((cells) => cells[i]?.trim() ?? '');
    const resembles = (other: string): boolean =>
      (form >= 0 && formOf(other) === form) || (/\d/.test(cell) && withoutDigits(other) === withoutDigits(cell));
    if (column.length === 0 ? form >= 0 : column.some(resembles)) return cell;
  }
  return null;
};

const TOTAL = /^(?:(?:grand |sub)?totals?|sum|summe|gesamt|totale|totaal):?$/i;

/** Tells whether a row is a word such as "Total", followed by nothing but numbers. */
export const isTotal = (cells: readonly string[]): boolean => {
  const [label, ...figures] = cells.map((cell) => cell.trim()).filter((cell) => cell !== '');
  return TOTAL.test(label) && figures.every((cell) => NUMBER.test(cell));
};

export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Returns the name of the array of objects that a value such as `{"data": […], "count": 2}` wraps; null if it has an id or no such array. */
export const wrappedMemberOf = (value: unknown): string | null => {
  if (!isObject(value) || Object.keys(value).some((name) => /^_?id$/i.test(name))) return null;
  const isRows = (member: unknown): boolean => Array.isArray(member) && member.length > 0 && member.every(isObject);
  return Object.keys(value).find((name) => isRows(value[name])) ?? null;
};
