import { NO_NODE, NO_OFFSET, viewNameOf, type Clock, type GroupId, type NodeId } from '#kernel';
import type { Configuration } from '#raft';
import type { ReplicaNode } from '#replica';
import type { Beat, LogCopy, ViewCopy } from '#wire';
import { CodeAges, GatewayCodes, type ServingProcess } from './code-differences.js';
import { DerivedHandovers } from './derived-handover.js';
import type { Members } from './metadata.js';
import { DiskTrend } from './room.js';

/** A node that has been silent for this long is away. */
export const LEASE_MS = 10_000;
/** A node that is up sends its next beat within this time. */
export const NEXT_BEAT_MS = 2_500;
/** A restarted node is silent for at least this long. */
const PAUSE_MS = 2_500;
/** The next leader of a partition reports itself within this time. */
const NEXT_LEADER_MS = 3_000;

/** The copy that leads a partition, and the node that it is on. */
export type LeadingCopy = NonNullable<LogCopy['leads']> & { readonly leader: NodeId };

/** Returns for each partition the copy that leads in the highest term. */
export const leadersIn = (beats: ReadonlyMap<NodeId, Beat>): ReadonlyMap<GroupId, LeadingCopy> => {
  const leaders = new Map<GroupId, LeadingCopy>();
  for (const [leader, { logs }] of beats) {
    for (const { group, leads } of logs) {
      if (leads !== null && leads.term > (leaders.get(group)?.term ?? 0)) leaders.set(group, { ...leads, leader });
    }
  }
  return leaders;
};

interface LastBeat {
  /** null: the node was admitted, and has not reported yet. */
  readonly beat: Beat | null;
  readonly atMs: number;
  /** The time since which no beat has been missed. */
  readonly steadySinceMs: number;
  readonly disk: DiskTrend | null;
  /** Absent until the first beat of the node's lease. */
  readonly code?: CodeAges;
}

/**
 * The beats that the leader of group 0 has received in its term, and which nodes are up according to them. A node's lease runs from its
 * last beat, or else from the start of this leader, so a change of leader makes no node away. Nodes are identified by their data
 * directories.
 */
export class Reports {
  readonly gateways = new GatewayCodes();
  private readonly last = new Map<string, LastBeat>();
  private readonly reportedLeaders = new Map<GroupId, { readonly copy: LeadingCopy; readonly atMs: number }>();
  private readonly beganAtMs: number;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {
    this.beganAtMs = clock.monotonicMs();
  }

  renew(beat: Beat): void {
    const nowMs = this.clock.monotonicMs();
    const sample = { free: beat.disk.free, atMs: nowMs };
    const { atMs = -PAUSE_MS, steadySinceMs = nowMs, disk = null, code: earlier } = this.last.get(beat.directory) ?? {};
    disk?.note(sample);
    // A node that was down may need a moment to take the present release.
    const code = (nowMs - atMs < PAUSE_MS && earlier) || new CodeAges();
    code.note(beat.servedCode ?? [], nowMs);
    this.last.set(beat.directory, {
      beat,
      atMs: nowMs,
      steadySinceMs: nowMs - atMs < PAUSE_MS ? steadySinceMs : nowMs,
      disk: disk ?? new DiskTrend(sample),
      code,
    });
    // A node without a log has no connections to peers, whose end would show its stop. Its intakes would otherwise rest until its lease ends.
    if (beat.isStopping === true && !beat.holds.includes('log')) this.expire(beat.directory);
  }

  /** Gives a new node a lease before its first beat. */
  admit(directory: string): void {
    const nowMs = this.clock.monotonicMs();
    const { beat = null, disk = null } = this.last.get(directory) ?? {};
    this.last.set(directory, { beat, atMs: nowMs, steadySinceMs: nowMs, disk });
  }

  /** The node's last beat, however old it is. */
  beatOf(directory: string): Beat | null {
    return this.last.get(directory)?.beat ?? null;
  }

  /** The last beats of all nodes whose leases run, also of those without a record. */
  get running(): Beat[] {
    return [...this.last].flatMap(([directory, { beat }]) => (beat === null || this.isAway(directory) ? [] : [beat]));
  }

  /** The last beat of each node that is up and has a record. A removed node is left out, although its lease may still run. */
  beats({ nodes }: Members): ReadonlyMap<NodeId, Beat> {
    const beats = new Map<NodeId, Beat>();
    for (const { id, directory, state } of nodes.values()) {
      const beat = this.beatOf(directory);
      if (beat !== null && state !== 'gone' && !this.isAway(directory)) beats.set(id, beat);
    }
    return beats;
  }

  /**
   * The code that each node has served for some seconds, and that of the separate gateways. A silent node may have taken a release since
   * its last beat, and is left out.
   */
  settledCode({ nodes }: Members): ServingProcess[] {
    const ofNodes = [...nodes.values()]
      .filter(({ directory, state }) => state !== 'gone' && !this.isSilent(directory))
      .toSorted((a, b) => a.id - b.id)
      .map(({ id, directory }) => ({ name: id, code: this.last.get(directory)?.code?.settled ?? [] }));
    return [...ofNodes, ...this.gateways.at(this.clock.monotonicMs())];
  }

  /** The time of the node's last beat, or of this leader's start. */
  silentSinceMs(directory: string): number {
    return this.last.get(directory)?.atMs ?? this.beganAtMs;
  }

  isAway(directory: string): boolean {
    return this.clock.monotonicMs() - this.silentSinceMs(directory) >= LEASE_MS;
  }

  /** Whether the node's next beat is overdue. It may not be away yet. */
  isSilent(directory: string): boolean {
    return this.clock.monotonicMs() - this.silentSinceMs(directory) >= NEXT_BEAT_MS;
  }

  /** Ends the node's lease, until its next beat. */
  expire(directory: string): void {
    if (this.isAway(directory)) return;
    const atMs = this.clock.monotonicMs() - LEASE_MS;
    this.last.set(directory, { beat: this.beatOf(directory), atMs, steadySinceMs: atMs, disk: null });
  }

  /** Milliseconds since the node last missed a beat. */
  steadyMs(directory: string): number {
    const nowMs = this.clock.monotonicMs();
    return nowMs - (this.last.get(directory)?.steadySinceMs ?? nowMs);
  }

  /** Days until the node's disk is full, see DiskTrend. */
  daysUntilFull(directory: string): number | null {
    const { beat = null, disk = null } = this.last.get(directory) ?? {};
    return beat === null || disk === null
      ? null
      : disk.daysUntilFull({ free: beat.disk.free, atMs: this.clock.monotonicMs() });
  }

  /** The leaders of all partitions by the last beats. */
  leaders(members: Members): ReadonlyMap<GroupId, LeadingCopy> {
    const leaders = leadersIn(this.beats(members));
    const atMs = this.clock.monotonicMs();
    for (const [group, copy] of leaders) this.reportedLeaders.set(group, { copy, atMs });
    if (this.reportedLeaders.size > leaders.size)
      for (const [group, last] of this.reportedLeaders)
        if (atMs - last.atMs >= NEXT_LEADER_MS) this.reportedLeaders.delete(group);
    return leaders;
  }

  /** The leaders of all partitions. The last leader of a partition counts until the next one has had the time to report itself. */
  lastLeaders(members: Members): ReadonlyMap<GroupId, LeadingCopy> {
    const nowMs = this.clock.monotonicMs();
    const leaders = new Map(this.leaders(members));
    for (const [group, { copy, atMs }] of this.reportedLeaders)
      if (!leaders.has(group) && nowMs - atMs < NEXT_LEADER_MS) leaders.set(group, copy);
    return leaders;
  }
}

const byGroup = <Copy extends { readonly group: GroupId }>(copies: readonly Copy[]): ReadonlyMap<GroupId, Copy> =>
  new Map(copies.map((copy) => [copy.group, copy]));

export type NamedView = readonly [baseName: string, copy: ViewCopy];

/** The copies of logs and views in the last beats, by node and partition. */
export class ReportedCopies {
  readonly leaders: ReadonlyMap<GroupId, LeadingCopy>;
  readonly derived: DerivedHandovers;
  private readonly logs = new Map<NodeId, ReadonlyMap<GroupId, LogCopy>>();
  private readonly views = new Map<NodeId, ReadonlyMap<string, ReadonlyMap<GroupId, ViewCopy>>>();
  private readonly viewsByGroup = new Map<NodeId, Map<GroupId, NamedView[]>>();
  private readonly run = new Map<NodeId, ReadonlySet<string>>();

  constructor(readonly beats: ReadonlyMap<NodeId, Beat>) {
    this.leaders = leadersIn(beats);
    this.derived = new DerivedHandovers(beats);
    for (const [node, { logs, views, viewNames = [] }] of beats) {
      this.logs.set(node, byGroup(logs));
      this.views.set(node, new Map(views.map(({ name, copies }) => [name, byGroup(copies)])));
      this.run.set(node, new Set([...viewNames, ...views.map(({ name }) => viewNameOf(name))]));
      const named = new Map<GroupId, NamedView[]>();
      for (const { name, copies } of views)
        for (const copy of copies) named.set(copy.group, [...(named.get(copy.group) ?? []), [viewNameOf(name), copy]]);
      this.viewsByGroup.set(node, named);
    }
  }

  log(node: NodeId, group: GroupId): LogCopy | undefined {
    return this.logs.get(node)?.get(group);
  }

  view(node: NodeId, name: string, group: GroupId): ViewCopy | undefined {
    return this.views.get(node)?.get(name)?.get(group);
  }

  /** The node's views of the partition, with their names. Two versions of a projection have the same name. */
  viewsOf(node: NodeId, group: GroupId): readonly NamedView[] {
    return this.viewsByGroup.get(node)?.get(group) ?? [];
  }

  /** Whether the node runs any version of this view, whether or not it hosts a partition of it. */
  runs(node: NodeId, baseName: string): boolean {
    return this.run.get(node)?.has(baseName) === true;
  }

  /** The offset from which every copy has the partition's log. */
  logStartOf(group: GroupId): number {
    return Math.max(1, ...[...this.logs.keys()].map((id) => this.log(id, group)?.logStartOffset ?? 1));
  }

  /**
   * Whether the node still needs another host's snapshot or archive for one of its views of the partition. A view that no host could give
   * it does not count, since it would never come.
   */
  isFetchingViews(node: NodeId, group: GroupId): boolean {
    const logStart = this.logStartOf(group);
    const isOffered = (name: string): boolean =>
      [...this.views.keys()].some((id) => (this.view(id, name, group)?.snapshotOffsets[0] ?? -1) + 1 >= logStart);
    return [...(this.views.get(node) ?? [])].some(([name, copies]) => {
      // A node may open the log before it learns that it is to host the views.
      const { state = 'building', snapshotOffsets = [] } = copies.get(group) ?? {};
      const lacksSnapshot = snapshotOffsets.length === 0 && (logStart > 1 || state === 'building');
      return state === 'archiving' || (lacksSnapshot && isOffered(name));
    });
  }

  /** Bytes of all views of the partition on the host where they are largest. */
  mostViewBytes(group: GroupId): number {
    return Math.max(0, ...[...this.views.keys()].map((node) => this.viewBytes(node, group)));
  }

  /** Bytes of all views of the partition on the node. */
  viewBytes(node: NodeId, group: GroupId): number {
    return this.viewsOf(node, group).reduce((sum, [, { bytes }]) => sum + bytes, 0);
  }
}

/** The name of a copy, and its partition. */
type CopyName = Pick<LogCopy, 'group' | 'name'>;

/** While a change of members is under way, the copies that it removes still vote: their logs are needed until it is over. */
const membersOf = ({ voters, outgoing, learners }: Configuration) => ({
  voters: outgoing.length === 0 ? voters : [...new Set([...voters, ...outgoing])],
  learners,
});

const NO_LOG = { logStartOffset: NO_OFFSET, endOffset: NO_OFFSET, bytes: 0, leads: null, orphaned: null };

/** The part of a beat that is about the node's logs. `lost`: copies whose logs could not be opened. */
export const logCopiesOf = (node: ReplicaNode, lost: Iterable<CopyName>): LogCopy[] => {
  const missing = ({ group, name }: CopyName, state: 'damaged' | 'lost'): LogCopy => {
    return { group, name, state, ...NO_LOG };
  };
  return [
    ...node.groupIds().map((group): LogCopy => {
      const open = node.group(group)!;
      const { term, logStartOffset, lastOffset } = open;
      const bytes = open.log.byteLength;
      const leads = open.isLeader ? { term, ...membersOf(open.committedConfiguration) } : null;
      const { voters, outgoing } = open.configuration;
      const orphaned = open.leader === NO_NODE ? { term, lastTerm: open.lastTerm, voters, outgoing } : null;
      const state = node.diskProblem === null ? 'ready' : 'full';
      const copy: LogCopy = {
        group,
        name: open.name,
        state,
        logStartOffset,
        endOffset: lastOffset,
        bytes,
        leads,
        orphaned,
      };
      const partitions = open.uncommitted.partitions ?? open.state.split?.partitions;
      return partitions === undefined ? copy : { ...copy, partitions };
    }),
    ...node.damagedCopies.map((copy) => missing(copy, 'damaged')),
    ...[...lost].map((copy) => missing(copy, 'lost')),
  ];
};
