import { Subject } from 'rxjs';
import { TidelineError, asPartitionId, birthOf, pause, type Birth } from '#kernel';
import { MapView, Projection, ViewState } from '#views';
import { HostedViews } from '../hosted-views.js';
import { Expiry } from '../maintenance/expiry.js';
import { HostedPartition, REPLACED, type PartitionHost } from '../partition/hosted-partition.js';
import type { HostedView } from '../partition/hosted-view.js';
import { PartitionStart } from '../partition/partition-start.js';
import { StartSources, type StartRequest, type StartSourcesOptions } from '../partition/start-sources.js';

const SHARE_POLL_MS = 5;
/** The longest wait for a parent that is far from its fence, before snapshots are looked for again. */
const PARENT_WAIT_MS = 1_000;

export interface InheritanceOptions {
  readonly host: PartitionHost;
  readonly views: HostedViews;
  /** The parts that the sources of all partitions have in common. */
  readonly sources: Pick<StartSourcesOptions, 'store' | 'peers' | 'loads'>;
}

/**
 * The beginning of a child's view: its share of its parent's view at the fence. The parent on this host hands that over when it passes the
 * fence. Otherwise the parent's history is applied once more, in a view that serves nothing.
 */
export class Inheritance {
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
  async computed(request: Pick<StartRequest, 'cancelled'>): Promise<ViewState> {
    const parent = await this.parentAtFence(this.view, request);
    return this.shareOf(parent, this.view, this.partition);
  }

  private async shareOf(fenced: HostedPartition, { settings }: HostedView, partition: number): Promise<ViewState> {
    const shares = await fenced.split.finish([partition], settings);
    fenced.close(REPLACED);
    return shares!.get(partition)!;
  }

  /** Applies the parent's history up to the fence, past any earlier fences. */
  private async parentAtFence(view: HostedView, request: Pick<StartRequest, 'cancelled'>): Promise<HostedPartition> {
    const { parent, fence } = this.birth;
    const { topic, topicId: id, definition } = view;
    const { host, views, sources } = this.options;
    const source = { topicId: id, view: view.name, partition: asPartitionId(parent) };
    // The hosts of the parent archive its entries.
    const mapOptions = { ...view.settings, archive: false };
    const birth = birthOf(await host.log.topic(topic), parent);
    const inheritance = birth && new Inheritance(view, parent, birth, this.options, false);
    const starts = new StartSources({
      ...host,
      ...sources,
      topic,
      shared: null,
      source,
      mapOptions,
      inheritance,
      report: () => undefined,
    });
    const silent: StartRequest = {
      get cancelled() {
        return request.cancelled;
      },
      reading: () => undefined,
      read: () => undefined,
      logEnds: () => undefined,
    };
    // A projection needs the outcomes of its parent's writes, which no map view of this host may have.
    let outcomes: Promise<MapView> | undefined;
    const mapAt = (): Promise<MapView> =>
      (outcomes ??= this.parentAtFence(views.named(topic), request).then(
        (map) => {
          map.close(REPLACED);
          return map.view;
        },
        (error: unknown) => {
          outcomes = undefined;
          throw error;
        },
      ));
    for (let { view: map } = await starts.best({ below: fence }, silent); ;) {
      const projection = definition && new Projection(definition, map, parent);
      const hosted = new HostedPartition(
        { ...host, maps: { mapAt } },
        { topic, id, partition: parent },
        source,
        map,
        projection,
        null,
      );
      await this.untilFence(hosted, request);
      if (map.fence!.offset === fence) return hosted;
      map = new MapView(mapOptions, await this.shareOf(hosted, view, parent));
    }
  }

  private async untilFence(hosted: HostedPartition, request: Pick<StartRequest, 'cancelled'>): Promise<void> {
    const { host } = this.options;
    let isTrimmed = false;
    hosted.trimmed.subscribe(() => (isTrimmed = true));
    new Expiry({ ...host, events: new Subject() }).follow(hosted);
    hosted.open();
    const isOver = (): boolean => isTrimmed || request.cancelled || hosted.haltedError !== null;
    while (hosted.view.fence === null && !isOver()) await pause(host.scheduler, 4 * SHARE_POLL_MS);
    if (hosted.view.fence !== null) return;
    hosted.close(REPLACED);
    const why =
      hosted.haltedError?.message ?? `the log of partition ${hosted.partition} lacks offset ${hosted.view.offset + 1}`;
    throw new TidelineError(
      'not-ready',
      `view ${this.view.name}, partition ${this.partition} cannot be built from its parent: ${why}`,
    );
  }
}
