import { Inject } from '@nestjs/common';
import { TidelineError, newCountIn, partitionOf, type LogTime, type Offset } from '#kernel';
import { QuietBarriers, type CommandLog, type LogTopic } from '#command-log';
import { ItemStream } from '#net';
import type { Entry, ReadPoint, ViewQuery, WatchEvent } from '#views';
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

/** An entry of a sorted index has a place, by which its page is ordered and continued. */
type PageEntry = Entry & { readonly place?: Buffer };

type ViewLayout = Pick<LogTopic, 'partitions' | 'shared'>;

const TIMEOUT_MS = 5_000;
const PAGE_LIMIT = 100;
const PAGE_BYTES_MAX = 8 * 1024 * 1024;

/** Injection token of the handle of a view that is registered with `MaterializerModule.forRoot({ views })`. */
export const viewHandleToken = (name: string): string => `tideline view ${name}`;

/** Injects the `ViewHandle` of a projection of this process. */
export const InjectView = (name: string): PropertyDecorator & ParameterDecorator => Inject(viewHandleToken(name));

/** A view of JSON states for code in a process that hosts views: a projection, or a map view whose values are JSON. Keys are text. */
export class ViewHandle<State = unknown> {
  private readonly barriers: QuietBarriers;

  constructor(
    readonly name: string,
    private readonly topic: string,
    private readonly views: ViewQuery,
    private readonly log: CommandLog,
    /** Given for a derived view, whose `topic` is that of its first source. */
    private readonly derived?: { readonly isPartitioned: boolean },
  ) {
    this.barriers = new QuietBarriers({ log, views });
  }

  private async layout(): Promise<ViewLayout> {
    if (this.derived === undefined) return this.log.topic(this.topic);
    return { partitions: this.derived.isPartitioned ? (await this.log.topic(this.topic)).partitions : 1 };
  }

  async get(key: string, options: ReadOptions = {}): Promise<State | null> {
    return (await this.entry(key, options))?.state ?? null;
  }

  async entry(key: string, options: ReadOptions = {}): Promise<ViewStateEntry<State> | null> {
    const bytes = Buffer.from(key);
    const { timeoutMs = TIMEOUT_MS } = options;
    const { entry } = await this.byLayout(async (layout) => {
      const partition = await this.placeOf(bytes, layout, options);
      return this.views.get({
        view: this.name,
        partition,
        key: bytes,
        at: await this.at(partition, layout, options),
        timeoutMs,
      });
    });
    return entry === null ? null : stateOf<State>(entry);
  }

  /** Runs a read, and runs it again if the topic has been split meanwhile. */
  private async byLayout<T>(read: (layout: ViewLayout) => Promise<T>): Promise<T> {
    const layout = await this.layout();
    try {
      return await read(layout);
    } catch (error) {
      const count = newCountIn(error) ?? 0;
      if (count <= layout.partitions) throw error;
      await this.log.untilPartitions?.(this.topic, count);
      return this.byLayout(read);
    }
  }

  private async placeOf(key: Buffer, layout: ViewLayout, options: ReadOptions): Promise<number> {
    const { partitions, shared } = layout;
    if (shared?.hasKeysInAnyPartition !== true) return partitionOf(key, partitions);
    const points = await Promise.all(
      Array.from({ length: partitions }, (_, partition) => this.at(partition, layout, options)),
    );
    return (await this.views.keyPlaces!({ view: this.name, points, timeoutMs: options.timeoutMs ?? TIMEOUT_MS }))(key);
  }

  /** States by a declared index, ascending by key. */
  lookup(index: string, value: string | number | boolean, options: PageOptions = {}): Promise<StatePage<State>> {
    return this.page(options, (asked) => this.views.lookup({ ...asked, index, value: String(value) }));
  }

  /** States in the order of a sorted index. */
  range(index: string, options: RangeOptions = {}): Promise<StatePage<State>> {
    const { from, to, order } = options;
    const range = { index, from: from?.toString() ?? null, to: to?.toString() ?? null, descending: order === 'desc' };
    return this.page(options, (asked) => this.views.range({ ...asked, ...range }), range.descending);
  }

  /** Returns the states whose keys have this prefix, ascending by key. */
  scan(prefix: string, options: PageOptions = {}): Promise<StatePage<State>> {
    return this.page(options, (asked) => this.views.scan({ ...asked, prefix: Buffer.from(prefix) }));
  }

  /**
   * Streams the states whose keys have this prefix, then their changes. The next page is read when the subscriber has returned from the
   * last item of the previous one, or when `for await` has taken it. The stream ends with a `retriable` error when a new version takes
   * over: subscribe again, and start over.
   */
  changes(prefix = ''): Observable<ViewStateChange<State>> & AsyncIterable<ViewStateChange<State>> {
    const watched = (partition: number, partitions: number) =>
      this.views.watch({ view: this.name, partition, partitions, prefix: Buffer.from(prefix) }).pipe(
        map(({ events, release }) => ({ parts: [events.map((event) => changeOf<State>(event, partition))], release })),
        endWith(null),
      );
    const batches = defer(() => this.layout()).pipe(
      mergeMap(({ partitions }) =>
        merge(...Array.from({ length: partitions }, (_, partition) => watched(partition, partitions))),
      ),
      // The stream ends when any partition's watch ends, since the view would be incomplete.
      takeWhile((batch) => batch !== null),
    );
    return new ItemStream(batches);
  }

  private async page(
    options: PageOptions,
    ask: (request: {
      view: string;
      partition: number;
      after: Buffer | null;
      limit: number;
      bytesMax: number;
      values: boolean;
      at: ReadPoint;
      timeoutMs: number;
    }) => Promise<{ readonly entries: readonly PageEntry[]; readonly more: boolean }>,
    descending = false,
  ): Promise<StatePage<State>> {
    const { limit = PAGE_LIMIT, cursor = null, timeoutMs = TIMEOUT_MS } = options;
    const pages = await this.byLayout((layout) =>
      Promise.all(
        Array.from({ length: layout.partitions }, async (_, partition) =>
          ask({
            view: this.name,
            partition,
            after: cursor === null ? null : Buffer.from(cursor, 'base64url'),
            limit,
            bytesMax: PAGE_BYTES_MAX,
            values: true,
            at: await this.at(partition, layout, options),
            timeoutMs,
          }),
        ),
      ),
    );
    const cursorOf = ({ place, key }: PageEntry): Buffer => place ?? key;
    const compare = (a: Buffer, b: Buffer): number => (descending ? Buffer.compare(b, a) : Buffer.compare(a, b));
    // The merged page must end at the earliest last entry of the partitions that have more.
    const known = pages.reduce<Buffer | null>((least, { entries, more }) => {
      const last = more ? cursorOf(entries[entries.length - 1]) : null;
      return last === null || (least !== null && compare(least, last) <= 0) ? least : last;
    }, null);
    const all = pages
      .flatMap(({ entries }) => entries)
      .filter((entry) => known === null || compare(cursorOf(entry), known) <= 0)
      .sort((a, b) => compare(cursorOf(a), cursorOf(b)));
    const entries = all.slice(0, limit);
    const more = known !== null || all.length > limit;
    return {
      entries: entries.map((entry) => stateOf<State>(entry)),
      cursor: more ? cursorOf(entries[entries.length - 1]).toString('base64url') : null,
    };
  }

  private async at(
    partition: number,
    { partitions }: ViewLayout,
    { stale = false, timeoutMs = TIMEOUT_MS }: ReadOptions,
  ): Promise<ReadPoint> {
    if (stale) return { offset: 0 as Offset, time: null, partitions };
    if (this.derived !== undefined) return { offset: 0 as Offset, time: null, maxLagMs: 0, partitions };
    const topic = await this.log.topic(this.topic);
    return { ...(await this.barriers.pointOf(topic, partition, () => timeoutMs)), partitions };
  }
}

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
