import type { RecordResult, Transacted } from '#api';
import type { ApplyResult } from '#maps';
import { cursorOf } from '#view-reads';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ArchivePage } from '#views';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import type { HistoryPage } from '../service/history/entry-history.js';
import { recordToJson, resultToJson, type JsonCheck } from '#wire';
import type { EntrySearchPage } from '../service/reads/entry-search.js';
import type { EntryRead, ScanRead } from '../service/reads/read-path.js';
import {
  removedEntryToJson,
  entryToJson,
  keyToJson,
  parkedEventToJson,
  type ListedDeadLetter,
  versionToJson,
} from '../service/records/record-json.js';
import type { RecordPage } from '../service/records/record-reader.js';
import { formatPosition } from '../service/streams/stream-position.js';
import type { SearchPage } from '../service/history/topic-search.js';
import type { WatchChange } from '../service/streams/watch-stream.js';
import type { TransactionAnswer } from '../service/writes/transaction.js';
import type { AppendAnswer, EntryWrite } from '../service/writes/write-path.js';
import type { TransactionOutcome } from '../transactions/transaction-request.js';

/** A write with acks `none` may be answered before its offsets are known. */
export const isUnacknowledged = ({ partitions }: AppendAnswer): boolean => partitions[0].lastOffset === 0;

/** The answer of REST and Nest TCP to an append. */
export const appendedOf = (answer: AppendAnswer): object => {
  const { results } = answer;
  const [first, ...others] = answer.partitions.map(({ partition, firstOffset, lastOffset }) => ({
    partition,
    firstOffset,
    lastOffset,
  }));
  if (isUnacknowledged(answer)) return { partition: first.partition };
  return {
    ...first,
    ...(others.length > 0 && { partitions: [first, ...others] }),
    ...(results && { results: results.map(resultOf) }),
  };
};

const resultOf = ({ ok, code, message, value }: ApplyResult): RecordResult =>
  ok ? { ok, result: value === null ? null : (JSON.parse(resultToJson(value)) as unknown) } : { ok, code, message };

export const transactionToJson = ({ partition, firstOffset, lastOffset, results }: TransactionAnswer): object => ({
  partition,
  firstOffset,
  lastOffset,
  results: results.map(resultOf),
});

export const outcomeToJson = ({ isSkipped, writes }: TransactionOutcome): Transacted => ({
  skipped: isSkipped,
  results: writes.map(({ topic, partition, offset, result }) => ({
    topic,
    partition,
    offset,
    ...(result === null ? { ok: true } : resultOf(result)),
  })),
});

export const writtenToJson = ({ partition, offset }: EntryWrite): string =>
  offset === 0 ? `{"partition":${partition}}` : `{"partition":${partition},"offset":${offset}}`;

export const commandToJson = ({ partition, offset, result }: EntryWrite): string =>
  `{"result":${result?.value ? resultToJson(result.value) : 'null'},"partition":${partition},"offset":${offset}}`;

/** Characters built in one turn of the event loop. They take about 10 ms if all values are JSON that must be validated. */
const CHARS_PER_TURN = 64 * 1024;

/** Builds a JSON array, and yields to the event loop while building a long one. */
const arrayToJson = async <T>(items: readonly T[], toJson: (item: T) => string): Promise<string> => {
  let text = '[';
  let pauseAt = CHARS_PER_TURN;
  for (const item of items) {
    if (text.length >= pauseAt) {
      pauseAt = text.length + CHARS_PER_TURN;
      await nextTurn();
    }
    text += text === '[' ? toJson(item) : `,${toJson(item)}`;
  }
  return `${text}]`;
};

export const pageToJson = async (page: RecordPage, partition: number, isJson: JsonCheck): Promise<string> => {
  const records = await arrayToJson(page.records, (record) => recordToJson(record, partition, isJson));
  return (
    `{"partition":${partition},"records":${records},"nextOffset":${page.nextOffset},` +
    `"commitOffset":${page.commitOffset},"logStartOffset":${page.logStartOffset}}`
  );
};

/** Formats how much of the log a search or history has scanned. */
const progressToJson = ({ searched, total }: { readonly searched: number; readonly total: number }): string =>
  `"searched":${searched},"total":${total}`;

export const searchToJson = async (page: SearchPage, isJson: JsonCheck): Promise<string> => {
  const records = await arrayToJson(page.records, ({ record, partition }) => recordToJson(record, partition, isJson));
  const cursor = page.cursor === null ? 'null' : `"${formatPosition(page.cursor)}"`;
  return `{"records":${records},"cursor":${cursor},${progressToJson(page)}}`;
};

export const historyToJson = async (page: HistoryPage, isJson: JsonCheck): Promise<string> => {
  const versions = await arrayToJson(page.versions, (version) => versionToJson(version, isJson));
  const { partition, before, logStartOffset } = page;
  const cursor = before === null ? 'null' : `"${before}"`;
  return `{"partition":${partition},"versions":${versions},"cursor":${cursor},"logStartOffset":${logStartOffset},${progressToJson(page)}}`;
};

export const scanToJson = async (page: ScanRead, values: boolean, isJson: JsonCheck): Promise<string> => {
  const entries = await arrayToJson(page.entries, (entry) => entryToJson(entry, isJson, values));
  const last = page.entries.at(-1);
  return `{"entries":${entries},"cursor":${page.more && last ? `"${cursorOf(last).toString('base64url')}"` : 'null'}}`;
};

export const matchesToJson = async (
  { entries, total }: ScanRead,
  cursor: string | null,
  isJson: JsonCheck,
): Promise<string> =>
  `{"entries":${await arrayToJson(entries, (entry) => entryToJson(entry, isJson))},${JSON.stringify({ total, cursor }).slice(1)}`;

export const foundEntriesToJson = async (
  { entries, after, searched }: EntrySearchPage,
  values: boolean,
  isJson: JsonCheck,
): Promise<string> => {
  const list = await arrayToJson(entries, (entry) =>
    entry.problem === undefined
      ? entryToJson(entry, isJson, values)
      : `${entryToJson(entry, isJson, false).slice(0, -1)},"problem":${JSON.stringify(entry.problem)}}`,
  );
  return `{"entries":${list},"cursor":${JSON.stringify(after?.toString('base64url') ?? null)},"searched":${searched}}`;
};

/** Formats the live entry, or else the removed one. Returns null if there is neither. */
export const readToJson = ({ entry, removed = null }: EntryRead, isJson: JsonCheck): string | null => {
  if (entry !== null) return entryToJson(entry, isJson);
  return removed && removedEntryToJson(removed, isJson);
};

export const archiveToJson = async ({ entries, cursor }: ArchivePage, isJson: JsonCheck): Promise<string> =>
  `{"entries":${await arrayToJson(entries, (entry) => removedEntryToJson(entry, isJson))},"cursor":${JSON.stringify(cursor)}}`;

export const deadLettersToJson = async (
  events: readonly ListedDeadLetter[],
  cursor: string | null,
  services: Pick<ProtocolServices, 'jsonCheckOf'>,
): Promise<string> =>
  `{"events":${await arrayToJson(events, (event) => parkedEventToJson(event, services.jsonCheckOf(event.source?.topic ?? '')))},"cursor":${JSON.stringify(cursor)}}`;

export const changeToJson = (change: WatchChange, isJson: JsonCheck): string =>
  change.type === 'put' ? entryToJson(change.entry, isJson) : `{${keyToJson(change.key)},"offset":${change.offset}}`;
