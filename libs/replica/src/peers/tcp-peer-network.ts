import { asNodeId, type NodeId, type Rng, type Scheduler, type TidelineError } from '#kernel';
import {
  ReconnectingPeer,
  type Connection,
  type ConnectionHandler,
  type Hello,
  type Listener,
  type NetLimits,
  type Transport,
} from '#net';
import { COUNT_EVERY_MS, outdatedDirectory, type DirectoryRuns } from '#storage';
import { decodeDirectoryNews, encodeDirectoryNews, peerServiceV1 } from '#wire';
import type { PeerNetwork } from './peer-network.js';

export interface PeerAddress {
  readonly id: NodeId;
  /** host:port of its peer service. */
  readonly address: string;
}

/** Takes what comes from the network; a ReplicaNode is one. */
export interface PeerReceiver {
  receive(from: NodeId, payload: Buffer): void;
  peerLost(peer: NodeId): void;
}

export interface TcpPeerNetworkOptions {
  readonly transport: Transport;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  /** This node's hello; `service` is filled in. */
  readonly hello: Omit<Hello, 'service'>;
  /** The others; an entry of this node itself is passed over. */
  readonly peers: readonly PeerAddress[];
  readonly limits?: Partial<NetLimits>;
  /** A peer said hello: its addresses by service. The last call for a peer counts. */
  readonly onHello?: (hello: Hello) => void;
  /** Why a node that said hello is not taken for the peer it says it is; null when it is. */
  readonly rejection?: (hello: Hello) => TidelineError | null;
  /** The runs of this node's data directory. Peers that come with an older copy of theirs are refused. */
  readonly runs?: DirectoryRuns;
  /** How often it counts; COUNT_EVERY_MS unless given. */
  readonly countEveryMs?: number;
  /** A peer could not be reached, or refused. Dialling goes on. */
  readonly onRefused?: (peer: NodeId, error: TidelineError) => void;
}

const SERVICE = 'peer';
const METHOD = peerServiceV1.raftMessages.method;
const NEWS_METHOD = peerServiceV1.directoryNews.method;

/**
 * Peers over a transport. Every node dials every other and sends on the connection it dialled; it receives on those it accepted. A connection
 * that ends, either way, is told as `peerLost`, and dialled again.
 */
export class TcpPeerNetwork implements PeerNetwork {
  private readonly dialled = new Map<NodeId, ReconnectingPeer>();
  /** Accepted connections of peers that are who they say they are. */
  private readonly admitted = new Set<Connection>();
  private receiver: PeerReceiver | null = null;
  private listener: Listener | null = null;
  private cancelCount: () => void = () => undefined;
  private closed = false;

  constructor(private readonly options: TcpPeerNetworkOptions) {}

  /** Listens, then dials the others. Resolves with what it listens on. */
  async start(listen: { readonly host: string; readonly port: number }, receiver: PeerReceiver): Promise<Listener> {
    this.receiver = receiver;
    const { transport, limits } = this.options;
    this.listener = await transport.listen(listen, this.hello, this.handler, limits);
    this.setPeers(this.options.peers);
    this.countLater();
    return this.listener;
  }

  private get hello(): Hello {
    return { ...this.options.hello, service: SERVICE };
  }

  private readonly handler: ConnectionHandler = {
    request: (_method, _payload, responder) => responder.ok(Buffer.alloc(0)),
    stream: (_method, _payload, producer) => producer.end(null),
    post: (method, payload, connection) => {
      if (!this.admitted.has(connection)) return;
      if (method === METHOD) this.receiver?.receive(asNodeId(connection.remote.nodeId), payload);
      else if (method === NEWS_METHOD) this.hearNews(payload, connection);
    },
    opened: (connection) => {
      // Only nodes have something to say here.
      if (connection.remote.nodeId === 0 || connection.remote.service !== SERVICE) connection.close();
      else if (this.admits(connection)) this.admitted.add(connection);
    },
    closed: (connection) => {
      if (this.dismiss(connection)) this.lost(asNodeId(connection.remote.nodeId));
    },
  };

  /** The hello of a run that has ended may arrive after that of the next one, so what the node says on connections that are still open is told again. */
  private dismiss(connection: Connection): boolean {
    if (!this.admitted.delete(connection)) return false;
    for (const { remote } of this.admitted)
      if (remote.nodeId === connection.remote.nodeId) this.options.onHello?.(remote);
    return true;
  }

  /** One who is not who it says it is hears nothing and is not heard. */
  private admits(connection: Connection): boolean {
    const { rejection, onHello } = this.options;
    const error = rejection?.(connection.remote) ?? null;
    if (error === null) onHello?.(connection.remote);
    else connection.goAway(error);
    return error === null;
  }

  /** Ends the connections of peers that are refused by now: nothing that is still on its way is taken. */
  disconnectRejectedPeers(): void {
    const { rejection } = this.options;
    const dialled = [...this.dialled.values()].flatMap(({ connection }) => connection ?? []);
    for (const connection of [...this.admitted, ...dialled]) {
      const error = rejection?.(connection.remote) ?? null;
      if (error === null) continue;
      this.admitted.delete(connection);
      connection.goAway(error);
      this.lost(asNodeId(connection.remote.nodeId));
    }
  }

  /** Comes before anything else on a connection, so nothing is taken from a node whose directory is an older copy. */
  private hearNews(payload: Buffer, connection: Connection): void {
    const { runs, hello } = this.options;
    if (runs === undefined) return;
    const { own, seen } = decodeDirectoryNews(payload);
    const peer = asNodeId(connection.remote.nodeId);
    if (runs.hear(peer, own)) runs.learn(asNodeId(hello.nodeId), seen);
    else {
      this.dismiss(connection);
      connection.goAway(outdatedDirectory(peer));
      this.tellNews();
    }
  }

  private tellNews(): void {
    for (const peer of this.dialled.values()) if (peer.connection !== null) this.tellNewsTo(peer.connection);
  }

  private tellNewsTo(connection: Connection): void {
    const { runs } = this.options;
    if (runs !== undefined) connection.post(NEWS_METHOD, encodeDirectoryNews(runs.news));
  }

  private countLater(): void {
    const { runs, scheduler, countEveryMs = COUNT_EVERY_MS } = this.options;
    if (runs === undefined) return;
    this.cancelCount = scheduler.after(countEveryMs, () => {
      runs.advance();
      this.tellNews();
      this.countLater();
    });
  }

  private lost(peer: NodeId): void {
    if (!this.closed) this.receiver?.peerLost(peer);
  }

  /** Sets the other nodes: new ones are dialled, moved ones dialled anew, missing ones let go. */
  setPeers(peers: readonly PeerAddress[]): void {
    for (const [id, peer] of this.dialled) {
      if (peers.some((each) => each.id === id)) continue;
      this.dialled.delete(id);
      peer.close();
    }
    for (const { id, address } of peers) {
      if (id === this.options.hello.nodeId) continue;
      const known = this.dialled.get(id);
      if (known === undefined) this.dialled.set(id, this.dial(id, address));
      else known.redirect(address);
    }
  }

  private dial(id: NodeId, address: string): ReconnectingPeer {
    const { transport, scheduler, rng, limits, onRefused } = this.options;
    return new ReconnectingPeer({
      transport,
      address,
      hello: this.hello,
      scheduler,
      rng,
      limits,
      onOpen: (connection: Connection) => {
        // Somebody else answers at that address: nothing is sent to it under the wrong name.
        if (connection.remote.nodeId !== id) connection.close();
        else if (this.admits(connection)) this.tellNewsTo(connection);
      },
      onClose: (error) => {
        if (error !== null && error.code === 'directory-foreign') onRefused?.(id, error);
        this.lost(id);
      },
      onRefused: (error) => onRefused?.(id, error),
    });
  }

  post(peer: NodeId, payload: Uint8Array | readonly Uint8Array[]): boolean {
    const dialled = this.dialled.get(peer);
    if (dialled === undefined || !dialled.post(METHOD, payload)) return false;
    // A node posts once or twice a turn, all there is to send: there is nothing to wait for.
    dialled.connection?.flush();
    return true;
  }

  isConnected(peer: NodeId): boolean {
    return this.dialled.get(peer)?.connection !== null && this.dialled.has(peer);
  }

  async close(): Promise<void> {
    this.closed = true;
    this.cancelCount();
    for (const peer of this.dialled.values()) peer.close();
    this.dialled.clear();
    await this.listener?.close();
  }
}
