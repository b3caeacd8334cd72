import {
  CLEANUP_POLICY,
  LEVEL_OF,
  TidelineError,
  allowsTrimming,
  asOffset,
  firstOffsetOf,
  heirsOf,
  keepsEveryKey,
  type Offset,
} from '#kernel';
import type { ClusterAdmin, CommandLog, Target, TopicDescription } from '#command-log';
import type { ViewQuery } from '#views';
import { encodeEntryDeletion } from '#wire';
import { SYSTEM_USER, type User } from '../../access/user.js';
import type { ClusterLevel } from '../cluster-level.js';
import type { GatewayLimits, GatewayTime } from '../gateway-options.js';
import type { TopicDirectory } from '../topic-directory.js';
import { checkUnbound } from '../writes/bound-topics.js';
import { askMap } from './map-calls.js';
import type { RecordReader } from './record-reader.js';
import type { RecordsEnd } from './records-end.js';

/** Whether Kafka's clients are told that the topic's policy is `compact` alone. */
const isCalledCompact = ({ configs, view, retention, compact }: TopicDescription): boolean =>
  configs?.[CLEANUP_POLICY] === undefined
    ? compact
      ? view.defaultTtlMs === null
      : view.kind === 'map' && !allowsTrimming(retention)
    : keepsEveryKey(configs);

/** Deletes the oldest records of partitions, on request or for a changed retention. */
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
      readonly views: Pick<ViewQuery, 'untilTtlChanged'>;
      readonly limits: GatewayLimits;
      readonly time: GatewayTime;
    },
  ) {}

  /**
   * Deletes the records below an offset, or all records if it is null. Views keep their entries. Returns the partition's new start.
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
      const message = `topic ${topic.name} keeps every key for its consumers: first give it a retention without compaction, or a ${CLEANUP_POLICY} with delete. To drop only overwritten and deleted values: tideline topic alter ${topic.name} --compact --retention 1m`;
      throw new TidelineError('bad-request', message);
    }
    const end = await recordsEnd.of(SYSTEM_USER, target);
    const logEnd = async (): Promise<number> => (await log.barrier(target, { isUntimed: true })).offset + 1;
    if (offset !== null && (offset < 0 || (offset > end && offset > (await logEnd()))))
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

  /** Deletes like `deleteBefore`. A compacted topic also loses the entries of those records, since its view is a part of its log. */
  async deleteWithEntries(user: User, target: Target, offset: number | null): Promise<Offset> {
    const { topics, level, limits } = this.parts;
    user.allowAll('admin', target.topic);
    const { compaction, intake } = await topics.topic(target.topic);
    checkUnbound(target.topic, intake);
    if (compaction?.isImplied === false && topics.isParent(target.topic)) {
      const message = `topic ${target.topic} would lose entries with its records, and other entries belong to those: delete its keys`;
      throw new TidelineError('bad-request', message);
    }
    const start = await this.deleteBefore(user, target, offset);
    // An earlier request may have failed between the two steps, so the second is made even if no record was left to delete.
    const before = Math.min(offset ?? start, start);
    if (compaction?.isImplied === false && before > 1 && level.has(LEVEL_OF.changedTtl))
      await topics.following(target.topic, limits.writeTimeoutMs, () => this.deleteEntries(target, before));
    return start;
  }

  /** The entries of a parent's records are in its heirs' views too, and a child's view has entries that are not its own records. */
  private async deleteEntries({ topic: name, partition: own }: Target, before: number): Promise<void> {
    const { log, topics } = this.parts;
    const topic = await topics.topic(name);
    const from = firstOffsetOf(topic, own);
    const deletions = [{ partition: own, fence: Infinity }, ...heirsOf(topic, own)].map(({ partition, fence }) =>
      log.append({ topic: name, id: topic.id, partition }, encodeEntryDeletion(Math.min(before, fence), from), {
        partitions: topic.partitions,
      }),
    );
    await Promise.all(deletions);
  }

  /** Waits until the partitions of a topic have followed its last change of TTL. One that does not answer in time follows later. */
  async untilTtlChanged(name: string): Promise<void> {
    const { parts } = this;
    const topic = parts.topics.known(name);
    if (topic?.ttlChange === undefined) return;
    const { id, partitions, ttlChange } = topic;
    const patience = { waitMs: parts.limits.readTimeoutMs, isCancelled: () => false };
    const followed = Array.from({ length: partitions }, (_, partition) =>
      askMap(parts, { topic: name, id, partition }, patience, (map) =>
        parts.views.untilTtlChanged({ ...map, atMs: ttlChange.atMs }),
      ),
    );
    await Promise.allSettled(followed);
  }
}
