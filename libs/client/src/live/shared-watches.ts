import { randomUUID } from 'node:crypto';
import { TidelineError, type Rng } from '#kernel';
import { endsLiveQuery } from '#views';
import { CHANGE_FIELDS_MAX, gatewayServiceV1 } from '#wire';
import { openResumingStream } from '../resuming-stream.js';
import type { Gateway } from '../routing/gateway-pool.js';
import type { GatewayRouter } from '../routing/gateway-router.js';
import type { ViewReader } from '../view-reader.js';
import { Answer } from './answer.js';
import { ChangeProofs } from './change-proofs.js';
import type { FollowedRead } from './followed-reads.js';
import type { LiveWarnings } from './live-warnings.js';
import type { Pin, Pins } from './pins.js';
import { ReadIndex } from './read-index.js';
import { RecentChanges } from './recent-changes.js';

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

  constructor(
    readonly parts: {
      readonly router: GatewayRouter;
      readonly rng: Rng;
      readonly reader: ViewReader;
      readonly warnings: LiveWarnings;
      readonly pins: Pins;
    },
  ) {}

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

/** The changes of one view, and the answers that they may concern. It closes with its last follower. */
export class SharedWatch {
  /** Resolves when the stream has begun or the watch is closed. It is null while no change can be missed. */
  opening: Promise<void> | null = null;
  /** The parts that last as long as one stream. Null while the stream is being opened. */
  stream: { readonly proofs: ChangeProofs; readonly recent: RecentChanges } | null = null;
  private readonly index = new ReadIndex<Answer>();
  /** The latest answer to each read that a query uses, by the read's name. */
  private readonly answers = new Map<string, Answer>();
  /** Reads at the watch's gateway, which reads at the hosts that it watches. Other hosts may pass through other states. */
  private readonly reader: ViewReader;
  /** The gets at one pin share their requests, and so their reader. */
  private readonly pinnedReaders = new WeakMap<Pin, ViewReader>();
  private readonly followers = new Set<Follower>();
  private gateway: Gateway | undefined;
  private begin = (): void => undefined;
  private stop: () => void;

  constructor(
    readonly watches: SharedWatches,
    readonly view: string,
    readonly fields: ReadonlySet<string>,
  ) {
    this.reader = watches.parts.reader.through(() => this.gateway);
    this.stop = this.open();
  }

  /**
   * Returns an answer that no change has concerned yet and that was asked for after this tick, or else asks for one. The read is noted in
   * the same turn in which it is asked, so that no change falls between the two. At a pin, only the users of that pin share an answer.
   */
  answerTo(read: FollowedRead, askedAfter: number, pin: Pin | null): Answer {
    const known = read.isFleeting ? undefined : this.answers.get(read.name);
    const isShared =
      known !== undefined && known.pin?.id === pin?.id && known.error === null && known.askedAt > askedAfter;
    if (isShared && (pin !== null || !known.isOutdated)) return known;
    // Without its fields, a query depends on the whole view.
    const scope = this.names(read.fields) ? read.newScope() : { prefix: '' };
    const answer = new Answer(read, scope, pin === null ? this.reader : this.readerAt(pin), pin);
    if (pin !== null && pin.hold === undefined) this.stream!.recent.replay(answer, pin.askedAt);
    this.answers.set(read.name, answer);
    this.index.add(answer);
    return answer;
  }

  /** Whether the view can be read at this pin. */
  isAt(pin: Pin): boolean {
    return pin.views.has(this.view) && pin.clusterId === this.watches.parts.pins.clusterId;
  }

  private readerAt(pin: Pin): ViewReader {
    const reader = this.pinnedReaders.get(pin) ?? this.reader.at(pin);
    this.pinnedReaders.set(pin, reader);
    return reader;
  }

  /** Stops following an answer that no query uses any more. */
  forget(answer: Answer): void {
    answer.isOutdated = true;
    this.index.delete(answer);
    if (this.answers.get(answer.read.name) === answer) this.answers.delete(answer.read.name);
  }

  private open(): () => void {
    const { changes } = gatewayServiceV1;
    const { view, fields } = this;
    const { router, rng, reader, warnings } = this.watches.parts;
    const { clock, scheduler, timeoutMs } = reader.options;
    let refusedSinceMs: number | null = null;
    let streamId = '';
    const broken = (): void => {
      this.stop();
      this.stop = this.open();
    };
    this.awaitBeginning();
    return openResumingStream({
      router,
      rng,
      call: changes,
      creditBytes: CREDIT_BYTES,
      request: (level, gateway) => {
        [this.gateway, streamId] = [gateway, randomUUID()];
        return changes.encodeRequest({ view, fields: [...fields], streamId }, level);
      },
      item: (item, release) => {
        if (this.stream === null) {
          const flushable = { router, scheduler, timeoutMs, broken, gateway: this.gateway! };
          const proofs = new ChangeProofs({ ...flushable, streamId: item.flushed ? streamId : null });
          this.stream = { proofs, recent: new RecentChanges(scheduler) };
          this.opening = refusedSinceMs = null;
          this.restartFollowers();
          this.begin();
        }
        for (const change of item.changes) this.index.apply(change);
        this.stream?.recent.add(item.changes);
        if (item.flushed) this.stream?.proofs.flushed(item.flushed);
        release();
      },
      goesOnAfter: (error) => {
        this.awaitBeginning();
        // A view that no host will serve fails the watch as it would fail a read.
        refusedSinceMs = endsLiveQuery(error) ? (refusedSinceMs ?? clock.monotonicMs()) : null;
        if (error.code !== 'view-halted')
          return error.retriable && (refusedSinceMs === null || clock.monotonicMs() - refusedSinceMs < timeoutMs);
        warnings.halted(view, error);
        return true;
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
    this.stream?.proofs.close();
    this.begin();
  }

  restartFollowers(): void {
    for (const follower of this.followers) follower.restart(this);
  }

  /** Changes may be missed until the next stream begins, so no answer can be proven any further. */
  private awaitBeginning(): void {
    for (const answer of this.index.reads.keys()) answer.isOutdated = true;
    this.stream?.proofs.close();
    this.stream = null;
    this.opening ??= new Promise((resolve) => (this.begin = resolve));
  }

  private end(error: TidelineError | null): void {
    // A follower that subscribes again at once must get another watch.
    if (this.isCurrent) this.watches.byView.delete(this.view);
    for (const follower of this.followers) follower.end(error);
  }
}

export const viewsOf = (watches: Iterable<SharedWatch>): string[] => [
  ...new Set(Array.from(watches, ({ view }) => view)),
];

const tooOld = ({ code, message, details }: TidelineError): TidelineError =>
  new TidelineError(code, `live needs version 0.5.0 on every gateway and host of views: ${message}`, { details });
