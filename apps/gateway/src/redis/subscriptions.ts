import { randomUUID } from 'node:crypto';
import { GlobMatcher, retryDelayMs } from '#kernel';
import type { ChannelInterest, ChannelMessage } from '#wire';
import type { Reply } from '#redis';
import type { ProtocolServices } from '../protocol/protocol-services.js';

export type ChannelKind = ChannelInterest['kind'];
export const KINDS = ['channel', 'pattern', 'shard'] as const;

export interface Subscriber {
  push(message: Reply): void;
}

const bytes = (value: Buffer): Reply => ({ tag: 'bytes', value });
const MESSAGE = bytes(Buffer.from('message'));
const SHARD_MESSAGE = bytes(Buffer.from('smessage'));
const PATTERN_MESSAGE = bytes(Buffer.from('pmessage'));

/** The message in the form for clients that listen to its channel. */
const channelMessage = ({ sharded, channel, message }: ChannelMessage): Reply => ({
  tag: 'push',
  value: [sharded ? SHARD_MESSAGE : MESSAGE, bytes(channel), bytes(message)],
});

/** The message in the form for clients that listen to a pattern, which is given in latin1. */
const patternMessage = (pattern: string, { channel, message }: ChannelMessage): Reply => ({
  tag: 'push',
  value: [PATTERN_MESSAGE, bytes(Buffer.from(pattern, 'latin1')), bytes(channel), bytes(message)],
});

/** Gives a message of this gateway to one client, for each of its subscriptions that match. `counts` selects among its patterns. */
export const pushIfSubscribed = (
  session: Subscriber & { readonly subscriptions: Readonly<Record<ChannelKind, ReadonlySet<string>>> },
  channel: Buffer,
  message: Buffer,
  counts: (pattern: string) => boolean = () => true,
): void => {
  const published = { sharded: false, channel, message };
  if (session.subscriptions.channel.has(channel.toString('latin1'))) session.push(channelMessage(published));
  const glob = new GlobMatcher();
  for (const pattern of session.subscriptions.pattern) {
    if (counts(pattern) && glob.matches(Buffer.from(pattern, 'latin1'), channel))
      session.push(patternMessage(pattern, published));
  }
};

/** Maps by channel kind and name. Names are in latin1, which preserves every byte. */
type ByName<T> = Readonly<Record<ChannelKind, Map<string, T>>>;
const byName = <T>(): ByName<T> => ({ channel: new Map(), pattern: new Map(), shard: new Map() });

interface Channel {
  readonly subscribers: Set<Subscriber>;
  /** The number of subscribers, including those whose subscription is not confirmed yet. */
  clients: number;
}

/**
 * The channels and patterns that this gateway's clients subscribe to. The gateway sends their subscriber counts to the leader of group 0,
 * and polls it for messages while any subscriber exists. After a change of leader or a broken connection, it sends all counts again.
 */
export class Subscriptions {
  private readonly channels = byName<Channel>();
  /** Names whose subscriber count has changed since it was last sent. */
  private changed = byName<true>();
  /** The id under which the leader knows this gateway, or null if it is not registered. */
  private listener: string | null = null;
  private syncing: Promise<void> | null = null;
  private receiving = false;
  private closed = false;

  constructor(private readonly services: Pick<ProtocolServices, 'channels' | 'time' | 'rng'>) {}

  /** Resolves when the gateway will receive all later messages for these names. A subscriber gets them after `add`. */
  want(kind: ChannelKind, names: readonly string[]): Promise<void> {
    for (const name of names) this.count(kind, name, 1);
    return this.sync();
  }

  add(kind: ChannelKind, name: string, subscriber: Subscriber): void {
    this.channels[kind].get(name)!.subscribers.add(subscriber);
  }

  /** Undoes `want` and `add`. */
  remove(kind: ChannelKind, name: string, subscriber: Subscriber): Promise<void> {
    this.channels[kind].get(name)?.subscribers.delete(subscriber);
    this.count(kind, name, -1);
    return this.sync();
  }

  close(): void {
    this.closed = true;
  }

  /** Returns the number of channels or patterns that have subscribers on this gateway. */
  namesOf(kind: ChannelKind): number {
    return this.channels[kind].size;
  }

  private count(kind: ChannelKind, name: string, change: number): void {
    const channel = this.channels[kind].get(name) ?? { subscribers: new Set(), clients: 0 };
    channel.clients += change;
    if (channel.clients === 0) this.channels[kind].delete(name);
    else this.channels[kind].set(name, channel);
    this.changed[kind].set(name, true);
  }

  private get wanted(): boolean {
    return KINDS.some((kind) => this.channels[kind].size > 0);
  }

  /** Sends the changed counts to the leader. Concurrent callers share one exchange. */
  private sync(): Promise<void> {
    this.syncing ??= Promise.resolve().then(() => this.sendChanges());
    return this.syncing;
  }

  private async sendChanges(): Promise<void> {
    for (let attempt = 0; !this.closed;) {
      const first = this.listener === null;
      const interests = this.interests(first ? this.channels : this.changed);
      if (interests.length === 0) break;
      this.changed = byName();
      const listener = this.listener ?? randomUUID();
      try {
        await this.services.channels.listen({ listener, first, interests });
        this.listener = listener;
        attempt = 0;
      } catch {
        this.listener = null;
        await this.pause(attempt++);
      }
    }
    // Clearing this first makes any later change start a new exchange.
    this.syncing = null;
    if (!this.receiving && this.wanted) void this.receive();
  }

  private interests(names: ByName<unknown>): ChannelInterest[] {
    return KINDS.flatMap((kind) =>
      [...names[kind].keys()].map((name) => {
        return { kind, name: Buffer.from(name, 'latin1'), clients: this.channels[kind].get(name)?.clients ?? 0 };
      }),
    );
  }

  private async receive(): Promise<void> {
    this.receiving = true;
    for (let attempt = 0; this.wanted && !this.closed;) {
      const { listener } = this;
      try {
        if (listener === null) await this.sync();
        else for (const message of (await this.services.channels.receive({ listener })).messages) this.deliver(message);
        attempt = 0;
      } catch {
        if (this.listener === listener) this.listener = null;
        await this.pause(attempt++);
      }
    }
    this.receiving = false;
  }

  private deliver(published: ChannelMessage): void {
    const { sharded, channel } = published;
    const send = (to: Channel | undefined, message: Reply): void => {
      for (const subscriber of to?.subscribers ?? []) subscriber.push(message);
    };
    const kind = sharded ? 'shard' : 'channel';
    send(this.channels[kind].get(channel.toString('latin1')), channelMessage(published));
    if (sharded) return;
    const glob = new GlobMatcher();
    for (const [pattern, listened] of this.channels.pattern) {
      if (glob.matches(Buffer.from(pattern, 'latin1'), channel)) send(listened, patternMessage(pattern, published));
    }
  }

  private pause(attempt: number): Promise<void> {
    return new Promise((resolve) => {
      this.services.time.scheduler.after(retryDelayMs(attempt, { rng: this.services.rng }), resolve);
    });
  }
}
