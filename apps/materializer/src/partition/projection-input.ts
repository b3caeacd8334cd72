import {
  filterTail,
  viewOffsetOf,
  type CommandLog,
  type OutcomeSource,
  type OutcomesRequest,
  type TailChunk,
  type Target,
} from '#command-log';
import {
  LEVEL_OF,
  TidelineError,
  asOffset,
  isTidelineError,
  pause,
  logTimeNow,
  type Clock,
  type Offset,
  type Scheduler,
} from '#kernel';
import type { MapView } from '#maps';
import { OffsetSet, RULE_CHANGE, encodeBatch, encodeOp } from '#wire';
import type { Observable, Observer } from 'rxjs';

/** The interval at which a projection under the old rule looks whether the cluster's level has risen. */
const LEVEL_POLL_MS = 500;
const MAP_WAIT_MS = 1_000;
const MAP_RETRY_MS = 50;

/** The map views of a host. */
export interface MapViews {
  /** Resolves once the partition has applied the offset. Rejects with `not-ready`, `timeout` … */
  mapAt(target: Target, offset: Offset, timeoutMs: number): Promise<MapView>;
}

interface ProjectionHost {
  readonly log: CommandLog;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly maps: MapViews;
}

/** The part of HostedPartition that its input works with. */
interface ProjectedPartition {
  readonly target: Target;
  readonly source: { readonly view: string };
  readonly view: MapView;
  readonly level: number;
  readonly isClosed: boolean;
  readonly diverged: Observer<Offset>;
}

/** Gives one partition of a projection the writes that the map view of its own host has accepted. See OutcomeRule in libs/maps. */
export class ProjectionInput implements OutcomeSource {
  constructor(
    private readonly hosted: ProjectedPartition,
    private readonly host: ProjectionHost,
  ) {}

  filter(chunks: Observable<TailChunk>): Observable<TailChunk> {
    return filterTail(chunks, { log: this.host.log, target: this.hosted.target, source: this, form: 'events' });
  }

  private get hasLevel(): boolean {
    return this.hosted.level >= LEVEL_OF.outcomes;
  }

  async outcomes(request: OutcomesRequest): ReturnType<OutcomeSource['outcomes']> {
    for (;;) {
      try {
        return await this.decide(request);
      } catch (error) {
        if (isTidelineError(error, 'offset-out-of-range') || request.isCancelled()) throw error;
        await pause(this.host.scheduler, MAP_RETRY_MS);
      }
    }
  }

  private async decide({ from, to, commitOffset }: OutcomesRequest): ReturnType<OutcomeSource['outcomes']> {
    const { hosted } = this;
    const { rule } = hosted.view;
    // A projection that replays the log must know of a change of rule that lies ahead.
    const { outcomes } = await this.mapAt(rule.isUndecided ? asOffset(Math.max(to, commitOffset)) : to);
    if (rule.wrongFrom !== null) {
      hosted.diverged.next(asOffset(rule.wrongFrom - 1));
      throw new TidelineError('not-ready', 'the projection is built anew');
    }
    const after = rule.newAfter(from, this.hasLevel);
    if (to <= after) return null;
    const needed = asOffset(Math.max(from, after + 1));
    const { rejected, unknownThrough } = outcomes.of({ from: needed, to });
    // Other hosts may know these outcomes, so the projection goes on from a later snapshot, as it does when the log is trimmed.
    if (needed <= unknownThrough)
      throw new TidelineError('offset-out-of-range', `outcomes are known from offset ${unknownThrough + 1} on`);
    return { rejected: new OffsetSet().addBlocks(rejected), unknownThrough: 0, after };
  }

  /** Waits for the map view, and learns from it where the rule changes. */
  private async mapAt(offset: Offset): Promise<MapView> {
    const { target, source, view } = this.hosted;
    const map = await this.host.maps.mapAt(target, offset, MAP_WAIT_MS);
    view.rule.changeOffset = map.outcomes.ruleChanges.get(source.view) ?? view.rule.changeOffset;
    return map;
  }

  /** Ends the old rule by a record in the log, as soon as the cluster's level allows it. Never rejects. */
  async changeRule(): Promise<void> {
    const { hosted, host } = this;
    const { rule } = hosted.view;
    while (!hosted.isClosed && rule.changeOffset === 0 && (rule.mayBeOld || !this.hasLevel)) {
      if (this.hasLevel) await this.appendChange().catch(() => undefined);
      if (rule.changeOffset === 0) await pause(host.scheduler, LEVEL_POLL_MS);
    }
  }

  private async appendChange(): Promise<void> {
    const { target, source, view } = this.hosted;
    const { log, clock } = this.host;
    await this.mapAt(viewOffsetOf(await log.barrier(target)));
    if (view.rule.changeOffset > 0) return;
    const record = { key: null, op: encodeOp(RULE_CHANGE, [Buffer.from(source.view)]) };
    await this.mapAt((await log.append(target, encodeBatch([record], { createTime: logTimeNow(clock) }))).lastOffset);
  }
}
