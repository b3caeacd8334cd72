import { META_GROUP, randomBelow, type GroupId, type Rng } from '#kernel';
import { groupsOf, type TopicEntry } from '#cluster';
import type { LogProcess } from '../../apps/raft-log/src/log-process.js';
import { holdBack } from './scenarios/stage.js';
import { must } from './violation.js';

const STEP_MS = 60_000;
/** A log that is held back for this long reaches its region before home stops waiting. */
const BRIEFLY_MS = 1_200;

interface SplitNode {
  readonly region: string;
  readonly log: LogProcess | null;
}

/** The run in which the split takes place. */
export interface SplitRun {
  readonly home: readonly SplitNode[];
  readonly survivors: readonly SplitNode[];
  runUntil(condition: () => boolean, ms: number): boolean;
  after(ms: number, task: () => void): void;
}

/**
 * Doubles a topic's partitions up to the moment at which home is to be lost, while one log lags in the other regions.
 * 67: unless a wait has run out, each step of a split is in the other regions before home takes the next one.
 */
export class HomeSplit {
  private releases: (() => void)[] = [];

  constructor(
    private readonly run: SplitRun,
    private readonly name: string,
    private readonly rng: Rng,
    /** Whether the log lags until home is lost, so that home's wait for it runs out. */
    readonly isTorn: boolean,
  ) {}

  /** Returns the topic as each of the nodes knows it. */
  private topicsOn(nodes: readonly SplitNode[]): TopicEntry[] {
    return nodes.flatMap(({ log }) => log?.follower?.metadata.topics.get(this.name) ?? []);
  }

  /** Returns when the step is taken after which home is lost. */
  play(): void {
    const { run, rng } = this;
    const { home, survivors } = run;
    const from = this.topicsOn(home)[0].partitions.length;
    const announced = (): TopicEntry | undefined => this.topicsOn(home).find((topic) => groupsOf(topic).length > from);
    for (let attempts = 0; announced() === undefined; attempts++) {
      must(attempts < 100, 59, 'the split is not announced');
      home[0].log!.commandLog.alterTopic(this.name, { partitions: 2 * from }).catch(() => undefined);
      run.runUntil(() => announced() !== undefined, 500);
    }
    const groups = groupsOf(announced()!);
    const [parent, child] = [groups[0], groups[from]];
    const hasStep = (nodes: readonly SplitNode[], group: GroupId): boolean =>
      nodes.some(({ log }) => Boolean(log?.node.group(group)?.state.split));
    const isPublished = (nodes: readonly SplitNode[]): boolean =>
      this.topicsOn(nodes).some(({ partitions }) => partitions.length > from);
    const isFencing = (nodes: readonly SplitNode[]): boolean =>
      isPublished(nodes) || this.topicsOn(nodes).some(({ growth }) => growth?.isFencing);
    const regions = [...new Set(survivors.map(({ region }) => region))];
    const check = (): void => {
      for (const region of this.isTorn ? [] : regions) {
        const far = survivors.filter((node) => node.region === region);
        must(!hasStep(home, parent) || isFencing(far), 67, `a parent is fenced before ${region} knows`);
        must(!hasStep(home, child) || hasStep(far, parent), 67, `a child is born before ${region} has the fence`);
        must(!isPublished(home) || hasStep(far, child), 67, `the count is published before ${region} has a birth`);
      }
    };
    const until = (step: string, isTaken: () => boolean): void =>
      must(
        run.runUntil(() => (check(), isTaken()), STEP_MS),
        59,
        `the split is not ${step}`,
      );
    const isPrepared = (): boolean =>
      groups.every((group) => survivors.every(({ log }) => log!.node.group(group)?.lastOffset !== 0)) &&
      groups.every((group) => survivors.some(({ log }) => log!.node.group(group)));
    // The metadata must keep a majority. It votes outside a small home, and in each of three regions.
    const lagging = [parent, child, META_GROUP][randomBelow(rng, home.length < 3 ? 2 : 3)];
    const held = survivors.filter(({ region }) => lagging !== META_GROUP || region === regions[0]);
    const steps = [
      (): void => {
        until('prepared', isPrepared);
        this.releases = held.flatMap(({ log }) => log!.node.group(lagging) ?? []).map(holdBack);
      },
      (): void => {
        until('fencing', () => isFencing(home));
        if (!this.isTorn) run.after(BRIEFLY_MS, () => this.release());
      },
      (): void => until('fenced', () => hasStep(home, parent)),
      (): void => until('begun', () => hasStep(home, child)),
      (): void => until('published', () => isPublished(home)),
    ];
    const taken = this.isTorn ? steps.length : Math.min(steps.length, randomBelow(rng, steps.length + 3));
    for (const step of steps.slice(0, taken)) step();
    run.runUntil(() => false, randomBelow(rng, 20));
  }

  release(): void {
    for (const release of this.releases.splice(0)) release();
  }
}
