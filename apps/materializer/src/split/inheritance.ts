import { TidelineError, pause, asOffset, type Birth } from '#kernel';
import type { MapView, ViewState } from '#maps';
import type { HostedViews } from '../partition/hosted-views.js';
import { REPLACED, type HostedPartition, type PartitionHost } from '../partition/hosted-partition.js';
import type { HostedView } from '../partition/hosted-view.js';
import type { PartitionStart } from '../partition/starting/partition-start.js';
import { Replay, silently, type ReplayParts } from '../partition/starting/replay.js';
import type { ParentShare, StartRequest, Wanted } from '../partition/starting/start-sources.js';
import { untilStable } from '../partition/transaction-watch.js';

const SHARE_POLL_MS = 5;
/** The longest wait for a parent that is far from its fence, before snapshots are looked for again. */
const PARENT_WAIT_MS = 1_000;

export interface InheritanceOptions {
  readonly host: PartitionHost;
  readonly views: HostedViews;
  readonly replays: ReplayParts;
}

/**
 * The beginning of a child's view: its share of its parent's view at the fence. The parent on this host hands that over when it passes the
 * fence. Otherwise the parent's history is applied once more, in a view that serves nothing.
 */
export class Inheritance implements ParentShare {
  constructor(
    private readonly view: HostedView,
    private readonly partition: number,
    readonly birth: Birth,
    private readonly options: InheritanceOptions,
    /** False if this host's parent is not waited for. */
    private readonly isServed = true,
  ) {}

  /** The parent on this host, if it has yet to pass the fence. */
  private get parent(): PartitionStart | null {
    const start = this.isServed ? this.view.starts.get(this.birth.parent) : undefined;
    const hasPassed = (start?.served?.view.partitions ?? 0) >= this.birth.split.to;
    return start === undefined || hasPassed || start.health?.problem ? null : start;
  }

  /** Whether the share is here, or about to be. */
  get isImminent(): boolean {
    return (
      this.isServed && (this.view.shares.has(this.partition) || this.parent?.served?.split.to === this.birth.split.to)
    );
  }

  get isExpected(): boolean {
    return this.parent !== null;
  }

  /** No view passes the fence before the transactions that were open at it have ended. */
  untilFenceIsStable(request: StartRequest): Promise<void> {
    const { view, birth } = this;
    const fence = { topic: view.topic, id: view.topicId, partition: birth.parent, offset: asOffset(birth.fence) };
    return untilStable(this.options.host, fence, request);
  }

  /** Waits a while for the parent's share. Returns null if it does not come. */
  async awaited(request: Pick<StartRequest, 'cancelled'>): Promise<ViewState | null> {
    const { view, partition } = this;
    const { clock, scheduler } = this.options.host;
    const untilMs = clock.monotonicMs() + PARENT_WAIT_MS;
    while (!request.cancelled && !view.shares.has(partition) && this.isExpected && clock.monotonicMs() < untilMs)
      await pause(scheduler, this.isImminent ? SHARE_POLL_MS : PARENT_WAIT_MS / 10);
    const share = request.cancelled ? undefined : view.shares.get(partition);
    if (share !== undefined) view.shares.delete(partition);
    return share ?? null;
  }

  /** Computes the share from the parent's history. Rejects with `not-ready` if that is trimmed, or the request is cancelled. */
  async computed(request: Pick<StartRequest, 'cancelled'>, { isConverted }: Wanted = {}): Promise<ViewState> {
    const { replay, fenced } = await this.parentAtFence(this.view, request, isConverted && { isConverted });
    return replay.shareOf(fenced, this.partition);
  }

  private async parentAtFence(
    view: HostedView,
    request: Pick<StartRequest, 'cancelled'>,
    wanted: Wanted = {},
  ): Promise<{ readonly replay: Replay; readonly fenced: HostedPartition }> {
    const { parent, fence } = this.birth;
    const { host, views, replays } = this.options;
    // A projection needs the outcomes of its parent's writes, which no map view of this host may have.
    let outcomes: Promise<MapView> | undefined;
    const mapAt = (): Promise<MapView> =>
      (outcomes ??= this.parentAtFence(views.named(view.topic), request).then(
        ({ fenced }) => {
          fenced.close(REPLACED);
          return fenced.view;
        },
        (error: unknown) => {
          outcomes = undefined;
          throw error;
        },
      ));
    const replay = new Replay(view, parent, { ...host, maps: { mapAt } }, replays);
    const start = await replay.sources.best({ ...wanted, below: fence }, silently(request));
    const fenced = await replay.until(fence, start.view, request);
    if (fenced.view.fence !== null) return { replay, fenced };
    fenced.close(REPLACED);
    throw new TidelineError(
      'not-ready',
      `view ${this.view.name}, partition ${this.partition} cannot be built from its parent: ${fenced.haltedError?.message}`,
    );
  }
}
