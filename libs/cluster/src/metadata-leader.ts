import { decideUser } from '#access';
import {
  NO_OFFSET,
  OLD_COUNT_MS,
  TidelineError,
  asOffset,
  waitAtMost,
  logTimeNow,
  asLogTime,
  type ConfiguredTopicChanges,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
} from '#kernel';
import {
  encodeBatch,
  type Admission,
  type Beat,
  type BeatAnswer,
  type ClusterSettings,
  type ClusterStatus,
  type GatewayCode,
  type Newcomer,
  type RecordInput,
  type StopVerdict,
  type UserChange,
} from '#wire';
import { clusterStatus } from './cluster-status.js';
import { DeclaredConstraints, type DeclaringProcess } from './declared-constraints.js';
import { checkConversionRoom } from './conversion-room.js';
import { emptiedNodes, removedNode, type NodesNow, type NodeWish } from './departures.js';
import type { MetadataParts } from './hosted-copies.js';
import { decideLastBackup } from './last-backup.js';
import {
  decideLevel,
  decideMembers,
  decideMetadataMembers,
  lostNodes,
  outdatedProgram,
  type MembersNow,
} from './membership.js';
import type { MetadataFollower } from './metadata-follower.js';
import type { ClusterMetadata } from './metadata.js';
import { ownProblemsOf } from './node-problems.js';
import { publicationChanges, topicsSentBy } from './published-topics.js';
import { NodeRequests, type NodesLeader } from './node-requests.js';
import { Mover, type LogNodes } from './moves.js';
import {
  LEVEL_KEY,
  placeKey,
  recordOf,
  recordOfCluster,
  recordOfNode,
  type ClusterRecord,
  type TopicEntry,
} from './records.js';
import { regionLossRecords, revivals } from './recovery.js';
import { ReportedCopies } from './reports.js';
import { checkRegions, decideHome, regionStatuses } from './regions.js';
import { checkBesideSplit, decideSplit } from './split-rules.js';
import { Splitter, splitSteps, topicsBeingSplit, type SplitLeader, type SplitNodes } from './splits.js';
import { takeoverOf } from './takeover.js';
import { TermState } from './term-state.js';
import {
  alterTopic,
  assertDistinctName,
  bindTopic,
  createTopic,
  deleteTopic,
  recordOfTopic,
  type TopicSpec,
} from './topics.js';
import { lateTtlChanges } from './ttl-changes.js';

/** Commands that wait for their turn; beyond it the answer is `overloaded`. */
const COMMANDS_MAX = 1000;
const UPKEEP_EVERY_MS = 1000;
const UPKEEP_SOON_MS = 100;
/** A node in the home region takes over the leadership of group 0 once it has been up for this long. */
const HOME_STEADY_MS = 10_000;
/** A wanted topic that was rejected (the disk is nearly full, …) is tried again after this time. */
const WANTED_RETRY_MS = 1000;
/** The status must also answer while the metadata's log cannot be read. */
const STATUS_WAIT_MS = 500;

export interface MetadataLeaderOptions {
  /** Settings of the cluster until an operator changes them; null: this node has not founded it. */
  readonly settings: ClusterRecord | null;
  /** null: partitions stay where they are. */
  readonly nodes: LogNodes | null;
  /** Without it, no topic gains partitions. `pauseMs` is the least time between two splits of a topic. */
  readonly splits?: { readonly nodes: SplitNodes; readonly pauseMs?: number | undefined };
}

interface Command {
  /** Returns the records to be committed together, or none if nothing would change. @throws TidelineError */
  readonly decide: () => readonly RecordInput[];
  /** Called when the records are committed, with the offset of the last one. */
  readonly done: (error: TidelineError | null, lastOffset: Offset) => void;
}

/**
 * Makes the cluster's decisions on the node that leads group 0; other nodes reject every call with `not-leader`. Each decision is a
 * command. It sees metadata that includes all earlier commands, appends its records to group 0, and is done when they are committed and
 * applied.
 *
 *     call, or upkeep once a second → queue → decide → append → applied → answer
 */
export class MetadataLeader implements SplitLeader, NodesLeader {
  private readonly constraints = new DeclaredConstraints();
  private readonly parts: MetadataParts;
  private readonly metadata: ClusterMetadata;
  private readonly mover: Mover | null;
  private readonly splitter: Splitter | undefined;
  private readonly nodeRequests: NodeRequests;
  private state: TermState | null = null;
  private readonly queue: Command[] = [];
  private isAppending = false;
  private isUpkeepDue = false;
  private wanted: readonly TopicSpec[] = [];
  private cancelWanted: (() => void) | null = null;
  private cancelUpkeep: () => void = () => undefined;
  private cancelSoon: (() => void) | null = null;
  private cancelLevelRetry: (() => void) | null = null;
  private readonly stops: (() => void)[];
  private closed = false;

  constructor(
    readonly follower: MetadataFollower,
    private readonly options: MetadataLeaderOptions,
  ) {
    this.parts = follower.parts;
    this.metadata = follower.metadata;
    this.nodeRequests = new NodeRequests(this, this.parts, this.metadata);
    this.mover = options.nodes && new Mover(options.nodes);
    this.splitter =
      options.splits && new Splitter(this, { ...this.parts, metadata: this.metadata, nodes: options.splits.nodes });
    this.stops = [follower.onProgress(() => this.next()), this.parts.group.onRoleChange(() => this.next())];
    this.scheduleUpkeep();
  }

  close(): void {
    this.closed = true;
    for (const stop of this.stops) stop();
    for (const cancel of [this.cancelUpkeep, this.cancelSoon, this.cancelWanted, this.cancelLevelRetry]) cancel?.();
    this.rejectAll(new TidelineError('shutting-down', 'the node is stopping'));
  }

  /* ---- decide, append, applied ---- */

  /** Resolves when the records are in the metadata of this node. */
  async commit(decide: Command['decide']): Promise<void> {
    if (this.closed) throw new TidelineError('shutting-down', 'the node is stopping');
    this.assertLeads();
    if (this.queue.length >= COMMANDS_MAX)
      throw new TidelineError('overloaded', `${COMMANDS_MAX} changes of the metadata are waiting`);
    const lastOffset = await new Promise<Offset>((resolve, reject) => {
      this.queue.push({ decide, done: (error, offset) => (error === null ? resolve(offset) : reject(error)) });
      this.next();
    });
    await this.follower.applied(lastOffset);
  }

  private next(): void {
    while (this.canDecide()) {
      this.splitter?.resume();
      const command = this.levelCommand() ?? this.upkeepCommand() ?? this.wantedCommand() ?? this.queue.shift();
      if (command === undefined) return;
      this.execute(command);
    }
  }

  /** Everything that was decided before, by this leader or an earlier one, must be committed and applied. */
  private canDecide(): boolean {
    const { group } = this.parts;
    if (this.closed || this.isAppending || this.follower.isOutdated) return false;
    if (!group.isLeader) this.rejectAll(this.notLeader());
    return this.cancelLevelRetry === null && group.isEstablishedLeader && this.metadata.offset >= group.commitOffset;
  }

  private execute({ decide, done }: Command): void {
    const { group, clock } = this.parts;
    let records: readonly RecordInput[];
    try {
      records = decide();
    } catch (thrown) {
      if (!(thrown instanceof TidelineError)) throw thrown;
      done(thrown, NO_OFFSET);
      return;
    }
    if (records.length === 0) {
      done(null, NO_OFFSET);
      return;
    }
    this.isAppending = true;
    group.append(encodeBatch(records, { createTime: logTimeNow(clock) }), {}, (error, appended) => {
      this.isAppending = false;
      done(error, appended?.lastOffset ?? NO_OFFSET);
      this.next();
    });
  }

  private rejectAll(error: TidelineError): void {
    for (const { done } of this.queue.splice(0)) done(error, NO_OFFSET);
  }

  private notLeader(): TidelineError {
    const { group, node } = this.parts;
    const details = { leader: group.leader };
    return new TidelineError('not-leader', `node ${node.nodeId} does not lead the metadata`, { details });
  }

  get leads(): boolean {
    return !this.closed && this.parts.group.isLeader;
  }

  /** @throws TidelineError `not-leader` */
  assertLeads(): void {
    if (!this.parts.group.isLeader) throw this.notLeader();
  }

  /** @throws TidelineError `not-leader` */
  leading(): TermState {
    this.assertLeads();
    const { term } = this.parts.group;
    if (this.state?.term !== term) this.state = new TermState(term, this.parts.clock);
    return this.state;
  }

  /* ---- topics and users ---- */

  /** Resolves when the metadata of this node hold all that was committed when this was called, and its copies are open. */
  async catchUp(): Promise<void> {
    // A new cluster's first topics may still be being created, and clients ask for them at once.
    while (this.createsWanted) await this.pause(UPKEEP_SOON_MS);
    const offset = await new Promise<Offset>((resolve, reject) =>
      this.parts.group.barrier((error, barrier) => (error === null ? resolve(barrier!.offset) : reject(error))),
    );
    await this.follower.applied(offset);
    await this.follower.opened();
  }

  /** Sets the topics that exist from the first start on. The leader creates those that have never existed. */
  ensureTopics(topics: readonly TopicSpec[]): void {
    this.wanted = topics;
    this.next();
  }

  /** Resolves when the topic is committed and its partitions are open on this node, also when a topic with these settings exists. */
  async createTopic(topic: TopicSpec): Promise<void> {
    await this.commit(() => {
      assertDistinctName(topic.name, this.metadata);
      return this.decideTopic(topic);
    });
    await this.follower.opened();
  }

  /** Creates the topic unless one of its name exists or has existed, and tells whether it exists now. */
  async ensureTopic(topic: TopicSpec): Promise<{ readonly exists: boolean }> {
    const { metadata } = this;
    await this.commit(() => {
      if (metadata.knows(topic.name)) return [];
      assertDistinctName(topic.name, metadata);
      return this.decideTopic(topic);
    });
    await this.follower.opened();
    return { exists: metadata.topics.has(topic.name) };
  }

  async bindTopic({ group, intake }: { readonly group: GroupId; readonly intake: string | null }): Promise<void> {
    await this.commit(() => bindTopic(group, intake, this.metadata));
  }

  async checkedTopics({ gateway }: { readonly gateway?: GatewayCode }): Promise<readonly string[]> {
    if (gateway !== undefined) this.leading().reports.gateways.note(gateway, this.parts.clock.monotonicMs());
    return [...new Set([...this.nodesNow.beats.values()].flatMap(({ checkedTopics = [] }) => checkedTopics))];
  }

  /** @throws (rejects) TidelineError `not-ready` while a new leader has not heard every node */
  async declaredConstraints({
    unreported,
  }: {
    readonly unreported: readonly string[] | null;
  }): Promise<readonly DeclaringProcess[]> {
    const nowMs = this.parts.clock.monotonicMs();
    if (unreported !== null) this.constraints.note(unreported, nowMs);
    if (this.isAwaitingBeats)
      throw new TidelineError('not-ready', 'not all nodes have reported their declarations yet');
    return this.constraints.all(this.nodesNow.beats, nowMs);
  }

  /** Resolves when the changes are recorded. A split is then only announced. */
  async alterTopic({
    group,
    partitions,
    unordered,
    isTrial,
    ...changes
  }: { readonly group: GroupId } & ConfiguredTopicChanges): Promise<void> {
    const { metadata, parts } = this;
    const split = (): readonly RecordInput[] => {
      const topic = metadata.topicOf(group);
      if (topic === undefined) throw new TidelineError('unknown-topic', 'the topic is deleted');
      checkBesideSplit(topic, { ...changes, ...(partitions !== undefined && { partitions }) }, metadata);
      if (partitions === undefined) return [];
      const now = {
        ...this.nodesNow,
        nowMs: logTimeNow(parts.clock),
        pauseMs: this.options.splits?.pauseMs ?? OLD_COUNT_MS,
      };
      const records = decideSplit(topic, { partitions, unordered }, now);
      const full = records.length > 1 ? parts.group.storageFull() : null;
      if (full !== null) throw full;
      return records;
    };
    // The beats tell which views the topic has, and how large they are.
    if (partitions !== undefined) await this.firstBeats();
    await this.commit(() => {
      split();
      const topic = metadata.topicOf(group)!;
      if (changes.compact && !topic.compact) checkConversionRoom(topic, this.nodesNow.beats);
      return isTrial ? [] : alterTopic(group, changes, metadata, this.logTimeOf(topic));
    });
    if (partitions !== undefined && !isTrial) await this.commit(split);
  }

  /** Returns the least log time of the topic's partitions, as far as this node has them. They can be ahead of the clocks. */
  private logTimeOf({ partitions }: TopicEntry): LogTime {
    const { node, clock } = this.parts;
    return asLogTime(Math.min(...partitions.map((id) => node.group(id)?.currentLogTime ?? logTimeNow(clock))));
  }

  get nodesNow(): NodesNow {
    return { metadata: this.metadata, beats: this.leading().reports.beats(this.metadata.members) };
  }

  /** Resolves when the topic is deleted and its log is closed on this node, also if it was deleted earlier. */
  async deleteTopic({ group }: { readonly group: GroupId }): Promise<void> {
    await this.commit(() => deleteTopic(group, this.metadata));
    await this.follower.opened();
  }

  /** Errors: `bad-request`, `condition-failed` (the user was changed concurrently). */
  changeUser(change: UserChange): Promise<void> {
    return this.commit(() => {
      const record = decideUser(this.metadata.users, change);
      if (record instanceof TidelineError) throw record;
      return record === null ? [] : [record];
    });
  }

  get createsWanted(): boolean {
    const { parts, cancelWanted, wanted, metadata } = this;
    return parts.group.isLeader && cancelWanted === null && wanted.some(({ name }) => !metadata.knows(name));
  }

  private wantedCommand(): Command | null {
    if (this.cancelWanted !== null) return null;
    const spec = this.wanted.find(({ name }) => !this.metadata.knows(name));
    if (spec === undefined) return null;
    const done = (error: TidelineError | null): void => {
      if (error === null) return;
      if (!error.retriable) this.wanted = this.wanted.filter((each) => each !== spec);
      this.cancelWanted = this.parts.scheduler.after(WANTED_RETRY_MS, () => {
        this.cancelWanted = null;
        this.next();
      });
    };
    return { decide: () => this.decideTopic(spec), done };
  }

  private decideTopic(topic: TopicSpec): readonly RecordInput[] {
    const { group } = this.parts;
    const { voters, learners } = group.configuration;
    const beats = this.leading().reports.beats(this.metadata.members);
    const records = createTopic(topic, this.metadata, [...voters, ...learners], beats);
    const full = records.length === 0 ? null : group.storageFull();
    if (full !== null) throw full;
    return records;
  }

  /* ---- nodes and settings ---- */

  async beat(beat: Beat): Promise<BeatAnswer> {
    const { reports, lags, needs } = this.leading();
    const { members } = this.metadata;
    const record = members.nodes.get(beat.node);
    if (record?.state === 'gone') throw removedNode(record);
    const known = record?.directory ?? '';
    if (known !== '' && known !== beat.directory) {
      throw new TidelineError('directory-foreign', `node ${beat.node} has another data directory than before`);
    }
    const outdated = outdatedProgram(beat.program, members, beat.node);
    if (outdated !== null) throw outdated;
    reports.renew(beat);
    if (members.cluster.home !== null) lags.note(beat, this.parts.clock.monotonicMs());
    lags.keepOnly(this.metadata.places);
    this.upkeepSoon();
    const now = this.nodesNow;
    const { voters, outgoing } = this.parts.group.configuration;
    const takeover = takeoverOf(beat.node, now, [...voters, ...outgoing]);
    return {
      ownProblems: this.isAwaitingBeats ? [] : ownProblemsOf(beat, now.beats),
      ...(takeover !== null && { takeover }),
      ...(beat.published && { sends: topicsSentBy(beat, now, reports.lastLeaders(members)) }),
      nodes: [...members.nodes.values()].map((node) => ({ id: node.id, state: node.state })),
      logs: [...reports.leaders(members)].map(([group, { leader, term }]) => {
        return { group, leader, term, neededFrom: needs.get(group)?.from ?? asOffset(1) };
      }),
      moveRateBytes: members.cluster.moveRateBytes,
    };
  }

  async status(): Promise<ClusterStatus> {
    await this.firstBeats();
    const { group, scheduler } = this.parts;
    // A node with a faster disk may have told the caller of a change that is not applied here yet.
    if (this.metadata.offset < group.commitOffset)
      await waitAtMost(scheduler, STATUS_WAIT_MS, this.follower.applied(group.commitOffset));
    return this.statusNow;
  }

  /** The problems that the status names; null on nodes that do not lead the metadata, and until every node has reported itself. */
  get problems(): ClusterStatus['problems'] | null {
    return this.parts.group.isLeader && !this.isAwaitingBeats ? this.statusNow.problems : null;
  }

  private get statusNow(): ClusterStatus {
    const { reports, lags, needs } = this.leading();
    const { node, directory, clock, group } = this.parts;
    const { refused } = directory.runs;
    const members = this.metadata.members.withConfigured(group.configuration.voters);
    return clusterStatus({
      clusterId: directory.membership!.clusterId,
      node: node.nodeId,
      metadata: this.metadata,
      reports,
      needs,
      regions: regionStatuses(this.metadata.members, {
        lags,
        isUp: (id) => reports.beats(this.metadata.members).has(id),
        rttMs: (id) => node.peerRttMs(id),
      }),
      refused: new Set(members.filter(({ id, state }) => state !== 'gone' && refused.has(id)).map(({ id }) => id)),
      nowMs: logTimeNow(clock),
    });
  }

  /** Resolves when every node has sent this leader a beat, or has had the time to do so. */
  async firstBeats(): Promise<void> {
    while (this.isAwaitingBeats) await this.pause(UPKEEP_SOON_MS);
  }

  private get isAwaitingBeats(): boolean {
    const state = this.leading();
    const { voters } = this.parts.group.configuration;
    return this.metadata.members.withConfigured(voters).some((node) => state.awaits(node));
  }

  private pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.parts.scheduler.after(ms, resolve);
    });
  }

  /** Changes the settings of the cluster; null leaves one as it is. */
  alter({ replaceAfterMs, moveRateBytes, home }: ClusterSettings): Promise<void> {
    return this.commit(() => {
      if (home !== null) checkRegions([home], this.metadata.members);
      const before = this.settingsNow;
      const settings: ClusterRecord = {
        replaceAfterMs: replaceAfterMs ?? before.replaceAfterMs,
        moveRateBytes: moveRateBytes ?? before.moveRateBytes,
        home: home ?? before.home,
      };
      return [recordOfCluster(settings)];
    });
  }

  recordBackup({ time }: { readonly time: LogTime }): Promise<void> {
    return this.commit(() => decideLastBackup(this.metadata, time));
  }

  /** Resolves when the nodes are gone; upkeep revives the partitions that have lost their majority with them. Errors: `node-up`. */
  giveUp(wish: { readonly nodes: readonly NodeId[]; readonly home: string }): Promise<void> {
    return this.commit(() => {
      const { configuration } = this.parts.group;
      const now = { configuration, settings: this.settingsNow, nowMs: logTimeNow(this.parts.clock) };
      return regionLossRecords(this.metadata, { ...wish, ...now });
    });
  }

  private get settingsNow(): ClusterRecord {
    const { members } = this.metadata;
    return members.isSet ? members.cluster : (this.options.settings ?? members.cluster);
  }

  changeNode(request: { readonly node: NodeId; readonly wish: NodeWish }): Promise<void> {
    return this.nodeRequests.changeNode(request);
  }

  mayStop(request: { readonly node: NodeId }): Promise<StopVerdict> {
    return this.nodeRequests.mayStop(request);
  }

  join(newcomer: Newcomer): Promise<Admission> {
    return this.nodeRequests.join(newcomer);
  }

  private get membersNow(): MembersNow {
    const { group, directory } = this.parts;
    const { voters, learners } = group.configuration;
    const configured = [...voters, ...learners, ...directory.membership!.founders.values()];
    return { members: this.metadata.members, configured, reports: this.leading().reports };
  }

  decideNodes(newcomers: readonly Newcomer[] = []): RecordInput[] {
    return decideMembers(this.membersNow, { newcomers, nowMs: logTimeNow(this.parts.clock) }).map(recordOfNode);
  }

  /**
   * Raises the cluster's level. This command runs first, so the level on which the founders have agreed is the first record, and whoever
   * knows a topic knows the level. That agreement holds only until a node is recorded, which may be one of an earlier release.
   */
  private levelCommand(): Command | null {
    const { node, program, directory } = this.parts;
    const founded = this.metadata.members.nodes.size === 0 ? directory.level : 0;
    const level = Math.max(founded, decideLevel(this.membersNow, { id: node.nodeId, program }));
    if (level <= this.metadata.members.level) return null;
    // A leader that is handing over rejects an append at once, and would do so again. Other commands wait too, since the level comes first.
    const done = (error: TidelineError | null): void => {
      if (error === null || !this.leads) return;
      this.cancelLevelRetry = this.parts.scheduler.after(UPKEEP_SOON_MS, () => {
        this.cancelLevelRetry = null;
        this.next();
      });
    };
    return { decide: () => [recordOf(LEVEL_KEY, { level })], done };
  }

  /* ---- upkeep ---- */

  private scheduleUpkeep(): void {
    this.cancelUpkeep = this.parts.scheduler.after(UPKEEP_EVERY_MS, () => {
      this.scheduleUpkeep();
      this.isUpkeepDue = true;
      this.next();
      if (!this.parts.group.isEstablishedLeader) return;
      this.mover?.spreadLeaders(this.movesNow);
      this.returnHome();
    });
  }

  /** Transfers the leadership of group 0 to the home region, where most decisions are carried out. */
  private returnHome(): void {
    const { group, node } = this.parts;
    const { nodes, cluster } = this.metadata.members;
    const isHome = (id: NodeId): boolean => nodes.get(id)?.region === cluster.home;
    if (cluster.home === null || isHome(node.nodeId)) return;
    const { reports } = this.leading();
    const successor = group.configuration.voters.find(
      (id) => isHome(id) && reports.steadyMs(nodes.get(id)!.directory) >= HOME_STEADY_MS,
    );
    if (successor !== undefined) group.transferLeadership(successor, () => undefined);
  }

  /** Schedules an early upkeep while copies move or a topic is split, since each beat may allow the next step. */
  private upkeepSoon(): void {
    if (this.cancelSoon !== null) return;
    const isMoving = this.mover !== null && [...this.metadata.places.values()].some(({ move }) => move !== null);
    if (!isMoving && topicsBeingSplit(this.metadata).length === 0) return;
    this.cancelSoon = this.parts.scheduler.after(UPKEEP_SOON_MS, () => {
      this.cancelSoon = null;
      this.isUpkeepDue = true;
      this.next();
    });
  }

  private get movesNow() {
    return { metadata: this.metadata, reports: this.leading().reports, nowMs: logTimeNow(this.parts.clock) };
  }

  private upkeepCommand(): Command | null {
    if (!this.isUpkeepDue) return null;
    this.isUpkeepDue = false;
    return { decide: () => this.decideUpkeep(), done: () => undefined };
  }

  /** Records changes of nodes first, then revivals, then the next steps of splits and moves. When none is due, it adjusts the members of group 0. */
  private decideUpkeep(): readonly RecordInput[] {
    const { group, clock } = this.parts;
    const { metadata } = this;
    const state = this.leading();
    // A pass over all partitions would slow down the opening of many, whose reports are incomplete until then.
    const isSettled = this.follower.isOpening || state.settled.holds(metadata, state.reports.beats(metadata.members));
    if (!isSettled) state.needs = state.logNeeds.follow(metadata, state.reports, clock.monotonicMs());
    const nodes = this.decideNodes();
    const home = decideHome(metadata.members);
    const isFirst = this.options.settings !== null && !metadata.members.isSet;
    if (isFirst || home !== null)
      nodes.push(recordOfCluster({ ...this.settingsNow, home: home ?? this.settingsNow.home }));
    if (nodes.length > 0) return nodes;
    const revived = isSettled ? [] : revivals(metadata, new ReportedCopies(state.reports.beats(metadata.members)));
    if (revived.length > 0) return revived.map(([id, place]) => recordOf(placeKey(id), place));
    const late = lateTtlChanges(metadata, logTimeNow(clock));
    if (late.length > 0) return late.map(recordOfTopic);
    const marked = publicationChanges(this.nodesNow);
    if (marked.length > 0) return marked.map(recordOfTopic);
    const steps = splitSteps(this.nodesNow);
    if (steps.length > 0) return steps;
    const { configuration } = group;
    const places = isSettled ? [] : [...(this.mover?.decide(this.movesNow) ?? [])];
    if (!isSettled && places.length === 0 && this.mover?.isAsking !== true) state.settled.settle();
    // New hosts may be among the places, and a node that leaves waits for them.
    const emptied =
      places.length > 0 ? [] : emptiedNodes(this.nodesNow, [...configuration.voters, ...configuration.outgoing]);
    if (places.length === 0 && emptied.length === 0) {
      const lost = lostNodes(metadata.members, logTimeNow(clock));
      const { nodes: all, cluster } = metadata.members;
      const target = decideMetadataMembers({ configuration, nodes: all, home: cluster.home, lost });
      // A change that is rejected now is proposed again in a second.
      if (target !== null) group.proposeConfiguration(target, () => undefined);
    }
    return [...places.map(([id, place]) => recordOf(placeKey(id), place)), ...emptied.map(recordOfNode)];
  }
}
