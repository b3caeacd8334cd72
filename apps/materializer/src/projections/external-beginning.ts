import { asLogTime, asOffset, asPartitionId, viewVersionOf, logTimeNow, type TidelineError } from '#kernel';
import { mayForget, noteStart, startOf, versionRejection } from '#views';
import { batchLogTime } from '#wire';
import { flawsOf, isSince050, noteTrimmed } from '../partition/external-origin.js';
import type { PartitionHistory, Start, StartRequest, Wanted } from '../partition/starting/start-sources.js';
import { VersionBeginning } from './version-beginning.js';

const PAGE = { maxBytes: 1024 * 1024, maxWaitMs: 0 };

/**
 * Decides where a partition of a projection begins on an external topic. Kafka removes events without waiting for snapshots, and takes no
 * start records. So the states that the nodes have are the only evidence. The first of these that applies is taken:
 *
 *     1. this node's snapshot, if Kafka has every later event
 *     2. the log, if it has every event
 *     3. a fresh snapshot of another node
 *     4. this node's snapshot, if later events were compacted; the view is then reported
 *     5. the rest of the log, unless this version has begun before, or would forget what an earlier one has counted;
 *        the view is reported if only its other partitions have begun before
 */
export class ExternalBeginning extends VersionBeginning {
  /** A start is tried again and again while it is refused, so these two findings are kept. */
  private gapFrom = 0;
  private readonly firstOffsets = new Map<string, number>();
  /** The version's partitions that had snapshots before this one was opened, or at the first listing that succeeded. */
  private stored = this.options.held.storedPartitions(this.options.view);

  async insteadOf(own: Start, history: PartitionHistory, request: StartRequest): Promise<Start> {
    const isComplete = ({ view }: Start): boolean => flawsOf(view).every((flaw) => flaw === 'moved-keys');
    const { offset } = own.view;
    if (isComplete(own) && !(await this.isCompactedFrom(offset + 1, request))) return own;
    const other = await history.snapshotElsewhere({ after: asOffset(offset - 1) }, request);
    return other !== null && isComplete(other) ? other : own;
  }

  override async find(history: PartitionHistory, wanted: Wanted, request: StartRequest): Promise<Start | null> {
    const { definition, target } = this;
    if (definition.migration?.keepsStates === true) return this.carried(history, wanted, request);
    if (this.beginsAtRecord) throw this.needsOwnLog();
    const start = (await history.whole(wanted, request))!;
    const firstOffset = asOffset(start.view.offset + 1);
    const isCompacted = await this.isCompactedFrom(firstOffset, request);
    if (firstOffset === 1 && !isCompacted) return start;
    const other = await history.snapshotElsewhere(wanted, request);
    if (other !== null || request.cancelled) return other;
    const versions = await this.options.held.onAnyNode({
      topicId: target.id,
      view: this.name,
      partition: target.partition,
    });
    const hasBegun = wanted.after !== undefined || versions.some(({ id }) => id === definition.id);
    if (hasBegun) return null;
    const predecessors = this.predecessorsAmong(versions);
    for (const id of mayForget(definition) ? [] : predecessors) {
      if (isCompacted) throw this.wouldLose(id, 'compacted');
      if ((await this.firstOffsetOf(id)) < firstOffset) throw this.wouldLose(id, `trimmed up to offset ${firstOffset}`);
    }
    const { log, clock } = this.options.host;
    const { batches } = await log.fetch(target, firstOffset, { ...PAGE, maxBytes: 1 });
    const since = asLogTime((!isCompacted && batches.length > 0 && batchLogTime(batches, 0)) || logTimeNow(clock));
    noteStart(start.view, { ...startOf(start.view), firstOffset, since });
    if (firstOffset > 1 && (await this.hasBegunElsewhere()))
      noteTrimmed(start.view, (await log.topic(target.topic)).partitions);
    return { ...start, isNew: true };
  }

  /**
   * Without a start record, each host takes the states of the version before wherever its own snapshot of them ends. So a release keeps
   * such states only if both versions make the same of the events.
   */
  private async carried(history: PartitionHistory, wanted: Wanted, request: StartRequest): Promise<Start | null> {
    const other = await history.snapshotElsewhere(wanted, request);
    if (other !== null || wanted.after !== undefined) return other;
    const view = await this.options.migration!.latest(request);
    return view && { view, name: 'the states of the version before', isNew: true };
  }

  /** Whether the version has run on this node while this partition was empty, or did not exist. */
  private async hasBegunElsewhere(): Promise<boolean> {
    const { held, mapOptions, view } = this.options;
    if (this.stored instanceof Error) this.stored = held.storedPartitions(view);
    if (this.stored instanceof Error) throw this.stored;
    for (const source of this.stored) {
      const state = await held.newestState(source, mapOptions);
      if (state !== null) return isSince050(state);
    }
    return false;
  }

  /** Whether compaction has removed a record from this offset on. It reads the log up to the first gap. */
  private async isCompactedFrom(first: number, request: StartRequest): Promise<boolean> {
    const { log } = this.options.host;
    if (first <= this.gapFrom) return true;
    if ((await log.topic(this.target.topic)).external?.compacts !== true) return false;
    const { lastOffset } = await log.extent(this.target);
    for (let from = asOffset(first); from <= lastOffset && !request.cancelled;) {
      const { nextOffset, hasGaps } = await log.fetch(this.target, from, PAGE);
      if (hasGaps === true) this.gapFrom = from;
      if (hasGaps === true || nextOffset === from) break;
      from = nextOffset;
      request.read(from / lastOffset);
    }
    return first <= this.gapFrom;
  }

  /** Returns the offset at which this node's states of another version have begun, or 1 if that is not known. */
  private async firstOffsetOf(id: string): Promise<number> {
    const { views, held, partition, mapOptions } = this.options;
    const running = views.get(id)?.partitions[partition];
    if (running) return running.projection!.start.firstOffset;
    if (!this.firstOffsets.has(id)) {
      const source = { topicId: this.target.id, view: id, partition: asPartitionId(partition) };
      const state = await held.newestState(source, mapOptions);
      this.firstOffsets.set(id, state === null ? 1 : startOf(state).firstOffset);
    }
    return this.firstOffsets.get(id)!;
  }

  private wouldLose(predecessor: string, how: string): TidelineError {
    const { version, topic } = this.definition;
    const before = viewVersionOf(predecessor);
    const earlier = before === version ? 'its earlier code' : `version ${before}`;
    return versionRejection(
      `version ${version} would forget what ${earlier} has counted, because partition ${this.target.partition} of Kafka's topic ${topic} is ${how}. ` +
        `Deploy ${earlier} again before Kafka removes events that it has not read, ` +
        "or give this one from: 'retained', which counts only the retained events and drops the rest for good",
    );
  }
}
