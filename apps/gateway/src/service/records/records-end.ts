import { asOffset, NO_OFFSET, type Offset } from '#kernel';
import { TopicMap, type CommandLog, type LogExtent, type LogTopic, type Target } from '#command-log';
import { checkPartition } from '#view-reads';
import { endOfMarkers } from '#wire';
import type { User } from '../../access/user.js';
import type { OutcomeLog } from './outcome-log.js';
import { BackwardScan, type RecordFilter } from '../history/backward-scan.js';
import { type TopicDirectory } from '../topic-directory.js';

const ANY_RECORD: RecordFilter = { bytes: null, wants: () => true };

interface KnownEnd {
  /** The last offset of the log when it was read. */
  readonly lastOffset: Offset;
  readonly recordsEnd: Offset;
  /** The offset after the last commit or abort marker, if that follows the records; otherwise at most `recordsEnd`. */
  readonly markersEnd: Offset;
}

const startOf = ({ firstOffset, trimmedRecordsEnd }: LogExtent): Offset => trimmedRecordsEnd ?? firstOffset;

/**
 * Finds where the records of a partition end. Raft entries, markers, and rejected or aborted writes may follow the last record, and a reader that counts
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
    return (await this.ends(user, target)).recordsEnd;
  }

  /**
   * Returns the end like `of`, or the offset after a later commit or abort marker that the log still has. Kafka's consumers are told this
   * end, and their fetches take them past that marker. So they reach every end that they were told while aborted records were still open.
   */
  async withMarkers(user: User, target: Target): Promise<Offset> {
    const { recordsEnd, markersEnd } = await this.ends(user, target);
    return asOffset(Math.max(recordsEnd, markersEnd));
  }

  private async ends(user: User, target: Target): Promise<Omit<KnownEnd, 'lastOffset'>> {
    const topic = await this.readable(user, target);
    const extent = await this.parts.log.extent(target);
    const id = target.id ?? topic.id;
    const ends = this.known.get(id) ?? new Map<number, KnownEnd>();
    this.known.set(id, ends);
    let known = ends.get(target.partition);
    if (known?.lastOffset !== extent.lastOffset)
      ends.set(target.partition, (known = await this.scan(target, extent, known)));
    return {
      recordsEnd: asOffset(Math.max(known.recordsEnd, startOf(extent))),
      markersEnd: known.markersEnd > extent.firstOffset ? known.markersEnd : NO_OFFSET,
    };
  }

  /** Reads back to the last record. Only the entries appended since the `known` scan can hold a later one. */
  private async scan(target: Target, extent: LogExtent, known: KnownEnd | undefined): Promise<KnownEnd> {
    const { firstOffset, lastOffset } = extent;
    let markersEnd = known?.markersEnd ?? NO_OFFSET;
    const fetch: OutcomeLog['fetch'] = async (...asked) => {
      const page = await this.parts.outcomeLog.fetch(...asked);
      markersEnd = asOffset(Math.max(markersEnd, endOfMarkers(page.batches)));
      return page;
    };
    const first = asOffset(Math.max(firstOffset, (known?.lastOffset ?? 0) + 1));
    for (const scan = new BackwardScan({ fetch }, target, first, asOffset(lastOffset + 1)); !scan.done;) {
      const [last] = await scan.next(ANY_RECORD, 1);
      if (last !== undefined) return { lastOffset, recordsEnd: asOffset(last.offset + 1), markersEnd };
    }
    return { lastOffset, recordsEnd: known?.recordsEnd ?? startOf(extent), markersEnd };
  }

  private async readable(user: User, { topic: name, partition }: Target): Promise<LogTopic> {
    user.allowAll('read', name);
    const topic = await this.parts.topics.topic(name);
    checkPartition(topic, partition);
    return topic;
  }
}
