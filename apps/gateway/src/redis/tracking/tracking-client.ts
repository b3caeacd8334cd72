import type { Offset } from '#kernel';
import { PrefixTree } from '#maps';
import { result, type Result } from '#wire';
import type { Reply } from '#redis';
import { isCreatedOnUse } from '../databases.js';
import type { RedisSession } from '../redis-session.js';
import { trackedName, type KeyChange } from './database-changes.js';

/** The options that a client has given to CLIENT TRACKING. */
export interface TrackingOptions {
  /** The key prefixes of BCAST mode. Null tracks the keys that the client has read. */
  readonly prefixes: readonly Buffer[] | null;
  /** The reads that count are those after CLIENT CACHING YES, or all but those after CLIENT CACHING NO. */
  readonly choice: 'optin' | 'optout' | null;
  /** The id of the connection that receives the invalidations, or 0 for this one. */
  readonly redirect: number;
  /** The client gets no invalidations for its own writes, except for those of blocking commands, and for a change of the TTL alone. */
  readonly noLoop: boolean;
  /** The database that was selected. The user's right to the prefixes was checked there, and in the databases that the operator has named. */
  readonly database: number;
}

export interface AppendedRange {
  readonly firstOffset: Offset;
  readonly lastOffset: Offset;
}

/** The place in a partition's log at which commands have run. */
export interface PartitionAccess {
  readonly partition: number;
  /** Their reads have seen all changes up to this offset. */
  readonly seenOffset: number;
  /** The offsets of their records. */
  readonly appended: readonly AppendedRange[];
}

/** The gateway's index of the clients that a change concerns. */
interface ClientIndex {
  readonly takingAll: Set<TrackingClient>;
  readonly byPrefix: PrefixTree<TrackingClient>;
  addReader(name: string, client: TrackingClient): void;
  removeReader(name: string, client: TrackingClient): void;
}

/** The most changes that wait for a client's replies. Beyond it, the client is told to invalidate everything. */
const HELD_CHANGES_MAX = 65_536;
/** The appends of a client that are remembered. The changes of older ones count as those of other clients. */
const OWN_APPENDS_MAX = 256;
const CHANNEL = '__redis__:invalidate';

const text = (value: string): Reply => result.bytes(Buffer.from(value));

/**
 * A connection with CLIENT TRACKING. Changes come from a watch, independently of the replies to its commands. So they are held while its
 * commands run, and then compared with the offsets at which those ran:
 *
 *     a change that a read has seen    invalidates nothing
 *     a later change                   is sent after the reply, or the client would cache the old value
 *     the client's own write           is sent with its reply, and skipped when the watch reports it
 */
export class TrackingClient {
  /** The keys that the client may have cached, by `trackedName`, each with its earliest read. */
  private readonly keys = new Map<string, Omit<PartitionAccess, 'appended'>>();
  private readonly ownAppends: (AppendedRange & Pick<KeyChange, 'database' | 'partition'>)[] = [];
  /** The changes since the running commands began; null while none runs. */
  private held: (readonly KeyChange[])[] | null = null;
  private heldCount = 0;
  /** Whether everything is to be invalidated after the running commands. */
  private holdsFlush = false;
  private isEnded = false;
  /** The functions that take the client's prefixes out of the index. */
  private prefixRemovals: readonly (() => void)[] = [];
  /** The position of each prefix among the client's own. */
  private prefixNumbers = new PrefixTree<number>();

  constructor(
    private readonly index: ClientIndex,
    private readonly session: RedisSession,
    public options: TrackingOptions,
  ) {}

  get keyCount(): number {
    return this.keys.size;
  }

  configure(options: TrackingOptions): void {
    this.options = options;
    this.indexPrefixes(options.prefixes ?? []);
  }

  end(): void {
    this.isEnded = true;
    this.held = null;
    this.forgetKeys();
    this.indexPrefixes([]);
    this.updateIndex();
  }

  private indexPrefixes(prefixes: readonly Buffer[]): void {
    for (const remove of this.prefixRemovals) remove();
    this.prefixNumbers = new PrefixTree();
    for (const [number, prefix] of prefixes.entries()) this.prefixNumbers.add(prefix, number);
    this.prefixRemovals = prefixes.map((prefix) => this.index.byPrefix.add(prefix, this));
  }

  /** Holds changes back until `release`. It must be called before a command reads or writes. */
  hold(): void {
    if (this.held !== null || this.isEnded) return;
    this.held = [];
    this.updateIndex();
  }

  /** Sends the invalidations that were held. The replies to all commands that have run must have been written. */
  release(): void {
    const { held, holdsFlush } = this;
    if (held === null) return;
    this.held = null;
    this.heldCount = 0;
    this.holdsFlush = false;
    this.updateIndex();
    if (holdsFlush) this.invalidateAll();
    else for (const changes of held) this.invalidate(changes);
  }

  private updateIndex(): void {
    if (this.held !== null) this.index.takingAll.add(this);
    else this.index.takingAll.delete(this);
  }

  /** Tracks a key that a running command has read. */
  read(name: string, { partition, seenOffset }: PartitionAccess): void {
    if (this.isEnded || this.keys.has(name)) return;
    this.index.addReader(name, this);
    this.keys.set(name, { partition, seenOffset });
  }

  /** Notes that a running command may have written these keys of one partition. If it has changed nothing, their invalidation is needless. */
  wrote(database: number, keys: readonly Buffer[], { partition, appended }: PartitionAccess): void {
    const { ownAppends } = this;
    for (const { firstOffset, lastOffset } of appended) {
      if (this.isOwn({ database, partition, offset: firstOffset })) continue;
      if (ownAppends.push({ database, partition, firstOffset, lastOffset }) > OWN_APPENDS_MAX) ownAppends.shift();
    }
    if (this.options.noLoop) return;
    const changes = keys.map((key) => ({ name: trackedName(database, key), key, database, partition, offset: null }));
    // A key that only a later command of the same pipeline reads has its new value in the cache.
    this.invalidate(this.options.prefixes === null ? changes.filter(({ name }) => this.keys.has(name)) : changes);
  }

  /** Takes changes of one database. */
  invalidate(changes: readonly KeyChange[]): void {
    if (changes.length === 0) return;
    const { prefixes } = this.options;
    if (this.held !== null) {
      this.heldCount += changes.length;
      if (this.heldCount > HELD_CHANGES_MAX) this.holdsFlush = true;
      else this.held.push(changes);
    } else if (prefixes === null) for (const change of changes) this.invalidateRead(change);
    else if (this.mayBroadcast(changes[0].database)) this.broadcast(changes);
  }

  invalidateAll(): void {
    if (this.held !== null) {
      this.holdsFlush = true;
      return;
    }
    this.forgetKeys();
    this.ownAppends.length = 0;
    this.send(result.none);
  }

  private forgetKeys(): void {
    for (const name of this.keys.keys()) this.index.removeReader(name, this);
    this.keys.clear();
  }

  private isOwn({ database, partition, offset }: Omit<KeyChange, 'name' | 'key'>): boolean {
    if (offset === null) return false;
    const latest = this.ownAppends.findLast(
      (own) => own.firstOffset <= offset && own.partition === partition && own.database === database,
    );
    return latest !== undefined && offset <= latest.lastOffset;
  }

  private invalidateRead(change: KeyChange): void {
    const { name, key, partition, offset } = change;
    const read = this.keys.get(name);
    if (read === undefined) return;
    const isSeen = offset !== null && partition === read.partition && offset <= read.seenOffset;
    if (isSeen || this.isOwn(change)) return;
    this.keys.delete(name);
    this.index.removeReader(name, this);
    this.send(result.list([result.bytes(key)]));
  }

  /** Sends one invalidation for each prefix that has changed keys, as Redis does. */
  private broadcast(changes: readonly KeyChange[]): void {
    const keysByPrefix = new Map<number, Map<string, Result>>();
    for (const change of changes)
      for (const number of this.isOwn(change) ? [] : this.prefixNumbers.itemsOf(change.key)) {
        const keys = keysByPrefix.get(number) ?? new Map<string, Result>();
        keysByPrefix.set(number, keys.set(change.name, result.bytes(change.key)));
      }
    for (const [, keys] of [...keysByPrefix].sort(([a], [b]) => a - b)) this.send(result.list([...keys.values()]));
  }

  private mayBroadcast(database: number): boolean {
    const { server, user } = this.session;
    return (
      !isCreatedOnUse(server, database) ||
      this.options.database === database ||
      user.may('read', server.settings.databases[database])
    );
  }

  private send(keys: Reply): void {
    if (this.isEnded) return;
    const { session } = this;
    const { redirect } = this.options;
    const recipient = redirect === 0 ? session : session.server.connections.get(redirect)?.session;
    if (recipient === undefined || recipient.quits) {
      if (session.version === 3)
        session.push({ tag: 'push', value: [text('tracking-redir-broken'), result.integer(redirect)] });
    } else if (recipient.version === 3) recipient.push({ tag: 'push', value: [text('invalidate'), keys] });
    else if (recipient.subscriptions.channel.has(CHANNEL))
      recipient.push({ tag: 'push', value: [text('message'), text(CHANNEL), keys] });
  }
}
