/**
 * The thread that writes the archive to SQLite, on its own connection. SQLite is synchronous, and a transaction with scattered keys or a
 * checkpoint would block the event loop for tens of milliseconds.
 *
 * The thread writes all waiting ArchiveMessages in one transaction, and posts an ArchiveAnswer for each, in order. The message `null`
 * closes the file and ends the thread.
 */
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { SqliteDatabase } from '#sqlite';
import { entriesOf, type ArchiveAnswer, type ArchiveMessage } from './archive-message.js';
import { parametersOf, sqliteInsert, type SqliteInsert } from './archive-rows.js';
import { prepareSqlite, SQLITE_ARCHIVE_PRAGMA, SQLITE_BUSY_TIMEOUT_MS } from './sqlite-settings.js';

/** A transaction ends at about this size, which bounds SQLite's WAL and the time that other writers wait. */
const TRANSACTION_BYTES_MAX = 16 * 1024 * 1024;

const path = workerData as string;
const port = parentPort!;
let database: SqliteDatabase | null = null;
let insert: SqliteInsert | null = null;

/** Opens the database on first use, and again after a failure, so that the error reaches the caller in an answer. */
const opened = (): SqliteInsert => {
  if (insert !== null) return insert;
  database ??= new SqliteDatabase(path, { timeout: SQLITE_BUSY_TIMEOUT_MS, fileMustExist: true });
  prepareSqlite(database);
  database.pragma(SQLITE_ARCHIVE_PRAGMA);
  return (insert = sqliteInsert(database));
};

const rowsOf = (message: ArchiveMessage) => entriesOf(message).map((entry) => parametersOf(entry, message.archivedAt));

const answersTo = (messages: readonly ArchiveMessage[]): ArchiveAnswer[] => {
  try {
    const inserted = opened()(messages.map(rowsOf));
    return messages.map(({ id }, place) => ({ id, ...inserted[place] }));
  } catch (error) {
    // Each message is retried by itself, so that one message's error does not fail the others.
    if (messages.length > 1) return messages.flatMap((message) => answersTo([message]));
    const { code, message: why } = error as { readonly code?: string; readonly message?: string };
    return [{ id: messages[0].id, ...(typeof code === 'string' && { code }), message: why ?? String(error) }];
  }
};

port.on('message', (first: ArchiveMessage | null) => {
  const messages: ArchiveMessage[] = [];
  let message: ArchiveMessage | null | undefined = first;
  for (let bytes = 0; message; message = bytes < TRANSACTION_BYTES_MAX ? received() : undefined) {
    messages.push(message);
    bytes += message.bytes.length;
  }
  if (messages.length > 0) for (const answer of answersTo(messages)) port.postMessage(answer);
  if (message === undefined) return;
  database?.close();
  port.close();
});

const received = (): ArchiveMessage | null | undefined =>
  receiveMessageOnPort(port)?.message as ArchiveMessage | null | undefined;
