import type { LogTopic, Target } from '#command-log';
import {
  NO_OFFSET,
  TidelineError,
  asOffset,
  toTidelineError,
  viewVersionOf,
  type Offset,
  type Scheduler,
} from '#kernel';
import { isRejection, type PlannedSource, type SourcePartition } from '#views';
import { Subject, defer, repeat, retry, takeUntil, tap, type Observable } from 'rxjs';
import { after } from '../partition/scheduled.js';
import type { ReleasedChunk } from './partition-feed.js';
import { HERE, type SourceHost, type SourceHosts } from './source-hosts.js';

const RETRY_MS_MIN = 20;
const RETRY_MS_MAX = 500;
/** Attempts at the nearest host before the others are tried, since a local view takes a moment to open. */
const NEAREST_ATTEMPTS = 4;
/** Checks in a row at which a host was behind a barrier and sent nothing, before another host is asked. */
const STALLED_CHECKS_MAX = 2;

/** A host of 0.3.0 sends any version. Without its end, such a run is never published. @throws TidelineError `not-ready` */
const assertVersion = ({ end }: ReleasedChunk, { view, versionMin }: PlannedSource): void => {
  if (end !== null && viewVersionOf(end.view) < versionMin)
    throw new TidelineError('not-ready', `it needs version ${versionMin} of view ${view}`);
};

/** The reading end of one feed. After a failure it asks any host that has reached its offset, and gets all entries again. */
export class FeedReader {
  readonly target: Required<Target>;
  /** The chunks that have arrived and are not applied yet. */
  readonly chunks: ReleasedChunk[] = [];
  /** Why the feed is interrupted; null while it delivers. */
  problem: TidelineError | null = new TidelineError('not-ready', 'it is being opened');
  /** The highest offset that is known to be committed. */
  commitOffset: Offset = NO_OFFSET;
  /** The end of the last run that has arrived. */
  private offset: Offset = NO_OFFSET;
  /** Whether another Kafka has the topic. Its log can lose committed records, and its offsets then go back. */
  private readonly isShared: boolean;
  private host: SourceHost | undefined;
  private failures = 0;
  private stalledChecks = 0;
  /** Whether a host was left for being behind. The feed then does not return to this node, which may be that host. */
  private hasStalled = false;
  private readonly changesOfHost = new Subject<void>();

  constructor(
    readonly input: SourcePartition,
    private readonly topic: LogTopic,
    private readonly parts: { readonly hosts: SourceHosts; readonly scheduler: Scheduler },
  ) {
    this.target = { topic: topic.name, id: topic.id, partition: input.partition };
    this.isShared = topic.shared !== undefined;
  }

  /** Whether the changes up to the offset are applied. An interrupted feed of a shared topic may have delivered records that are lost. */
  hasReached(offset: Offset): boolean {
    return this.input.offset >= offset && !(this.isShared && this.problem !== null);
  }

  /** Fills `chunks`, and emits after each chunk. It never ends. */
  read(): Observable<unknown> {
    const { hosts, scheduler } = this.parts;
    const { input, target } = this;
    const { planned, selection } = input.source;
    return defer(() => {
      const candidates = hosts.of(target);
      const isNextDue = this.hasStalled || this.failures >= NEAREST_ATTEMPTS;
      this.host = candidates[isNextDue ? (candidates.indexOf(this.host!) + 1) % candidates.length : 0];
      const request = { view: planned.view, topicId: target.id, partition: target.partition, selection };
      return hosts.feed(this.host, {
        ...request,
        readsCollections: planned.partials === null,
        versionMin: planned.versionMin,
        partitions: this.topic.partitions,
        minOffset: this.isShared ? NO_OFFSET : this.offset,
      });
    }).pipe(
      takeUntil(this.changesOfHost),
      tap((chunk) => assertVersion(chunk, planned)),
      tap({
        next: (chunk) => this.take(chunk),
        error: (thrown) => {
          // This host's rejection stays the reason while the others only lack the version.
          const isKept = this.host !== HERE && this.problem !== null && isRejection(this.problem);
          if (!isKept) this.problem = toTidelineError(thrown);
          this.failures++;
        },
      }),
      retry({ delay: () => after(scheduler, Math.min(RETRY_MS_MIN * 2 ** this.failures, RETRY_MS_MAX)) }),
      repeat({ delay: () => after(scheduler, RETRY_MS_MIN) }),
    );
  }

  private take(chunk: ReleasedChunk): void {
    this.chunks.push(chunk);
    this.problem = null;
    if (chunk.isFirst && this.isShared) this.commitOffset = NO_OFFSET;
    this.failures = this.stalledChecks = 0;
    if (chunk.end === null) return;
    this.offset = chunk.end.offset;
    this.committed(chunk.end.commitOffset);
  }

  committed(offset: Offset): void {
    this.commitOffset = asOffset(Math.max(this.commitOffset, offset));
  }

  /** Leaves a host that has fallen behind its log, and returns to this node when it has the source again. Called once a second. */
  checkHost(): void {
    const { hosts } = this.parts;
    if (this.problem !== null || this.chunks.length > 0) return;
    const candidates = hosts.of(this.target);
    const isBehind = this.offset < this.commitOffset;
    this.stalledChecks = isBehind ? this.stalledChecks + 1 : 0;
    const isStalled = this.stalledChecks > STALLED_CHECKS_MAX && candidates.length > 1;
    const mayReturn = this.host !== HERE && candidates[0] === HERE && !this.hasStalled;
    if (!isStalled && !(mayReturn && hosts.isReadyHere(this.input.source.planned.view, this.target.partition))) return;
    this.hasStalled = isStalled;
    this.stalledChecks = 0;
    this.changesOfHost.next();
  }
}
