import type { NodeDescription } from '#command-log';
import { matchesGlob } from '#kernel';
import { isLoopback, parseAddress, type Address } from '#platform';
import type { Subscription } from 'rxjs';
import type { RedisServer } from './redis-server.js';
import type { RedisSession } from './redis-session.js';
import { channelMessage, patternMessage } from './subscriptions.js';

const CHANNEL = '+switch-master';
const CHANNEL_BYTES = Buffer.from(CHANNEL);
/** The most master names that are remembered. Clients of further names get addresses, but no message when a node is lost. */
const NAMES_MAX = 100;
const NAME = /^[!-~]{1,100}$/;
/** The master name of most configurations. Some clients look for their name in the list of masters before they ask for it. */
const USUAL_NAME = 'mymaster';

/** An IPv6 address has no brackets here. */
const splitAddress = (address: string): Address => {
  const colon = address.lastIndexOf(':');
  return { host: address.slice(0, colon).replace(/^::ffff:/i, ''), port: Number(address.slice(colon + 1)) };
};

/**
 * Emulates Redis Sentinel, which tells clients where to write. Every node accepts writes, so each names itself as any master.
 * When a node is lost, the others announce themselves on `+switch-master`, because some clients ask once and then only listen.
 */
export class Sentinel {
  readonly names = new Set([USUAL_NAME]);
  private nodes: readonly NodeDescription[] = [];
  private readonly following: Subscription;

  constructor(private readonly server: RedisServer) {
    this.following = server.services.topics.nodes.subscribe((nodes) => this.follow(nodes));
  }

  /** Returns this node's address for a client. A client on the same machine keeps the address that it connected to. */
  addressFor({ client }: RedisSession): Address {
    const isHere = isLoopback(splitAddress(client.remoteAddress).host);
    return isHere ? splitAddress(client.localAddress) : this.server.settings.advertised;
  }

  remember(name: string): void {
    if (this.names.size < NAMES_MAX && NAME.test(name)) this.names.add(name);
  }

  private follow(nodes: readonly NodeDescription[]): void {
    const alive = new Set(nodes.filter((node) => node.alive).map(({ id }) => id));
    const lost = this.nodes.filter((node) => node.alive && !alive.has(node.id));
    this.nodes = nodes;
    for (const { addresses } of lost) {
      const address = parseAddress(addresses.redis ?? '');
      if (address !== undefined) this.announceInsteadOf(address);
    }
  }

  private announceInsteadOf(lost: Address): void {
    for (const { session } of this.server.connections.values()) {
      const { channel, pattern } = session.subscriptions;
      const patterns = [...pattern].filter((each) => matchesGlob(Buffer.from(each, 'latin1'), CHANNEL_BYTES));
      if (!channel.has(CHANNEL) && patterns.length === 0) continue;
      const { host, port } = this.addressFor(session);
      for (const name of this.names) {
        const message = Buffer.from(`${name} ${lost.host} ${lost.port} ${host} ${port}`);
        const published = { sharded: false, channel: CHANNEL_BYTES, message };
        if (channel.has(CHANNEL)) session.push(channelMessage(published));
        for (const each of patterns) session.push(patternMessage(each, published));
      }
    }
  }

  close(): void {
    this.following.unsubscribe();
  }
}
