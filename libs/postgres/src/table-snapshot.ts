import { TidelineError, type TableSnapshot } from '#kernel';
import { quotedName, quotedTable, type CopyBoth, type PostgresConnection } from './connection.js';
import { TableRows } from './table-rows.js';
import type { TableShape } from './table-shapes.js';

/** The socket is paused while this much waits for the reader. */
const PAGE_BYTES = 256 * 1024;
const NULL = '\\N';
const ESCAPES: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' };

type Row = Awaited<ReturnType<TableSnapshot['next']>>[number];

/** Returns the columns of a line of `COPY`'s text format. */
const tupleOf = (line: string): (string | null)[] => {
  const texts = line.split('\t');
  if (!line.includes('\\')) return texts;
  return texts.map((text) =>
    text === NULL ? null : text.replace(/\\(.)/gs, (_, char: string) => ESCAPES[char] ?? char),
  );
};

/** The rows of a table in the snapshot of a connection's open transaction. Unlike a cursor's pages, `COPY` can be paused by bytes. */
export class CopiedTable implements TableSnapshot {
  private page: Row[] = [];
  private pageBytes = 0;
  private end: 'complete' | Error | null = null;
  private wake: () => void = () => undefined;
  private readonly copy: CopyBoth;

  constructor(
    private readonly connection: PostgresConnection,
    { topic, fields, keys }: TableShape,
    readonly position: number,
  ) {
    const columns = [...new Set([...fields.map(({ column }) => column.name), ...keys.map(({ name }) => name)])];
    const rows = new TableRows(fields, {
      fields: fields.map(({ column }) => columns.indexOf(column.name)),
      keys: keys.map(({ name }) => columns.indexOf(name)),
    });
    const sql = `COPY (select ${columns.map(quotedName).join(', ')} from ${quotedTable(topic.origin)}) TO STDOUT`;
    this.copy = connection.copyBoth(sql, (line) => {
      const tuple = tupleOf(line.toString('utf8', 0, line.length - 1));
      this.page.push({ key: rows.keyOf(tuple)!, value: rows.valueOf(tuple) });
      if ((this.pageBytes += line.length) < PAGE_BYTES) return;
      this.copy.pause();
      this.wake();
    });
    const ended = (end: 'complete' | Error): void => {
      this.end ??= end;
      this.wake();
    };
    this.copy.completed.then(() => ended('complete'), ended);
  }

  async next(): Promise<readonly Row[]> {
    while (this.end === null && this.pageBytes < PAGE_BYTES)
      await new Promise<void>((resolve) => (this.wake = resolve));
    if (this.end instanceof Error) throw this.end;
    const { page } = this;
    [this.page, this.pageBytes] = [[], 0];
    this.copy.resume();
    return page;
  }

  close(): void {
    this.connection.close(new TidelineError('not-ready', 'the copy has ended'));
  }
}
