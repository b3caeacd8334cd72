import type { MetadataFollower } from '#cluster';
import { originOf } from '#command-log';
import { NO_NODE, isTidelineError, logTimeNow, type Clock, type Scheduler } from '#kernel';
import { ask, type Hello, type Transport } from '#net';
import type { DataDirectory } from '#storage';
import { meetingServiceV1, type Introduction } from '#wire';

/** Time between two rounds over the `join` addresses, and that time while another cluster is known. */
const ROUND_MS = 10_000;
const ALARMED_ROUND_MS = 1_000;
const TIMEOUT_MS = 2_000;
/** A node that has called is forgotten after this time without another call. */
const CALLER_KEPT_MS = 10_000;
/** Further callers are answered, but not reported. */
const CALLERS_MAX = 16;

const HELLO: Hello = { nodeId: NO_NODE, clusterId: '', service: 'log', software: 'tideline', addresses: {} };

/** A node of another cluster. One of an earlier release tells only its cluster's id, and one with another join secret nothing. */
export type Stranger = Pick<Introduction, 'address'> & Partial<Introduction>;

/**
 * Whether the clients of a node are better served by a node that its `join` option names. That holds for a restored node that is alone,
 * if the other serves the same data in an established cluster, or was restored earlier. Of two such nodes, exactly one gives way.
 * Nodes with different join secrets cannot compare their clusters, so they only report each other, and both stay ready.
 */
export const givesWay = (own: Introduction, { clusterId = '', standing, since = 0 }: Stranger): boolean => {
  if (own.standing !== 'alone' || originOf(clusterId) !== originOf(own.clusterId)) return false;
  const isLater = own.since === since ? own.clusterId > clusterId : own.since > since;
  return standing === 'established' || (standing === 'alone' && isLater);
};

const REJOIN = 'empty the data directories of the others, and start them with --join';

const problemOf = (own: Introduction, { address, clusterId }: Stranger): string => {
  if (clusterId === undefined)
    return `${address} is named in --join, but has another join secret, and may be another cluster. If a backup was restored on each node: keep one, copy its join-secret, ${REJOIN}`;
  const found = `${address} belongs to cluster ${clusterId} and this node to ${own.clusterId}, although --join connects them`;
  return originOf(clusterId) === originOf(own.clusterId)
    ? `${found}. Both continue the same data, and neither gets the other's writes. Restore on one node only: keep a cluster that is ready, ${REJOIN}`
    : `${found}: correct --join, or stop the node that is in the wrong place`;
};

interface OwnNode {
  readonly directory: Pick<DataDirectory, 'membership'>;
  readonly follower: MetadataFollower | null;
}

export interface OtherClustersOptions {
  /** host:port of log services. */
  readonly join: readonly string[];
  /** The advertised address of this node's log service. */
  readonly address: string;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly sayError: (message: string) => void;
}

/** Finds the nodes of other clusters that this node's `join` option names, or whose option names this node. */
export class OtherClusters {
  private named: readonly Stranger[] = [];
  /** The first node that has called of each cluster, and the time of that cluster's last call. */
  private readonly callers = new Map<string, { readonly caller: Stranger; readonly atMs: number }>();
  private said: ReadonlySet<string> = new Set();
  private cancelRound: () => void = () => undefined;
  private isClosed = false;

  constructor(
    private readonly node: OwnNode,
    private readonly options: OtherClustersOptions,
  ) {}

  private get own(): Introduction {
    const {
      node: { directory, follower },
      options: { address, join, clock },
    } = this;
    const { clusterId, nodeId } = directory.membership!;
    const members = [...(follower?.metadata.members.nodes.values() ?? [])].filter(({ state }) => state !== 'gone');
    const since = members.find(({ id }) => id === nodeId)?.since ?? logTimeNow(clock);
    const hasLeader = follower !== null && follower.parts.group.leader !== NO_NODE;
    const isAlone = clusterId !== originOf(clusterId) && join.length > 0 && members.length <= 1;
    return { clusterId, address, since, standing: !hasLeader ? 'leaderless' : isAlone ? 'alone' : 'established' };
  }

  /** One description for each stranger. */
  get problems(): string[] {
    const callers = [...this.callers.values()].map(({ caller }) => caller);
    const unnamed = callers.filter(({ clusterId }) => this.named.every((named) => named.clusterId !== clusterId));
    return [...this.named, ...unnamed].map((stranger) => problemOf(this.own, stranger));
  }

  /** The node that serves this node's clients better, or null. */
  get preferred(): Stranger | null {
    return this.named.find((stranger) => givesWay(this.own, stranger)) ?? null;
  }

  start(): void {
    void this.round();
  }

  async meet(caller: Introduction): Promise<Introduction> {
    const { callers, options } = this;
    const known = callers.get(caller.clusterId);
    if (known === undefined && callers.size >= CALLERS_MAX) return this.own;
    callers.set(caller.clusterId, { caller: known?.caller ?? caller, atMs: options.clock.monotonicMs() });
    if (known === undefined) this.roundAfter(0);
    return this.own;
  }

  private roundAfter(ms: number): void {
    this.cancelRound();
    if (!this.isClosed) this.cancelRound = this.options.scheduler.after(ms, () => void this.round());
  }

  private async round(): Promise<void> {
    const { join, clock, sayError } = this.options;
    this.named = (await Promise.all(join.map((address) => this.visit(address)))).filter((found) => found !== null);
    if (this.isClosed) return;
    for (const [id, { atMs }] of this.callers) if (clock.monotonicMs() - atMs > CALLER_KEPT_MS) this.callers.delete(id);
    const { problems } = this;
    for (const problem of problems) if (!this.said.has(problem)) sayError(problem);
    this.said = new Set(problems);
    this.roundAfter(problems.length === 0 ? ROUND_MS : ALARMED_ROUND_MS);
  }

  /** Resolves with null if no node answers there, or one of this cluster or of none. */
  private async visit(address: string): Promise<Stranger | null> {
    const { transport } = this.options;
    try {
      const connection = await transport.connect(address, HELLO, null, { timeoutMs: TIMEOUT_MS });
      const { own } = this;
      const { clusterId } = connection.remote;
      const isStranger = clusterId !== '' && clusterId !== own.clusterId;
      const answer = isStranger && (await ask(connection, meetingServiceV1.meet, own, TIMEOUT_MS).catch(() => null));
      connection.close();
      return isStranger ? { ...answer, clusterId, address } : null;
    } catch (error) {
      return isRefusedByTls(error) ? { address } : null;
    }
  }

  close(): void {
    this.isClosed = true;
    this.cancelRound();
  }
}

const isRefusedByTls = (error: unknown): boolean =>
  isTidelineError(error) && /^ERR_SSL_.*_ALERT_/.test((error.cause as NodeJS.ErrnoException | undefined)?.code ?? '');
