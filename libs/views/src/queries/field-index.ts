import { fieldIn, formsOf, readJsonRow, type FieldLists, type RowReader } from './fields.js';
import type { IndexRule } from './indexes.js';
import type { RowItems } from './row-index.js';

/** The most items of one row in one index, and the most bytes of their forms. */
export const ROW_ITEMS_MAX = 1000;
export const ITEM_BYTES_MAX = 2048;

const BEYOND_LIMITS: RowItems = { prefixes: null, lists: 0 };

export const itemsOfRow = (fields: readonly string[], row: unknown): RowItems => {
  let prefixes = [''];
  let lists = 0;
  for (let i = 0; i < fields.length; i++) {
    const value = fieldIn(row, fields[i]);
    const forms = formsOf(value);
    if (Array.isArray(value)) lists |= 1 << i;
    if (prefixes.length * forms.length > ROW_ITEMS_MAX) return BEYOND_LIMITS;
    if (forms.length > 1) prefixes = prefixes.flatMap((prefix) => forms.map((form) => prefix + form));
    else for (let at = 0; at < prefixes.length; at++) prefixes[at] += forms[0];
  }
  return prefixes.some(({ length }) => length > ITEM_BYTES_MAX) ? BEYOND_LIMITS : { prefixes, lists };
};

/**
 * Returns the rule of the indexes of `by`. Each has every row of the partition. A topic's schema may give a row other fields than before,
 * as a generated default does. It reads a row once for all indexes, so they share one checksum.
 */
export const ruleOfFields = (by: FieldLists, read: RowReader): IndexRule => ({
  by,
  checks: read === readJsonRow ? [] : [[...by.keys()]],
  itemsOf: (key, text) => {
    const row = text === null ? undefined : read(key, text);
    // Every query reads the rows that an index does not list, and so meets the problem.
    return by.map((fields) => (read.problemIn?.(row, fields) ? BEYOND_LIMITS : itemsOfRow(fields, row)));
  },
});

/**
 * Cuts a form, or a bound among forms, that is longer than the forms of any item. Every item compares with the result as it does with the
 * whole text. A search joins such a text with each of up to 10,000 prefixes, so the length that a caller chose must not count.
 */
export const cutForItems = (text: string): string => text.slice(0, ITEM_BYTES_MAX + 1);
