import { elementTexts, memberTexts, objectText } from './json-texts.js';
import type { Row } from './json-values.js';
import { memberPath } from './member-path.js';
import { isObject } from './odd-rows.js';

/*
 * A whole data frame, as pandas' `to_json` writes it:
 *
 *     by columns   {"id": {"0": "a", "1": "b"}, "n": {"0": 1, "1": 2}}
 *     by index     {"0": {"id": "a", "n": 1}, "1": {"id": "b", "n": 2}}
 *     split        {"columns": ["id", "n"], "index": [0, 1], "data": [["a", 1], ["b", 2]]}
 *
 * Its rows are put together from texts, so that numbers keep their digits.
 */

const isSplit = (value: unknown): value is { readonly columns: readonly unknown[] } => {
  if (!isObject(value) || !/^columns,(?:index,)?data$/.test(String(Object.keys(value)))) return false;
  const { columns, data } = value;
  const isRow = (row: unknown): boolean => Array.isArray(row) && row.length === (columns as unknown[]).length;
  return Array.isArray(columns) && Array.isArray(data) && data.every(isRow);
};

/** Returns the names that all members of an object have; none if they differ, or are those of Extended JSON. */
const innerNamesOf = (value: unknown): readonly string[] => {
  const members = isObject(value) ? Object.values(value) : [];
  if (members.length === 0 || !members.every(isObject)) return [];
  const names = Object.keys(members[0]);
  const joined = String(names);
  return !joined.startsWith('$') && members.every((member) => String(Object.keys(member)) === joined) ? names : [];
};

const isNumbered = (names: readonly string[]): boolean => names.every((name, i) => name === String(i));

/** Many ordinary objects have the shape of a frame, so only one with pandas' default index (0, 1, …) counts. */
export const looksLikeFrame = (value: unknown): boolean => {
  const inner = innerNamesOf(value);
  return isSplit(value) || (inner.length > 0 && (isNumbered(inner) || isNumbered(Object.keys(value as object))));
};

const rowTexts = ({ json, value }: Row, key: string): string[] => {
  if (isSplit(value)) {
    const rows = elementTexts(memberTexts(json).get('data')!).map(elementTexts);
    return rows.map((cells) => objectText(value.columns.map((name, i) => [name, cells[i]])));
  }
  const labels = innerNamesOf(value);
  const path = memberPath(value, key);
  // A longer path leads to the key of one record.
  if (labels.length === 0 || (path !== null && path.length > 1)) return [];
  const members = [...memberTexts(json)];
  if (path === null) return members.map(([, row]) => row);
  const columns = members.map(([name, cells]) => ({ name, cells: memberTexts(cells) }));
  return [...columns[0].cells.keys()].map((label) =>
    objectText(columns.map(({ name, cells }) => [name, cells.get(label)!])),
  );
};

/** Returns the rows of a frame in which `key` names a column, without their index. Any other value gives null. */
export const rowsOfFrame = (frame: Row, key: string): Row[] | null => {
  const rows = rowTexts(frame, key).map((json) => ({ line: frame.line, json, value: JSON.parse(json) as unknown }));
  return rows.length > 0 && memberPath(rows[0].value, key) !== null ? rows : null;
};
