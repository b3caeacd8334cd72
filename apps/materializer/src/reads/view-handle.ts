import { Inject } from '@nestjs/common';
// oxlint-disable-next-line no-restricted-imports -- Applications may call the constructor without a clock.
import { TidelineError, systemClock, systemScheduler, type LogTime, type Offset } from '#kernel';
import type { CommandLog } from '#command-log';
import type { Entry } from '#maps';
import { ItemStream } from '#net';
import {
  KeyPlaces,
  LINEARIZABLE,
  ReadPoints,
  ViewDirectory,
  ViewScans,
  cursorOf,
  findSelectionOf,
  partitionsOf,
  type Consistency,
  type ReadableView,
  type ScanRequest,
  type ScannedPage,
} from '#view-reads';
import { cursorAfter, findRequestOf, type OrderFieldOf, type QueryOptions } from '#views';
import type { Selection, ViewQuery, WatchEvent } from '#views';
import { defer, endWith, map, merge, mergeMap, takeWhile, type Observable } from 'rxjs';

/** A state as it is served. */
export interface ViewStateEntry<State> {
  readonly key: string;
  readonly state: State;
  /** The offset of the event that last changed it. */
  readonly offset: Offset;
  readonly expiresAt: LogTime | null;
}

export type ViewStateChange<State> =
  | ({ readonly type: 'put'; readonly partition: number } & ViewStateEntry<State>)
  | { readonly type: 'delete' | 'expire'; readonly partition: number; readonly key: string; readonly offset: Offset }
  /** The partition's current states have all been sent, and changes follow. */
  | { readonly type: 'live'; readonly partition: number; readonly offset: Offset };

export interface ReadOptions {
  /** Reads this host's state without asking the log's leader. By default a read sees all writes acknowledged before it began. */
  readonly stale?: boolean;
  readonly timeoutMs?: number;
}

export interface StatePage<State> {
  readonly entries: readonly ViewStateEntry<State>[];
  /** Where the next page begins; null: this is the last. */
  readonly cursor: string | null;
}

export interface PageOptions extends ReadOptions {
  /** Default 100. */
  readonly limit?: number;
  readonly cursor?: string | null;
}

export interface RangeOptions extends PageOptions {
  /** The least value, inclusive. */
  readonly from?: number | string;
  /** The greatest value, exclusive. */
  readonly to?: number | string;
  /** Default `asc`. */
  readonly order?: 'asc' | 'desc';
}

const TIMEOUT_MS = 5_000;
const PAGE_LIMIT = 100;
const PARTITION_PAGE_BYTES_MAX = 8 * 1024 * 1024;
const STALE: Consistency = { kind: 'stale' };

/** Injection token of the handle of a view that is registered with `MaterializerModule.forRoot({ views })`. */
export const viewHandleToken = (name: string): string => `tideline view ${name}`;

/** Injects the `ViewHandle` of a projection of this process. */
export const InjectView = (name: string): PropertyDecorator & ParameterDecorator => Inject(viewHandleToken(name));

/** A view of JSON states for code in a process that hosts views: a projection, or a map view whose values are JSON. Keys are text. */
export class ViewHandle<State = unknown> {
  private readonly directory: ViewDirectory;
  private readonly points: ReadPoints;
  private readonly places: KeyPlaces;
  private readonly scans: ViewScans;

  /** `_topic` and `_derived` are ignored, because both may change while the process runs. The view's hosts describe them. */
  constructor(
    readonly name: string,
    _topic: string,
    private readonly views: ViewQuery,
    log: CommandLog,
    _derived?: { readonly isPartitioned: boolean },
    private readonly time = { clock: systemClock, scheduler: systemScheduler },
  ) {
    const parts = { log, views, time, limits: { readTimeoutMs: Infinity } };
    this.directory = new ViewDirectory(parts);
    this.points = new ReadPoints(parts);
    this.places = new KeyPlaces(parts, this.points);
    this.scans = new ViewScans(views, this.points, this.places);
  }

  /** Resolves with the state of a key, or null if it has none. */
  async get(key: string, options: ReadOptions = {}): Promise<State | null> {
    return (await this.entry(key, options))?.state ?? null;
  }

  /** Resolves with the state, its offset and its expiry time, or null if the key has no state. */
  async entry(key: string, options: ReadOptions = {}): Promise<ViewStateEntry<State> | null> {
    const bytes = bytesOf(key, 'key');
    const { entry } = await this.read(options, async (readable, consistency, deadlineMs) => {
      const partition = await this.places.of(readable, bytes, consistency, deadlineMs);
      const at = await this.points.pointFor(readable.topic, partition, consistency, deadlineMs);
      const timeoutMs = this.points.remainingMs(deadlineMs);
      return this.views.get({ view: this.name, partition, key: bytes, at, timeoutMs });
    });
    return entry === null ? null : stateOf<State>(entry);
  }

  private read<T>(
    { stale = false, timeoutMs = TIMEOUT_MS }: ReadOptions,
    run: (readable: ReadableView, consistency: Consistency, deadlineMs: number) => Promise<T>,
  ): Promise<T> {
    const { directory, name } = this;
    const deadlineMs = this.time.clock.monotonicMs() + timeoutMs;
    return directory.following(name, timeoutMs, async () =>
      run(await directory.readable(name), stale ? STALE : LINEARIZABLE, deadlineMs),
    );
  }

  /** Runs a query like the client's `find`. With `total: false`, the total is NaN. */
  async find<const Order extends OrderFieldOf<State> = '$key', Row extends State = State>(
    options: QueryOptions<NoInfer<Row>, Order> & ReadOptions = {},
  ): Promise<StatePage<State> & { readonly total: number }> {
    const request = findRequestOf(options, ['stale', 'timeoutMs']);
    const {
      entries,
      more,
      total = NaN,
    } = await this.scanned({ ...request, selection: findSelectionOf(request) }, options);
    const cursor = more ? cursorAfter(cursorOf(entries[entries.length - 1]), request.query) : null;
    return { entries: entries.map((entry) => stateOf<State>(entry)), total, cursor };
  }

  /** States by a declared index, ascending by key. */
  lookup(index: string, value: string | number | boolean, options: PageOptions = {}): Promise<StatePage<State>> {
    return this.page({ kind: 'lookup', index, value: String(value) }, options);
  }

  /** States in the order of a sorted index. */
  range(index: string, options: RangeOptions = {}): Promise<StatePage<State>> {
    const { from, to, order } = options;
    const range = { index, from: from?.toString() ?? null, to: to?.toString() ?? null, descending: order === 'desc' };
    return this.page({ kind: 'range', ...range }, options);
  }

  /** Returns the states whose keys have this prefix, ascending by key. */
  async scan(prefix: string, options: PageOptions = {}): Promise<StatePage<State>> {
    return await this.page({ kind: 'scan', prefix: bytesOf(prefix, 'prefix') }, options);
  }

  /**
   * Streams the states whose keys have this prefix, then their changes. The next page is read when the subscriber has returned from the
   * last item of the previous one, or when `for await` has taken it. The stream ends with a `retriable` error when a new version takes
   * over: subscribe again, and start over.
   */
  changes(prefix = ''): Observable<ViewStateChange<State>> & AsyncIterable<ViewStateChange<State>> {
    const { points, views, name: view } = this;
    const watched = (topic: ReadableView['topic'], partition: number) =>
      defer(() => points.watchFrom(topic, partition, LINEARIZABLE, points.deadlineMs(TIMEOUT_MS))).pipe(
        mergeMap((from) =>
          views.watch({ view, partition, partitions: topic.partitions, prefix: bytesOf(prefix, 'prefix'), from }),
        ),
        map(({ events, release }) => ({ parts: [events.map((event) => changeOf<State>(event, partition))], release })),
        endWith(null),
      );
    const batches = defer(() => this.directory.current(this.name)).pipe(
      mergeMap(({ topic }) => merge(...partitionsOf(topic).map((partition) => watched(topic, partition)))),
      // The stream ends when any partition's watch ends, since the view would be incomplete.
      takeWhile((batch) => batch !== null),
    );
    return new ItemStream(batches);
  }

  private scanned(
    request: Pick<ScanRequest, 'selection' | 'after' | 'limit'>,
    options: ReadOptions,
  ): Promise<ScannedPage> {
    return this.read(options, (readable, consistency, deadlineMs) => {
      const bytesMax = readable.topic.partitions * PARTITION_PAGE_BYTES_MAX;
      return this.scans.scan(
        readable,
        { ...request, values: true, partition: null, bytesMax },
        consistency,
        deadlineMs,
      );
    });
  }

  private async page(selection: Selection, options: PageOptions): Promise<StatePage<State>> {
    const { limit = PAGE_LIMIT, cursor = null } = options;
    const after = cursor === null ? null : bytesOf(cursor, 'cursor', 'base64url');
    const { entries, more } = await this.scanned({ selection, after, limit }, options);
    return {
      entries: entries.map((entry) => stateOf<State>(entry)),
      cursor: more ? cursorOf(entries[entries.length - 1]).toString('base64url') : null,
    };
  }
}

/**
 * `Buffer.from` alone also takes lists and objects, so that `[]` from a request would be the prefix of every key.
 * @throws TidelineError `bad-request`
 */
const bytesOf = (given: string, parameter: string, encoding?: BufferEncoding): Buffer => {
  if (typeof given === 'string' || ArrayBuffer.isView(given)) return Buffer.from(given, encoding);
  throw new TidelineError('bad-request', `the ${parameter} is no text`, { details: { parameter } });
};

/** @throws TidelineError `wrong-type` for an entry of a map view that is not JSON */
const changeOf = <State>(event: WatchEvent, partition: number): ViewStateChange<State> => {
  if (event.type === 'live') return event;
  if (event.type === 'put') return { type: 'put', partition, ...stateOf<State>(event.entry) };
  return { type: event.type, partition, key: event.key.toString(), offset: event.offset };
};

/** @throws TidelineError `wrong-type` for an entry of a map view that is not JSON */
const stateOf = <State>({ key, value, offset, expiresAt }: Entry): ViewStateEntry<State> => {
  try {
    return { key: key.toString(), state: JSON.parse(value.toString()) as State, offset, expiresAt };
  } catch (cause) {
    throw new TidelineError('wrong-type', `entry ${JSON.stringify(key.toString())} is no JSON`, { cause });
  }
};
