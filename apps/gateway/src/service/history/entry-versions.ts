import { TidelineError, asGroupId, asTerm, type LogTime, type ViewSettings } from '#kernel';
import { blocksOf, BUILT_IN_TYPES, MapView, isOnSeveralKeys, type Entry } from '#maps';
import { asEvent, decodeOp, encodeBatch, stampBatch, type LogRecord } from '#wire';

/** The bytes of all values that one replay may make. Each `append` to a long text copies it, and such a command takes only a few bytes. */
const REPLAYED_BYTES_MAX = 4 * 1024 * 1024 * 1024;

/** The change that one record made to the entry of its key. */
export interface EntryVersion {
  readonly record: LogRecord;
  /**
   * put: the entry has a new value · touch: only its lifetime changed · delete: it was removed · none: the condition failed, the command
   * was rejected, or it changed nothing · unknown: the change depends on records that were not read.
   */
  readonly change: 'put' | 'touch' | 'delete' | 'none' | 'unknown';
  /** Name of the record's command; null: a plain write. */
  readonly command: string | null;
  /** The entry after the record, or null if it was absent or is unknown. */
  readonly entry: Entry | null;
}

/** Whether the record is a conditional put or delete that was rejected. */
const hasFailed = (record: LogRecord): boolean => record.outcome === 'rejected' && asEvent(record) !== record;

/** Whether the record replaces the entry regardless of its earlier state. A record without a key clears the view. */
export const isWholeWrite = (record: LogRecord): boolean =>
  (asEvent(record).op === undefined || record.key === null) && record.outcome !== 'unknown' && !hasFailed(record);

export interface FoldOptions {
  readonly key: Buffer;
  readonly view: ViewSettings;
  /** Whether the key has no earlier records. */
  readonly complete: boolean;
  /** The most versions that are kept, and the most bytes of their values. The newest one is kept whatever its size. */
  readonly limit: number;
  readonly bytesMax: number;
}

export interface FoldedVersions {
  /** The newest versions, newest first. */
  readonly versions: readonly EntryVersion[];
  /** Whether the records have older versions than those. */
  readonly hasOlder: boolean;
  entryAt(time: LogTime): Entry | null;
}

const bytesOf = ({ entry }: EntryVersion): number => (entry === null ? 0 : (blocksOf(entry) ?? entry.value).length);

/**
 * Replays the records of one key, oldest first, in a temporary view. It lets go of each version as soon as that is too old for the page.
 * Evictions are not reproduced. @throws TidelineError `request-too-large`
 */
export const foldVersions = (
  records: readonly LogRecord[],
  { key, view, complete, limit, bytesMax }: FoldOptions,
): FoldedVersions => {
  const { defaultTtlMs, maxIdleMs } = view;
  const map = new MapView({ dataTypes: BUILT_IN_TYPES, defaultTtlMs, maxIdleMs, resultsMax: 1 });
  let known = complete;
  const replay = (record: LogRecord): EntryVersion => {
    const command = record.op === undefined ? null : commandOf(record.op);
    if (hasFailed(record)) return { record, change: 'none', command, entry: null };
    const mayHaveExisted = !known && record.key !== null;
    known =
      isWholeWrite(record) ||
      (known && record.outcome !== 'unknown' && (command === null || !isOnSeveralKeys(command)));
    if (!known) return { record, change: 'unknown', command, entry: null };
    const { offset, logTime } = record;
    const before = map.get(key, logTime);
    const batch = encodeBatch([asEvent(record)], { createTime: record.timestamp });
    stampBatch(batch, { firstOffset: offset, term: asTerm(1), logTime, group: asGroupId(1) });
    map.applyBatches(batch);
    const entry = map.get(key, logTime);
    return {
      record,
      change: mayHaveExisted && entry === null ? 'delete' : changeOf(before, entry, record),
      command,
      entry,
    };
  };
  const versions: EntryVersion[] = [];
  let hasOlder = false;
  let keptBytes = 0;
  let replayedBytes = 0;
  for (const record of records) {
    const version = replay(record);
    // A clear of the view is omitted if the entry did not exist at that time.
    if (record.key === null && version.change === 'none') continue;
    // A command on a collection in blocks copies only one of them.
    if (version.entry !== null && blocksOf(version.entry) === undefined) replayedBytes += bytesOf(version);
    if (replayedBytes > REPLAYED_BYTES_MAX) throw tooLongReplay();
    versions.push(version);
    keptBytes += bytesOf(version);
    while (versions.length > 1 && (versions.length > limit || keptBytes > bytesMax)) {
      keptBytes -= bytesOf(versions.shift()!);
      hasOlder = true;
    }
  }
  const entryAt = (time: LogTime): Entry | null => {
    if (records.length === 0) return null;
    if (known) return map.get(key, time);
    throw new TidelineError(
      'bad-request',
      'what is there depends on other entries: it was written by a command on several keys, or under conditions whose outcome is unknown',
    );
  };
  return { versions: versions.reverse(), hasOlder, entryAt };
};

const tooLongReplay = (): TidelineError =>
  new TidelineError(
    'request-too-large',
    `the commands since the entry's last whole write make more than ${REPLAYED_BYTES_MAX} bytes of values, so they are not replayed: read the key's records instead`,
    { details: { limit: REPLAYED_BYTES_MAX } },
  );

const changeOf = (before: Entry | null, entry: Entry | null, { offset }: LogRecord): EntryVersion['change'] => {
  if (entry === null) return before === null ? 'none' : 'delete';
  if (entry.offset === offset) return 'put';
  const isSame = before !== null && before.expiresAt === entry.expiresAt && before.logTime === entry.logTime;
  return isSame ? 'none' : 'touch';
};

const commandOf = (op: Buffer): string => {
  try {
    return decodeOp(op).name;
  } catch {
    return '';
  }
};
