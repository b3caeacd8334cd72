import { asOffset, type Offset } from '#kernel';
import { TopicMap, type CommandLog, type LogExtent, type LogTopic, type Target } from '#command-log';
import { checkPartition } from '#view-reads';
import type { User } from '../../access/user.js';
import type { OutcomeLog } from './outcome-log.js';
import { BackwardScan, type RecordFilter } from '../history/backward-scan.js';
import { type TopicDirectory } from '../topic-directory.js';

const ANY_RECORD: RecordFilter = { bytes: null, wants: () => true };

interface KnownEnd {
  /** The last offset of the log when it was read. */
  readonly lastOffset: Offset;
  readonly recordsEnd: Offset;
}

const startOf = ({ firstOffset, trimmedRecordsEnd }: LogExtent): Offset => trimmedRecordsEnd ?? firstOffset;

/**
 * Finds where the records of a partition end. Raft entries and rejected writes may follow the last record, and a reader that counts
 * records would wait for them for ever. The result is cached until the log grows.
 */
export class RecordsEnd {
  /** The ends of each topic's partitions, by the topic's id. */
  private readonly known: TopicMap<Map<number, KnownEnd>>;

  constructor(
    private readonly parts: {
      readonly log: CommandLog;
      readonly outcomeLog: OutcomeLog;
      readonly topics: TopicDirectory;
    },
  ) {
    this.known = new TopicMap(parts.log);
  }

  /** Returns the lowest offset from which a reader misses no record: the log's start, or the offset after the last trimmed record. */
  async startOf(user: User, target: Target): Promise<Offset> {
    await this.readable(user, target);
    return startOf(await this.parts.log.extent(target));
  }

  /** Returns the offset after the last record, even if that record was trimmed. It is never below `startOf`. */
  async of(user: User, target: Target): Promise<Offset> {
    const { log } = this.parts;
    const topic = await this.readable(user, target);
    const extent = await log.extent(target);
    const { firstOffset, lastOffset } = extent;
    const start = startOf(extent);
    const id = target.id ?? topic.id;
    const ends = this.known.get(id) ?? new Map<number, KnownEnd>();
    this.known.set(id, ends);
    const known = ends.get(target.partition);
    if (known?.lastOffset === lastOffset) return asOffset(Math.max(known.recordsEnd, start));
    // Only the entries appended since the last scan can hold a later record.
    const first = asOffset(Math.max(firstOffset, (known?.lastOffset ?? 0) + 1));
    const recordsEnd = (await this.before(target, first, asOffset(lastOffset + 1))) ?? known?.recordsEnd ?? start;
    ends.set(target.partition, { lastOffset, recordsEnd });
    return asOffset(Math.max(recordsEnd, start));
  }

  /** Returns the offset after the last record from `first` on and below `end`, or null if there is none. */
  private async before(target: Target, first: Offset, end: Offset): Promise<Offset | null> {
    for (const scan = new BackwardScan(this.parts.outcomeLog, target, first, end); !scan.done;) {
      const [last] = await scan.next(ANY_RECORD, 1);
      if (last !== undefined) return asOffset(last.offset + 1);
    }
    return null;
  }

  private async readable(user: User, { topic: name, partition }: Target): Promise<LogTopic> {
    user.allowAll('read', name);
    const topic = await this.parts.topics.topic(name);
    checkPartition(topic, partition);
    return topic;
  }
}
