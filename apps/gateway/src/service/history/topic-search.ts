import { ConcurrencyLimit, asOffset, partitionsOfKey, type LogTime, type Offset } from '#kernel';
import type { CommandLog, LogTopic } from '#command-log';
import { isScattered, checkPartition, partitionsOf } from '#view-reads';
import { BackwardScan } from './backward-scan.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import type { OutcomeLog } from '../records/outcome-log.js';
import { allowReading, filterOf, type RecordQuery } from '../records/record-filter.js';
import { checkReached } from '../records/record-reader.js';
import type { StreamPosition } from '../streams/stream-position.js';
import type { TailedRecord } from '../streams/tail-stream.js';
import { type TopicDirectory } from '../topic-directory.js';
import type { User } from '../../access/user.js';

export interface SearchRequest extends RecordQuery {
  readonly topic: string;
  readonly partition: number | null;
  /** Log time, inclusive. */
  readonly from: LogTime | null;
  /** Log time, exclusive. */
  readonly to: LogTime | null;
  readonly limit: number;
  /** The exclusive upper offset of each partition's remaining range. Partitions that are not named are finished. */
  readonly cursor: StreamPosition | null;
}

export interface SearchPage {
  /** The records, newest first. A page that ran out of time has fewer than `limit`, or none. */
  readonly records: readonly TailedRecord[];
  /** Null when the search is finished. */
  readonly cursor: StreamPosition | null;
  /** Offsets scanned so far, out of `total` in the range. */
  readonly searched: number;
  readonly total: number;
}

/** The most concurrent searches and histories. The limit leaves most of the disk and CPU to writes and other reads. */
const CONCURRENT_SEARCHES_MAX = 2;
/** Partitions whose newest records are read at a time. */
const PARTITIONS_AT_ONCE = 16;

/** Searches a topic's records by content, newest first across all partitions. */
export class TopicSearch {
  /** Limits all backward scans of searches and entry histories. */
  readonly turns = new ConcurrencyLimit(CONCURRENT_SEARCHES_MAX);

  constructor(
    private readonly parts: {
      readonly log: CommandLog;
      readonly outcomeLog: OutcomeLog;
      readonly topics: TopicDirectory;
      readonly limits: GatewayLimits;
      readonly time: GatewayTime;
    },
  ) {}

  /** @throws (rejects) `unknown-topic` · `unknown-partition` · `offset-out-of-range` */
  async page(user: User, request: SearchRequest): Promise<SearchPage> {
    allowReading(user, request.topic, request);
    const topic = await this.parts.topics.topic(request.topic);
    return this.turns.take(() => this.search(topic, request));
  }

  private async search(topic: LogTopic, request: SearchRequest): Promise<SearchPage> {
    const { clock } = this.parts.time;
    const { limit } = request;
    const endMs = clock.monotonicMs() + this.parts.limits.searchMs;
    const { scans, total } = await this.scansOf(topic, request);
    const filter = { ...filterOf(request), raw: request.raw };
    const found: TailedRecord[] = [];
    let bytes = 0;
    const step = async (partition: number): Promise<void> => {
      for (const record of await scans.get(partition)!.next(filter, limit)) {
        found.push({ partition, record });
        bytes += record.value?.length ?? 0;
      }
    };
    // A partition's unread records are older than those read. So the partition whose scan has gone back least is read next.
    for (let first = true; ; first = false) {
      const open = [...scans].filter(([, { done }]) => !done).sort(([, a], [, b]) => b.time - a.time);
      if (open.length === 0) break;
      const newest = open[0][1].time;
      const known = found.filter(({ record }) => record.logTime >= newest);
      if (known.length >= limit || (known.length > 0 && bytes >= this.parts.limits.scanBytesMax)) break;
      const unread = open.filter(([, { time }]) => time === Number.POSITIVE_INFINITY);
      if (unread.length === 0 && !first && clock.monotonicMs() >= endMs) break;
      const next = unread.length > 0 ? unread.slice(0, PARTITIONS_AT_ONCE) : [open[0]];
      await Promise.all(next.map(([partition]) => step(partition)));
    }
    return pageOf({ scans, found, limit, total });
  }

  private async scansOf(topic: LogTopic, request: SearchRequest) {
    const { log, outcomeLog } = this.parts;
    const { from, to, cursor } = request;
    const scans = new Map<number, BackwardScan>();
    let total = 0;
    const add = async (partition: number): Promise<void> => {
      const target = { topic: topic.name, partition };
      const { firstOffset, lastOffset } = await log.extent(target);
      const first = from === null ? firstOffset : await log.offsetAtTime(target, from);
      const end = to === null ? asOffset(lastOffset + 1) : await log.offsetAtTime(target, to);
      total += Math.max(0, end - first);
      const before = cursor === null ? end : (cursor.get(partition) ?? asOffset(0));
      if (cursor !== null && before > lastOffset + 1) await checkReached(log, target, before);
      scans.set(partition, new BackwardScan(outcomeLog, target, first, before < end ? before : end));
    };
    await Promise.all(partitionsIn(topic, request).map(add));
    return { scans, total };
  }
}

/** A key is in the partition that its view reads it from, and in that one's ancestors, unless other producers have placed it. */
const partitionsIn = (topic: LogTopic, { partition, key, cursor }: SearchRequest): readonly number[] => {
  for (const named of cursor?.keys() ?? []) checkPartition(topic, named);
  if (partition !== null) {
    checkPartition(topic, partition);
    return [partition];
  }
  return key === null || isScattered(topic) ? partitionsOf(topic) : partitionsOfKey(topic, key);
};

const pageOf = (search: {
  readonly scans: ReadonlyMap<number, BackwardScan>;
  readonly found: TailedRecord[];
  readonly limit: number;
  readonly total: number;
}): SearchPage => {
  const { scans, found, limit, total } = search;
  const open = [...scans.values()].filter(({ done }) => !done);
  const newestLeft = Math.max(Number.NEGATIVE_INFINITY, ...open.map(({ time }) => time));
  found.sort((a, b) => {
    const newer = b.record.logTime - a.record.logTime;
    return newer || a.partition - b.partition || b.record.offset - a.record.offset;
  });
  const known = found.findIndex(({ record }) => record.logTime < newestLeft);
  const records = found.slice(0, Math.min(limit, known < 0 ? found.length : known));
  const cursor = new Map<number, Offset>();
  for (const [partition, scan] of scans) if (!scan.done) cursor.set(partition, scan.before);
  // The cursor is moved back, so that the next page finds the matches that this page leaves out.
  for (const { partition, record } of found.slice(records.length).reverse())
    cursor.set(partition, asOffset(record.offset + 1));
  let left = 0;
  for (const [partition, before] of cursor) left += before - scans.get(partition)!.first;
  return { records, cursor: cursor.size === 0 ? null : cursor, searched: Math.max(0, total - left), total };
};
