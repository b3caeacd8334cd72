/**
 * Sets the log time of a restored cluster back to the present. Log time never decreases along a log, so every stored time gets a new value
 * (libs/kernel time-reset.ts), and a node then finds an ordinary directory:
 *
 *     1  find the gap that the leap has left in the logs            log-gaps.ts
 *     2  give each topic's snapshots and archives their new times   topic-reset.ts
 *     3  copy each log with its new times                           libs/wire retimed-batches.ts
 *     4  append new records for the stored values that have times   the topics' metadata, and the states of Kafka's intake
 *
 * A view is a function of its log and that log's times. With the new times, an entry that the leap has expired would be alive, and a stream
 * would send other records. Where that is so, the views get snapshots of their true states, and the log gives up its first batch, which has
 * no records. It then counts as trimmed, so every host begins with those snapshots.
 */
import { recordOfTopic, type ClusterMetadata, type TopicEntry } from '#cluster';
import { LEVEL_OF, META_GROUP, asLogTime, birthOf, resetOfRightLog, type GroupId, type TimeReset } from '#kernel';
import { LOG_TIME_LEAD_MS, LogState, encodeCheckpoint, type OfflineLog } from '#replica';
import { groupDirectoryName, removeTree } from '#storage';
import { batchLogTime, encodeBatch, forEachBatch, retimedBatch, type RecordInput } from '#wire';
import { itemsOf } from '../format/backup-files.js';
import type { BackedUpLog } from '../format/manifest-v1.js';
import { isAhead } from '../format/time-ahead.js';
import { withLog, type Site } from './found-cluster.js';
import { LogGaps } from './log-gaps.js';
import type { PlannedPartition } from './restore-plan.js';
import { completeSplits } from './split-logs.js';
import { TopicReset, type OldLogs } from './topic-reset.js';
import type { ViewHost, ViewWriter } from './view-writer.js';

/** The numbers of the writers that forward a partition's expiries to a topic differ by multiples of this, one for each split of that topic. */
const WRITERS_PER_COUNT = 2 ** 32;

export interface ResetParts {
  readonly host: ViewHost;
  /** The directory that has the logs with their old times. Each is removed once it is copied. */
  readonly oldSite: Site;
  /** It gets the records that the reset appends. */
  readonly metadata: ClusterMetadata;
  readonly partitions: readonly PlannedPartition[];
  readonly metadataFiles: BackedUpLog;
  readonly latestTime: number;
  readonly views: ViewWriter;
}

export interface ResetReport {
  /** The new value of the latest log time. */
  readonly present: number;
  /** The last log time before the leap; 0 if the logs show no leap. */
  readonly leapAt: number;
  /** How far the times after the leap have gone back, and those before it. */
  readonly backMs: number;
  readonly earlierBackMs: number;
  /** The topics whose logs were whole, and whose views now begin with snapshots. */
  readonly snapshotTopics: readonly string[];
  /** The streams and projections that the nodes compute with the new times, since the backup lacks their last states. */
  readonly recomputed: readonly string[];
  /** Whether the backup may lack the states of projections that it does not name, because it was not taken for a reset. */
  readonly lacksStates: boolean;
}

export const resetLogTime = async (parts: ResetParts): Promise<ResetReport> => {
  const logs = new LogsToReset(parts);
  const reset = await logs.survey();
  const topics: TopicReset[] = [];
  for (const topic of parts.metadata.topics.values()) {
    const partitions = parts.partitions.filter((partition) => partition.topic === topic);
    const isRight = logs.endOf(topic) <= reset.present;
    const own = isRight ? resetOfRightLog(reset) : reset;
    const topicReset = new TopicReset({ ...parts, topic, partitions, reset: own, isRight, logs });
    await topicReset.run();
    for (const { partition, files } of partitions) {
      const givesUpStart = topicReset.needsSnapshots && birthOf(topic, partition) === null;
      await logs.copy(files.group, own, { givesUpStart, added: topicReset.addedRecords });
    }
    topics.push(topicReset);
  }
  const added = [...parts.metadata.topics.values()].flatMap((topic) => retimedTopic(topic, reset));
  await logs.copy(META_GROUP, reset, { givesUpStart: false, added });
  return {
    present: reset.present,
    leapAt: reset.gap.from,
    backMs: reset.backMs,
    earlierBackMs: reset.earlierBackMs,
    snapshotTopics: topics.filter(({ needsSnapshots, wasWhole }) => needsSnapshots && wasWhole).map(({ name }) => name),
    recomputed: [...new Set(topics.flatMap(({ recomputed }) => [...recomputed]))].sort(),
    lacksStates: topics.some(({ lacksStates }) => lacksStates),
  };
};

/** Returns the topic's record if that has a reading of the wrong clock, which would hold back `expiredTo` or the next split. */
const retimedTopic = (topic: TopicEntry, { present, foreignTimeOf }: TimeReset): RecordInput[] => {
  const { expiredSince = 0, splits } = topic;
  if (Math.max(expiredSince, splits?.at(-1)?.atMs ?? 0) <= present) return [];
  const timeOf = (time: number): number => Math.min(present, foreignTimeOf(time));
  return [
    recordOfTopic({
      ...topic,
      ...(expiredSince > 0 && { expiredSince: timeOf(expiredSince) }),
      ...(splits && { splits: splits.map((split) => ({ ...split, atMs: timeOf(split.atMs) })) }),
    }),
  ];
};

/** The logs with their old times. */
class LogsToReset implements OldLogs {
  /** For each topic, the latest time of the bookmarks that each source partition of `expiredTo` has there. */
  private readonly forwarded = new Map<string, number>();
  /** The last log time of each topic. */
  private readonly ends = new Map<string, number>();

  constructor(private readonly parts: ResetParts) {}

  with<T>(group: GroupId, work: (log: OfflineLog) => Promise<T>): Promise<T> {
    return withLog(this.parts.oldSite, { group, name: this.parts.host.node }, work);
  }

  forwardedUntil(source: GroupId, target: string): number {
    return this.forwarded.get(`${target}/${source}`) ?? 0;
  }

  /** Reads the logs, and returns the reset that they need. */
  async survey(): Promise<TimeReset> {
    const { partitions, latestTime, host, metadataFiles } = this.parts;
    const wallMs = host.site.clock.wallMs();
    for (const { topic, partition, files } of partitions) {
      const ofTopic = this.ends.get(topic.name) ?? 0;
      const logTime = await this.with(files.group, async (log) => {
        // The views of a child follow from its parent's log up to the fence, and parents come first.
        await completeSplits(log, { topic, partition, logTime: asLogTime(ofTopic || log.logTime) });
        await log.commit(host.level);
        this.noteForwarded(topic, log);
        return log.logTime;
      });
      this.ends.set(topic.name, Math.max(ofTopic, logTime));
    }
    // The founding continues each log a moment after the latest time.
    const rightEnds = [...this.ends.values()].filter((end) => !isAhead(end, wallMs));
    const present = rightEnds.reduce((most, end) => Math.max(most, end), wallMs - LOG_TIME_LEAD_MS);
    const gaps = new LogGaps();
    // The metadata's log has both sides of the leap, even if `--until` or trimming has left no other log with them.
    for (const file of metadataFiles.batches)
      for await (const batches of itemsOf(host.site, file))
        for (const batch of batches) gaps.note(Math.min(batchLogTime(batch), latestTime));
    for (const { files } of partitions.filter(({ topic }) => this.endOf(topic) > present)) {
      if (files.base !== null && files.base.logTime > 0) gaps.note(files.base.logTime);
      await this.with(files.group, async (log) => {
        for await (const run of log.read()) forEachBatch(run, (at) => gaps.note(batchLogTime(run, at)));
      });
    }
    gaps.note(latestTime);
    return gaps.resetTo(present);
  }

  endOf({ name }: TopicEntry): number {
    return this.ends.get(name)!;
  }

  private noteForwarded({ name, splits = [] }: TopicEntry, { bookmarks }: OfflineLog): void {
    for (const { expiredTo, partitions: sources } of this.parts.metadata.topics.values()) {
      for (const source of expiredTo === name ? sources : []) {
        const writers = Array.from({ length: splits.length + 1 }, (_, count) => source + count * WRITERS_PER_COUNT);
        const times = writers.map((writer) => bookmarks.of(writer).time);
        this.forwarded.set(`${name}/${source}`, Math.max(this.forwardedUntil(source, name), ...times));
      }
    }
  }

  /** Writes a log into the data directory with its new times, appends the added records, and removes the old one. */
  async copy(
    group: GroupId,
    reset: TimeReset,
    { givesUpStart, added }: { readonly givesUpStart: boolean; readonly added: readonly RecordInput[] },
  ): Promise<void> {
    const { host, oldSite, metadata } = this.parts;
    const { site, node: name } = host;
    // Only the second version of a log's state can say that no record is trimmed.
    const level = givesUpStart ? Math.max(host.level, LEVEL_OF.logStateV2) : host.level;
    const copyInto = async (log: OfflineLog, old: OfflineLog): Promise<void> => {
      const retimed = { reset, lastOffset: old.lastOffset };
      const install = (base: LogState): Promise<void> =>
        log.install(Buffer.concat(encodeCheckpoint(base.encode(level), null)));
      if (old.baseOffset > 0) {
        const base = old.baseState;
        base.retime(retimed);
        await install(base);
      }
      for await (const run of old.read()) {
        const batches: Buffer[] = [];
        forEachBatch(run, (at, length) => batches.push(retimedBatch(run.subarray(at, at + length), retimed)));
        if (givesUpStart && log.lastOffset === 0) {
          const base = LogState.initial([name]);
          base.apply(batches.shift()!);
          await install(base);
        }
        await log.append(batches);
      }
      for (const record of added) {
        const batch = encodeBatch([record], { createTime: reset.present });
        await log.appendOwn(batch);
        if (group === META_GROUP) metadata.apply(batch);
      }
      await log.commit(level);
    };
    await this.with(group, (old) => withLog(site, { group, name }, (log) => copyInto(log, old)));
    removeTree(site.fs, `${oldSite.dataDir}/${groupDirectoryName(group, name)}`);
  }
}
