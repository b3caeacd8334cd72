import { TidelineError, asOffset, partitionOf, repartitioned, type Clock, type Offset } from '#kernel';
import { assertPlacement, placementOf } from '#view-reads';
import type { ReadPoint, ViewStats } from '#views';
import { REPLACED, type HostedPartition, type PartitionHost } from '../partition/hosted-partition.js';
import { mayBeReplaced, type HostedView } from '../partition/hosted-view.js';
import type { HostedViews } from '../partition/hosted-views.js';
import type { PartitionStats, ReadRequest, ServedView } from '../partition/served-view.js';
import type { AnswerPace } from './answer-pace.js';
import { assertCount, withStall } from './readable.js';
import { partitionStatsOf, statsOf } from './view-stats.js';

const POLL_MS = { inheriting: 2, held: 20 };

export interface LogViewParts extends Pick<PartitionHost, 'clock' | 'scheduler'> {
  readonly views: HostedViews;
  readonly pace: AnswerPace;
}

/** A view that applies a log: a map view, a projection or a stream. */
export class LogView implements ServedView {
  constructor(
    readonly name: string,
    protected readonly parts: LogViewParts,
  ) {}

  get serving(): HostedView | null {
    return this.parts.views.find(this.name);
  }

  read<T>(request: ReadRequest & Keyed, answer: (hosted: HostedPartition) => T): Promise<T> {
    return this.whenApplied(request, request.at?.offset ?? null, answer);
  }

  /** Calls `answer` when the partition has applied `offset`, synchronously if it has already. With null, a first build answers too. */
  whenApplied<T>(request: ReadRequest & Keyed, offset: Offset | null, answer: (it: HostedPartition) => T): Promise<T> {
    const { name } = this;
    const { views, pace, clock, scheduler } = this.parts;
    const { at, partition, timeoutMs } = request;
    return new Promise((resolve, reject) => {
      let untilMs: number | null = null;
      const attempt = (): void => {
        try {
          if (at?.placement !== undefined) assertPlacement(name, at, placementOf(views.named(name).topicId, false));
          const view = views.find(name);
          const pollMs = view && beginningPollMs(view, partition);
          if (pollMs !== null && (untilMs ??= clock.monotonicMs() + timeoutMs) > clock.monotonicMs())
            return void scheduler.after(pollMs, attempt);
          const hosted = views.partition(name, partition, request.versionMin);
          hosted.gathering?.hurry();
          const { haltedError } = hosted;
          if (isMisrouted(hosted, request)) return reject(repartitioned(hosted.view.partitions));
          if (hosted.external === null) assertCount(name, request.statedCount, hosted.view.partitions);
          // Until a parent has passed its fence, it still has the keys of its children.
          const isBeforeFence = hosted.external === null && (at?.partitions ?? 0) > hosted.view.partitions;
          const needsNext = isBeforeFence || (at !== undefined && hosted.view.isClearing);
          const awaited = asOffset(Math.max(offset ?? 0, needsNext ? hosted.view.offset + 1 : 0));
          // Only a barrier has a time, and its offset is the end of the log.
          if (at && at.time !== null) hosted.logEnd ??= offset;
          if (offset === 0 && haltedError === null && views.headedBy(view!)?.isFirstBuild(hosted))
            reject(new TidelineError('not-ready', `view ${name} is being built from the log`));
          else if (pace.isSpent) pace.later(attempt);
          else if (hosted.view.offset >= awaited && hasWaitingEvents(hosted, request)) {
            const leftMs = (untilMs ??= clock.monotonicMs() + timeoutMs) - clock.monotonicMs();
            hosted.streamTime!.release(at!.offset, leftMs).then(attempt, reject);
          } else if (hosted.view.offset >= awaited) resolve(pace.built(answer(hosted)));
          else if (haltedError !== null) {
            // The version that takes over on this host answers in a moment.
            const isSucceededHere = hosted.handover.versions !== null && views.isSucceeded(view!);
            if (isSucceededHere && (untilMs ??= clock.monotonicMs() + timeoutMs) > clock.monotonicMs())
              scheduler.after(POLL_MS.held, attempt);
            else reject(haltedError);
          } else {
            const now = clock.monotonicMs();
            untilMs ??= now + timeoutMs;
            if (at && at.time !== null && at.offset > hosted.barrierOffset) hosted.barrierOffset = at.offset;
            hosted.waiters.add(awaited, untilMs - now, (error) => {
              if (error === null || error === REPLACED || hosted.handover.versions !== null) attempt();
              else reject(withStall(error, hosted));
            });
          }
        } catch (error) {
          reject(error as Error);
        }
      };
      attempt();
    });
  }

  isReady(partition: number): boolean {
    const start = this.parts.views.find(this.name)?.starts.get(partition);
    return start?.isReady === true && start.served!.lastingStall === null;
  }

  stats(): ViewStats | null {
    return this.serving && statsOf(this.name, this.serving);
  }

  gauges(clock: Clock): PartitionStats[] {
    return partitionStatsOf(this.serving!, clock);
  }
}

/** Whether a stream's states lack events that a read after a barrier must see. */
const hasWaitingEvents = ({ streamTime, isClosed }: HostedPartition, { at, ignoresHalt }: ReadRequest): boolean =>
  !isClosed && !ignoresHalt && at?.time != null && streamTime?.lacks(at.offset) === true;

/** Returns the pause after which a read looks again for a partition that is about to begin, or null if it is not. */
const beginningPollMs = (view: HostedView, partition: number): number | null => {
  const { partitions, layout, starts } = view;
  if (mayBeReplaced(view, partition)) return POLL_MS.held;
  // A split may be about to give this host the partition, with its share of its parent's view.
  if (partition >= partitions.length) return partition < (layout.nextPartitions ?? 0) ? POLL_MS.inheriting : null;
  const start = starts.get(partition);
  if (start?.heldBy) return POLL_MS.held;
  if (start?.served !== null) return null;
  return start.buildStart?.isShare || start.sources.inheritance?.isImminent ? POLL_MS.inheriting : null;
};

/** The keys that a read names, in one of the forms that requests have. */
export interface Keyed {
  readonly key?: Buffer;
  readonly keys?: readonly Buffer[];
  readonly commands?: readonly { readonly key: Buffer }[];
}

/** Whether the read was routed by a count from before a fence that the view has passed. */
export const isMisrouted = (
  hosted: HostedPartition,
  { key, keys, commands, at }: Keyed & { readonly at?: ReadPoint },
): boolean => {
  const { isSplit, partitions } = hosted.view;
  if (!isSplit) return false;
  const isLost = (each: Buffer): boolean => partitionOf(each, partitions) !== hosted.partition;
  if (key !== undefined) return isLost(key);
  return (
    keys?.some(isLost) ??
    commands?.some((command) => isLost(command.key)) ??
    (at?.partitions ?? partitions) < partitions
  );
};
