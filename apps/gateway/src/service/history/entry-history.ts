import { TidelineError, asLogTime, asOffset, partitionOf, type LogTime, type Offset } from '#kernel';
import { stableOffsetOf, viewOffsetOf, type CommandLog, type LogTopic, type Target, type Barrier } from '#command-log';
import { isErasureIn } from '#maps';
import { LINEARIZABLE, isScattered } from '#view-reads';
import { batchLogTime, type LogRecord } from '#wire';
import { BackwardScan, type RecordFilter } from './backward-scan.js';
import { foldVersions, isWholeWrite, type EntryVersion } from './entry-versions.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import type { EntryRead, ReadPath } from '../reads/read-path.js';
import type { OutcomeLog } from '../records/outcome-log.js';
import type { TopicDirectory } from '../topic-directory.js';
import { LineageLog } from './lineage-log.js';
import type { TopicSearch } from './topic-search.js';
import type { User } from '../../access/user.js';

export interface HistoryRequest {
  readonly view: string;
  readonly key: Buffer;
  /** An exclusive upper bound of the offsets, or null for none. */
  readonly before: Offset | null;
  readonly limit: number;
  readonly bytesMax: number;
}

export interface HistoryPage {
  readonly partition: number;
  /** The versions, newest first. A page that ran out of time has fewer than `limit`, or none. */
  readonly versions: readonly EntryVersion[];
  /** The `before` of the next page, or null if the log has no older records. */
  readonly before: Offset | null;
  /** Records before this offset are no longer in the log. */
  readonly logStartOffset: Offset;
  /** Offsets scanned so far, out of `total` in the partition. */
  readonly searched: number;
  readonly total: number;
}

/** An offset, or a log time. */
export type Moment = { readonly offset: Offset } | { readonly time: LogTime };

/** The most records of a key that are read back to find the state that its commands started from. */
const FOLDED_RECORDS_MAX = 10_000;
/** The most records of a key that one scan step returns. */
const STEP_RECORDS = 1000;

/** Rebuilds earlier versions of an entry from the log. The records of its key are read backwards, then applied as a view would. A page ends at an erasure. */
export class EntryHistory {
  constructor(
    private readonly parts: {
      readonly log: CommandLog;
      readonly outcomeLog: OutcomeLog;
      readonly topics: TopicDirectory;
      readonly reads: ReadPath;
      readonly search: TopicSearch;
      readonly limits: GatewayLimits;
      readonly time: GatewayTime;
    },
  ) {}

  /** @throws (rejects) `unknown-view` · `bad-request` for a projection */
  async page(user: User, { view, key, before, limit, bytesMax }: HistoryRequest): Promise<HistoryPage> {
    user.allow('read', view, key);
    const { log, limits, time, search } = this.parts;
    const { topic, target, lineage } = await this.placeOf(view, key);
    const barrier = await log.barrier(target);
    const lastOffset = viewOffsetOf(barrier);
    await this.untilStable(user, { view, key }, barrier, asOffset(Math.min(lastOffset, (before ?? Infinity) - 1)));
    return search.turns.take(async () => {
      const endMs = time.clock.monotonicMs() + limits.searchMs;
      const firstOffset = await lineage.firstOffset();
      const end = before === null || before > lastOffset ? asOffset(lastOffset + 1) : before;
      const scan = new BackwardScan(lineage, target, firstOffset, end);
      const records: LogRecord[] = [];
      let bytes = 0;
      const isEnough = (): boolean =>
        (records.length >= limit || bytes >= bytesMax) &&
        (records.length >= limit + FOLDED_RECORDS_MAX ||
          bytes >= 2 * bytesMax ||
          // The change of a deletion depends on the record before it.
          records.slice(records[limit - 1]?.value ? limit - 1 : limit).some(isWholeWrite));
      let isErased = false;
      while (!scan.done && !isErased && !isEnough() && time.clock.monotonicMs() < endMs) {
        for (const record of await scan.next(keyFilter(key), Math.min(limit, STEP_RECORDS))) {
          records.push(record);
          bytes += record.value?.length ?? 0;
          isErased = isErasureIn(topic.name, record);
          if (isErased) break;
        }
      }
      const complete = !isErased && scan.done && scan.first <= 1;
      const { versions, hasOlder } = foldVersions(records.reverse(), {
        key,
        view: topic.view,
        complete,
        limit,
        bytesMax,
      });
      const next = hasOlder ? versions.at(-1)!.record.offset : scan.done || isErased ? null : scan.before;
      const total = Math.max(0, lastOffset + 1 - scan.first);
      return {
        partition: target.partition,
        versions,
        before: next,
        logStartOffset: scan.first,
        searched: next === null ? total : Math.max(0, lastOffset + 1 - next),
        total,
      };
    });
  }

  /**
   * Returns the entry as it was after the record at an offset, or at a time.
   * @throws (rejects) `offset-out-of-range` with `logStartOffset` when needed records have been trimmed · `timeout` · as `page`
   */
  async at(user: User, view: string, key: Buffer, moment: Moment): Promise<EntryRead> {
    user.allow('read', view, key);
    const {
      reads,
      limits,
      time: { clock },
      topics,
      search,
    } = this.parts;
    const endMs = clock.monotonicMs() + limits.readTimeoutMs;
    const { topic, target, lineage } = await this.placeOf(view, key);
    const now = await this.parts.log.barrier(target);
    checkMoment(moment, now);
    await this.untilStable(user, { view, key }, now, 'time' in moment ? viewOffsetOf(now) : moment.offset);
    const { end, time } = await this.endOf(lineage, moment);
    const answer = { partition: target.partition, position: { offset: asOffset(end - 1), logTime: time }, time };
    const current = await reads.get(user, view, key, LINEARIZABLE);
    // The entry of that moment is still the current one: no record has touched it since.
    if (current.entry !== null && current.entry.offset < end && current.entry.logTime <= time)
      return { ...answer, ...topics.leaderOf(target), entry: current.entry };
    return search.turns.take(async () => {
      const firstOffset = await lineage.firstOffset();
      const scan = new BackwardScan(lineage, target, firstOffset, end);
      const records: LogRecord[] = [];
      while (!scan.done && !records.some(isWholeWrite)) {
        if (clock.monotonicMs() >= endMs || records.length > FOLDED_RECORDS_MAX)
          throw new TidelineError(
            'timeout',
            `the log has been read back to offset ${scan.before}, and the entry’s last write is before that`,
          );
        records.push(...(await scan.next(keyFilter(key), STEP_RECORDS)));
      }
      if (scan.first > 1 && !records.some(isWholeWrite)) {
        const message = `the log begins at offset ${scan.first}: what was written before is not known any more`;
        throw new TidelineError('offset-out-of-range', message, { details: { logStartOffset: scan.first } });
      }
      const options = { key, view: topic.view, complete: true, limit: 1, bytesMax: 0 };
      const entry = foldVersions(records.reverse(), options).entryAt(time);
      return { ...answer, ...topics.leaderOf(target), entry };
    });
  }

  private async placeOf(view: string, key: Buffer): Promise<{ topic: LogTopic; target: Target; lineage: LineageLog }> {
    const { view: name, topic } = await this.parts.topics.readable(view);
    if (name !== topic.name) {
      const message = `view ${name} has no history: it is computed from topic ${topic.name}`;
      throw new TidelineError('bad-request', message, { details: { topic: topic.name } });
    }
    const partition = isScattered(topic)
      ? (await this.parts.reads.places.in(name, topic))(key)
      : partitionOf(key, topic.partitions);
    const target = { topic: topic.name, partition };
    return { topic, target, lineage: new LineageLog(this.parts, topic, target) };
  }

  /** Waits as a read does, if the offset lies behind an open transaction. The log gives nobody its records before. */
  private async untilStable(
    user: User,
    { view, key }: Pick<HistoryRequest, 'view' | 'key'>,
    barrier: Barrier,
    offset: Offset,
  ): Promise<void> {
    if (offset > stableOffsetOf(barrier))
      await this.parts.reads.get(user, view, key, { kind: 'session', after: offset });
  }

  /** The first offset after the moment, and its log time. */
  private async endOf(lineage: LineageLog, moment: Moment): Promise<{ end: Offset; time: LogTime }> {
    const { log } = this.parts;
    if ('time' in moment) return { end: await lineage.offsetAtTime(asLogTime(moment.time + 1)), time: moment.time };
    const { offset } = moment;
    const { batches } = await log.fetch(lineage.targetOf(offset), offset, {
      maxBytes: 1,
      maxWaitMs: 0,
      isCommitted: true,
    });
    return { end: asOffset(offset + 1), time: batchLogTime(batches) };
  }
}

/** @throws TidelineError `bad-request` · `offset-out-of-range` for a moment after the barrier */
const checkMoment = (moment: Moment, now: Barrier): void => {
  if ('time' in moment && moment.time > now.time)
    throw new TidelineError('bad-request', 'at is a time that has not come yet', { details: { parameter: 'at' } });
  if ('offset' in moment && moment.offset > now.offset)
    throw new TidelineError('offset-out-of-range', `the partition ends at offset ${now.offset}`, {
      details: { lastOffset: now.offset },
    });
};

const keyFilter = (key: Buffer): RecordFilter => ({
  bytes: key,
  clears: true,
  form: 'history',
  wants: ({ bytes, keyStart, keyEnd }) =>
    keyStart >= 0 && keyEnd - keyStart === key.length && bytes.compare(key, 0, key.length, keyStart, keyEnd) === 0,
});
