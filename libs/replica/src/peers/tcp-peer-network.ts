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

/** The receiver of frames and connection losses; ReplicaNode implements it. */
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
  /** The other nodes. An entry for this node itself is ignored. */
  readonly peers: readonly PeerAddress[];
  readonly limits?: Partial<NetLimits>;
  /** Called with a peer's hello, which lists its addresses by service. The last call for a peer is current. */
  readonly onHello?: (hello: Hello) => void;
  /** Why the sender of a hello is not accepted as the peer that it claims to be; null if it is accepted. */
  readonly rejection?: (hello: Hello) => TidelineError | null;
  /** The runs of this node's data directory. Peers that come with an older copy of theirs are refused. */
  readonly runs?: DirectoryRuns;
  /** Interval at which the count of `runs` is raised; COUNT_EVERY_MS by default. */
  readonly countEveryMs?: number;
  /** Called when a peer is unreachable or rejects this node. Dialling continues. */
  readonly onRefused?: (peer: NodeId, error: TidelineError) => void;
}

const SERVICE = 'peer';
const METHOD = peerServiceV1.raftMessages.method;
const NEWS_METHOD = peerServiceV1.directoryNews.method;

/**
 * Peers over a transport. Every node dials every other and sends on the connection that it dialled; it receives on those that it accepted.
 * The end of either connection is reported as `peerLost`, and the dialling side reconnects.
 */
export class TcpPeerNetwork implements PeerNetwork {
  /** Frames that did not fit into the send buffer of an open connection. */
  framesDropped = 0;
  private readonly dialled = new Map<NodeId, ReconnectingPeer>();
  /** Accepted connections whose peer has passed `rejection`. */
  private readonly admitted = new Set<Connection>();
  private receiver: PeerReceiver | null = null;
  private listener: Listener | null = null;
  private cancelCount: () => void = () => undefined;
  private closed = false;

  constructor(private readonly options: TcpPeerNetworkOptions) {}

  /** Listens, then dials the peers. Resolves with the listener. */
  async start(listen: { readonly host: string; readonly port: number }, receiver: PeerReceiver): Promise<Listener> {
    this.receiver = receiver;
    const { transport, limits } = this.options;
    this.listener = await transport.listen(listen, this.hello, this.handler, limits);
    this.setPeers(this.options.peers);
    this.scheduleCount();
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
      else if (method === NEWS_METHOD) this.receiveNews(payload, connection);
    },
    opened: (connection) => {
      // Only nodes may use this service.
      if (connection.remote.nodeId === 0 || connection.remote.service !== SERVICE) connection.close();
      else if (this.admits(connection)) this.admitted.add(connection);
    },
    closed: (connection) => {
      if (this.dismiss(connection)) this.lost(asNodeId(connection.remote.nodeId));
    },
  };

  /** Drops a connection, and reports the hellos of the peer's open ones again: an old run's hello may arrive after the new run's. */
  private dismiss(connection: Connection): boolean {
    if (!this.admitted.delete(connection)) return false;
    for (const { remote } of this.admitted)
      if (remote.nodeId === connection.remote.nodeId) this.options.onHello?.(remote);
    return true;
  }

  /** Whether the peer is accepted. A rejected peer's connection is ended, so nothing is exchanged with it. */
  private admits(connection: Connection): boolean {
    const { rejection, onHello } = this.options;
    const error = rejection?.(connection.remote) ?? null;
    if (error === null) onHello?.(connection.remote);
    else connection.goAway(error);
    return error === null;
  }

  /** Ends the connections of peers that are rejected by now. Their frames in flight are dropped. */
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

  /** Handles the first message of a connection, so that nothing is accepted from a node whose directory is an older copy. */
  private receiveNews(payload: Buffer, connection: Connection): void {
    const { runs, hello } = this.options;
    if (runs === undefined) return;
    const { own, seen } = decodeDirectoryNews(payload);
    const peer = asNodeId(connection.remote.nodeId);
    if (runs.checkHistory(peer, own)) runs.mergeSightings(asNodeId(hello.nodeId), seen);
    else {
      this.dismiss(connection);
      connection.goAway(outdatedDirectory(peer));
      this.broadcastNews();
    }
  }

  private broadcastNews(): void {
    for (const peer of this.dialled.values()) if (peer.connection !== null) this.sendNews(peer.connection);
  }

  private sendNews(connection: Connection): void {
    const { runs } = this.options;
    if (runs !== undefined) connection.post(NEWS_METHOD, encodeDirectoryNews(runs.news));
  }

  private scheduleCount(): void {
    const { runs, scheduler, countEveryMs = COUNT_EVERY_MS } = this.options;
    if (runs === undefined) return;
    this.cancelCount = scheduler.after(countEveryMs, () => {
      runs.advance();
      this.broadcastNews();
      this.scheduleCount();
    });
  }

  private lost(peer: NodeId): void {
    if (!this.closed) this.receiver?.peerLost(peer);
  }

  /** Sets the peers: new ones are dialled, moved ones are redialled, and missing ones are disconnected. */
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
        // Another node may answer at that address, and must not get this peer's frames.
        if (connection.remote.nodeId !== id) connection.close();
        else if (this.admits(connection)) this.sendNews(connection);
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
    if (dialled === undefined || dialled.connection === null) return false;
    if (!dialled.post(METHOD, payload)) {
      this.framesDropped++;
      return false;
    }
    // A node posts all its messages once or twice a turn, so buffering would gain nothing.
    dialled.connection.flush();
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
