import {
  canElect,
  isOrphaned,
  lostPartitions,
  newestCopy,
  revivalTerm,
  type ClusterMetadata,
  type NodeRecord,
} from '#cluster';
import type { LogNode, RecoveryCalls } from '#command-log';
import {
  META_GROUP,
  TidelineError,
  isTidelineError,
  nodeOfCopy,
  toTidelineError,
  type ErrorCode,
  type NodeId,
  type Term,
} from '#kernel';
import { isNoSpace } from '#storage';
import type { LogCopy, Recovery, RecoveryRequest, Survivor } from '#wire';
import type { LogProcess } from './log-process.js';

/** A node that is up answers within this time, even from a distant region. */
const ANSWER_TIMEOUT_MS = 3_000;
/** Followers notice the loss of their leader within this time. */
const NOTICED_WITHIN_MS = 6_000;
const POLL_EVERY_MS = 200;
/** Errors which mean that a node is not there, or that another cluster has its address by now. */
const UNREACHABLE_CODES: readonly ErrorCode[] = ['connection-lost', 'timeout', 'cluster-mismatch'];
/** A copy of the metadata may be revived only within this time after its node was isolated. */
const DECIDED_WITHIN_MS = 20_000;
/** After this time in isolation, a node asks whether any copy has been revived, and ends its isolation if none has. */
const GIVEN_UP_AFTER_MS = 60_000;

/**
 * Continues without a region that is lost for good (libs/cluster recovery.ts has the steps). Most voters of the metadata may be lost with
 * it, so any surviving node can run the recovery, and calls the other nodes directly:
 *
 *     ask all nodes ──► one of the region answers: it is not lost
 *          │
 *          ├─ most voters of the metadata are left ─────────────────────────────┐
 *          ▼                                                                     ▼
 *     the survivors isolate themselves from the lost ──► the newest copy ──► the lost nodes are gone; upkeep revives the partitions
 *                                                         is the only voter
 *
 * Until a copy is revived, nothing is decided, and isolated nodes end their isolation a minute later. After that, the recovery completes
 * even without the node that began it.
 */
export class RegionRecovery implements RecoveryCalls {
  /** When this process began its isolation, in ms by the monotonic clock; null if it has begun none since it started. */
  private isolatedAtMs: number | null = null;
  private readonly startedAtMs: number;
  private isInUpkeep = false;

  constructor(private readonly log: LogProcess) {
    this.startedAtMs = this.nowMs;
  }

  private get nowMs(): number {
    return this.log.environment.clock.monotonicMs();
  }

  /** null until the log of group 0 is open. */
  private get metadata(): ClusterMetadata | null {
    return this.log.follower?.metadata ?? null;
  }

  /* ---- on every node that is left ---- */

  async isolate({ from }: { readonly from: readonly NodeId[] | null }): Promise<Survivor> {
    const { log, metadata } = this;
    const { directory } = log;
    // The isolation of a revived copy is final.
    if (from !== null && !this.isRevived) {
      directory.isolateFrom(from);
      this.isolatedAtMs = this.nowMs;
      log.network.disconnectRejectedPeers();
    }
    const gone = [...(metadata?.members.nodes.values() ?? [])].filter(({ leaving }) => leaving === 'lost');
    const without = [...gone.map(({ id }) => id), ...(this.isRevived ? directory.isolatedFrom : [])];
    return { node: log.node.nodeId, logs: log.logCopies(), isolatedFrom: directory.isolatedFrom, without };
  }

  async revive({ term, without }: { readonly term: Term; readonly without: readonly NodeId[] }): Promise<void> {
    const { node, directory } = this.log;
    if (this.isRevived) return;
    if (String(directory.isolatedFrom) !== String(without))
      throw new TidelineError('condition-failed', 'another recovery has begun meanwhile');
    if (this.isolatedAtMs === null || this.nowMs - this.isolatedAtMs > DECIDED_WITHIN_MS)
      throw new TidelineError('condition-failed', 'the recovery has taken too long: try again');
    node.group(META_GROUP)?.revive(term);
  }

  /** Whether this node's copy of the metadata needs none of the nodes that it is isolated from. */
  private get isRevived(): boolean {
    const { isolatedFrom } = this.log.directory;
    const { voters = [], outgoing = [] } = this.log.node.group(META_GROUP)?.configuration ?? {};
    return isolatedFrom.length > 0 && ![...voters, ...outgoing].some((name) => isolatedFrom.includes(nodeOfCopy(name)));
  }

  /** Why a node's connections are rejected, or null if they are accepted. */
  rejectionOf(node: NodeId): TidelineError | null {
    if (!this.log.directory.isolatedFrom.includes(node)) return null;
    return new TidelineError('not-ready', `the cluster is about to go on without node ${node}`);
  }

  /** Called periodically. It finishes an abandoned recovery that was decided, and otherwise ends the isolation in due time. */
  async upkeep(): Promise<void> {
    const { directory, node } = this.log;
    if (directory.isolatedFrom.length === 0 || this.isInUpkeep) return;
    this.isInUpkeep = true;
    try {
      if (!this.isRevived) await this.endIsolationIfAbandoned();
      else if (node.group(META_GROUP)!.isLeader) await this.giveUpIsolated();
    } catch (error) {
      // The next call retries.
      if (!isTidelineError(error)) throw error;
    } finally {
      this.isInUpkeep = false;
    }
  }

  private async giveUpIsolated(): Promise<void> {
    const { log } = this;
    const { isolatedFrom: nodes } = log.directory;
    const { members } = this.metadata!;
    const left = [...members.nodes.values()].filter(({ id, state }) => state !== 'gone' && !nodes.includes(id));
    await log.nodeAt(log.node.nodeId).controller.giveUp({ nodes, home: homeAmong(left, members.cluster.home) });
  }

  /** Ends the isolation once every node that could have been revived confirms that it has not been. */
  private async endIsolationIfAbandoned(): Promise<void> {
    const { directory } = this.log;
    const { isolatedFrom } = directory;
    if (this.nowMs - (this.isolatedAtMs ?? this.startedAtMs) < GIVEN_UP_AFTER_MS) return;
    const nodes = [...(this.metadata?.members.nodes.values() ?? [])];
    const others = nodes.filter(({ id, holds }) => holds.includes('log') && !isolatedFrom.includes(id));
    const answers = await this.ask(others, (other) => other.recovery.isolate({ from: null }));
    const hasNone = ({ id }: NodeRecord): boolean => {
      const answer = answers.get(id);
      return answer !== undefined && 'without' in answer && !answer.without.some((each) => isolatedFrom.includes(each));
    };
    if (others.every(hasNone) && directory.isolatedFrom === isolatedFrom) directory.isolateFrom([]);
  }

  /** Ends the isolation once the metadata marks the nodes as gone, which keeps them out from then on. */
  follow({ members }: ClusterMetadata): void {
    const { directory } = this.log;
    const { isolatedFrom } = directory;
    if (isolatedFrom.length === 0 || !isolatedFrom.every((id) => members.nodes.get(id)?.state === 'gone')) return;
    try {
      directory.isolateFrom([]);
    } catch (error) {
      // On a full disk the list stays, which is safe because it names only nodes that are gone.
      if (!isNoSpace(error)) throw error;
    }
  }

  /* ---- on the node that was asked ---- */

  async recover({ lost, id, without }: RecoveryRequest): Promise<Recovery> {
    const { metadata } = this;
    if (metadata === null) throw new TidelineError('not-ready', 'the log of the metadata is not open yet');
    const all = [...metadata.members.nodes.values()];
    if (lost === '' || all.every(({ region }) => region !== lost)) throw unknownRegion(lost, all);
    const nodes = all.filter(({ state }) => state !== 'gone');
    const region = nodes.filter((node) => node.region === lost);
    const answers = await this.ask(nodes, (node) => node.recovery.isolate({ from: null }));
    const left = nodes.filter((node) => node.region !== lost && answers.has(node.id));
    const givenUp = region.length === 0 ? [] : nodes.filter((node) => !left.includes(node));
    const survivors = [...survivorsIn(answers, left).values()];
    const ids = givenUp.map((node) => node.id);
    const isDecided = survivors.some((survivor) => survivor.without.some((node) => ids.includes(node)));
    const heard = region.filter((node) => answers.has(node.id));
    if (heard.length > 0 && !isDecided) throw regionAnswers(lost, heard);
    const logs = survivors.flatMap((survivor) => survivor.logs);
    const plan: Recovery = {
      home: homeAmong(left, metadata.members.cluster.home),
      nodes: left.map((node) => node.id),
      givenUp: ids,
      lost: lostPartitions(metadata, ids, logs),
    };
    if (id === null) return plan;
    const { clusterId } = this.log.directory.membership!;
    if (id !== clusterId)
      throw new TidelineError('bad-request', `this cluster is ${clusterId}, not ${id.slice(0, 80)}`);
    const silent = givenUp.find((node) => node.region !== lost && !without.includes(node.id));
    if (silent !== undefined) throw otherSilent(silent);
    if (ids.length === 0) return plan;
    const leader = await this.leadMetadata(left, ids);
    await this.log.nodeAt(leader).controller.giveUp({ nodes: ids, home: plan.home });
    // The revived metadata may know of a later step of a split than this node did.
    const isKnown = (): boolean => ids.every((node) => metadata.members.nodes.get(node)?.state === 'gone');
    for (const untilMs = this.nowMs + NOTICED_WITHIN_MS; !isKnown() && this.nowMs < untilMs;) await this.pause();
    return { ...plan, lost: lostPartitions(metadata, ids, logs) };
  }

  /**
   * Resolves with the surviving node that leads the metadata, and revives a copy as the only voter if necessary. If most voters survive,
   * this waits for their election. If a node still knows a leader in the lost region, it waits until the loss is noticed.
   */
  private async leadMetadata(left: readonly NodeRecord[], without: readonly NodeId[]): Promise<NodeId> {
    const isLeft = (id: NodeId): boolean => left.some((node) => node.id === id);
    const untilMs = this.nowMs + NOTICED_WITHIN_MS;
    const copiesAfter = async (from: readonly NodeId[] | null): Promise<LogCopy[]> => {
      const answers = survivorsIn(await this.ask(left, (node) => node.recovery.isolate({ from })), left);
      const silent = left.find(({ id }) => !answers.has(id));
      if (silent !== undefined)
        throw new TidelineError('node-away', `node ${silent.id} does not answer any more: try again`);
      return [...answers.values()].flatMap(({ logs }) => logs.filter(isUsableMetadata));
    };
    while (this.nowMs < untilMs) {
      const before = await copiesAfter(null);
      const leading = before.find(({ leads }) => leads !== null && canElect({ ...leads, outgoing: [] }, isLeft));
      if (leading !== undefined) return nodeOfCopy(leading.name);
      const known = newestCopy(before.filter(isOrphaned));
      if (before.every(isOrphaned) && known !== undefined && !canElect(known.orphaned, isLeft)) {
        const copies = await copiesAfter(without);
        const newest = newestCopy(copies.filter(isOrphaned));
        if (copies.every(isOrphaned) && newest !== undefined) {
          const node = nodeOfCopy(newest.name);
          await this.log.nodeAt(node).recovery.revive({ term: revivalTerm(copies), without });
          return node;
        }
      }
      await this.pause();
    }
    throw new TidelineError('not-ready', 'the nodes that are left have not noticed the loss yet: try again');
  }

  private pause(): Promise<void> {
    return new Promise((resolve) => {
      this.log.environment.scheduler.after(POLL_EVERY_MS, resolve);
    });
  }

  /** The answers of the nodes that are up, by node. For a node that rejects the call, the answer is its error. */
  private async ask(
    nodes: readonly NodeRecord[],
    call: (node: Pick<LogNode, 'recovery'>) => Promise<Survivor>,
  ): Promise<Map<NodeId, Survivor | TidelineError>> {
    const answers = new Map<NodeId, Survivor | TidelineError>();
    const askOne = async ({ id }: NodeRecord): Promise<void> => {
      try {
        const answer = await this.withTimeout(call(this.log.nodeAt(id)));
        // Another node may have its address by now.
        if (answer.node === id) answers.set(id, answer);
      } catch (thrown) {
        const error = toTidelineError(thrown);
        if (!UNREACHABLE_CODES.includes(error.code)) answers.set(id, error);
      }
    };
    await Promise.all(nodes.filter(({ holds }) => holds.includes('log')).map(askOne));
    return answers;
  }

  private withTimeout<T>(answer: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const cancel = this.log.environment.scheduler.after(ANSWER_TIMEOUT_MS, () =>
        reject(new TidelineError('timeout', 'the node does not answer')),
      );
      answer.then(resolve, reject).finally(cancel);
    });
  }
}

/** The answers of the surviving nodes. Throws the error of a node that has rejected the call. */
const survivorsIn = (answers: ReadonlyMap<NodeId, Survivor | TidelineError>, nodes: readonly NodeRecord[]) => {
  const survivors = new Map<NodeId, Survivor>();
  for (const { id } of nodes) {
    const answer = answers.get(id);
    if (answer instanceof TidelineError)
      throw new TidelineError(answer.code, `node ${id}: ${answer.message}`, { cause: answer, details: answer.details });
    if (answer !== undefined) survivors.set(id, answer);
  }
  return survivors;
};

const isUsableMetadata = ({ group, state }: LogCopy): boolean =>
  group === META_GROUP && state !== 'lost' && state !== 'damaged';

/** The home region after the loss: the present one if it survives, otherwise the region with the most nodes. */
const homeAmong = (left: readonly NodeRecord[], home: string | null): string => {
  if (home !== null && left.some(({ region }) => region === home)) return home;
  const count = (name: string): number => left.filter(({ region }) => region === name).length;
  return left.map(({ region }) => region).toSorted((a, b) => count(b) - count(a))[0] ?? '';
};

const unknownRegion = (lost: string, nodes: readonly NodeRecord[]): TidelineError => {
  const regions = [...new Set(nodes.filter(({ state }) => state !== 'gone').map(({ region }) => region))];
  const message = `no node was in region ${lost.slice(0, 80) || '""'}, there are ${regions.join(', ')}`;
  return new TidelineError('bad-request', message, { details: { regions } });
};

const otherSilent = ({ id, region }: NodeRecord): TidelineError => {
  const where = region === '' ? '' : ` of region ${region}`;
  const message = `node ${id}${where} does not answer: start it, so that it goes on, too; or say that it is given up with the region`;
  return new TidelineError('node-away', message, { details: { node: id } });
};

const regionAnswers = (lost: string, heard: readonly NodeRecord[]): TidelineError => {
  const who =
    heard.length === 1 ? `node ${heard[0].id} answers` : `nodes ${heard.map(({ id }) => id).join(', ')} answer`;
  const message = `region ${lost} is not lost, ${who}: start its other nodes; only if their disks are lost, stop it and try again`;
  return new TidelineError('node-up', message, { details: { nodes: heard.map(({ id }) => id) } });
};
