import { CLEANUP_POLICY, LEVEL_OF, TidelineError, allowsTrimming, asOffset, keepsEveryKey, type Offset } from '#kernel';
import type { ClusterAdmin, CommandLog, Target, TopicDescription } from '#command-log';
import { SYSTEM_USER, type User } from '../../access/user.js';
import type { ClusterLevel } from '../cluster-level.js';
import type { TopicDirectory } from '../topic-directory.js';
import type { RecordReader } from './record-reader.js';
import type { RecordsEnd } from './records-end.js';

/** Whether Kafka's clients are told that the topic's policy is `compact` alone. */
const isCalledCompact = ({ configs, view, retention, compact }: TopicDescription): boolean =>
  configs?.[CLEANUP_POLICY] === undefined
    ? compact
      ? view.defaultTtlMs === null
      : view.kind === 'map' && !allowsTrimming(retention)
    : keepsEveryKey(configs);

/** Deletes the oldest records of partitions on request. Views keep their entries. */
export class RecordDeletion {
  constructor(
    private readonly parts: {
      /** Null if the log is not a Tideline cluster. */
      readonly cluster: ClusterAdmin | null;
      readonly log: CommandLog;
      readonly topics: TopicDirectory;
      readonly records: Pick<RecordReader, 'earliest'>;
      readonly recordsEnd: RecordsEnd;
      readonly level: ClusterLevel;
    },
  ) {}

  /**
   * Deletes the records below an offset, or all records if it is null. Returns the partition's new start.
   * @throws (rejects) TidelineError `forbidden` · `unknown-topic` · `offset-out-of-range` · `bad-request` for a compacted topic …
   */
  async deleteBefore(user: User, target: Target, offset: number | null): Promise<Offset> {
    const { cluster, log, records, recordsEnd, level } = this.parts;
    user.allowAll('admin', target.topic);
    if (cluster === null)
      throw new TidelineError('method-not-allowed', 'the log behind this gateway is not a cluster of ours');
    level.assert(LEVEL_OF.logAdministration, 'the deletion of records');
    // The readers of a compacted topic begin before its log does.
    const start = await records.earliest(SYSTEM_USER, target, { effects: true });
    const topic = cluster.describe().topics.find(({ name }) => name === target.topic);
    if (topic !== undefined && topic.sharedId === undefined && isCalledCompact(topic)) {
      const message = `topic ${topic.name} keeps every key for its consumers: first give it a retention without compaction, or a ${CLEANUP_POLICY} with delete`;
      throw new TidelineError('bad-request', message);
    }
    const end = await recordsEnd.of(SYSTEM_USER, target);
    if (offset !== null && (offset < 0 || (offset > end && offset > (await log.extent(target)).lastOffset + 1)))
      throw new TidelineError(
        'offset-out-of-range',
        `the records of ${target.topic}/${target.partition} end before offset ${end}`,
      );
    // A reader that has read everything is at the end of the records, and must stay in range.
    const before = asOffset(Math.min(offset ?? end, end));
    if (before <= start) return start;
    await cluster.deleteBefore(target, before);
    return before;
  }
}
