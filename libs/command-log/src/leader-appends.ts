import {
  LEVEL_OF,
  TidelineError,
  hasHashedKeys,
  newCountIn,
  repartitioned,
  logTimeNow,
  type Clock,
  type GroupId,
} from '#kernel';
import {
  batchSequence,
  batchSessionHigh,
  batchSessionLow,
  hasMisplacedKeys,
  isIdempotencyKey,
  isProducer,
  packBatch,
  batchIsMarker,
} from '#wire';
import { ClusterMap } from './cluster-map.js';
import type { AppendOptions, AppendResult, LogTopic, Target } from './command-log.js';
import { LeaderCalls } from './leader-calls.js';
import type { NodeAppendOptions } from './log-node.js';

/** A count below that of any split. A leader answers a batch that states it only if the log has the batch already. */
const ONLY_AS_REPEAT = 1;
/** Pause between two requests for the topics while a new count is awaited. */
const PUBLICATION_POLL_MS = 10;
/** The most sessions whose refusals are remembered. */
const REFUSED_SESSIONS_MAX = 10_000;

/**
 * Appends batches at the leaders of their partitions. On a topic that was split, it checks the keys of every batch, and states the count
 * that it checked them against. A leader that has a higher count refuses the batch, which is then checked again.
 */
export class LeaderAppends {
  /** The sequence of each session's first refused batch, by group and session. The later batches of such a session can never follow. */
  private readonly refused = new Map<string, number>();

  constructor(
    private readonly parts: { readonly map: ClusterMap; readonly calls: LeaderCalls; readonly clock: Clock },
  ) {}

  async append(target: Target, batch: Buffer, options: AppendOptions, timeoutMs: number): Promise<AppendResult> {
    const { packs, usesReserve = false } = options;
    const { map, clock } = this.parts;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    const stored = packs && map.current.level >= LEVEL_OF.packedBatches ? packBatch(batch) : batch;
    for (let sent = stored, leftMs = timeoutMs; ; sent = Buffer.from(stored)) {
      const topic = map.topicIfKnown(target.topic);
      const stated =
        topic?.splits === undefined || batchIsMarker(batch)
          ? 0
          : this.countFor(batch, topic, target.partition, options);
      try {
        return await this.send(target, sent, { partitions: stated, usesReserve }, leftMs);
      } catch (error) {
        const count = newCountIn(error);
        if (count === null) throw error;
        await this.untilPartitions(target.topic, count, deadlineMs - clock.monotonicMs());
        if (stated === ONLY_AS_REPEAT || this.followsRefused(map.partition(target).group, batch)) {
          this.noteRefused(map.partition(target).group, batch);
          throw error;
        }
      }
      leftMs = Math.max(1, deadlineMs - clock.monotonicMs());
    }
  }

  private countFor(batch: Buffer, topic: LogTopic, partition: number, placing: AppendOptions): number {
    const { partitions: madeBy = topic.partitions, keepsPartition = false } = placing;
    if (keepsPartition && !hasHashedKeys(topic)) return topic.partitions;
    const isStale =
      madeBy < topic.partitions || hasMisplacedKeys(batch, topic, partition, logTimeNow(this.parts.clock));
    return isStale ? ONLY_AS_REPEAT : topic.partitions;
  }

  private send(target: Target, batch: Buffer, options: NodeAppendOptions, timeoutMs: number): Promise<AppendResult> {
    const { map, calls } = this.parts;
    return calls.onLeader(target, {
      timeoutMs,
      repeatable: batchSessionLow(batch) !== 0 || batchSessionHigh(batch) !== 0 || batchIsMarker(batch),
      hasKey: isIdempotencyKey(batchSessionHigh(batch)),
      retriesSequenceGaps: !isProducer(batchSessionHigh(batch)),
      // A leader stamps the batch in place, and a log or socket may still hold the last attempt's bytes. So retries get a copy.
      run: async (node, group, attempt) => {
        if (this.followsRefused(group, batch)) throw repartitioned(map.topic(target.topic).partitions);
        const appended = await node.append(group, attempt === 0 ? batch : Buffer.from(batch), options);
        if (!appended.duplicate) map.learnLeader(group, appended);
        return appended;
      },
    });
  }

  private followsRefused(group: GroupId, batch: Buffer): boolean {
    if (this.refused.size === 0 || batchSessionHigh(batch) !== 0) return false;
    return batchSequence(batch) > (this.refused.get(`${group}/${batchSessionLow(batch)}`) ?? Infinity);
  }

  private noteRefused(group: GroupId, batch: Buffer): void {
    const { refused } = this;
    if (batchSessionLow(batch) === 0 || batchSessionHigh(batch) !== 0 || this.followsRefused(group, batch)) return;
    refused.set(`${group}/${batchSessionLow(batch)}`, batchSequence(batch));
    if (refused.size > REFUSED_SESSIONS_MAX) refused.delete(refused.keys().next().value!);
  }

  /** See `CommandLog.untilPartitions`. */
  async untilPartitions(topic: string, partitions: number, timeoutMs: number): Promise<void> {
    const { map, calls, clock } = this.parts;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    for (let attempt = 0; map.topic(topic).partitions < partitions; attempt++) {
      calls.assertOpen();
      if (clock.monotonicMs() >= deadlineMs)
        throw new TidelineError(
          'not-ready',
          `topic ${topic} is being split: tideline cluster status says what it waits for`,
        );
      // The answer is not awaited, because this node may learn of the count in another way first.
      if (attempt % 2 === 0) calls.refreshTopics().catch(() => undefined);
      await calls.sleep(PUBLICATION_POLL_MS);
    }
  }
}
