import type { TidelineClient } from '#client';
import { UsageError } from '../exit-code.js';
import { shown } from './cell-types.js';
import type { DeclaredRows } from './declared-rows.js';
import type { FileRecord } from './records-in-file.js';
import { jsonValueOf } from './row-times.js';

/** The most invalid records that are reported. */
export const RECORDS_SHOWN = 10;
/** The types that are tried for a field whose type the schema does not tell. With null, an empty cell is null instead of left out. */
const GUESSES = [['string'], ['number', 'boolean', 'object', 'array'], ['boolean']].flatMap((types) => [
  types,
  [...types, 'null'],
]);

interface InvalidLine {
  readonly line: number;
  /** The outermost field that is at fault; empty if the validator names none. */
  readonly field: string;
  readonly problem: string;
}

interface CheckedFile {
  readonly client: Pick<TidelineClient, 'validate'>;
  readonly topic: string;
  read(): AsyncIterable<readonly (FileRecord | null)[]>;
}

/** Adds the refused text or number to a validator's message, since most validators name only its type. */
const withValue = (message: string, record: FileRecord, path: readonly string[]): string => {
  const value = path.reduce((parent, name) => (parent as Record<string, unknown> | null)?.[name], jsonValueOf(record));
  const text = typeof value === 'string' ? shown(value) : typeof value === 'number' ? String(value) : null;
  return text === null || message.includes(`: ${text} `) ? message : `${message}; the file has ${text}`;
};

/** It reads no further if the topic has no schemas, or beyond `lineMax`. */
const firstInvalid = async (file: CheckedFile, lineMax = Infinity): Promise<InvalidLine[]> => {
  const found: InvalidLine[] = [];
  for await (const piece of file.read()) {
    const all = piece.filter((record) => record !== null);
    const records = all.filter(({ line = 0 }) => line <= lineMax);
    const errors = await file.client.validate(file.topic, records);
    if (errors === null) break;
    for (const [index, { message, details }] of errors) {
      const { line = 0 } = records[index];
      const path = ((details['field'] as string | null) ?? '').split('.');
      const problem = `${line === 0 ? '' : `line ${line}: `}${withValue(message, records[index], path)}`;
      const [field] = path;
      if (details['parameter'] === 'key')
        return [...found, { line, field, problem: `${problem}; --key names the field or column that has it` }];
      if (found.push({ line, field, problem }) === RECORDS_SHOWN) return found;
    }
    if (records.length < all.length) break;
  }
  return found;
};

/**
 * Has the node check a file's records, and describes the first that the topic's schemas refuse. If a field of unknown type is at fault,
 * `rows` is left with the type under which the fewest lines are.
 */
export const invalidLines = async (file: CheckedFile, rows: DeclaredRows | null): Promise<string[]> => {
  /** The guesses that each field has had, the last of which holds. None is taken twice, so the search ends. */
  const taken = new Map<string, readonly string[][]>();
  const improves = async (field: string, found: readonly InvalidLine[]): Promise<boolean> => {
    if (field === '' || !rows?.mayGuess(field)) return false;
    const faultsIn = (lines: readonly InvalidLine[]): number => lines.filter((each) => each.field === field).length;
    const earlier = taken.get(field) ?? [];
    for (const types of GUESSES.filter((each) => !earlier.includes(each))) {
      rows.guess(field, types);
      const left = await firstInvalid(file, found.at(-1)!.line).catch((error: unknown) => {
        if (error instanceof UsageError) return found;
        throw error;
      });
      if (faultsIn(left) >= faultsIn(found)) continue;
      taken.set(field, [...earlier, types]);
      return true;
    }
    rows.guess(field, earlier.at(-1));
    return false;
  };
  for (;;) {
    const found = await firstInvalid(file);
    let hasImproved = false;
    for (const field of new Set(found.map((each) => each.field))) hasImproved ||= await improves(field, found);
    if (!hasImproved) return found.map(({ problem }) => problem);
  }
};
