import { ByteRate, TidelineError, toTidelineError, pause, type Clock, type Rng, type Scheduler } from '#kernel';
import { ReconnectingPeer, ask, type Hello, type Transport } from '#net';
import type { SnapshotSource } from '#snapshots';
import { SNAPSHOT_PIECE_BYTES_MAX, snapshotServiceV1, type RequestCall } from '#wire';
import type { SnapshotInfo } from '#views';
import type { SnapshotBytes } from '../snapshots/snapshot-loader.js';

const ASK_TIMEOUT_MS = 2_000;
const PIECE_TIMEOUT_MS = 10_000;
/** Attempts to fetch one piece before the snapshot is abandoned. */
const PIECE_ATTEMPTS = 4;
const PIECE_PAUSE_MS = 200;

export interface PeerHostsOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly rng: Rng;
  /** Address of this host's view service. */
  readonly own: string;
  /** This host, as catalogs name it. */
  readonly host: string;
}

/** A snapshot on another host. */
export interface PeerSnapshot {
  /** The address of that host's view service. */
  readonly address: string;
  readonly info: SnapshotInfo;
  open(): SnapshotBytes;
}

/** Connections to the view services of the other hosts of the same views. */
export class PeerHosts {
  private readonly peers = new Map<string, ReconnectingPeer>();
  /** Addresses at which a first attempt is still under way. */
  private readonly untried = new Set<string>();
  private readonly waiting = new Set<() => void>();
  private closed = false;
  /** The rate at which snapshots are fetched. */
  readonly fetching: ByteRate;

  constructor(private readonly options: PeerHostsOptions) {
    this.fetching = new ByteRate(options.clock);
  }

  /** Sets the other hosts' addresses (host:port), and closes the connections to hosts that are no longer listed. */
  follow(addresses: readonly string[]): void {
    const { transport, scheduler, rng, own } = this.options;
    if (this.closed) return;
    for (const [address, peer] of this.peers) {
      if (addresses.includes(address)) continue;
      peer.close();
      this.peers.delete(address);
      this.wasTried(address);
    }
    for (const address of addresses) {
      if (address === own || this.peers.has(address)) continue;
      const hello: Hello = { nodeId: 0, clusterId: '', service: 'view', software: 'tideline', addresses: {} };
      this.untried.add(address);
      const tried = (): void => this.wasTried(address);
      const peer = new ReconnectingPeer({ transport, address, hello, scheduler, rng, onOpen: tried, onRefused: tried });
      this.peers.set(address, peer);
    }
  }

  private wasTried(address: string): void {
    this.untried.delete(address);
    if (this.untried.size === 0) for (const go of this.waiting) go();
  }

  /** Number of known hosts besides this one. */
  get count(): number {
    return this.peers.size;
  }

  get connected(): number {
    return this.reachable.length;
  }

  /** Addresses of the connected hosts. */
  get reachable(): readonly string[] {
    return this.connectedPeers.map(({ address }) => address);
  }

  private get connectedPeers(): ReconnectingPeer[] {
    return [...this.peers.values()].filter(({ connection }) => connection !== null);
  }

  /** Resolves when the first connection attempt to each host has ended, or after `withinMs`. */
  async tried(withinMs: number): Promise<void> {
    if (this.untried.size === 0 || this.closed) return;
    await new Promise<void>((resolve) => {
      const go = (): void => {
        cancel();
        this.waiting.delete(go);
        resolve();
      };
      const cancel = this.options.scheduler.after(withinMs, go);
      this.waiting.add(go);
    });
  }

  /** Asks all hosts. Those that do not answer are left out. */
  async askAll<Request, Response>(
    call: RequestCall<Request, Response, never>,
    request: Request,
  ): Promise<{ readonly address: string; readonly answer: Response }[]> {
    const answers = await Promise.all(
      this.connectedPeers.map(async (peer) => {
        const answer = await ask(peer, call, request, ASK_TIMEOUT_MS).catch(() => null);
        return answer === null ? [] : [{ address: peer.address, answer }];
      }),
    );
    return answers.flat();
  }

  async ask<Request, Response>(
    address: string,
    call: RequestCall<Request, Response, never>,
    request: Request,
    timeoutMs = ASK_TIMEOUT_MS,
  ): Promise<Response> {
    const peer = this.peers.get(address);
    if (!peer) throw new TidelineError('connection-lost', `no host at ${address}`, { outcome: 'rejected' });
    return ask(peer, call, request, timeoutMs);
  }

  /** The verified snapshots of the other hosts, newest first. */
  async snapshots(source: SnapshotSource): Promise<PeerSnapshot[]> {
    const { view, partition } = source;
    const answers = await this.askAll(snapshotServiceV1.snapshots, { view, partition, everywhere: false });
    return answers
      .flatMap(({ address, answer }) =>
        answer
          .filter((info) => info.partition === partition && info.verified && info.host !== this.options.host)
          .map((info): PeerSnapshot => ({ address, info, open: () => this.open(address, source, info) })),
      )
      .sort((a, b) => b.info.offset - a.info.offset);
  }

  private open(address: string, source: SnapshotSource, info: SnapshotInfo): SnapshotBytes {
    const piece = async (position: number, length: number): Promise<Buffer> => {
      const { waitMs } = this.fetching;
      this.fetching.passed(length);
      if (waitMs > 0) await pause(this.options.scheduler, waitMs);
      const request = { ...source, offset: info.offset, position, length };
      for (let attempt = 1; ; attempt++) {
        try {
          const { fileBytes, bytes } = await this.ask(address, snapshotServiceV1.piece, request, PIECE_TIMEOUT_MS);
          if (fileBytes === info.bytes && bytes.length === length) return bytes;
          throw new TidelineError('storage-damaged', `it has ${fileBytes} bytes there, not ${info.bytes}`);
        } catch (thrown) {
          const error = toTidelineError(thrown);
          if (attempt === PIECE_ATTEMPTS || this.closed || error.code === 'not-found') throw error;
          await pause(this.options.scheduler, PIECE_PAUSE_MS * attempt);
        }
      }
    };
    return {
      name: `snapshot at offset ${info.offset} on ${info.host}`,
      bytes: info.bytes,
      isRemote: true,
      read: async (position, length) => {
        if (length <= SNAPSHOT_PIECE_BYTES_MAX) return piece(position, length);
        const whole = Buffer.allocUnsafe(length);
        for (let at = 0; at < length; at += SNAPSHOT_PIECE_BYTES_MAX) {
          const bytes = await piece(position + at, Math.min(SNAPSHOT_PIECE_BYTES_MAX, length - at));
          bytes.copy(whole, at);
        }
        return whole;
      },
      close: () => undefined,
    };
  }

  close(): void {
    this.closed = true;
    for (const peer of this.peers.values()) peer.close();
    for (const go of this.waiting) go();
  }
}
