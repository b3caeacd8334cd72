import { TidelineError, type SourceRow, type TableSnapshot } from '#kernel';
import type { CopyBoth, PostgresConnection } from './connection.js';
import { isUnreadable, selectionOf, textOfBytes } from './table-rows.js';
import type { TableShape } from './table-shapes.js';

/** The socket is paused while this much waits for the reader. */
const PAGE_BYTES = 256 * 1024;
const NULL = '\\N';
const ESCAPES: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' };

const TAB = 9;

/** Decodes each column by itself, so that one which is unreadable does not spoil the key. */
const columnsOf = (bytes: Buffer): string[] => {
  const texts: string[] = [];
  for (let start = 0; start < bytes.length;) {
    const tab = bytes.indexOf(TAB, start);
    const end = tab < 0 ? bytes.length - 1 : tab;
    texts.push(textOfBytes(bytes, start, end));
    start = end + 1;
  }
  return texts;
};

/** Returns the columns of a line of `COPY`'s text format. */
const tupleOf = (bytes: Buffer): (string | null)[] => {
  const line = textOfBytes(bytes, 0, bytes.length - 1);
  const texts = isUnreadable(line) ? columnsOf(bytes) : line.split('\t');
  if (!isUnreadable(line) && !line.includes('\\')) return texts;
  return texts.map((text) =>
    text === NULL ? null : text.replace(/\\(.)/gs, (_, char: string) => ESCAPES[char] ?? char),
  );
};

/** The rows of a table in the snapshot of a connection's open transaction. Unlike a cursor's pages, `COPY` can be paused by bytes. */
export class CopiedTable implements TableSnapshot {
  private page: SourceRow[] = [];
  private pageBytes = 0;
  private end: 'complete' | Error | null = null;
  private wake: () => void = () => undefined;
  private readonly copy: CopyBoth;

  constructor(
    private readonly connection: PostgresConnection,
    shape: TableShape,
    readonly position: number,
  ) {
    const { sql, rows } = selectionOf(shape);
    this.copy = connection.copyBoth(`COPY (${sql}) TO STDOUT`, (line) => {
      const tuple = tupleOf(line);
      this.page.push({ key: rows.keyOf(tuple) ?? '', value: rows.flawOf(tuple) ?? rows.valueOf(tuple) });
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

  async next(): Promise<readonly SourceRow[]> {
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
