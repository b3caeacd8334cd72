import { asOffset, type Offset } from '#kernel';
import type { CommandLog, Target } from '#command-log';
import type { User } from '../access/user.js';
import { BackwardScan, type RecordFilter } from './backward-scan.js';
import { checkPartition, type TopicDirectory } from './topic-directory.js';

const ANY_RECORD: RecordFilter = { bytes: null, wants: () => true };
/** The most partitions whose ends are cached. */
const REMEMBERED_MAX = 10_000;

interface KnownEnd {
  /** The last offset of the log when it was read. */
  readonly lastOffset: Offset;
  readonly recordsEnd: Offset;
}

/**
 * Finds where the records of a partition end. Raft entries may follow the last record, and a reader that counts records would wait for them
 * for ever. The result is cached until the log grows.
 */
export class RecordsEnd {
  private readonly known = new Map<string, KnownEnd>();

  constructor(private readonly parts: { readonly log: CommandLog; readonly topics: TopicDirectory }) {}

  /** Returns the offset after the last record, or the log's start offset if it has no records. */
  async of(user: User, target: Target): Promise<Offset> {
    const { log, topics } = this.parts;
    user.allowAll('read', target.topic);
    const topic = await topics.topic(target.topic);
    checkPartition(topic, target.partition);
    const { firstOffset, lastOffset } = await log.extent(target);
    const name = `${target.id ?? topic.id}/${target.partition}`;
    const known = this.known.get(name);
    if (known?.lastOffset === lastOffset) return asOffset(Math.max(known.recordsEnd, firstOffset));
    // Only the entries appended since the last scan can hold a later record.
    const first = asOffset(Math.max(firstOffset, (known?.lastOffset ?? 0) + 1));
    const scan = new BackwardScan(log, target, first, asOffset(lastOffset + 1));
    const [last] = await scan.next(ANY_RECORD, 1);
    const recordsEnd = last === undefined ? (known?.recordsEnd ?? firstOffset) : asOffset(last.offset + 1);
    if (this.known.size >= REMEMBERED_MAX) this.known.delete(this.known.keys().next().value!);
    this.known.set(name, { lastOffset, recordsEnd });
    return asOffset(Math.max(recordsEnd, firstOffset));
  }
}
