import type { BookmarkedLog, CommandLog, Target } from '#command-log';
import { TidelineError, asOffset, isTidelineError, type LogTime, type Offset } from '#kernel';
import { versionRejection } from '#views';
import {
  NO_BOOKMARK,
  batchLogTime,
  encodeStartRecord,
  forEachBatch,
  isStartOfOther,
  sequenceAfter,
  startRecordAt,
  startRecordOf,
  startWriterOf,
  type StartRecord,
} from '#wire';

const PAGE = { maxBytes: 1024 * 1024, maxWaitMs: 0, isCommitted: true };

/** A start record with its exact first offset, and the log time at which the version begins. */
export interface LocatedStart extends StartRecord {
  readonly logTime: LogTime;
}

/** The start records of one version in the log of one partition (libs/wire start-record.ts). */
export class StartRecords {
  constructor(
    private readonly host: { readonly log: CommandLog; readonly bookmarks?: BookmarkedLog },
    private readonly target: Target,
    private readonly id: string,
  ) {}

  /** Returns the record that counts, or null if there is none. */
  async last(): Promise<StartRecord | null> {
    const bookmark = (await this.host.bookmarks?.bookmark(this.target, startWriterOf(this.id))) ?? NO_BOOKMARK;
    if (isStartOfOther(this.id, bookmark))
      throw versionRejection(`the log cannot tell ${this.id} from another view: give it another version`);
    return startRecordOf(bookmark);
  }

  /** Appends a record, unless another host has appended one after `last`. Returns whether it did. */
  async append(last: StartRecord | null, record: Omit<StartRecord, 'sequence'>): Promise<boolean> {
    const sequence = sequenceAfter({ ...NO_BOOKMARK, ...last });
    // A record that names no offset must not land behind a fence that its count does not know.
    const options = record.stage === 'here' ? { partitions: record.partitions } : {};
    try {
      await this.host.log.append(this.target, encodeStartRecord(this.id, { ...record, sequence }), options);
      return true;
    } catch (error) {
      if (isTidelineError(error, 'condition-failed')) return false;
      throw error;
    }
  }

  /** Reads the log where the version begins. Returns null if that is trimmed. */
  async locate(record: StartRecord): Promise<LocatedStart | null> {
    try {
      if (record.stage === 'here') return await this.find(record);
      const { batches } = await this.host.log.fetch(this.target, record.firstOffset, { ...PAGE, maxBytes: 1 });
      return { ...record, logTime: batchLogTime(batches) };
    } catch (error) {
      if (isTidelineError(error, 'offset-out-of-range')) return null;
      throw error;
    }
  }

  private async find({ firstOffset, sequence }: StartRecord): Promise<LocatedStart> {
    let found = null as LocatedStart | null;
    for (let from: Offset = firstOffset; found === null;) {
      const { batches, nextOffset } = await this.host.log.fetch(this.target, from, PAGE);
      if (nextOffset <= from) throw new TidelineError('not-ready', `the start record of ${this.id} cannot be read yet`);
      forEachBatch(batches, (at) => {
        const record = startRecordAt(batches, at, this.id);
        if (record?.sequence === sequence) found = { ...record, logTime: batchLogTime(batches, at) };
      });
      from = asOffset(nextOffset);
    }
    return found;
  }
}
