import {
  BATCH_BYTES_MAX,
  TidelineError,
  asNodeId,
  randomNumericId,
  systemIds,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
  type Rng,
} from '#kernel';
import { ask, readChunks, serviceClient, type Connection, type Hello, type Transport } from '#net';
import {
  channelServiceV1,
  clusterServiceV1,
  groupServiceV1,
  logServiceV1,
  recoveryServiceV1,
  rosterServiceV1,
  scriptServiceV1,
  type Bookmark,
  type FencePoint,
  type RequestCall,
  type SplitStep,
} from '#wire';
import { Observable, defer, map, switchMap } from 'rxjs';
import type { ClusterDescription } from './cluster-admin.js';
import type { FetchResult, LogExtent, TailChunk } from './command-log.js';
import type { LogNode, NodeAppendOptions, NodeAppendResult, NodeBarrier, NodeBarrierOptions } from './log-node.js';

export const CONNECT_TIMEOUT_MS = 2_000;
/** Time after which an abandoned request is dropped. Callers have shorter timeouts of their own. */
export const REQUEST_TIMEOUT_MS = 30_000;
/** An append that exceeds the largest batch is sent in pieces of this size. */
const PIECE_BYTES = 1024 * 1024;

/**
 * A log node behind a connection (service `log`, normally port 7410). It connects on first use and after a loss. If connecting fails, the
 * call fails with `connection-lost` and the outcome rejected. Backoff between attempts is up to the caller.
 */
export class RemoteLogNode implements LogNode {
  private connection: Connection | null = null;
  private dialling: Promise<Connection> | null = null;
  private closed = false;
  private nodeId: NodeId;
  readonly controller = serviceClient(clusterServiceV1, (call, request) => this.call(call, request));
  readonly channels = serviceClient(channelServiceV1, (call, request) => this.call(call, request));
  readonly groups = serviceClient(groupServiceV1, (call, request) => this.call(call, request));
  readonly roster = serviceClient(rosterServiceV1, (call, request) => this.call(call, request));
  readonly scripts = serviceClient(scriptServiceV1, (call, request) => this.call(call, request));
  readonly recovery = serviceClient(recoveryServiceV1, (call, request) => this.call(call, request));

  constructor(
    private readonly options: {
      readonly transport: Transport;
      /** host:port */
      readonly address: string;
      readonly hello: Hello;
      /** NO_NODE when it is not known before the first hello. */
      readonly id: NodeId;
      readonly ids?: Rng | undefined;
      readonly requestTimeoutMs?: number;
    },
  ) {
    this.nodeId = options.id;
  }

  get id(): NodeId {
    return this.nodeId;
  }

  append(
    group: GroupId,
    batch: Buffer,
    { partitions = 0, usesReserve = false }: NodeAppendOptions = {},
  ): Promise<NodeAppendResult> {
    if (batch.length <= BATCH_BYTES_MAX)
      return this.call(logServiceV1.append, { group, partitions, usesReserve, batch });
    return this.appendInPieces(group, batch, partitions);
  }

  /** Pieces are sent one at a time, so that other requests are not blocked behind them. */
  private async appendInPieces(group: GroupId, batches: Buffer, partitions: number): Promise<NodeAppendResult> {
    const id = randomNumericId(this.options.ids ?? systemIds);
    for (let at = 0; at < batches.length; at += PIECE_BYTES) {
      await this.call(logServiceV1.sendPiece, { id, bytes: batches.subarray(at, at + PIECE_BYTES) });
    }
    return this.call(logServiceV1.appendPieces, { group, id, partitions });
  }

  fetch(
    group: GroupId,
    from: Offset,
    options: { readonly maxBytes: number; readonly maxWaitMs: number },
  ): Promise<FetchResult> {
    return this.call(logServiceV1.fetch, { group, from, ...options }, options.maxWaitMs);
  }

  barrier(group: GroupId, { isUntimed }: NodeBarrierOptions = {}): Promise<NodeBarrier> {
    return this.call(logServiceV1.barrier, { group, isUntimed });
  }

  extent(group: GroupId): Promise<LogExtent> {
    return this.call(logServiceV1.extent, { group });
  }

  base(group: GroupId): ReturnType<LogNode['base']> {
    return this.call(logServiceV1.base, { group });
  }

  openSession(group: GroupId): Promise<number> {
    return this.call(logServiceV1.openSession, { group });
  }

  bookmark(group: GroupId, writer: number, fencedAt = 0): Promise<Bookmark> {
    return this.call(logServiceV1.bookmark, { group, writer, fencedAt });
  }

  offsetAtTime(group: GroupId, time: LogTime): Promise<Offset> {
    return this.call(logServiceV1.offsetAtTime, { group, time });
  }

  deleteBefore(group: GroupId, offset: Offset): Promise<void> {
    return this.call(logServiceV1.deleteBefore, { group, offset });
  }

  split(group: GroupId, step: SplitStep): Promise<FencePoint> {
    return this.call(logServiceV1.split, { group, ...step });
  }

  holdAppends(group: GroupId, key: Buffer, isHeld: boolean, msMax?: number): Promise<void> {
    return this.call(logServiceV1.holdAppends, { group, key, isHeld, ...(msMax !== undefined && { msMax }) });
  }

  producers(group: GroupId): ReturnType<LogNode['producers']> {
    return this.call(logServiceV1.producers, { group });
  }

  openTransactions(): ReturnType<LogNode['openTransactions']> {
    return this.call(logServiceV1.openTransactions, undefined);
  }

  transferLeadership(group: GroupId, to: NodeId): Promise<void> {
    return this.call(logServiceV1.transferLeadership, { group, to });
  }

  changeMembers(group: GroupId, change: Parameters<LogNode['changeMembers']>[1]): Promise<void> {
    return this.call(logServiceV1.changeMembers, { group, ...change });
  }

  async history(): Promise<Buffer> {
    return (await this.call(logServiceV1.history, undefined)).json;
  }

  describe(): Promise<ClusterDescription> {
    return this.call(logServiceV1.describe, undefined);
  }

  tail(
    group: GroupId,
    from: Offset,
    { creditBytes, onCommit: _onCommit, ...options }: Parameters<LogNode['tail']>[2],
  ): Observable<TailChunk> {
    return defer(() => this.connect()).pipe(
      switchMap((to) => new Observable(readChunks(to, logServiceV1.tail, { group, from, ...options }, creditBytes))),
      map(({ item, release }) => ({ ...item, release })),
    );
  }

  close(): void {
    this.closed = true;
    this.connection?.close();
    this.connection = null;
  }

  private async call<Request, Response>(
    call: RequestCall<Request, Response, never>,
    request: Request,
    extraMs = 0,
  ): Promise<Response> {
    const connection = this.connection?.isOpen ? this.connection : await this.connect();
    const timeoutMs = (this.options.requestTimeoutMs ?? REQUEST_TIMEOUT_MS) + extraMs;
    return ask(connection, call, request, timeoutMs);
  }

  /** Connects, or returns the open connection. All callers share one dial. */
  private connect(): Promise<Connection> {
    if (this.closed) return Promise.reject(new TidelineError('shutting-down', 'the log node stub is closed'));
    if (this.connection?.isOpen) return Promise.resolve(this.connection);
    this.dialling ??= this.dial().finally(() => {
      this.dialling = null;
    });
    return this.dialling;
  }

  private async dial(): Promise<Connection> {
    const { transport, address, hello } = this.options;
    const connection = await transport.connect(address, hello, null, { timeoutMs: CONNECT_TIMEOUT_MS });
    if (this.closed) {
      connection.close();
      throw new TidelineError('shutting-down', 'the log node stub is closed');
    }
    this.connection = connection;
    this.nodeId = asNodeId(connection.remote.nodeId);
    return connection;
  }
}
