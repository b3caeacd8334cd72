import { MapView } from '#maps';
import { BatchSource } from '../../../maps/src/testing/index.js';
import { IndexedTable } from '../projection/indexed-table.js';
import { readJsonRow, type FieldLists, type RowReader } from '../queries/fields.js';
import type { QueryOptions } from '../queries/query-types.js';
import { cursorAfter, findRequestOf } from '../queries/query.js';

export type Row = Record<string, unknown>;

/** One partition with its indexes, which counts the rows that it parses. */
export class Partition {
  readonly source = new BatchSource();
  readonly map = new MapView();
  readonly table = new IndexedTable(this.map);
  /** The rows that queries and indexes have parsed. */
  parsed = 0;

  constructor(by: FieldLists = [], read: RowReader = readJsonRow) {
    this.declare(by, read);
  }

  declare(by: FieldLists, read: RowReader = readJsonRow): void {
    this.table.declare(by, (key, text) => (this.parsed++, read(key, text)));
  }

  put(rows: Iterable<readonly [key: string, row: unknown, ttlMs?: number]>): void {
    const records = Array.from(rows, ([key, row, ttlMs]) => ({
      key: Buffer.from(key),
      value: row === null ? null : Buffer.from(JSON.stringify(row)),
      ...(ttlMs !== undefined && { ttlMs }),
    }));
    for (let at = 0; at < records.length; at += 1000)
      this.map.applyBatches(this.source.records(records.slice(at, at + 1000)));
  }

  pass(ms: number): void {
    this.source.logTime += ms;
    this.map.applyBatches(this.source.timeRecord());
  }

  build(steps = Infinity): void {
    for (let left = steps; left > 0 && this.table.fields?.buildStep() === true; left--);
  }

  find(options: QueryOptions) {
    return find(this.table, options);
  }
}

export const find = (table: IndexedTable, options: QueryOptions) => {
  const request = findRequestOf(options);
  const bounds = { ...request, view: 'v', bytesMax: Infinity, values: true, time: table.logTime };
  const search = table.search({ ...request, kind: 'find', partitions: 1 }, bounds);
  if (search.needsKeyOrder) table.map.prepareScan(Infinity);
  const { entries, more, total } = search.page();
  const cursor = more ? cursorAfter(entries.at(-1)!.place!, request.query) : null;
  return { keys: entries.map(({ key }) => String(key)), total, cursor, missingIndex: search.missingIndex };
};
