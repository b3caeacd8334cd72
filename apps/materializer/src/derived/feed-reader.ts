import { NO_OFFSET, TidelineError, toTidelineError, viewVersionOf, type Offset } from '#kernel';
import { isRejection, type FedPartition, type PlannedSource, type Work } from '#views';
import { Subject, defer, repeat, retry, takeUntil, tap, type Observable } from 'rxjs';
import type { ReleasedChunk } from './partition-feed.js';
import { HERE, type SourceHost } from './source-hosts.js';
import { SourceReader } from './source-reader.js';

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
export class FeedReader extends SourceReader<FedPartition> {
  /** The chunks that have arrived and are not applied yet. */
  readonly chunks: ReleasedChunk[] = [];
  /** The end of the last run that has arrived. */
  private offset: Offset = NO_OFFSET;
  private host: SourceHost | undefined;
  private failures = 0;
  private stalledChecks = 0;
  /** Whether a host was left for being behind. The feed then does not return to this node, which may be that host. */
  private hasStalled = false;
  private readonly changesOfHost = new Subject<void>();

  get hasWork(): boolean {
    return this.chunks.length > 0;
  }

  *applyNext(): Work {
    for (let left = this.chunks.length; left > 0; left--) {
      const chunk = this.chunks.shift()!;
      yield* this.input.apply(chunk);
      chunk.release();
      if (chunk.end !== null) return;
    }
  }

  read(): Observable<unknown> {
    const { hosts } = this.parts;
    const { input, target } = this;
    return defer(() => {
      const candidates = hosts.of(target);
      const isNextDue = this.hasStalled || this.failures >= NEAREST_ATTEMPTS;
      this.host = candidates[isNextDue ? (candidates.indexOf(this.host!) + 1) % candidates.length : 0];
      return hosts.feed(this.host, this.requestFrom(this.isExternal ? NO_OFFSET : this.offset));
    }).pipe(
      takeUntil(this.changesOfHost),
      tap((chunk) => assertVersion(chunk, input.source.planned)),
      tap({
        next: (chunk) => this.take(chunk),
        error: (thrown) => {
          // This host's rejection stays the reason while the others only lack the version.
          const isKept = this.host !== HERE && this.problem !== null && isRejection(this.problem);
          if (!isKept) this.problem = toTidelineError(thrown);
          this.failures++;
        },
      }),
      retry({ delay: () => this.pauseAfter(this.failures) }),
      repeat({ delay: () => this.pauseAfter(0) }),
    );
  }

  private take(chunk: ReleasedChunk): void {
    this.chunks.push(chunk);
    this.problem = null;
    if (chunk.isFirst && this.isExternal) this.commitOffset = NO_OFFSET;
    this.failures = this.stalledChecks = 0;
    if (chunk.end === null) return;
    this.offset = chunk.end.offset;
    this.committed(chunk.end.commitOffset);
  }

  /** Leaves a host that has fallen behind its log, and returns to this node when it has the source again. */
  override maintain(): void {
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
