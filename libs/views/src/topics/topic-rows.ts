import { isTidelineError } from '#kernel';
import { ITEM_BYTES_MAX, ROW_ITEMS_MAX, itemsOfRow } from '../queries/field-index.js';
import { readJsonRow, fieldIn, type RowReader } from '../queries/fields.js';
import { incomparableIn } from './constraints.js';
import { followsPostgres } from './followed-topics.js';
import { withinSchemas } from './schema-boundary.js';
import { checkedValue, invalidValue, type RecordName } from './topic-values.js';
import { indexesOfTopic, type DeclaredTopic } from './topic.js';
import { withComputedFieldsOf } from './unique.js';
import { hasMembers } from './value-members.js';

/** After this many rows for which the schema had to be stopped, it is not called again. Each of them holds up the node. */
const STOPPED_ROWS_MAX = 10;

/** All partitions share a declaration's reader, and so the rows that were stopped. */
const readers = new WeakMap<DeclaredTopic, RowReader>();

/** Returns why a query cannot compare these fields, although the row fits its schema, or null. */
const nonFiniteIn = (row: unknown, fields: readonly string[]): string | null => {
  for (const field of fields) {
    const value = fieldIn(row, field);
    if (typeof value === 'number' && !Number.isFinite(value))
      return `its field ${field} is ${value}, which a query would take for null. Let the schema turn that into null or a finite number`;
  }
  return null;
};

/**
 * Returns the reader by which queries see a topic's values. A value that does not fit the schema is seen as it is stored, so no index loses it.
 * Its fields may then have other forms than a query expects. So in a followed table with `onError: 'halt'`, such a row fails the query.
 */
export const rowReaderOf = (declared: DeclaredTopic | undefined): RowReader => {
  if (declared?.kind !== 'values') return readJsonRow;
  const known = readers.get(declared);
  if (known !== undefined) return known;
  const stopped = new Set<string>();
  const withComputedFields = withComputedFieldsOf(declared);
  const halts = declared.onError === 'halt' && declared.postgres?.table !== undefined;
  const misfits = new WeakMap<object, string>();
  const read: RowReader = (key, text) => {
    const parsed = parse(key, text);
    const row = withComputedFields(key, parsed);
    const misfit = halts ? misfits.get(parsed as object) : undefined;
    if (misfit !== undefined) misfits.set(row as object, misfit);
    return row;
  };
  if (halts) read.problemIn = (row, fields) => misfits.get(row as object) ?? nonFiniteIn(row, fields);
  const parse = (key: Buffer, text: string): unknown => {
    const stored = readJsonRow(key, text);
    if (stored === undefined || read.failure !== undefined || (stopped.size > 0 && stopped.has(text))) return stored;
    try {
      return withinSchemas(declared, { key }, () => checkedValue(declared, { key, type: null }, stored));
    } catch (error) {
      if (!isTidelineError(error, 'invalid-value')) throw error;
      if (error.details['isStopped'] === true) read.hasStopped = stopped.add(text).size > 0;
      if (stopped.size >= STOPPED_ROWS_MAX)
        read.failure = `its schema had to be stopped for ${STOPPED_ROWS_MAX} entries: deploy a correction`;
      // A check that has failed may have left its argument changed.
      const row = readJsonRow(key, text);
      if (halts && hasMembers(row)) misfits.set(row, `${error.message}. Mend the schema, unless the row is wrong`);
      return row;
    }
  };
  readers.set(declared, read);
  return read;
};

/** Refuses a value that every query of an index would have to parse, or that a constraint cannot compare. @throws TidelineError `invalid-value` */
export const checkIndexable = (declared: DeclaredTopic, record: RecordName, row: unknown): void => {
  const field =
    declared.kind === 'values' &&
    (declared.unique ?? declared.belongsTo) &&
    !followsPostgres(declared) &&
    incomparableIn(declared, row);
  if (field)
    throw invalidValue(declared, record, {
      field,
      problem: 'a constraint compares single values, and a key is a text or a number',
    });
  for (const fields of indexesOfTopic(declared)) {
    if (itemsOfRow(fields, row).prefixes !== null) continue;
    const problem = `an index takes at most ${ITEM_BYTES_MAX} bytes of a value's fields, and ${ROW_ITEMS_MAX} elements of its lists`;
    throw invalidValue(declared, record, { field: fields.join(', '), problem });
  }
};
