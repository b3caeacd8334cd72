import type { LogTopic } from '#command-log';
import { fixedPrefixOf, type Offset } from '#kernel';
import type { Reply, RespVersion } from '#redis';
import type { User } from '../access/user.js';
import type { Plan } from './commands/command.js';
import type { RedisServer } from './redis-server.js';
import type { TrackingClient } from './tracking/tracking-client.js';
import { KINDS, type ChannelKind, type Subscriber } from './subscriptions.js';

/** Commands between MULTI and EXEC. */
export interface OpenTransaction {
  readonly plans: Plan[];
  /** The name and arguments of each command. */
  readonly commands: (readonly Buffer[])[];
  bytes: number;
  /** The partition of all the transaction's keys, or null before the first key. */
  partition: number | null;
  /** A command was rejected, so EXEC will abort. */
  failed: boolean;
}

export interface WatchedKey {
  readonly key: Buffer;
  /** Offset of the last write or touch when WATCH came; 0: there was no entry. */
  readonly version: number;
  /** The number of the key's database. */
  readonly database: number;
}

/** The connection that receives a session's replies. */
export interface RedisClient {
  readonly remoteAddress: string;
  readonly localAddress: string;
  /** Bytes received but not yet parsed into a command. */
  readonly unreadBytes: number;
  /** Bytes of replies not yet sent. */
  readonly unsentBytes: number;
  /** Sends an out-of-band message. */
  push(message: Reply): void;
  /** Sends an out-of-band message after the replies to the commands in progress. */
  pushAfterReplies(message: Reply): void;
  close(): void;
}

/** The state of a connection that its commands read and change. */
export class RedisSession implements Subscriber {
  version: RespVersion = 2;
  /** The name that the client has given to its connection; empty: none. */
  name = '';
  /** Name and version of the client's library, as CLIENT SETINFO gave them; empty: not given. */
  libraryName = '';
  libraryVersion = '';
  hasAskedInfo = false;
  database = 0;
  /** Set by READONLY, which makes reads `stale`. */
  readOnly = false;
  /** Null while CLIENT TRACKING is off. */
  tracking: TrackingClient | null = null;
  /** CLIENT CACHING was the last command, or came in front of this transaction. */
  caching = false;
  transaction: OpenTransaction | null = null;
  watched: readonly WatchedKey[] = [];
  /** The subscribed names, in latin1. */
  readonly subscriptions = { channel: new Set<string>(), pattern: new Set<string>(), shard: new Set<string>() };
  /** The last command's name, or `command|subcommand`. */
  lastCommand = '';
  /** The number of replies still to be suppressed for CLIENT REPLY. */
  repliesSkipped = 0;
  /** The connection ends when the reply is sent. */
  quits = false;
  /** The client has closed its sending side. It may still read the replies to its earlier commands. */
  hasLeft = false;
  /** Set while EXEC runs. Messages that arrive meanwhile follow its reply. */
  isExecuting = false;
  /** Time of the last command by the monotonic clock; before the first one, the time of connecting. */
  lastCommandMs: number;
  /** The connection has ended, perhaps while a command was under way. */
  ended = false;
  private readonly connectedMs: number;
  /** The user in whose name commands run. `become` changes it. */
  user!: User;
  private forgetUser = (): void => undefined;
  private forgetChannels: (() => void) | null = null;

  constructor(
    readonly id: number,
    readonly server: RedisServer,
    readonly client: RedisClient,
  ) {
    this.connectedMs = server.services.time.clock.monotonicMs();
    this.lastCommandMs = this.connectedMs;
    this.become(server.access.guest('redis'));
  }

  /** The view of the selected database. */
  get view(): string {
    return this.server.settings.databases[this.database];
  }

  /** Switches the user. The connection closes when its credentials become invalid, or it would keep receiving messages. */
  become(user: User): void {
    this.forgetUser();
    this.forgetChannels?.();
    this.forgetChannels = null;
    this.user = user;
    this.forgetUser = this.ended ? () => undefined : user.onEnd(() => this.client.close());
  }

  push(message: Reply): void {
    if (this.isExecuting) this.client.pushAfterReplies(message);
    else this.client.push(message);
  }

  /** Channels belong to no database: their names count as keys of the first one. @throws TidelineError `forbidden` */
  allowPublishing(channel: Buffer): void {
    this.user.allow('write', this.server.settings.databases[0], channel);
  }

  /** `name` is in latin1. @throws TidelineError `forbidden` */
  allowListening(kind: ChannelKind, name: string): void {
    const [view] = this.server.settings.databases;
    const bytes = Buffer.from(name, 'latin1');
    if (kind === 'pattern') this.user.allowAll('read', view, fixedPrefixOf(bytes));
    else this.user.allow('read', view, bytes);
  }

  /** Adds a subscription. The connection closes if its user loses the right to any of them. */
  addChannel(kind: ChannelKind, name: string): void {
    this.subscriptions[kind].add(name);
    this.forgetChannels ??= this.user.whileAllowed(
      () => {
        for (const each of KINDS) for (const listened of this.subscriptions[each]) this.allowListening(each, listened);
      },
      () => this.client.close(),
    );
  }

  get subscribed(): boolean {
    return KINDS.some((kind) => this.subscriptions[kind].size > 0);
  }

  /** Offset of the connection's last write to each partition. */
  private readonly written = new Map<string, Map<number, Offset>>();

  writtenTo({ id }: LogTopic): Map<number, Offset> {
    let offsets = this.written.get(id);
    if (offsets === undefined) this.written.set(id, (offsets = new Map()));
    return offsets;
  }

  beginTransaction(partition: number | null = null): void {
    this.transaction = { plans: [], commands: [], bytes: 0, partition, failed: false };
  }

  /** Ends the transaction, if any, and unwatches all keys. */
  endTransaction(): void {
    this.transaction = null;
    this.watched = [];
  }

  /** Releases what the session holds, because its replies will not be read any more. */
  end(): void {
    this.ended = true;
    this.server.blocked.release(this);
    this.reset();
  }

  /** Brings the session back to its state after connecting. */
  reset(): void {
    const wasSubscribed = this.subscribed;
    for (const kind of KINDS) {
      for (const name of this.subscriptions[kind]) void this.server.subscriptions.remove(kind, name, this);
      this.subscriptions[kind].clear();
    }
    if (wasSubscribed) this.server.keyspaceEvents.review(this);
    this.version = 2;
    this.name = '';
    this.database = 0;
    this.readOnly = false;
    if (this.tracking !== null) this.server.tracking.end(this);
    this.endTransaction();
    this.repliesSkipped = 0;
    this.become(this.server.access.guest('redis'));
  }

  /** A line of CLIENT LIST. */
  describe(): string {
    const nowMs = this.server.services.time.clock.monotonicMs();
    const { unreadBytes, unsentBytes } = this.client;
    const fields = {
      id: this.id,
      addr: this.client.remoteAddress,
      laddr: this.client.localAddress,
      name: this.name,
      age: Math.floor((nowMs - this.connectedMs) / 1000),
      idle: Math.floor((nowMs - this.lastCommandMs) / 1000),
      flags: this.subscribed ? 'P' : this.transaction === null ? 'N' : 'x',
      db: this.database,
      sub: this.subscriptions.channel.size,
      psub: this.subscriptions.pattern.size,
      ssub: this.subscriptions.shard.size,
      multi: this.transaction?.plans.length ?? -1,
      qbuf: unreadBytes,
      'qbuf-free': 0,
      'argv-mem': 0,
      'multi-mem': this.transaction?.bytes ?? 0,
      rbs: unsentBytes,
      rbp: unsentBytes,
      obl: 0,
      oll: 0,
      omem: unsentBytes,
      'tot-mem': unreadBytes + unsentBytes + (this.transaction?.bytes ?? 0),
      events: 'r',
      cmd: this.lastCommand,
      user: this.user.name || 'default',
      redir: this.tracking?.options.redirect ?? -1,
      resp: this.version,
      'lib-name': this.libraryName,
      'lib-ver': this.libraryVersion,
    };
    return Object.entries(fields)
      .map(([name, value]) => `${name}=${value}`)
      .join(' ');
  }
}
