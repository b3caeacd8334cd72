import type { NodeDescription } from '#command-log';
import { isLoopback, parseAddress, type Address } from '#platform';
import type { Subscription } from 'rxjs';
import type { RedisServer } from './redis-server.js';
import type { RedisSession } from './redis-session.js';
import { pushIfSubscribed } from './subscriptions.js';

const SWITCH_MASTER = Buffer.from('+switch-master');
const DOWN = Buffer.from('+sdown');
const UP_AGAIN = Buffer.from('-sdown');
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

const addressesOf = (nodes: readonly NodeDescription[]): Address[] =>
  nodes.flatMap(({ addresses }) => parseAddress(addresses.redis ?? '') ?? []);

/** Returns the nodes that are alive in the first list and not in the second. */
const aliveOnlyIn = (nodes: readonly NodeDescription[], others: readonly NodeDescription[]): NodeDescription[] =>
  nodes.filter((node) => node.alive && !others.some(({ id, alive }) => alive && id === node.id));

/**
 * Emulates Redis Sentinel, which tells clients where to write. Every node accepts writes, so each names itself as any master, and the others as its replicas.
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

  /** The addresses of the other nodes that are alive and serve Redis clients. */
  get replicas(): readonly Address[] {
    const own = this.server.services.scriptPorts.localNode?.id;
    const { host, port } = this.server.settings.advertised;
    const others = addressesOf(this.nodes.filter(({ id, alive }) => alive && id !== own));
    return others.filter((address) => address.host !== host || address.port !== port);
  }

  remember(name: string): void {
    if (this.names.size < NAMES_MAX && NAME.test(name)) this.names.add(name);
  }

  private follow(nodes: readonly NodeDescription[]): void {
    const [lost, back] = [aliveOnlyIn(this.nodes, nodes), aliveOnlyIn(nodes, this.nodes)];
    this.nodes = nodes;
    const ofReplica = ({ host, port }: Address, name: string, own: string): string =>
      `slave ${host}:${port} ${host} ${port} @ ${name} ${own}`;
    for (const address of addressesOf(lost)) {
      this.announce(SWITCH_MASTER, (name, own) => `${name} ${address.host} ${address.port} ${own}`);
      this.announce(DOWN, (name, own) => ofReplica(address, name, own));
    }
    for (const address of addressesOf(back)) this.announce(UP_AGAIN, (name, own) => ofReplica(address, name, own));
  }

  /** Sends a message for each master name. `own` is this node's host and port. Of the patterns, `*` gets only a change of master. */
  private announce(channel: Buffer, messageOf: (name: string, own: string) => string): void {
    const counts = (pattern: string): boolean => channel === SWITCH_MASTER || pattern !== '*';
    for (const { session } of this.server.connections.values()) {
      if (!session.subscribed) continue;
      const { host, port } = this.addressFor(session);
      for (const name of this.names)
        pushIfSubscribed(session, channel, Buffer.from(messageOf(name, `${host} ${port}`)), counts);
    }
  }

  close(): void {
    this.following.unsubscribe();
  }
}
