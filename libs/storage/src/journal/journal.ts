import { AssertionFailure, type Scheduler } from '#kernel';
import type { DiskCallback, DiskFile, FileSystem } from '../disk/file-system.js';
import { createPath } from '../disk/folders.js';
import { PreallocatingWriter } from '../disk/preallocating-writer.js';
import { BUSY_CODES } from '../disk/windows-file-system.js';
import { JOURNAL_FOLDER, encodeWrite, journalFileName, type Chunk, type JournalPoint } from './format.js';

export interface JournalLimits {
  /** A file is replaced when it has this size. If the file before it is still in use, it grows to twice this size, and then takes no more. */
  readonly fileBytes: number;
  /** A file is also replaced at this age, so that deleted records leave the disk, and quiet logs stop depending on the journal. */
  readonly fileMs: number;
  readonly preallocateFirstBytes: number;
  /** A larger append goes straight to its segment, since writing it twice would cost more than its own sync. */
  readonly chunkBytesMax: number;
  /** A log writes its backlog to its segment when the backlog has this size. */
  readonly backlogBytes: number;
  /** A log that has made so many of the node's appends in a row has nobody to share a sync with, and writes straight to its segment. */
  readonly soloAppendsMax: number;
}

/** Two files have at most 32 MiB of frames. That also bounds the backlogs, so the reserve of a full disk has room for them. */
const JOURNAL_LIMITS: JournalLimits = {
  fileBytes: 8 * 1024 * 1024,
  fileMs: 10_000,
  preallocateFirstBytes: 256 * 1024,
  chunkBytesMax: 32 * 1024,
  backlogBytes: 128 * 1024,
  soloAppendsMax: 8,
};

/** The pause between two attempts to delete a file that another program holds, as a virus scanner may on Windows. */
const DELETE_AGAIN_MS = 500;

export interface JournalOptions {
  readonly fs: FileSystem;
  /** The data directory, in which the journals of earlier processes have been replayed. */
  readonly directory: string;
  readonly scheduler: Scheduler;
  /** The id of this process's run. */
  readonly run: number;
  /** While this returns false, all logs write straight to their segments. */
  readonly isAllowed: () => boolean;
  /** Called once when a write has failed. The process must end; its next start replays the journal. */
  readonly onFailure: (error: Error) => void;
  readonly limits?: Partial<JournalLimits> | undefined;
}

/** A log that depends on the journal. */
export interface JournalMember {
  /** Calls back when the log durably needs no write before `point`. With null, it must need no write at all. */
  settle(point: JournalPoint | null, done: DiskCallback): void;
}

interface Append extends Chunk {
  readonly done: DiskCallback;
}

interface JournalFile {
  readonly file: DiskFile;
  readonly writer: PreallocatingWriter;
  readonly cancelTimer: () => void;
  length: number;
  /** A file that is `due` is replaced as soon as that is possible. One that is `ending` takes no more appends, and has no successor. */
  stage: 'open' | 'due' | 'ending';
}

/**
 * Makes the small appends of many logs durable with one synced write. Without it, a node that gets one record for each of 16 topics writes
 * and syncs 16 files.
 *
 *     1. A busy log joins: its state file says from which write on it depends on the journal     log/journal-membership.ts
 *     2. It gives its frames to the journal, and keeps them in its backlog                        segment/backlog.ts
 *     3. One write takes the chunks of all logs. Those that come meanwhile go with the next       format.ts
 *     4. When a file is full or old, the next one begins. Each member then settles: it writes its backlog to its segment, and saves that it
 *        no longer needs the old file. When all members have settled, the old file is deleted
 *     5. After a crash, the next start copies the chunks into the segments                        directory/journal-replay.ts
 *
 * An append never waits for room in the journal: whatever the journal does not take, the log writes straight to its segment. A node that is
 * idle, or was stopped in order, has no journal files.
 */
export class Journal {
  readonly limits: JournalLimits;
  /** The synced writes so far, and the appends in them. */
  readonly counters = { writes: 0, appends: 0 };
  private readonly members = new Set<JournalMember>();
  private current: JournalFile | null = null;
  /** True from the end of a file until it has been deleted. */
  private isRetiring = false;
  private isWriting = false;
  private nextNumber = 1;
  private gathered: Append[] = [];
  private gatheredBytes = 0;
  private lastToAppend: JournalMember | null = null;
  private appendsInARow = 0;
  private failure: Error | null = null;
  private onClosed: (() => void) | null = null;

  constructor(private readonly options: JournalOptions) {
    this.limits = { ...JOURNAL_LIMITS, ...options.limits };
  }

  /** Counts an append of a log, which need not be a member, and returns whether the journal would take it. */
  wants(log: JournalMember, length: number): boolean {
    const { current, limits } = this;
    if (length > limits.chunkBytesMax || this.failure !== null || !this.options.isAllowed()) return false;
    this.appendsInARow = log === this.lastToAppend ? this.appendsInARow + 1 : 1;
    this.lastToAppend = log;
    if (this.appendsInARow > limits.soloAppendsMax) return false;
    if (current === null) return !this.isRetiring;
    return current.stage !== 'ending' && current.length + this.gatheredBytes + length <= 2 * limits.fileBytes;
  }

  /** Adds a member, right after `wants` has returned true. Returns the first write that may have its chunks, or null after a failure. */
  join(member: JournalMember): JournalPoint | null {
    this.current ??= this.createFile();
    if (this.current === null) return null;
    this.members.add(member);
    return this.nextPoint;
  }

  leave(member: JournalMember): void {
    this.members.delete(member);
  }

  /** Takes a member's chunk, right after `wants` has returned true. `done(null)` means that the chunk is durable. */
  append(append: Append): void {
    if (this.gathered.length === 0 && !this.isWriting) this.options.scheduler.defer(this.advance);
    this.gathered.push(append);
    this.gatheredBytes += append.frames.length;
  }

  /** Deletes the journal's files, unless it has failed. The logs must have been closed. */
  close(done: () => void): void {
    this.onClosed = done;
    if (this.current !== null) this.current.stage = 'ending';
    this.advance();
  }

  /** Stops the journal for good, and keeps its files for the next start. */
  readonly fail = (error: Error): void => {
    if (this.failure !== null) return;
    this.failure = error;
    this.current?.cancelTimer();
    this.options.onFailure(error);
    this.options.scheduler.defer(this.advance);
  };

  private get nextPoint(): JournalPoint {
    return { run: this.options.run, number: this.nextNumber };
  }

  /** Begins the next step, unless a write is in flight. Every step calls this again when it ends. */
  private readonly advance = (): void => {
    if (this.isWriting) return;
    const { current, failure } = this;
    if (failure !== null) {
      for (const { done } of this.gathered.splice(0)) done(failure);
      return this.finishClosing();
    }
    if (current === null) return this.isRetiring ? undefined : this.finishClosing();
    if (current.stage === 'due' && !this.isRetiring) {
      if (current.length > 0 && this.options.isAllowed()) return this.replace(current);
      current.stage = 'ending';
    }
    if (this.gathered.length > 0) this.writeGathered(current);
    else if (current.stage === 'ending' && !this.isRetiring) {
      this.current = null;
      this.retire(current, null);
    }
  };

  private finishClosing(): void {
    const { onClosed } = this;
    this.onClosed = null;
    onClosed?.();
  }

  private writeGathered(file: JournalFile): void {
    const appends = this.gathered;
    this.gathered = [];
    this.gatheredBytes = 0;
    this.counters.writes++;
    this.counters.appends += appends.length;
    this.write(file, this.nextNumber++, appends, (error) => {
      for (const { done } of appends) done(error);
    });
  }

  private write(file: JournalFile, number: number, chunks: readonly Chunk[], done: DiskCallback): void {
    const position = file.length;
    const { buffers, length } = encodeWrite({ run: this.options.run, position, number, chunks });
    file.length += length;
    if (file.stage === 'open' && file.length >= this.limits.fileBytes) file.stage = 'due';
    this.isWriting = true;
    file.writer.write(buffers, position, length, (error) => {
      if (error) this.fail(error);
      done(this.failure);
      this.isWriting = false;
      this.advance();
    });
  }

  /** Returns a new file whose name is durable, or null after a failure. */
  private createFile(): JournalFile | null {
    const { fs, directory, scheduler } = this.options;
    const { fileBytes, fileMs, preallocateFirstBytes } = this.limits;
    const folder = `${directory}/${JOURNAL_FOLDER}`;
    try {
      createPath(fs, folder);
      const file = fs.openSync(`${folder}/${journalFileName(this.nextPoint)}`, { create: true, synced: true });
      fs.syncDirectorySync(folder);
      const sizes = { fileBytes, preallocateFirstBytes, preallocateBytes: 4 * preallocateFirstBytes };
      const writer = new PreallocatingWriter(fs, file, sizes, this.fail);
      const cancelTimer = scheduler.after(fileMs, () => {
        if (created.stage === 'open') created.stage = 'due';
        this.advance();
      });
      const created: JournalFile = { file, writer, cancelTimer, length: 0, stage: 'open' };
      return created;
    } catch (error) {
      if (error instanceof AssertionFailure) throw error;
      this.fail(error as Error);
      return null;
    }
  }

  private replace(old: JournalFile): void {
    const next = this.createFile();
    if (next === null) return;
    this.current = next;
    this.write(old, this.nextNumber, [], (error) => {
      if (!error) this.retire(old, this.nextPoint);
    });
  }

  /** Deletes a file once all members have settled. They settle one at a time, which leaves the disk and libuv's threads to the appends. */
  private retire({ file, writer, cancelTimer }: JournalFile, point: JournalPoint | null): void {
    this.isRetiring = true;
    cancelTimer();
    const unsettled = [...this.members];
    const settleNext = (): void => {
      const member = unsettled.pop();
      if (member === undefined) return this.delete(file.path);
      member.settle(point, (error) => (error ? this.fail(error) : this.options.scheduler.defer(settleNext)));
    };
    writer.whenNotFilling(() => {
      writer.closeSync();
      file.closeSync();
      settleNext();
    });
  }

  private delete(path: string): void {
    const { fs, scheduler } = this.options;
    fs.unlink(path, (error: NodeJS.ErrnoException | null) => {
      const isBusy = BUSY_CODES.includes(error?.code ?? '');
      if (isBusy && this.onClosed === null) return void scheduler.after(DELETE_AGAIN_MS, () => this.delete(path));
      // If an operator has deleted the file, that has done no harm, since the members have settled from memory.
      if (error && !isBusy && error.code !== 'ENOENT') return this.fail(error);
      this.isRetiring = false;
      this.advance();
    });
  }
}
