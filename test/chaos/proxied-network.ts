import { connect, createServer, type Server, type Socket } from 'node:net';

/**
 * The network between the nodes, as TCP proxies: every byte from one node to another passes a Link, which can hold it back for a while
 * or for good.
 *
 *     node A ──dials──► proxy ──► node B        bytes A→B pass link(A,B), the answers link(B,A)
 *
 * A blocked link delivers its bytes late when it opens again, unless the connection was reset, like a router that comes back.
 * The close of a connection is held back in the same way.
 */
export class Link {
  private isBlocked = false;
  delayMs = 0;
  /** The permanent one-way delay between regions, ms. Faults add `delayMs` to it. */
  distanceMs = 0;
  private readonly waiting = new Set<() => void>();

  get blocked(): boolean {
    return this.isBlocked;
  }

  set blocked(blocked: boolean) {
    this.isBlocked = blocked;
    if (blocked) return;
    const waiting = [...this.waiting];
    this.waiting.clear();
    for (const callback of waiting) callback();
  }

  /** Calls back once when the link opens. */
  whenOpen(callback: () => void): void {
    this.waiting.add(callback);
  }
}

/** The id that stands for all clients, which are no nodes. */
export const CLIENT = 0;

/** Bytes that one direction of a connection may hold; then the sender is not read from. */
const HELD_BYTES_MAX = 4 * 1024 * 1024;

/** One direction of a connection. */
class Pipe {
  private readonly held: { readonly chunk: Buffer; readonly due: number }[] = [];
  private heldBytes = 0;
  private ended = false;
  /** Waits for the moment a chunk is due, for the sink to drain, or for the link to open. */
  private waiting = false;

  constructor(
    private readonly source: () => Socket | null,
    /** Dialled when the first bytes are let through. */
    private readonly sink: () => Socket | null,
    /** Null until the hello has identified the sender. */
    private link: Link | null,
  ) {}

  assign(link: Link): void {
    this.link = link;
    this.pump();
  }

  take(chunk: Buffer): void {
    this.held.push({
      chunk,
      due: performance.now() + (this.link === null ? 0 : this.link.delayMs + this.link.distanceMs),
    });
    this.heldBytes += chunk.length;
    if (this.heldBytes > HELD_BYTES_MAX) this.source()?.pause();
    this.pump();
  }

  /** Closes the sink once the held bytes are delivered. */
  end(): void {
    this.ended = true;
    this.pump();
  }

  private readonly continuePumping = (): void => {
    this.waiting = false;
    this.pump();
  };

  private pump(): void {
    const { link } = this;
    if (link === null) return;
    while (!this.waiting && (this.held.length > 0 || this.ended)) {
      if (link.blocked) {
        this.waiting = true;
        link.whenOpen(this.continuePumping);
        return;
      }
      if (this.held.length === 0) {
        this.sink()?.destroy();
        return;
      }
      const [{ chunk, due }] = this.held;
      const waitMs = due - performance.now();
      if (waitMs > 0) {
        this.waiting = true;
        setTimeout(this.continuePumping, waitMs);
        return;
      }
      const sink = this.sink();
      if (sink === null || sink.destroyed) {
        this.held.length = 0;
        this.heldBytes = 0;
        this.source()?.destroy();
        return;
      }
      this.held.shift();
      this.heldBytes -= chunk.length;
      if (this.heldBytes <= HELD_BYTES_MAX) this.source()?.resume();
      if (!sink.write(chunk)) {
        this.waiting = true;
        const drained = (): void => {
          sink.off('drain', drained);
          sink.off('close', drained);
          this.continuePumping();
        };
        sink.on('drain', drained);
        sink.on('close', drained);
      }
    }
  }
}

/** Where the dialling node's id is in the first bytes it sends: a frame's header, then the hello. */
const HELLO_NODE_ID_AT = 16;

class ProxiedConnection {
  private target: Socket | null = null;
  private helloBytes = Buffer.alloc(0);
  private readonly up: Pipe;
  private readonly down: Pipe;
  /** The dialling node; null until its hello has arrived. */
  from: number | null = null;

  constructor(
    private readonly socket: Socket,
    private readonly route: { readonly to: number; readonly port: number },
    private readonly linkOf: (from: number, to: number) => Link,
    private readonly nodeOfMember: (member: number) => number,
    private readonly closed: () => void,
  ) {
    this.up = new Pipe(
      () => this.socket,
      () => this.dialled(),
      null,
    );
    this.down = new Pipe(
      () => this.target,
      () => this.socket,
      null,
    );
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.received(chunk));
    socket.on('error', () => undefined);
    socket.on('close', () => {
      closed();
      this.up.end();
    });
  }

  private received(chunk: Buffer): void {
    if (this.from === null && this.helloBytes.length < HELLO_NODE_ID_AT + 4) {
      this.helloBytes = Buffer.concat([this.helloBytes, chunk]);
      if (this.helloBytes.length >= HELLO_NODE_ID_AT + 4) {
        this.from = this.nodeOfMember(this.helloBytes.readUInt32LE(HELLO_NODE_ID_AT));
        this.up.assign(this.linkOf(this.from, this.route.to));
        this.down.assign(this.linkOf(this.route.to, this.from));
      }
    }
    this.up.take(chunk);
  }

  private dialled(): Socket | null {
    if (this.target !== null) return this.target;
    if (this.socket.destroyed) return null;
    const target = connect(this.route.port, '127.0.0.1');
    this.target = target;
    target.setNoDelay(true);
    target.on('data', (chunk: Buffer) => this.down.take(chunk));
    target.on('error', () => undefined);
    target.on('close', () => this.down.end());
    return target;
  }

  reset(): void {
    this.closed();
    for (const socket of [this.socket, this.target]) {
      // Node cannot reset a socket that is shutting down, and then never closes its handle.
      if (socket?.writableEnded) socket.destroy();
      else if (socket?.destroyed === false) socket.resetAndDestroy();
    }
  }
}

export class ProxiedNetwork {
  private readonly links = new Map<string, Link>();
  /** The machine of each node id that the cluster assigned after the start. */
  readonly members = new Map<number, number>();
  private readonly servers: Server[] = [];
  private readonly connections = new Set<ProxiedConnection & { readonly to: number }>();

  readonly link = (from: number, to: number): Link => {
    const name = `${from}>${to}`;
    let link = this.links.get(name);
    if (link === undefined) this.links.set(name, (link = new Link()));
    return link;
  };

  /**
   * Listens in front of `port` of node `to`. The hello identifies the dialling node.
   * Resolves with the port listened on.
   */
  listen(route: {
    readonly to: number;
    readonly port: number;
    readonly at: { readonly host: string; readonly port: number };
  }): Promise<number> {
    return new Promise((resolve, reject) => {
      const server = createServer((socket) => {
        const connection = Object.assign(
          new ProxiedConnection(
            socket,
            route,
            this.link,
            (member) => this.members.get(member) ?? member,
            () => this.connections.delete(connection),
          ),
          { to: route.to },
        );
        this.connections.add(connection);
      });
      server.once('error', reject);
      server.listen(route.at.port, route.at.host, () => {
        this.servers.push(server);
        resolve((server.address() as { port: number }).port);
      });
    });
  }

  /** Resets all connections from or to the node. New ones may be made at once. */
  reset(node: number): void {
    for (const connection of this.connections)
      if (connection.from === node || connection.to === node) connection.reset();
  }

  heal(): void {
    for (const link of this.links.values()) {
      link.delayMs = 0;
      link.blocked = false;
    }
  }

  async close(): Promise<void> {
    this.heal();
    for (const connection of this.connections) connection.reset();
    await Promise.all(this.servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }
}
