import { META_GROUP, VIEW_DEFAULTS, randomBelow, randomChance, viewOfStream, type Rng } from '#kernel';
import { groupsOf } from '#cluster';
import type { ViewDeclaration } from '#views';
import type { Machine } from '../machine.js';
import { EVENTS } from '../place.js';
import { topicOf } from '../scenarios/split-steps.js';
import { between, oneOf } from '../swarm.js';
import type { World } from '../world.js';

const OPERATE_EVERY_MS = 300;
const DOWN_MS_MAX = 1000;
const RESTORE_EVERY_MS = 4000;
const NO_VIEW = { kind: 'none' } as const;
const MAP_VIEW = { kind: 'map', ...VIEW_DEFAULTS, archive: false } as const;
const FOR_EVER = { ms: null, bytes: null };
const SHORT_RETENTION = { ms: 2000, bytes: null };

export interface StreamRoute {
  readonly name: string;
  readonly source: string;
  readonly target: string;
}

/** The topics and the code of an application with streams. */
export interface Deployment {
  /** The first count of each topic's partitions. The topics that no stream reads or writes have a map view. */
  readonly partitions: Readonly<Record<string, number>>;
  readonly routes: readonly StreamRoute[];
  readonly streamsOf: (version: number) => ViewDeclaration[];
  readonly derivedViews: readonly ViewDeclaration[];
}

/** Keeps bringing the cluster to the topics and the versions that are wanted, as the manual says. */
export class StreamOperator {
  /** Whether the logs get a short retention. A first version reads only the retained log, so the streams must have begun. */
  trims = false;
  /** Whether the topics are created only once the cluster has a home. In a home of two nodes, each partition then gets a sole voter. */
  waitsForHome = false;
  /** The versions that a node registers when it starts, ascending. */
  private versions: readonly number[] = [];
  private readonly started = new Map<Machine, readonly number[]>();
  private readonly counts: Map<string, number>;
  private restarting: Machine | null = null;

  constructor(
    private readonly world: World,
    private readonly rng: Rng,
    readonly deployment: Deployment,
  ) {
    this.counts = new Map(Object.entries(deployment.partitions));
    world.queue.after(OPERATE_EVERY_MS, 0, () => this.operate());
  }

  /** The version is 0 before the first release. */
  get version(): number {
    return this.versions.at(-1) ?? 0;
  }

  get hasAllTopics(): boolean {
    return [...this.counts.keys()].every((name) => topicOf(this.world, name) !== undefined);
  }

  /** Whether all nodes run the last release, and all topics have their partitions. */
  get isAtRest(): boolean {
    const isSplit = ([name, count]: [string, number]): boolean => {
      const topic = topicOf(this.world, name);
      return topic?.partitions.length === count && topic.isSettling !== true;
    };
    return this.restarting === null && this.outdated.length === 0 && [...this.counts].every(isSplit);
  }

  /** Returns the views of a process that starts now. */
  codeFor(machine: Machine): ViewDeclaration[] {
    this.started.set(machine, this.versions);
    const { streamsOf, derivedViews } = this.deployment;
    return this.version === 0 ? [] : [...this.versions.flatMap(streamsOf), ...derivedViews];
  }

  /** Adds the streams, or raises their version. The nodes are restarted one by one. */
  release({ keepsOld }: { readonly keepsOld: boolean }): void {
    this.register(keepsOld && this.version > 0 ? [this.version, this.version + 1] : [this.version + 1]);
  }

  /** Doubles a topic's partitions. */
  split(name: string): void {
    this.world.trace.note(`topic ${name} is to be split`);
    this.counts.set(name, 2 * this.counts.get(name)!);
  }

  /** Plans releases, splits and restores of views for the time of the faults. */
  actAtRandom(): void {
    const { rng } = this;
    const { queue, swarm } = this.world;
    const sometime = (act: () => void): void => void queue.after(between(rng, 0, swarm.safetyMs), 0, act);
    if (randomChance(rng, 0.7)) sometime(() => this.release({ keepsOld: randomChance(rng, 0.3) }));
    // Gateways remember an old count by their wall clocks.
    for (const name of swarm.everyMs.clockJump > 0 ? [] : this.counts.keys())
      if (randomChance(rng, 0.4)) sometime(() => this.split(name));
    for (let i = 0; i < (swarm.everyMs.viewRestore > 0 ? swarm.safetyMs / RESTORE_EVERY_MS : 0); i++)
      sometime(() => this.restore());
  }

  /** Has a host rebuild a stream from its snapshots. */
  private restore(): void {
    const { id, views } = oneOf(this.rng, this.world.machines);
    const view = viewOfStream(oneOf(this.rng, this.deployment.routes).name);
    this.world.trace.note(`node ${id} is to restore ${view}`);
    views?.upkeep.restoreSnapshots({ view, partition: null, offset: null }).catch(() => undefined);
  }

  private register(versions: readonly number[]): void {
    this.world.trace.note(`the streams are released in the versions ${versions.join(' and ')}`);
    this.versions = versions;
  }

  private get outdated(): Machine[] {
    return this.world.up.filter((machine) => machine.views !== null && this.started.get(machine) !== this.versions);
  }

  private operate(): void {
    const { world, rng } = this;
    world.queue.after(OPERATE_EVERY_MS, 0, () => this.operate());
    this.alterTopics();
    // Without the old code, a new version needs the answers of all hosts, which a lost one without a successor never gives.
    const hasLostHost = world.machines.some(({ isLost }) => isLost);
    const needsOld = (detail: string): boolean =>
      detail.includes(`Register version ${this.version - 1} beside`) ||
      (hasLostHost && detail.includes('waits to learn'));
    const asksForOld = ({ views }: Machine): boolean =>
      views?.hosted.problems.some(({ detail }) => needsOld(detail)) ?? false;
    if (this.version > 1 && this.versions.length === 1 && world.up.some(asksForOld))
      this.register([this.version - 1, this.version]);
    const { outdated } = this;
    if (this.restarting !== null || outdated.length === 0 || !randomChance(rng, 0.3)) return;
    const machine = (this.restarting = oneOf(rng, outdated));
    world.trace.note(`node ${machine.id} is killed for its new code`);
    machine.kill();
    world.queue.after(randomBelow(rng, DOWN_MS_MAX), 0, () => {
      this.restarting = null;
      if (!machine.isUp) machine.start();
    });
  }

  private alterTopics(): void {
    const machine = this.world.leader(META_GROUP);
    const topics = machine?.controller?.metadata.topics;
    // The initial topics must be created first, since the checkers derive their group numbers from their order.
    if (topics?.has(EVENTS) !== true) return;
    if (this.waitsForHome && machine!.controller!.metadata.members.cluster.home === null) return;
    const leader = machine!.leader!;
    for (const [name, partitions] of this.counts) {
      const topic = topics.get(name);
      const isLog = this.deployment.routes.some(({ source, target }) => name === source || name === target);
      if (topic === undefined) {
        const view = isLog ? NO_VIEW : MAP_VIEW;
        leader.createTopic({ name, partitions, view, retention: FOR_EVER }).catch(() => undefined);
        continue;
      }
      const [group] = topic.partitions;
      const keepsAll = topic.retention !== 'state' && topic.retention.ms === null;
      if (groupsOf(topic).length < partitions) leader.alterTopic({ group, partitions }).catch(() => undefined);
      else if (this.trims && keepsAll && isLog)
        leader.alterTopic({ group, retention: SHORT_RETENTION }).catch(() => undefined);
    }
  }
}
