import { TidelineError, type Rng } from '#kernel';
import { endsLiveQuery } from '#views';
import { CHANGE_FIELDS_MAX, gatewayServiceV1 } from '#wire';
import { openResumingStream } from '../resuming-stream.js';
import type { Gateway } from '../routing/gateway-pool.js';
import type { GatewayRouter } from '../routing/gateway-router.js';
import type { ViewReader } from '../view-reader.js';
import { ReadIndex } from './read-index.js';

const CREDIT_BYTES = 1024 * 1024;

/** A live query, as a watch sees it. */
export interface Follower {
  /** Called when the watch may have missed changes, or has a successor. */
  restart(watch: SharedWatch): void;
  /** Called when the watch has ended for good; with null because its client is closed. */
  end(error: TidelineError | null): void;
}

/** The watches of one client's live queries: one for each view. */
export class SharedWatches {
  readonly byView = new Map<string, SharedWatch>();

  constructor(readonly parts: { readonly router: GatewayRouter; readonly rng: Rng; readonly reader: ViewReader }) {}

  /**
   * Returns the view's watch. It names these fields unless it has no room for them. A watch that lacks a field gets a successor, and stays
   * open until its followers have run again.
   */
  of(view: string, fields: readonly string[]): SharedWatch {
    const former = this.byView.get(view);
    if (former?.names(fields)) return former;
    const all = new Set([...(former?.fields ?? []), ...fields]);
    if (former && all.size > CHANGE_FIELDS_MAX) return former;
    const watch = new SharedWatch(this, view, all);
    this.byView.set(view, watch);
    former?.restartFollowers();
    return watch;
  }
}

/** The changes of one view, and the reads that they may concern. It closes with its last follower. */
export class SharedWatch {
  readonly index = new ReadIndex();
  /** Reads at the watch's gateway, which reads at the hosts that it watches. Other hosts may pass through other states. */
  readonly reader: ViewReader;
  /** Resolves when the stream has begun or the watch is closed. It is null while no change can be missed. */
  opening: Promise<void> | null = null;
  private readonly followers = new Set<Follower>();
  private gateway: Gateway | undefined;
  private begin = (): void => undefined;
  private readonly stop: () => void;

  constructor(
    private readonly watches: SharedWatches,
    private readonly view: string,
    readonly fields: ReadonlySet<string>,
  ) {
    const { changes } = gatewayServiceV1;
    const { reader } = watches.parts;
    const { clock, timeoutMs } = reader.options;
    let refusedSinceMs: number | null = null;
    this.reader = reader.through(() => this.gateway);
    this.awaitBeginning();
    this.stop = openResumingStream({
      ...watches.parts,
      call: changes,
      creditBytes: CREDIT_BYTES,
      request: (level, gateway) => {
        this.gateway = gateway;
        this.awaitBeginning();
        return changes.encodeRequest({ view, fields: [...fields] }, level);
      },
      item: (changed, release) => {
        if (this.opening !== null) {
          this.opening = refusedSinceMs = null;
          this.restartFollowers();
          this.begin();
        }
        for (const change of changed) this.index.apply(change);
        release();
      },
      // A view that no host will serve fails the watch as it would fail a read.
      isFinal: (error) => {
        refusedSinceMs = endsLiveQuery(error) ? (refusedSinceMs ?? clock.monotonicMs()) : null;
        return refusedSinceMs !== null && clock.monotonicMs() - refusedSinceMs >= timeoutMs;
      },
      failed: (error) => this.end(error.code === 'unsupported-version' ? tooOld(error) : error),
      closed: () => this.end(null),
    });
  }

  get isCurrent(): boolean {
    return this.watches.byView.get(this.view) === this;
  }

  names(fields: readonly string[]): boolean {
    return fields.every((field) => this.fields.has(field));
  }

  join(follower: Follower): void {
    this.followers.add(follower);
  }

  leave(follower: Follower): void {
    if (!this.followers.delete(follower) || this.followers.size > 0) return;
    if (this.isCurrent) this.watches.byView.delete(this.view);
    this.stop();
    this.begin();
  }

  restartFollowers(): void {
    for (const follower of this.followers) follower.restart(this);
  }

  private awaitBeginning(): void {
    this.opening ??= new Promise((resolve) => (this.begin = resolve));
  }

  private end(error: TidelineError | null): void {
    // A follower that subscribes again at once must get another watch.
    if (this.isCurrent) this.watches.byView.delete(this.view);
    for (const follower of this.followers) follower.end(error);
  }
}

const tooOld = ({ code, message, details }: TidelineError): TidelineError =>
  new TidelineError(code, `live needs version 0.5.0 on every gateway and host of views: ${message}`, { details });
