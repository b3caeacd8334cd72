import { Subject, type Subscription } from 'rxjs';
import type { ClusterAdmin, CommandLog } from '#command-log';
import {
  LEVEL_OF,
  RELEASES_SETTINGS,
  RELEASES_TOPIC,
  TidelineError,
  asOffset,
  assertLevel,
  isTidelineError,
  logTimeNow,
  pause,
  type Clock,
  type Scheduler,
} from '#kernel';
import { decodeFrom, encodeBatch } from '#wire';
import { ReleaseHistory, type ReleaseRecord, type StoredArchive } from './release-history.js';

const RECORDS = { topic: RELEASES_TOPIC, partition: 0 };
const PIECES = { topic: RELEASES_TOPIC, partition: 1 };
const POLL_MS = 5;
const CATCH_UP_MS_MAX = 10_000;

export interface ReleaseLogParts {
  readonly log: CommandLog;
  readonly cluster: ClusterAdmin;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/**
 * The topic of releases, as one process reads and writes it. Partition 0 has the records of release-history.ts, and partition 1 the pieces
 * of the archives. So replication, regions and backups carry the code as they carry any data.
 */
export class ReleaseLog {
  readonly history = new ReleaseHistory();
  /** Emits in the turn in which the history has taken records. */
  readonly changes = new Subject<void>();
  private offset = 0;
  private tail: Subscription | null = null;
  private isClosed = false;

  constructor(private readonly parts: ReleaseLogParts) {}

  /** Whether the topic exists, and this process does not follow it yet or any more. */
  get isUnread(): boolean {
    return this.tail?.closed !== false && this.parts.log.topics.some(({ name }) => name === RELEASES_TOPIC);
  }

  /** Resolves when the history has every record that was appended before the call. @throws (rejects) TidelineError */
  async catchUp(): Promise<void> {
    const { log, clock, scheduler } = this.parts;
    const barrier = await log.barrier(RECORDS, { isUntimed: true }).catch((error: unknown) => {
      if (isTidelineError(error, 'unknown-topic')) return null;
      throw error;
    });
    if (barrier === null) return;
    if (this.tail?.closed !== false) await this.follow();
    for (
      const untilMs = clock.monotonicMs() + CATCH_UP_MS_MAX;
      this.offset < barrier.offset;
      await pause(scheduler, POLL_MS)
    )
      if (this.tail?.closed !== false || clock.monotonicMs() > untilMs)
        throw new TidelineError('not-ready', 'the releases cannot be read at the moment');
  }

  private async follow(): Promise<void> {
    const { log } = this.parts;
    const { firstOffset, deletedBefore = 0 } = await log.extent(RECORDS);
    if (this.isClosed || this.tail?.closed === false) return;
    this.offset = Math.max(this.offset, firstOffset - 1, deletedBefore - 1);
    this.tail = log.tail(RECORDS, asOffset(this.offset + 1)).subscribe({
      next: (chunk) => {
        for (const records of decodeFrom(chunk.batches, this.offset + 1, {}))
          for (const { value, offset } of records)
            this.history.apply(JSON.parse(value!.toString()) as ReleaseRecord, offset);
        this.offset = chunk.nextOffset - 1;
        chunk.release();
        this.changes.next();
      },
      // The next `catchUp` opens another tail.
      error: () => this.changes.next(),
    });
  }

  /** Resolves when the history has the record. */
  async append(record: ReleaseRecord): Promise<void> {
    await this.appendTo(RECORDS, Buffer.from(JSON.stringify(record)));
    await this.catchUp();
  }

  /** Returns the piece's offset. The first piece creates the topic. */
  async storePiece(piece: Buffer): Promise<number> {
    const { cluster, log } = this.parts;
    assertLevel(cluster.describe(), LEVEL_OF.releases, 'releases');
    if (!log.topics.some(({ name }) => name === RELEASES_TOPIC))
      await cluster.controller.ensureTopic({ name: RELEASES_TOPIC, ...RELEASES_SETTINGS });
    return this.appendTo(PIECES, piece);
  }

  private async appendTo(target: typeof RECORDS, value: Buffer): Promise<number> {
    const batch = encodeBatch([{ key: null, value }], { createTime: logTimeNow(this.parts.clock) });
    // A release must be able to end, and a node to report it, while full disks refuse other writes.
    return (await this.parts.log.append(target, batch, { usesReserve: target === RECORDS })).lastOffset;
  }

  /** @throws (rejects) TidelineError `bad-request` if no piece has that offset */
  async pieceAt(offset: number): Promise<Buffer> {
    const { batches } = await this.parts.log.fetch(PIECES, asOffset(offset), {
      maxBytes: 1,
      maxWaitMs: 0,
      isCommitted: true,
    });
    const [[record] = []] = decodeFrom(batches, offset, {});
    if (record?.offset !== offset)
      throw new TidelineError('bad-request', `no piece of a release has the offset ${offset}`);
    return record.value!;
  }

  async archiveAt({ offsets }: StoredArchive): Promise<Buffer> {
    const pieces: Buffer[] = [];
    for (const offset of offsets) pieces.push(await this.pieceAt(offset));
    return Buffer.concat(pieces);
  }

  /** Deletes the records and pieces of the releases that the history no longer keeps. */
  async trim(): Promise<void> {
    const { all, serving } = this.history;
    if (serving === null || all[0].proposal.number === 1) return;
    const offsets = all.flatMap(({ proposal }) => [proposal.packages.offsets[0], proposal.own.offsets[0]]);
    await this.parts.cluster.deleteBefore(RECORDS, asOffset(all[0].offset));
    await this.parts.cluster.deleteBefore(PIECES, asOffset(Math.min(...offsets)));
  }

  close(): void {
    this.isClosed = true;
    this.tail?.unsubscribe();
  }
}
