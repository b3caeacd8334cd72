import type { ClusterDescription, PartitionDescription } from '#command-log';
import { THIS_PROGRAM, TidelineError, toTidelineError, type NodeId, type Rng, type Scheduler } from '#kernel';
import { ReconnectingPeer, ask, readChunks, type Hello, type Transport } from '#net';
import { feedServiceV1, type DerivedDigest, type FeedRequest, type PartitionPlace, type RequestCall } from '#wire';
import { Observable, map, throwError } from 'rxjs';
import { hostsBefore } from '../partition/sending/bookmarked-writer.js';
import type { HostedPartition } from '../partition/hosted-partition.js';
import type { FeedMemory, ReleasedChunk } from './partition-feed.js';

const FEED_CREDIT_BYTES = 1024 * 1024;
const DIGESTS_TIMEOUT_MS = 2_000;

/** Another node, or this process. */
export type SourceHost = NodeId | typeof HERE;
export const HERE = 'here';

export interface SourceHostsOptions {
  /** This node's id. Without it, all partitions are here. */
  readonly node?: NodeId;
  /** Without it, only the partitions of this host can be read. */
  readonly network?: { readonly transport: Transport; readonly rng: Rng };
  readonly scheduler: Scheduler;
}

/** Knows which nodes host the sources of derived views, and connects to them on first use. */
export class SourceHosts {
  description: ClusterDescription | null = null;
  private readonly peers = new Map<NodeId, ReconnectingPeer>();

  constructor(
    private readonly options: SourceHostsOptions,
    readonly local: {
      readonly derived: {
        readonly feedMemory: FeedMemory;
        sourceOf(request: FeedRequest): HostedPartition;
        feed(request: FeedRequest): Observable<ReleasedChunk>;
      };
      readonly reader: { isReady(view: string, partition: number): boolean };
    },
  ) {}

  follow(description: ClusterDescription): void {
    this.description = description;
    for (const [id, peer] of this.peers) {
      const address = this.addressOf(id);
      if (address !== undefined) peer.redirect(address);
      else if (this.peers.delete(id)) peer.close();
    }
  }

  /** Returns the hosts of a partition and those that it is moving to: this node, then those of its region, then the others. */
  of(partition: PartitionPlace): readonly SourceHost[] {
    const { description } = this;
    const { node } = this.options;
    if (description === null || node === undefined) return [HERE];
    const place = this.placeOf(partition);
    const regionOf = (id: NodeId): string | undefined => description.nodes.find((each) => each.id === id)?.region;
    const distance = (id: NodeId): number => Number(id !== node) + Number(regionOf(id) !== regionOf(node));
    const ids = [...new Set([...(place?.hosts ?? []), ...(place?.nextHosts ?? [])])];
    return ids.sort((a, b) => distance(a) - distance(b)).map((id) => (id === node ? HERE : id));
  }

  /** Returns the hosts of a partition in the order in which they take their turns as writers, the living ones first. */
  inTurn(partition: PartitionPlace): readonly SourceHost[] {
    const { description } = this;
    const { node } = this.options;
    if (description === null || node === undefined) return [HERE];
    const isDown = (id: NodeId): number => Number(description.nodes.find((each) => each.id === id)?.alive === false);
    const ids = (this.placeOf(partition)?.hosts ?? []).toSorted((a, b) => isDown(a) - isDown(b));
    return ids.map((id) => (id === node ? HERE : id));
  }

  /** Returns the other living nodes that host views. */
  others(): NodeId[] {
    const hosts = this.description?.nodes.filter(({ alive, addresses }) => alive && 'view' in addresses) ?? [];
    return hosts.map(({ id }) => id).filter((id) => id !== this.options.node);
  }

  /** The last known level of the cluster. */
  get level(): number {
    return (this.description ?? THIS_PROGRAM).level;
  }

  /** Returns a living host of the partition whose program is below this level, if there is one. */
  hostBelow(level: number, partition: PartitionPlace): NodeId | undefined {
    if (this.level >= level) return undefined;
    const hosts = this.of(partition);
    return this.description!.nodes.find(
      ({ id, alive, program }) => alive && program.level < level && hosts.includes(id),
    )?.id;
  }

  /** Returns the number of a partition's hosts that come before this node. */
  hostsBefore(partition: PartitionPlace): number {
    return hostsBefore(this.options.node, this.placeOf(partition)?.hosts);
  }

  private placeOf({ topic, partition }: PartitionPlace): PartitionDescription | undefined {
    return this.description?.topics.find(({ name }) => name === topic)?.partitions[partition];
  }

  isReadyHere(view: string, partition: number): boolean {
    return this.local.reader.isReady(view, partition);
  }

  feed(host: SourceHost | undefined, request: FeedRequest): Observable<ReleasedChunk> {
    if (host === HERE) return this.local.derived.feed(request);
    const peer = host === undefined ? null : this.peer(host);
    if (peer === null) return throwError(() => new TidelineError('not-ready', 'no host can be reached'));
    return new Observable(readChunks(peer, feedServiceV1.feed, request, FEED_CREDIT_BYTES)).pipe(
      map(({ item, release }) => ({ ...item, release })),
    );
  }

  /** Returns the digests of another host's derived views, or none if it does not answer. */
  digests(host: NodeId): Promise<readonly DerivedDigest[]> {
    return this.ask(host, feedServiceV1.derivedDigests, undefined, DIGESTS_TIMEOUT_MS).catch(() => []);
  }

  async ask<Request, Response>(
    host: NodeId,
    call: RequestCall<Request, Response, never>,
    request: Request,
    timeoutMs: number,
  ): Promise<Response> {
    const peer = this.peer(host);
    if (peer === null) throw new TidelineError('not-ready', `node ${host} cannot be reached`);
    return ask(peer, call, request, timeoutMs);
  }

  /** Asks the partition's hosts, the nearest first, until one answers. Each has the request's timeout. */
  async askNearest<Request, Response>(
    place: PartitionPlace,
    call: RequestCall<Request, Response, never>,
    request: NoInfer<Request> & { readonly timeoutMs: number },
    askHere: () => Promise<NoInfer<Response>>,
  ): Promise<Response> {
    let error = new TidelineError('not-ready', `partition ${place.partition} has no host`);
    for (const host of this.of(place)) {
      try {
        return await (host === HERE ? askHere() : this.ask(host, call, request, request.timeoutMs));
      } catch (thrown) {
        error = toTidelineError(thrown);
        if (error.code === 'repartitioned') break;
      }
    }
    throw error;
  }

  private addressOf(id: NodeId): string | undefined {
    return this.description?.nodes.find((node) => node.id === id)?.addresses['view'];
  }

  private peer(id: NodeId): ReconnectingPeer | null {
    const { network, scheduler } = this.options;
    const address = this.addressOf(id);
    if (network !== undefined && address !== undefined && !this.peers.has(id)) {
      const hello: Hello = { nodeId: 0, clusterId: '', service: 'view', software: 'tideline', addresses: {} };
      this.peers.set(id, new ReconnectingPeer({ ...network, address, hello, scheduler }));
    }
    return this.peers.get(id) ?? null;
  }

  close(): void {
    this.description = null;
    for (const peer of this.peers.values()) peer.close();
    this.peers.clear();
  }
}
