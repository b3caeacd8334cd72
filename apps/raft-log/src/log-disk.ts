import { mostToFree, type TopicEntry } from '#cluster';
import { LEVEL_OF, type Clock, type Scheduler } from '#kernel';
import type { ReplicaNode } from '#replica';
import {
  DiskReserve,
  Journal,
  LogEnds,
  replayJournal,
  type DataDirectory,
  type FileSystem,
  type JournalLimits,
} from '#storage';

/** The advice is cached for this long: log sizes change slowly, and many writes may be rejected at once. */
const ADVICE_MS = 1000;
const DAMAGE_LINES_MAX = 10;

export interface LogDiskOptions {
  readonly fs: FileSystem;
  readonly directory: string;
  /** The topics, groups and data directory of this node. */
  readonly log: {
    readonly topics: readonly TopicEntry[];
    readonly node: ReplicaNode;
    readonly directory: DataDirectory;
  };
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly say: (message: string) => void;
  readonly sayError: (message: string) => void;
  readonly onFatal: (error: Error) => void;
  readonly hasJournal: boolean;
  /** False with `--durability os`. */
  readonly isSynced: boolean;
  readonly journalLimits?: Partial<JournalLimits> | undefined;
  readonly reserveBytes?: number;
  readonly keptBelowBytes?: number;
}

/** The disk that a node's logs share, with their journal. It says when it becomes full, and what to do about it. */
export class LogDisk {
  readonly journal: Journal;
  readonly ends: LogEnds;
  private readonly reserve: DiskReserve;
  private lastAdvice = '';
  private reported = '';
  private advisedAt = -ADVICE_MS;

  constructor(private readonly options: LogDiskOptions) {
    this.reserve = new DiskReserve({ ...options, onChange: () => this.report() });
    const { directory, scheduler, log, hasJournal, onFatal } = options;
    this.ends = new LogEnds(this.fileSystem, directory, log.directory);
    if (options.isSynced) this.ends.startRecording(scheduler);
    this.journal = new Journal({
      fs: this.fileSystem,
      directory,
      scheduler,
      run: log.directory.runs.id,
      limits: options.journalLimits,
      // The directory's level is durable, so no earlier release can open it any more. A full disk has no room to write anything twice.
      isAllowed: () => hasJournal && log.directory.level >= LEVEL_OF.journal && !this.isFull,
      onFailure: (cause) =>
        onFatal(new Error(`the logs in ${directory} cannot be written any more: ${cause.message}`, { cause })),
    });
  }

  /** The file system that all logs are written through. */
  get fileSystem(): FileSystem {
    return this.reserve.fileSystem;
  }

  get isFull(): boolean {
    return this.reserve.isFull;
  }

  get advice(): string {
    const { log, clock } = this.options;
    const now = clock.monotonicMs();
    if (now - this.advisedAt >= ADVICE_MS) {
      this.advisedAt = now;
      this.lastAdvice = mostToFree(log.topics, (group) => log.node.group(group)?.status().bytes ?? 0);
    }
    return this.lastAdvice;
  }

  private report(): void {
    const { say, directory } = this.options;
    const { isFull, isLow } = this.reserve;
    const state = isFull ? 'is full, it takes no more records' : isLow ? 'is more than 80 % full' : 'has room again';
    if (state === this.reported) return;
    this.reported = state;
    say(`the disk of ${directory} ${state}${isFull ? `. ${this.advice}` : ''}`);
  }

  /** Replays the journal of an earlier process, even if this one keeps none. No log may be opened before. */
  start(): void {
    const { directory, sayError } = this.options;
    for (const { file, position, reason } of replayJournal(this.fileSystem, directory).slice(0, DAMAGE_LINES_MAX))
      sayError(
        `${file} is damaged at byte ${position}: ${reason}. Check the disk. A log that lacks records says so when it is opened`,
      );
    this.reserve.start();
  }

  /** The logs must have been closed. */
  async close(): Promise<void> {
    await new Promise<void>((resolve) => this.journal.close(resolve));
    await new Promise<void>((resolve) => this.ends.close(resolve));
    this.reserve.close();
  }
}
