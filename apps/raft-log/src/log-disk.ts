import { mostToFree, type TopicEntry } from '#cluster';
import type { Clock, Scheduler } from '#kernel';
import type { ReplicaNode } from '#replica';
import { DiskReserve, type FileSystem } from '#storage';

/** The advice is cached for this long: log sizes change slowly, and many writes may be rejected at once. */
const ADVICE_MS = 1000;

export interface LogDiskOptions {
  readonly fs: FileSystem;
  readonly directory: string;
  /** The topics and groups of this node. */
  readonly log: { readonly topics: readonly TopicEntry[]; readonly node: ReplicaNode };
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly say: (message: string) => void;
  readonly reserveBytes?: number;
  readonly keptBelowBytes?: number;
}

/** The disk of the data directory: says when it becomes full, and what to do about it. */
export class LogDisk {
  private readonly reserve: DiskReserve;
  private lastAdvice = '';
  private reported = '';
  private advisedAt = -ADVICE_MS;

  constructor(private readonly options: LogDiskOptions) {
    this.reserve = new DiskReserve({ ...options, onChange: () => this.report() });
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

  start(): void {
    this.reserve.start();
  }

  close(): void {
    this.reserve.close();
  }
}
