import type { ViewHost } from '#apps/materializer';
import type { RunningView } from '../../../../apps/materializer/src/derived/running-view.js';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { strayFilesOf } from './cache-files.js';
import { differenceOfIndexes, differenceOfView, isAtItsSources } from './fresh-builds.js';

/** A resumed state is compared at its first chance, and then at this interval. */
const SAMPLE_MS = 500;
/** A node looks for stray files every five seconds. */
const STRAY_SAMPLES_MAX = 14;

/** Gives the nodes' views keys of their code, and checks invariants 92 and 93 in every process that starts afterwards. */
export class CacheChecker {
  readonly counts = { 'resumed views': 0, 'resumed indexes': 0, 'compared views': 0, 'compared indexes': 0 };
  /** Is called with the host of each process, before that starts. */
  onHost: (node: SeededNode, host: ViewHost) => void = () => undefined;
  private readonly comparedAtMs = new WeakMap<RunningView, number>();

  constructor(private readonly cluster: SeededCluster) {
    cluster.simulation.hasCodeKeys = true;
    cluster.simulation.onViewHost = (name, host) => {
      const node = cluster.processes.find(({ process }) => process?.name === name);
      if (node !== undefined) this.follow(node, host);
    };
  }

  fail(invariant: number, node: SeededNode, what: string): void {
    this.cluster.simulation.fail(new Error(`invariant ${invariant}: on ${node.name}, ${what}`));
  }

  private follow(node: SeededNode, host: ViewHost): void {
    const { io } = node.process!;
    host.derived.parts.worked.subscribe((view) => this.checkView(node, host, view));
    host.events.subscribe((event) => {
      if (event.type !== 'started') return;
      if (event.whyBuilt === null) this.counts[event.part === 'view' ? 'resumed views' : 'resumed indexes']++;
      // The build that follows a failed probe would hide the fault.
      else if (event.whyBuilt.startsWith('its code gives a row'))
        this.fail(92, node, `${event.view} is built, because ${event.whyBuilt}`);
    });
    let strays = new Map<string, number>();
    const sample = (): void => {
      io.after(SAMPLE_MS, sample);
      this.checkIndexes(node, host);
      strays = new Map(strayFilesOf(node).map((path) => [path, (strays.get(path) ?? 0) + 1]));
      for (const [path, samples] of strays)
        if (samples > STRAY_SAMPLES_MAX) this.fail(93, node, `${path} has outlived its snapshots`);
    };
    sample();
    this.onHost(node, host);
  }

  private checkView(node: SeededNode, host: ViewHost, view: RunningView): void {
    const { deadRows, plan } = view.dataflow;
    const { now } = this.cluster.simulation.queue;
    const name = `the resumed view ${plan.definition.name}`;
    if (!deadRows.isRestored) return;
    // The build that follows a drift would hide the fault.
    if (view.hasDrifted) return this.fail(92, node, `${name} has drifted`);
    if (view.isClosed || view.stored.isResuming || view.waitedMs > 0 || !isAtItsSources(view)) return;
    if (now - (this.comparedAtMs.get(view) ?? -Infinity) < SAMPLE_MS) return;
    // The scans of one source wait for each other, so a fresh build cannot end within a call while another view is built.
    if (host.derived['running'].some(({ dataflow }) => dataflow.inputs.some(({ isLoaded }) => !isLoaded))) return;
    this.comparedAtMs.set(view, now);
    this.counts['compared views']++;
    const difference = differenceOfView(view);
    if (difference !== null) this.fail(92, node, `${name} has ${difference}`);
  }

  private checkIndexes(node: SeededNode, host: ViewHost): void {
    for (const hosted of [...host.hosted.values()].flatMap(({ partitions }) => partitions)) {
      if (!hosted || hosted.isClosed || hosted.content.whyIndexesBuilt !== null) continue;
      const name = `a resumed index of ${hosted.source.view}/${hosted.partition}`;
      for (const indexes of hosted.content.allIndexes) {
        if (indexes.all.some(({ remembers }) => remembers)) return this.fail(92, node, `${name} has drifted`);
        if (!indexes.isBuilt) continue;
        this.counts['compared indexes']++;
        const difference = differenceOfIndexes(hosted.content, indexes);
        if (difference !== null) this.fail(92, node, `${name} has ${difference}`);
      }
    }
  }
}
