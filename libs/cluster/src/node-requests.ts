import { TidelineError, pause, logTimeNow, type NodeId } from '#kernel';
import type { Admission, Newcomer, RecordInput, StopVerdict } from '#wire';
import { decideNodeChange, removedNode, type NodesNow, type NodeWish } from './departures.js';
import type { MetadataParts } from './hosted-copies.js';
import { decideStop } from './may-stop.js';
import { LOG_NODES_MAX, admissionOf, outdatedProgram } from './membership.js';
import type { ClusterMetadata } from './metadata.js';
import { recordOfNode, type NodeRecord } from './records.js';
import { NEXT_BEAT_MS } from './reports.js';
import { addressTaken, supersededBy } from './takeover.js';
import type { TermState } from './term-state.js';

const POLL_MS = 100;

/** The part of MetadataLeader that these requests need. Each member throws `not-leader` on another node. */
export interface NodesLeader {
  readonly nodesNow: NodesNow;
  leading(): TermState;
  firstBeats(): Promise<void>;
  decideNodes(newcomers: readonly Newcomer[]): RecordInput[];
  commit(decide: () => readonly RecordInput[]): Promise<void>;
}

/** Answers the requests about one node: to join, to leave and to stop. Each may have to wait for the nodes' next beats. */
export class NodeRequests {
  constructor(
    private readonly leader: NodesLeader,
    private readonly parts: MetadataParts,
    private readonly metadata: ClusterMetadata,
  ) {}

  /** Resolves when the request is recorded; the copies are moved then. Errors: see `decideNodeChange`. */
  async changeNode({ node: id, wish }: { readonly node: NodeId; readonly wish: NodeWish }): Promise<void> {
    // Before the first beats no node seems to have room.
    await this.leader.firstBeats();
    const { clock } = this.parts;
    const { metadata } = this;
    const lost = wish === 'replace' ? metadata.members.nodes.get(id) : undefined;
    const silent = await this.silentAmong(lost === undefined ? [] : [lost]);
    await this.leader.commit(() => {
      const beats = new Map([...this.leader.nodesNow.beats].filter(([node]) => !silent.includes(node)));
      const node = decideNodeChange(id, wish, { metadata, beats });
      if (node === null) return [];
      const isSameState = node.state === metadata.members.nodes.get(id)!.state;
      return [recordOfNode(isSameState ? node : { ...node, since: logTimeNow(clock) })];
    });
  }

  /** A node whose disk was lost a moment ago still has its lease, so this waits to see whether another beat arrives. */
  private async silentAmong(nodes: readonly NodeRecord[]): Promise<NodeId[]> {
    if (nodes.length === 0) return [];
    const { clock } = this.parts;
    // A term's reports begin when they are first asked for, which must not look like a later beat.
    const { reports } = this.leader.leading();
    const askedAtMs = clock.monotonicMs();
    const isUnheard = ({ directory }: NodeRecord): boolean => reports.silentSinceMs(directory) <= askedAtMs;
    const mayBeat = (node: NodeRecord): boolean => isUnheard(node) && !reports.isAway(node.directory);
    while (nodes.some(mayBeat) && clock.monotonicMs() - askedAtMs < NEXT_BEAT_MS)
      await pause(this.parts.scheduler, POLL_MS);
    if (this.leader.leading().reports !== reports)
      throw new TidelineError('not-leader', 'the leader of the metadata has changed');
    return nodes.filter(isUnheard).map(({ id }) => id);
  }

  /** Waits for the next beats, since a node that has just stopped still has its lease. Errors: `not-a-member` */
  async mayStop({ node: id }: { readonly node: NodeId }): Promise<StopVerdict> {
    await this.leader.firstBeats();
    const { clock, group } = this.parts;
    const { metadata, beats: earlier } = this.leader.nodesNow;
    if (!metadata.members.nodes.has(id))
      throw new TidelineError('not-a-member', `there is no node ${id}: tideline cluster status lists the nodes`);
    const untilMs = clock.monotonicMs() + NEXT_BEAT_MS;
    for (;;) {
      await pause(this.parts.scheduler, POLL_MS);
      const beats = new Map([...this.leader.nodesNow.beats].filter(([node, beat]) => beat !== earlier.get(node)));
      const verdict = decideStop(id, { metadata, configuration: group.configuration, earlier, beats });
      const isClear = verdict.reasons.length === 0 && [...earlier.keys()].every((node) => beats.has(node));
      if (isClear || clock.monotonicMs() >= untilMs) return verdict;
    }
  }

  /** Resolves when the node has an id; the same directory gets the same id. A founder gets its id even without a leader. */
  async join(newcomer: Newcomer): Promise<Admission> {
    const { directory, holds, program } = newcomer;
    const membership = this.parts.directory.membership!;
    const founder = membership.founders.get(directory);
    if (founder !== undefined) return { ...admissionOf(founder, membership), level: this.parts.directory.level };
    // A leader that has just been elected may not have applied the records of the newcomer's predecessors yet.
    await this.leader.commit(() => []);
    const { members } = this.metadata;
    const superseded = (): NodeRecord[] => (members.withDirectory(directory) ? [] : supersededBy(newcomer, members));
    const silent = await this.silentAmong(superseded());
    await this.leader.commit(() => {
      const outdated = outdatedProgram(program, members);
      if (outdated !== null) throw outdated;
      const known = members.withDirectory(directory);
      if (known?.state === 'gone') throw removedNode(known);
      this.leader.leading().reports.admit(directory);
      if (known !== undefined) return [];
      const logs = [...members.nodes.values()].filter((node) => node.holds.includes('log') && node.state !== 'gone');
      if (holds.includes('log') && logs.length >= LOG_NODES_MAX)
        throw new TidelineError('bad-request', `a cluster has at most ${LOG_NODES_MAX} nodes with logs`);
      const { reports } = this.leader.leading();
      const predecessors = superseded();
      const running = predecessors.find(({ id }) => !silent.includes(id));
      if (running !== undefined) throw addressTaken(running);
      for (const node of predecessors) reports.expire(node.directory);
      const nowMs = logTimeNow(this.parts.clock);
      const removed = predecessors.map((node) =>
        recordOfNode({ ...node, state: 'away', leaving: 'removed', since: node.state === 'away' ? node.since : nowMs }),
      );
      return [...this.leader.decideNodes([newcomer]), ...removed];
    });
    const admitted = members.withDirectory(directory);
    if (admitted === undefined) throw new TidelineError('overloaded', 'the cluster has no id left for another node');
    return admissionOf(admitted.id, membership);
  }
}
