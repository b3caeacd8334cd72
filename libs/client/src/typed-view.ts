import { TidelineError, isTidelineError } from '#kernel';
import type { ItemStream } from '#net';
import type { FieldLists, IndexName, IndexNames, OrderFieldOf, Where } from '#views';
import type { DeleteOptions, RangeOptions, ReadOptions, ScanOptions, SetOptions, Written } from './client-requests.js';
import type { FindOptions, Found } from './finds.js';
import { lookupCheckOf } from './lookups.js';
import { cursorOf, scanOfPage, type Page, type PageOptions } from './pages.js';
import type { TidelineClient } from './tideline-client.js';
import { json, type ViewEntry } from './values.js';
import type { ViewWatchEvent, WatchOptions } from './view-watch.js';

export interface TypedEntry<Value> {
  readonly key: string;
  readonly value: Value;
  /** Offset of the record that last wrote the entry. `ifOffset` is compared with it. */
  readonly offset: number;
  /** Log time at which the entry expires, ms since the epoch; null if it never expires. */
  readonly expiresAt: number | null;
}

export type TypedWatchEvent<Value> =
  | { readonly type: 'put'; readonly partition: number; readonly entry: TypedEntry<Value> }
  | { readonly type: 'delete' | 'expire'; readonly partition: number; readonly key: string; readonly offset: number }
  | Extract<ViewWatchEvent, { type: 'live' | 'restart' }>;

/** An entry that `find` has left out of a page, because its value does not fit the schema or is no JSON. */
export interface InvalidEntry {
  readonly key: string;
  readonly error: TidelineError;
}

const RANGE_PAGE_ENTRIES = 1000;

const SKIP_ADVICE = '. To get the other entries of the page, give find the option skipInvalid: true';

/** Takes out the option that only a typed `find` has. Anything that is no query is left for the client to refuse. */
const withoutSkipInvalid = (options: object): { readonly skipInvalid?: boolean; readonly query: FindOptions } => {
  if (!Object.hasOwn(options ?? {}, 'skipInvalid')) return { query: options };
  const { skipInvalid = false, ...query } = options as { readonly skipInvalid?: unknown };
  if (typeof skipInvalid === 'boolean') return { skipInvalid, query };
  throw new TidelineError('bad-request', 'skipInvalid is true or false', { details: { parameter: 'skipInvalid' } });
};

/** The test doubles of released programs lack `scan` and `find`. */
export type ViewClient = Pick<TidelineClient, 'get' | 'set' | 'del' | 'entries' | 'watch'> &
  Partial<Pick<TidelineClient, 'scan' | 'find'>>;

/**
 * A projection or map view with text keys and JSON values of one type. Only a declared topic checks the type at run time. Methods fail like
 * the client's methods of the same names, and with `malformed-json` if a value is not JSON.
 */
export class TypedView<Value, Input = Value> {
  constructor(
    protected readonly client: ViewClient,
    readonly name: string,
    private readonly parse: (entry: ViewEntry) => unknown = (entry) => entry.json(),
    /** The fields of each `unique` of the topic. A handle that has only a name asks a node for them. */
    private readonly unique: FieldLists | (() => Promise<FieldLists>) = [],
  ) {}

  /** Resolves with the value, or null if there is no entry. */
  async get(key: string, options?: ReadOptions): Promise<Value | null> {
    return (await this.entry(key, options))?.value ?? null;
  }

  /** Resolves with the value, its offset and its expiry time, or null if there is no entry. */
  async entry(key: string, options?: ReadOptions): Promise<TypedEntry<Value> | null> {
    const found = await this.client.get(this.name, key, options);
    return found === null ? null : this.typed(found);
  }

  /** Stores the value as JSON, like the client's `set`. */
  async set(key: string, value: Input, options?: SetOptions): Promise<Written> {
    return await this.client.set(this.name, key, json(value), options);
  }

  /** Deletes an entry, like the client's `del`. */
  del(key: string, options?: DeleteOptions): Promise<Written> {
    return this.client.del(this.name, key, options);
  }

  /**
   * Reads one page of the entries that match a query, in its order and with their exact number. It is as fresh as `get`, and reads each
   * partition at its own moment.
   *
   *     find({ where: { author: followed }, orderBy: 'createdAt', order: 'desc', limit: 20 })
   *     find({ where: { assignee: op({ not: me }), or: [{ priority: op({ gt: 2 }) }, { labels: 'bug' }] }, orderBy: [['priority', 'desc'], 'due'] })
   *
   * With an index of the fields of `where` and then `orderBy`, it costs one search for each listed value, whatever the number of matches.
   * Otherwise the node checks the other conditions on what its best index leaves: up to about 200,000 items, or 10,000 rows.
   *
   * An entry that does not fit its schema fails the call. With `skipInvalid: true`, the result has it in `invalid` instead of `entries`. It
   * still counts towards `limit` and `total`, since the node compares such an entry as it is stored.
   * Errors: as `get` · `no-index`, which prints the `by` that would serve the query · `bad-request`
   */
  async find<const Order extends OrderFieldOf<Value> = '$key', Row extends Value = Value>(
    // `Row` is always `Value`. As a parameter, it lets a view pass for one of a wider value.
    options: FindOptions<NoInfer<Row>, Order> & { readonly skipInvalid?: boolean } = {},
  ): Promise<Found<TypedEntry<Value>> & { readonly invalid?: InvalidEntry[] }> {
    const { skipInvalid = false, query } = withoutSkipInvalid(options);
    const found = await this.client.find!(this.name, query);
    const entries: TypedEntry<Value>[] = [];
    const invalid: InvalidEntry[] = [];
    for (const entry of found.entries) {
      try {
        entries.push(this.typed(entry));
      } catch (error) {
        if (!isTidelineError(error)) throw error;
        if (!skipInvalid && query.limit !== 1) error.message += SKIP_ADVICE;
        if (!skipInvalid) throw error;
        invalid.push({ key: entry.keyText(), error });
      }
    }
    return { ...found, entries, ...(skipInvalid && { invalid }) };
  }

  /**
   * Resolves with the first entry that `find` would give, or null.
   *
   * A call without `orderBy` that names all fields of a `unique`, outside of `or`, is a *lookup*. Those fields then take no operator but
   * `equals`, so that an object from a request cannot find another user's entry. A handle that was made from a name asks the node for the
   * topic's `unique` whenever a call without `orderBy` has another operator. Errors: as `find`
   */
  async first<const Order extends OrderFieldOf<Value> = '$key', Row extends Value = Value>(
    where: Where<NoInfer<Row>>,
    options: Omit<FindOptions<NoInfer<Row>, Order>, 'where' | 'limit' | 'total'> = {},
  ): Promise<TypedEntry<Value> | null> {
    // A missing argument must not select every entry.
    const query = { ...options, where: where ?? (null as never), limit: 1, total: false };
    const { name, unique } = this;
    const checkLookup = lookupCheckOf(query);
    if (typeof unique !== 'function') checkLookup?.(name, unique);
    const found = this.find<Order, Row>(query);
    if (typeof unique === 'function' && checkLookup !== null) {
      // Both requests are under way together. A refusal comes first, since even the query's error may tell something about the rows.
      found.catch(() => undefined);
      checkLookup(name, await unique());
    }
    return (await found).entries[0] ?? null;
  }

  /** Iterates over all entries in key order. `limit` is the size of each request; `page` reads a part. */
  async *entries(options?: ScanOptions): AsyncGenerator<TypedEntry<Value>, void, undefined> {
    for await (const entry of this.client.entries(this.name, options)) yield this.typed(entry);
  }

  /** Reads one page, and a cursor for the next. An entry that changes between two pages of a sorted index may be missed, or come twice. */
  async page(options: PageOptions = {}): Promise<Page<TypedEntry<Value>>> {
    const found = await this.client.scan!(this.name, scanOfPage(options));
    return { entries: found.entries.map((entry) => this.typed(entry)), cursor: cursorOf(found, options) };
  }

  /** Iterates over the entries of a projection that have this value in the named index. */
  lookup(
    index: string,
    value: string | number | boolean,
    options: Omit<ScanOptions, 'index' | 'prefix' | 'range'> = {},
  ): AsyncGenerator<TypedEntry<Value>, void, undefined> {
    return this.entries({ ...options, index: { name: index, value } });
  }

  /** Iterates over entries in the order of a sorted index. An entry whose value changes meanwhile may be missed, or come twice. */
  async *range(index: string, options: RangeOptions = {}): AsyncGenerator<TypedEntry<Value>, void, undefined> {
    const { limit = Infinity } = options;
    let count = 0;
    const scan = { ...options, range: { ...options, index }, limit: Math.min(limit, RANGE_PAGE_ENTRIES) };
    for await (const entry of this.entries(scan)) {
      yield entry;
      if (++count >= limit) return;
    }
  }

  /** Streams the entries and then their changes, like the client's `watch`, with parsed values. */
  watch(options?: WatchOptions): ItemStream<TypedWatchEvent<Value>> {
    return this.client.watch(this.name, options).mapItems((event): TypedWatchEvent<Value> => {
      if (event.type === 'put') return { ...event, entry: this.typed(event.entry) };
      return 'key' in event ? { ...event, key: event.key.toString() } : event;
    });
  }

  private typed(entry: ViewEntry): TypedEntry<Value> {
    return {
      key: entry.keyText(),
      value: this.parse(entry) as Value,
      offset: entry.offset,
      expiresAt: entry.expiresAt,
    };
  }
}

/** A projection or a derived view. Only its sources change it, so it takes no writes. The compiler checks the names of its indexes. */
export class ComputedView<Value, Lookups extends string = string, Sorted extends string = string> extends TypedView<
  Value,
  never
> {
  /** A call does not compile: write to the view's source. */
  override del(key: never, options?: DeleteOptions): Promise<Written> {
    return super.del(key, options);
  }

  /** Iterates over all entries, like `TypedView.entries`. */
  override entries<Lookup extends string = never, Order extends string = never>(
    options?: ScanOptions & {
      readonly index?: { readonly name: IndexName<Lookup, Lookups> };
      readonly range?: { readonly index: IndexName<Order, Sorted> };
    },
  ): AsyncGenerator<TypedEntry<Value>, void, undefined> {
    return super.entries(options);
  }

  /** Reads one page, like `TypedView.page`. */
  override page<Lookup extends string = never, Order extends string = never>(
    options?: PageOptions & {
      readonly index?: { readonly name: IndexName<Lookup, Lookups> };
      readonly sorted?: IndexName<Order, Sorted>;
    },
  ): Promise<Page<TypedEntry<Value>>> {
    return super.page(options);
  }

  /** Iterates over the entries that have this value in one of the view's `indexes`. */
  override lookup<Lookup extends string>(
    index: IndexName<Lookup, Lookups>,
    value: string | number | boolean,
    options?: Omit<ScanOptions, 'index' | 'prefix' | 'range'>,
  ): AsyncGenerator<TypedEntry<Value>, void, undefined> {
    return super.lookup(index, value, options);
  }

  /** Iterates over entries in one of the view's `sorted` orders, like `TypedView.range`. */
  override range<Order extends string>(
    index: IndexName<Order, Sorted>,
    options?: RangeOptions,
  ): AsyncGenerator<TypedEntry<Value>, void, undefined> {
    return super.range(index, options);
  }
}

/** A derived view. It is described by its members, so that `@tideline/client` also takes those that `tideline/views` declares. */
export interface ViewOfRows<Row, Lookups extends string = string, Sorted extends string = string> {
  readonly name: string;
  /** Carries the names of the indexes as a type, and is never set. */
  readonly indexNames?: IndexNames<Lookups, Sorted>;
  readonly map: (change: (row: Row) => unknown) => unknown;
}
