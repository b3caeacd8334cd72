import { Worker } from 'node:worker_threads';
import type { ArchiveEntry } from './archive.js';
import type { Inserted } from './archive-rows.js';
import { messageOf, type ArchiveAnswer, type ArchiveMessage } from './archive-message.js';
import type { ArchiveRows } from './sql-archive.js';

/** The thread makes little garbage and needs less than the process was started with. */
const YOUNG_GENERATION_MIB = 8;
const TRANSACTION_ENTRIES_MAX = 2000;

interface Waiting {
  readonly resolve: (inserted: Inserted) => void;
  readonly reject: (error: Error) => void;
}

/**
 * Writes archive entries to an SQLite file in a worker thread (archive-thread.ts), which the first write starts. If the thread dies, its
 * pending writes are rejected, and the next write starts another.
 */
export class ThreadedArchiveRows implements ArchiveRows {
  readonly entriesMax = TRANSACTION_ENTRIES_MAX;
  readonly #path: string;
  readonly #onStart: () => void;
  readonly #waiting = new Map<number, Waiting>();
  #thread: Worker | null = null;
  #lastId = 0;
  #closed = false;

  /** `onStart` is called whenever a thread starts. */
  constructor(path: string, onStart: () => void = () => undefined) {
    this.#path = path;
    this.#onStart = onStart;
  }

  /** Writes one transaction, which is synced when it resolves. Transactions are written in the order of the calls. */
  insert(entries: readonly ArchiveEntry[], archivedAt: number): Promise<Inserted> {
    if (this.#closed) return Promise.reject(new Error('the catalog is closed'));
    const id = ++this.#lastId;
    const message: ArchiveMessage = messageOf(entries, { id, archivedAt });
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject });
      const thread = (this.#thread ??= this.#start());
      // The thread keeps the process alive only while an answer is pending.
      thread.ref();
      thread.postMessage(message, [message.numbers.buffer, message.bytes.buffer]);
    });
  }

  #start(): Worker {
    this.#onStart();
    // A thread runs the compiled file, also where the tests run from the source.
    const thread = new Worker(new URL(import.meta.resolve('#catalog/archive-thread')), {
      name: 'archive',
      workerData: this.#path,
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MIB },
    });
    let why: Error | null = null;
    thread.on('message', (answer: ArchiveAnswer) => this.#answered(thread, answer));
    thread.on('error', (error) => {
      why = error instanceof Error ? error : new Error(String(error));
    });
    thread.on('exit', () => {
      if (this.#thread === thread) this.#thread = null;
      const error = why ?? new Error('the thread that writes it ended');
      for (const { reject } of this.#waiting.values()) reject(error);
      this.#waiting.clear();
    });
    return thread;
  }

  #answered(thread: Worker, answer: ArchiveAnswer): void {
    const waiting = this.#waiting.get(answer.id);
    this.#waiting.delete(answer.id);
    if (this.#waiting.size === 0) thread.unref();
    if ('written' in answer) waiting?.resolve(answer);
    else waiting?.reject(Object.assign(new Error(answer.message), { code: answer.code }));
  }

  /** Ends the thread after it has written what it was given. */
  async close(): Promise<void> {
    this.#closed = true;
    const thread = this.#thread;
    if (thread === null) return;
    await new Promise<void>((resolve) => {
      thread.once('exit', () => resolve());
      thread.ref();
      thread.postMessage(null);
    });
  }

  /** Ends an idle thread as a crash would, for tests. Within a call of SQLite's native driver, that would abort the process. */
  async kill(): Promise<void> {
    await this.#thread?.terminate();
  }
}
