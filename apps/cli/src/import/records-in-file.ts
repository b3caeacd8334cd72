import { isTidelineError, type RecordToAppend } from '#client';
import { ViewExportReader, bytesOfRecord, contentBytesOf, refillingRecords, restoredRecord } from '#client/internal';
import { UsageError } from '../exit-code.js';
import type { ImportSource } from './import-source.js';
import type { RecordSizes } from './record-sizes.js';
import { RecordReader, type RecordOptions } from './record-reader.js';
import { RowReader, type RowOptions } from './row-reader.js';
import { TextReader } from './text-reader.js';
import type { Row } from './json-values.js';

/** The mark of a view's export, and its place in the file (libs/wire/src/view-export-v1.ts). */
const EXPORT_MARK = { start: 5, text: 'TLEX' };

export interface FileOptions extends RecordOptions, Omit<RowOptions, 'time'> {
  /** The name of the text's encoding; by default UTF-8 or UTF-16 is detected. */
  readonly encoding?: string | undefined;
  /** Null detects the format from the beginning of the file. */
  readonly isTable: boolean | null;
  /** Notes the size of each record. */
  readonly sizes?: RecordSizes;
}

export interface FileRecord extends RecordToAppend {
  /** The line on which the record begins, from 1. The entries of a view's export have none. */
  readonly line?: number;
}

/**
 * Yields the records of a file in order, one list for each piece that is read:
 *
 *     source (bytes) → text → rows → records
 *
 * @throws UsageError that says where and why something cannot be read or appended
 */
export async function* recordsInFile(
  source: ImportSource,
  options: FileOptions,
): AsyncGenerator<readonly FileRecord[], void, undefined> {
  const text = new TextReader(options.encoding);
  const rows = new RowReader(options.isTable, options);
  const records = new RecordReader(options);
  const recordsOf = (given: readonly Row[]): FileRecord[] => given.map((row) => recordOf(records, row, options.sizes));
  let isFirst = true;
  for await (const piece of source.bytes()) {
    if (isFirst && piece.toString('latin1', EXPORT_MARK.start, EXPORT_MARK.start + 4) === EXPORT_MARK.text)
      throw new UsageError('it is the export of a view: --view VIEW imports it');
    isFirst = false;
    yield recordsOf(rows.push(text.push(piece)));
  }
  yield recordsOf(rows.push(text.end()));
  yield recordsOf(rows.end());
}

const recordOf = (records: RecordReader, row: Row, sizes?: RecordSizes): FileRecord => {
  try {
    const record = records.recordOf(row);
    const bytes = bytesOfRecord(record);
    sizes?.note(record, bytes, row.line);
    return Object.assign(record, { line: row.line });
  } catch (error) {
    if (!(error instanceof UsageError) && !isTidelineError(error)) throw error;
    throw new UsageError(`line ${row.line}: ${error.message}`);
  }
};

/** A larger collection is rebuilt by commands. */
const WHOLE_BYTES_MAX = 1024 * 1024 - 1024;

/** The keys of exported entries that do not fit in one record. */
export interface LargeEntries {
  /** The node's `--record-bytes-max`, once it is known. */
  recordBytesMax: number;
  /** Entries that no record can hold. */
  readonly leftOut: Set<string>;
  /** Collections that take several records, and how many. */
  readonly inRecords: Map<string, number>;
}

/**
 * Yields the entries of a view's export as records with their remaining time to live. Null stands for an entry that has expired, or is too
 * large for a record and not a collection. Entries that exceed one record are noted in `large`.
 * @throws UsageError for a file that is damaged or cut off, with the byte at which that was found
 */
export async function* entriesInFile(
  source: ImportSource,
  large: LargeEntries,
): AsyncGenerator<readonly (RecordToAppend | null)[], void, undefined> {
  const reader = new ViewExportReader();
  try {
    for await (const piece of source.bytes())
      yield reader.push(piece).flatMap((entry) => {
        const record = restoredRecord(entry, Date.now());
        if (record === null) return null;
        const key = entry.key.toString();
        // The choice does not depend on the node's limit, so that every reading of the file yields as many records.
        const records = contentBytesOf(record) > WHOLE_BYTES_MAX ? refillingRecords(entry, Date.now()) : null;
        if (records !== null) large.inRecords.set(key, records.length);
        else if (contentBytesOf(record) > large.recordBytesMax) {
          large.leftOut.add(key);
          return null;
        }
        return records ?? record;
      });
    reader.finish();
  } catch (error) {
    throw isTidelineError(error) ? new UsageError(error.message) : error;
  }
}
