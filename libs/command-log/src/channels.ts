import { TidelineError, GlobMatcher, type Clock, type Scheduler } from '#kernel';
import type { ServiceClient } from '#net';
import type { ChannelInterest, ChannelMessage, channelServiceV1 } from '#wire';

/**
 * Pub/sub with one order for the whole cluster. Messages reach only current subscribers, at most once, and are not stored. A reader that
 * needs every message uses a topic.
 */
export type ChannelCalls = ServiceClient<typeof channelServiceV1>;

/** The most bytes queued for one listener. Beyond it the listener has lost messages and is dropped. */
const QUEUED_BYTES_MAX = 32 * 1024 * 1024;
/** The most bytes of messages in one answer. */
const RECEIVED_BYTES_MAX = 1024 * 1024;
/** Memory that a message takes beside its bytes. */
const MESSAGE_OVERHEAD_BYTES = 100;
/** Time that `receive` waits for a message, ms. */
export const RECEIVE_WAIT_MS = 1_000;
/** A listener that has not polled for this long is dropped. */
const SILENCE_MS_MAX = 3 * RECEIVE_WAIT_MS;
/** The most channels and patterns of one listener. */
const INTERESTS_MAX = 1_000_000;

interface Time {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
}

/** A gateway that has subscribed for its clients. */
class Listener {
  /** Number of subscribed clients, by the latin1 name of the channel or pattern. */
  readonly clients = {
    channel: new Map<string, number>(),
    pattern: new Map<string, number>(),
    shard: new Map<string, number>(),
  };
  private queue: ChannelMessage[] = [];
  private queuedBytes = 0;
  private answer: (() => void) | null = null;
  polledMs: number;

  constructor(private readonly time: Time) {
    this.polledMs = time.clock.monotonicMs();
  }

  get hasOverflowed(): boolean {
    return this.queuedBytes > QUEUED_BYTES_MAX;
  }

  clientsFor({ sharded, channel }: ChannelMessage): number {
    const name = channel.toString('latin1');
    if (sharded) return this.clients.shard.get(name) ?? 0;
    let count = this.clients.channel.get(name) ?? 0;
    const glob = new GlobMatcher();
    for (const [pattern, clients] of this.clients.pattern) {
      if (glob.matches(Buffer.from(pattern, 'latin1'), channel)) count += clients;
    }
    return count;
  }

  send(message: ChannelMessage): void {
    if (this.hasOverflowed) return;
    this.queue.push(message);
    this.queuedBytes += bytesOf(message);
    const { answer } = this;
    if (answer === null) return;
    // Messages of one turn travel together.
    this.answer = null;
    this.time.scheduler.defer(answer);
  }

  receive(): Promise<readonly ChannelMessage[]> {
    this.polledMs = this.time.clock.monotonicMs();
    if (this.queue.length > 0) return Promise.resolve(this.take());
    return new Promise((resolve) => {
      let answered = false;
      const answer = (): void => {
        cancel();
        if (!answered) resolve(this.take());
        answered = true;
      };
      const cancel = this.time.scheduler.after(RECEIVE_WAIT_MS, answer);
      this.answer = answer;
    });
  }

  private take(): readonly ChannelMessage[] {
    let bytes = 0;
    let count = 0;
    while (count < this.queue.length && bytes < RECEIVED_BYTES_MAX) bytes += bytesOf(this.queue[count++]);
    this.queuedBytes -= bytes;
    return this.queue.splice(0, count);
  }
}

const bytesOf = ({ channel, message }: ChannelMessage): number =>
  channel.length + message.length + MESSAGE_OVERHEAD_BYTES;

export interface ChannelHubOptions extends Time {
  /** @throws TidelineError `not-leader` if this node does not lead group 0 */
  readonly assertLeads: () => void;
}

/** Routes messages in memory, on the leader of group 0. After a leader change, listeners register with the new leader. */
export class ChannelHub implements ChannelCalls {
  private readonly listeners = new Map<string, Listener>();

  constructor(private readonly options: ChannelHubOptions) {}

  async listen(request: {
    readonly listener: string;
    readonly first: boolean;
    readonly interests: readonly ChannelInterest[];
  }): Promise<void> {
    const listeners = this.activeListeners();
    if (request.first) listeners.set(request.listener, new Listener(this.options));
    const { clients } = this.listener(request.listener);
    for (const { kind, name, clients: count } of request.interests) {
      // Names are kept as strings, because their buffers would keep the whole request in memory.
      if (count === 0) clients[kind].delete(name.toString('latin1'));
      else clients[kind].set(name.toString('latin1'), count);
    }
    if (clients.channel.size + clients.pattern.size + clients.shard.size > INTERESTS_MAX) {
      listeners.delete(request.listener);
      throw new TidelineError('overloaded', `a gateway listens to at most ${INTERESTS_MAX} channels and patterns`);
    }
  }

  async receive({
    listener,
  }: {
    readonly listener: string;
  }): Promise<{ readonly messages: readonly ChannelMessage[] }> {
    this.activeListeners();
    const messages = await this.listener(listener).receive();
    this.options.assertLeads();
    return { messages };
  }

  async publish(given: ChannelMessage): Promise<{ readonly clients: number }> {
    const { sharded, channel, message } = given;
    let kept: ChannelMessage | null = null;
    let clients = 0;
    for (const listener of this.activeListeners().values()) {
      const count = listener.clientsFor(given);
      if (count === 0) continue;
      clients += count;
      listener.send((kept ??= { sharded, channel: Buffer.from(channel), message: Buffer.from(message) }));
    }
    return { clients };
  }

  async count(request: {
    readonly sharded: boolean;
    readonly channels: readonly Buffer[];
  }): Promise<{ readonly clients: readonly number[] }> {
    const kind = request.sharded ? 'shard' : 'channel';
    const listeners = [...this.activeListeners().values()];
    const clients = request.channels.map((channel) => {
      const name = channel.toString('latin1');
      return listeners.reduce((sum, listener) => sum + (listener.clients[kind].get(name) ?? 0), 0);
    });
    return { clients };
  }

  async list({
    sharded,
  }: {
    readonly sharded: boolean;
  }): Promise<{ readonly channels: readonly Buffer[]; readonly patterns: number }> {
    const channels = new Set<string>();
    const patterns = new Set<string>();
    for (const { clients } of this.activeListeners().values()) {
      for (const name of clients[sharded ? 'shard' : 'channel'].keys()) channels.add(name);
      for (const name of clients.pattern.keys()) patterns.add(name);
    }
    return { channels: [...channels].map((name) => Buffer.from(name, 'latin1')), patterns: patterns.size };
  }

  /** Drops silent and overflowed listeners, and returns the rest. @throws TidelineError `not-leader` */
  private activeListeners(): Map<string, Listener> {
    try {
      this.options.assertLeads();
    } catch (error) {
      this.listeners.clear();
      throw error;
    }
    const silentSinceMs = this.options.clock.monotonicMs() - SILENCE_MS_MAX;
    for (const [id, { polledMs, hasOverflowed }] of this.listeners) {
      if (polledMs < silentSinceMs || hasOverflowed) this.listeners.delete(id);
    }
    return this.listeners;
  }

  private listener(id: string): Listener {
    const listener = this.listeners.get(id);
    if (listener !== undefined) return listener;
    throw new TidelineError('session-expired', 'messages may have been lost; listen anew');
  }
}
