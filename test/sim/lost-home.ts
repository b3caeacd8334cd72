import { LogProcess } from '../../apps/raft-log/src/log-process.js';
import { SimulatedDisk, openMemberDirectory } from '../../libs/storage/src/testing/index.js';
import {
  META_GROUP,
  TidelineError,
  asNodeId,
  asOffset,
  isTidelineError,
  nodeOfCopy,
  randomBelow,
  randomChance,
  type GroupId,
  type NodeId,
  type SeededRng,
} from '#kernel';
import { isBeingSplit, type TopicEntry } from '#cluster';
import type { Group } from '#replica';
import { batchFirstOffset, batchIsControl, decodeRecords, encodeBatch, forEachBatch } from '#wire';
import { RecoveryChecker } from './checkers/recovery.js';
import { Connections, ProcessTransport } from './connections.js';
import { EventQueue } from './event-queue.js';
import { HomeSplit } from './home-split.js';
import { Network } from './network.js';
import { holdBack } from './scenarios/stage.js';
import type { Swarm } from './swarm.js';
import type { Trace } from './trace.js';
import { must, rethrowViolation } from './violation.js';

/**
 * The home region is lost, an operator recovers the cluster without it, and the old home comes back at any moment.
 * These runs have checkers of their own: records may be lost here, which is a violation in all other runs.
 */

const HOME = 'eu';
const TOPIC = 'orders';
const PARTITIONS = 2;
const PORTS = { log: 7410, peer: 7411 };
const DATA = 'data';
const EPOCH_MS = 1_700_000_000_000;
/** The regions of each cluster's nodes. The metadata's voters are at home, or in each of three regions. */
const CLUSTERS = [
  ['eu', 'eu', 'eu', 'au', 'au'],
  ['eu', 'eu', 'eu', 'au'],
  ['eu', 'au', 'au', 'au'],
  ['eu', 'eu', 'eu', 'au', 'us'],
] as const;
/**
 * any: all events come at random times. alone: the node that becomes the only voter is cut off at that moment, and the old
 * home comes back. outage: the operator does nothing, and home is down until after its nodes are marked away.
 */
export const COURSES = ['any', 'any', 'any', 'alone', 'alone', 'outage'] as const;
/**
 * Scenarios have three more. split: home is lost during a split. torn-split: a step never reaches the other regions. Both go on as `any`.
 * uncommitted: home is lost while a leader has entries that its voters lack, and these voters come back without it.
 */
export type Course = (typeof COURSES)[number] | 'split' | 'torn-split' | 'uncommitted';
const SETTLED_MS = 60_000;
const WRITE_EVERY_MS = 120;
const ATTEMPT_EVERY_MS = 700;
/** Time after which the operator repeats an unanswered recovery. */
const ATTEMPT_TIMEOUT_MS = 30_000;
/** Time for all writes to be answered and to reach all disks. */
const QUIET_MS = 5_000;
/** The longest time until nodes that had begun a recovery follow their leaders again. */
const FOLLOWING_MS = 90_000;
/** Time after which nodes that can reach each other have met. */
const MEETING_MS = 8_000;
const UNCOMMITTED_WRITES = 10;
/** Time in which entries would reach the disks of other regions. It is too short for an election. */
const UNCOMMITTED_MS = 300;

/** A log node: its disk, and its process while that runs. */
class HomeNode {
  readonly disk: SimulatedDisk;
  log: LogProcess | null = null;
  isRemoved = false;
  upSinceMs = 0;
  private life = 0;

  constructor(
    readonly id: NodeId,
    readonly region: string,
    private readonly run: LostHome,
    private readonly rng: SeededRng,
  ) {
    const { queue, swarm } = run;
    const time = {
      defer: (task: () => void) => queue.defer(task),
      after: (ms: number, task: () => void) => queue.after(ms, id, task),
    };
    this.disk = new SimulatedDisk(time, rng.fork(), swarm.disk);
  }

  start(): void {
    if (this.log !== null || this.isRemoved) return;
    const { run, id, rng, region } = this;
    const { queue, connections, trace } = run;
    if (this.disk.isDown) this.disk.restart();
    const life = ++this.life;
    const isAlive = (): boolean => this.life === life;
    const directory = openMemberDirectory({ fs: this.disk, directory: DATA, rng, nodeId: id, firstVoters: run.voters });
    const log = new LogProcess(
      {
        clock: { wallMs: () => Math.floor(EPOCH_MS + queue.now), monotonicMs: () => queue.now },
        scheduler: queue.scheduler(id, isAlive),
        rng: rng.fork(),
        fs: this.disk,
        transport: new ProcessTransport(connections, id, isAlive),
      },
      {
        options: {
          dataDir: DATA,
          bind: `node-${id}`,
          logPort: PORTS.log,
          peerPort: PORTS.peer,
          join: run.nodes.filter((node) => node !== this).map((node) => ({ host: `node-${node.id}`, port: PORTS.log })),
          region,
          zone: '',
          topics: [{ name: TOPIC, partitions: PARTITIONS, copies: 3, view: { kind: 'none' } }],
          memory: Number.MAX_SAFE_INTEGER,
          connectionsMax: 1000,
          requestTimeoutMs: 4000,
          segmentBytes: 65_536,
          journal: true,
          electionTimeoutMs: 1000,
          heartbeatMs: 100,
          readMode: 'barrier',
          replaceAfter: 600_000,
          moveRate: 0,
        },
        directory,
        addresses: { log: `node-${id}:${PORTS.log}`, peer: `node-${id}:${PORTS.peer}` },
        holds: ['log'],
        say: (message) => trace.note(`node ${id}: ${message}`),
        onFatal: (error) => must(false, 43, `node ${id} ends: ${error.message}`),
        onRefused: (error) => this.refused(error),
        scale: { log: { preallocateFirstBytes: 4096, preallocateBytes: 8192 }, countDirectoriesEveryMs: 1000 },
      },
    );
    this.log = log;
    this.upSinceMs = queue.now;
    const append = log.local.append.bind(log.local);
    log.local.append = async (group, batch, options) => {
      const appended = await append(group, batch, options);
      if (isAlive()) run.checker.acknowledged(this, group, appended.firstOffset, valueOf(batch), queue.now);
      return appended;
    };
    const recoverer = log.recovery;
    log.local.recoveryService.provide({
      recover: (request) => recoverer.recover(request),
      isolate: (request) => recoverer.isolate(request),
      revive: async (request) => {
        await recoverer.revive(request);
        if (isAlive()) run.revived(this);
      },
    });
    trace.note(`node ${id} starts`);
    void log.start();
  }

  private refused(error: TidelineError): void {
    const { trace, queue, checker } = this.run;
    if (this.isRemoved) return;
    must(error.details['removed'] === this.id, 43, () => `node ${this.id} is refused: ${error.message}`);
    must(checker.isGivenUp(this.id), 43, () => `node ${this.id} is removed though nobody gave it up`);
    trace.note(`node ${this.id} ends: ${error.message}`);
    this.isRemoved = true;
    checker.recovered([this.id], queue.now);
    queue.defer(() => this.crash());
  }

  crash(): void {
    if (this.log === null) return;
    this.life++;
    this.log = null;
    this.run.connections.crash(this.id);
    if (!this.disk.isDown) this.disk.crash();
  }
}

const valueOf = (batch: Uint8Array): string => {
  for (const { value } of decodeRecords(batch, 0)) return String(value);
  return '';
};

export class LostHome {
  readonly queue = new EventQueue();
  readonly network: Network;
  readonly connections: Connections;
  readonly nodes: HomeNode[] = [];
  readonly voters: readonly NodeId[];
  readonly checker = new RecoveryChecker();
  /** The partitions that the recovery has listed as lost. */
  lost: readonly string[] = [];
  private written = 0;
  /** The time at which the network was finally healed; 0 until then. */
  private healedAtMs = 0;
  private isRecovering = false;
  /** Whether the clients have stopped writing. */
  private hasEnded = false;

  constructor(
    readonly swarm: Swarm,
    readonly trace: Trace,
    private readonly rng: SeededRng,
    private readonly course: Course,
  ) {
    this.network = new Network(this.queue, rng.fork(), swarm);
    this.connections = new Connections(this.queue, this.network, () => undefined);
    const clusters = CLUSTERS.filter((regions) => {
      if (course === 'alone') return regions.filter((region) => region === 'au').length > 1;
      if (course === 'uncommitted') return regions.filter((region) => region === HOME).length > 1;
      // With fewer than three regions, the metadata would have no leader during the outage.
      return course !== 'outage' || new Set(regions).size === 3;
    });
    const regions = clusters[randomBelow(rng, clusters.length)];
    this.voters = regions.flatMap((region, i) => (region === HOME ? asNodeId(i + 1) : []));
    this.checker.haveMet = (id) => this.haveMet(this.nodes[id - 1]);
    for (const [i, region] of regions.entries())
      this.nodes.push(new HomeNode(asNodeId(i + 1), region, this, rng.fork()));
  }

  get home(): HomeNode[] {
    return this.nodes.filter(({ region }) => region === HOME);
  }

  get survivors(): HomeNode[] {
    return this.nodes.filter(({ region }) => region !== HOME);
  }

  /** The topic, as a surviving node knows it. */
  private get topic(): TopicEntry | undefined {
    return this.survivors[0].log?.follower?.metadata.topics.get(TOPIC);
  }

  private get groups(): readonly GroupId[] {
    return this.topic?.partitions ?? [];
  }

  private between(min: number, max: number): number {
    return min + (this.rng.nextU32() / 2 ** 32) * (max - min);
  }

  after(ms: number, task: () => void): void {
    this.queue.after(ms, 0, task);
  }

  runUntil(condition: () => boolean, ms: number): boolean {
    const end = this.queue.now + ms;
    while (!condition()) {
      if (this.queue.step(end) < 0) {
        this.queue.now = end;
        return condition();
      }
      rethrowViolation();
    }
    return true;
  }

  play(): void {
    const { queue, rng, course } = this;
    for (const node of this.nodes) node.start();
    queue.settle();
    must(
      this.runUntil(() => this.areCopiesPlaced, SETTLED_MS),
      43,
      'the copies are not in their places',
    );
    for (const node of this.nodes) this.write(node);
    this.runUntil(() => false, this.between(500, 3000));
    const split = course.endsWith('split') ? new HomeSplit(this, TOPIC, rng, course === 'torn-split') : null;
    split?.play();
    if (course === 'uncommitted') this.loseHomeBeforeCommit();
    else this.loseHome(split);
    this.healAndCheck(split);
  }

  private loseHomeBeforeCommit(): void {
    const { trace, checker, home } = this;
    const [group] = this.groups;
    const until = (problem: string, holds: () => boolean): void => must(this.runUntil(holds, SETTLED_MS), 43, problem);
    const replicaOn = ({ log }: HomeNode): Group => log!.node.group(group)!;
    const leads = (node: HomeNode): boolean => replicaOn(node).isEstablishedLeader;
    until('the other regions do not follow a leader at home', () => this.areAllUpToDate && home.some(leads));
    const leader = home.find(leads)!;
    const followers = home.filter((node) => node !== leader);
    for (const node of followers) holdBack(replicaOn(node));
    for (let i = 0; i < UNCOMMITTED_WRITES; i++) this.append(leader, 0);
    this.runUntil(() => false, UNCOMMITTED_MS);
    const { lastOffset, commitOffset } = replicaOn(leader);
    must(lastOffset >= commitOffset + UNCOMMITTED_WRITES, 43, 'the leader has too few uncommitted entries');
    trace.note(`region ${HOME} loses power, with offsets up to ${lastOffset} of which ${commitOffset} are committed`);
    for (const node of home) node.crash();
    this.recover();
    until('the cluster is not recovered', () => checker.isRecovered);
    this.cutOff(this.survivors);
    for (const node of followers) node.start();
    until('the old home does not use the uncommitted offsets', () =>
      followers.some(({ log }) => (log?.node.group(group)?.commitOffset ?? 0) > lastOffset),
    );
  }

  private loseHome(split: HomeSplit | null): void {
    const { trace, rng, course } = this;
    trace.note(`region ${HOME} loses power`);
    for (const node of this.home) node.crash();
    // The messages that are on their way are still ignored.
    if (split !== null) this.after(100, () => split.release());
    const recoversMs = this.between(0, randomChance(rng, 0.3) ? 14_000 : 3000);
    if (course === 'outage') {
      this.runUntil(() => false, this.between(18_000, 25_000));
      for (const node of this.home) this.after(this.between(0, 1000), () => node.start());
    } else this.after(recoversMs, () => this.recover());
    if ((course === 'any' || split !== null) && randomChance(rng, 0.6))
      this.after(recoversMs + this.between(0, 1500), () => this.interrupt());
    const backMs =
      course === 'alone' || course === 'torn-split'
        ? recoversMs + 8000
        : Math.max(300, recoversMs + (randomChance(rng, 0.6) ? this.between(-500, 2500) : this.between(0, 15_000)));
    if (randomChance(rng, 0.3))
      this.after(backMs - 200, () => this.cutOff(this.survivors.filter(() => randomChance(rng, 0.7))));
    for (const node of this.home) this.after(backMs + this.between(0, 1000), () => node.start());
    this.runUntil(() => false, backMs + 10_000);
  }

  private healAndCheck(split: HomeSplit | null): void {
    const { queue, checker } = this;
    this.network.heal();
    this.healedAtMs = queue.now;
    for (const node of this.nodes) node.start();
    this.runUntil(() => !this.isRecovering, ATTEMPT_TIMEOUT_MS);
    must(!this.isRecovering, 43, 'the others do not go on without the lost region');
    if (checker.isRecovered)
      must(
        this.runUntil(() => this.home.every(({ isRemoved }) => isRemoved), 30_000),
        43,
        'nodes that are gone go on though all hear each other',
      );
    if (this.lost.length > 0) return this.checkLost(split);
    const fromMs = queue.now;
    const takesWrites = (): boolean =>
      this.topic !== undefined &&
      !isBeingSplit(this.topic) &&
      this.groups.every((group) => checker.lastAckMs(group) > fromMs);
    must(
      this.runUntil(takesWrites, 60_000),
      split === null ? 43 : 68,
      () =>
        `no writes are taken: ${this.nodes
          .filter(({ log }) => log !== null)
          .map(({ id }) => id)
          .join(', ')} are up`,
    );
    this.hasEnded = true;
    must(
      this.runUntil(() => this.areAllUpToDate, FOLLOWING_MS),
      43,
      'a node does not follow its leaders any more',
    );
    this.runUntil(() => false, QUIET_MS);
    this.compare();
  }

  /** 68: after a recovery a topic takes writes in all partitions, unless a step of its split was missing and it was listed as lost. */
  private checkLost(split: HomeSplit | null): void {
    must(split?.isTorn === true, 68, `${this.lost.join(' ')} are listed as lost`);
    this.runUntil(() => false, QUIET_MS);
    const isRevived = this.survivors.some(({ log }) => this.groups.some((group) => log?.node.group(group)?.isLeader));
    must(!isRevived, 68, `${this.lost.join(' ')} are listed as lost, and revived`);
  }

  /** Whether every node knows that the copies at home vote, and that each other region has one copy. */
  private get areCopiesPlaced(): boolean {
    const regionOf = (name: NodeId): string => this.nodes[nodeOfCopy(name) - 1].region;
    const regions = new Set(this.nodes.map(({ region }) => region));
    return this.nodes.every(({ log }) => {
      const places = [...(log?.follower?.metadata.places.values() ?? [])];
      // The metadata vote in each of three regions.
      const { voters: deciding = [] } = log?.node.group(META_GROUP)?.configuration ?? {};
      return (
        (regions.size < 3 || new Set(deciding.map(regionOf)).size === 3) &&
        places.length === PARTITIONS &&
        places.every(({ voters, far, move }) => {
          const names = [...voters, ...Object.values(far).flat()];
          const isAtHome = voters.length === this.home.length && voters.every((name) => regionOf(name) === HOME);
          return move === null && isAtHome && new Set(names.map(regionOf)).size === regions.size;
        })
      );
    });
  }

  /** Whether all copies on running nodes have the whole log. */
  private get areAllUpToDate(): boolean {
    const up = this.nodes.flatMap(({ log }) => log ?? []);
    return [META_GROUP, ...this.groups].every((id) => {
      const copies = up.flatMap(({ node }) => node.group(id) ?? []);
      const end = copies.find(({ isEstablishedLeader }) => isEstablishedLeader)?.lastOffset;
      return copies.every(({ commitOffset }) => commitOffset === end);
    });
  }

  /** Keeps writing through one node until the clients stop. */
  private write(node: HomeNode): void {
    this.after(this.between(0, 2 * WRITE_EVERY_MS), () => {
      if (this.hasEnded) return;
      const partition = randomBelow(this.rng, node.log?.commandLog.topics.at(0)?.partitions ?? PARTITIONS);
      this.append(node, partition);
      this.write(node);
    });
  }

  private append(node: HomeNode, partition: number): void {
    const batch = encodeBatch([{ value: Buffer.from(`${node.id}.${this.written++}`) }], { createTime: 0 });
    void node.log?.commandLog.append({ topic: TOPIC, partition }, batch, { timeoutMs: 1000 }).catch(() => undefined);
  }

  /** Plays an operator who retries the recovery until it succeeds, or until the lost region answers after all. */
  private recover(): void {
    const { trace, checker, queue } = this;
    this.isRecovering = true;
    const up = this.survivors.filter(({ log }) => log !== null);
    const asked = up[randomBelow(this.rng, Math.max(1, up.length))];
    let isOver = false;
    const end = (then: () => void): void => {
      if (isOver) return;
      isOver = true;
      then();
    };
    const again = (why: string): void =>
      end(() => {
        trace.note(`recover: ${why}`);
        this.after(ATTEMPT_EVERY_MS, () => this.recover());
      });
    this.after(ATTEMPT_TIMEOUT_MS, () => again('no answer'));
    if (asked === undefined) return again('no node is up');
    trace.note(`node ${asked.id} is to recover the cluster`);
    checker.begin(this.home);
    asked.log!.commandLog.recover({ lost: HOME, id: 'test', without: [] }).then(
      ({ givenUp, lost }) =>
        end(() => {
          this.lost = lost;
          this.hasEnded = lost.length > 0;
          trace.note(`recovered without nodes ${givenUp.join(' ')}`);
          checker.recovered(givenUp, queue.now);
          this.isRecovering = false;
        }),
      (error: unknown) => {
        if (!isTidelineError(error, 'node-up')) return again((error as Error).message);
        end(() => {
          trace.note(`recover: ${error.message}`);
          this.isRecovering = false;
        });
      },
    );
  }

  /** Crashes a surviving node during the recovery. */
  private interrupt(): void {
    const node = this.survivors[randomBelow(this.rng, this.survivors.length)];
    this.trace.note(`node ${node.id} loses power`);
    node.crash();
    this.after(this.between(100, 2500), () => node.start());
  }

  /** Is called when a node's copy of the metadata has become the only voter. */
  revived({ id }: HomeNode): void {
    this.trace.note(`node ${id} goes on alone`);
    if (this.course !== 'alone') return;
    for (const other of this.nodes)
      if (other.id !== id) {
        this.network.block(id, other.id);
        this.network.block(other.id, id);
      }
    for (const node of this.home) node.start();
    this.after(this.between(3000, 8000), () => this.network.heal());
  }

  /** Cuts the old home off from some of the surviving nodes. */
  private cutOff(hidden: readonly HomeNode[]): void {
    this.trace.note(`region ${HOME} does not hear nodes ${hidden.map(({ id }) => id).join(' ')}`);
    for (const { id } of this.home)
      for (const other of hidden) {
        this.network.block(id, other.id);
        this.network.block(other.id, id);
      }
  }

  /** Whether the node has been running on a healed network for long enough to have met its peers. */
  haveMet(node: HomeNode): boolean {
    const { now } = this.queue;
    return this.healedAtMs > 0 && now - Math.max(this.healedAtMs, node.upSinceMs) > MEETING_MS;
  }

  /** Compares the leaders' final logs with all acknowledged writes. */
  private compare(): void {
    for (const group of this.groups) {
      const leader = this.nodes.find(({ log }) => log?.node.group(group)?.isEstablishedLeader === true);
      must(leader !== undefined, 43, `group ${group} has no leader`);
      this.checker.ends(group, this.read(leader, group));
    }
  }

  private read({ log }: HomeNode, group: GroupId): Map<number, string> {
    const records = new Map<number, string>();
    let next = asOffset(1);
    for (let isAtEnd = false; !isAtEnd;) {
      let isHere = false;
      const read = log!.local.fetch(group, next, { maxBytes: 1_000_000, maxWaitMs: 0 });
      void read.then(({ batches, nextOffset }) => {
        forEachBatch(batches, (at) => {
          if (batchIsControl(batches, at) || batchFirstOffset(batches, at) < next) return;
          for (const { offset, value } of decodeRecords(batches, at)) records.set(offset, String(value));
        });
        isAtEnd = batches.length === 0;
        next = nextOffset;
        isHere = true;
      });
      must(
        this.runUntil(() => isHere, 5000),
        43,
        `group ${group} cannot be read`,
      );
    }
    return records;
  }
}
