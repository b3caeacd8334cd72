import { setTimeout as pause } from 'node:timers/promises';
import type { SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { cacheFilesOf, cacheOf, erasedTextsOf, strayFilesOf } from './cache-files.js';
import type { CacheChecker } from './cache-checker.js';
import { NOTES, Shop, viewsOf } from './shop.js';

const DOWN_MS_MAX = 1_500;
const FILE_AWAITED_MS = 3_000;
const NO_ROUNDS = '--snapshot-interval-ms=600000';

type End = 'stop' | 'kill' | 'power failure';
const ENDS: readonly End[] = ['stop', 'kill', 'power failure'];

type Files = ReadonlyMap<string, Buffer>;

const copyOfCache = (node: SeededNode): Files =>
  new Map(cacheFilesOf(node).map((path) => [path, node.disk.contents(path)]));

/** The node must be down. Files of other names stay. */
const putIntoCache = (node: SeededNode, files: Files): void => {
  const { disk } = node;
  disk.restart();
  if (!disk.existsSync(cacheOf(node))) disk.mkdirSync(cacheOf(node));
  for (const [path, bytes] of files) {
    const file = disk.openSync(path, { create: true });
    file.truncateSync(0);
    file.writeSync(bytes, 0);
  }
  disk.stop();
};

/** The nodes of a run, with the release and the options that they start with. */
export class Site {
  readonly shop: Shop;
  release = 1;
  private readonly args: readonly string[];

  constructor(
    readonly cluster: SeededCluster,
    private readonly checker: CacheChecker,
  ) {
    const { simulation } = cluster;
    this.shop = new Shop(cluster);
    this.args = [
      `--snapshot-interval-ms=${simulation.pick([1000, 1000, 2000])}`,
      `--snapshots-kept=${simulation.pick([2, 2, 4])}`,
    ];
  }

  async found(nodes: number): Promise<void> {
    await this.cluster.start({ nodes, args: this.args, views: viewsOf(this.release) });
    await this.shop.connect();
  }

  async end(nodes: readonly SeededNode[], how = this.cluster.simulation.pick(ENDS)): Promise<void> {
    await Promise.all(nodes.map((node) => node.stop(how === 'stop' ? 'SIGTERM' : 'SIGKILL')));
    for (const node of nodes) {
      const [erased] = erasedTextsOf(node, NOTES);
      if (erased !== undefined) this.checker.fail(94, node, `an erased value has stayed: ${erased}`);
      const [stray] = how === 'stop' ? strayFilesOf(node) : [];
      if (stray !== undefined) this.checker.fail(93, node, `a stop has left ${stray} without its snapshots`);
      if (how === 'power failure') this.cutPower(node);
    }
  }

  /** The simulated disk writes nothing back by itself, so some files are synced first, as a system does after a while. */
  private cutPower(node: SeededNode): void {
    const { disk } = node;
    const isByChance = (): boolean => this.cluster.simulation.upTo(3) < 2;
    disk.restart();
    for (const path of cacheFilesOf(node).filter(isByChance)) disk.openSync(path, {}).syncSync();
    if (isByChance()) disk.syncDirectorySync(cacheOf(node));
    // The failure may bring back the files of a deleted folder. A real disk then has the folder again too.
    if (!disk.existsSync(cacheOf(node))) disk.mkdirSync(cacheOf(node));
    disk.crash();
  }

  launch(node: SeededNode, args = this.args): void {
    this.cluster.launch(node.name, this.cluster.processes.indexOf(node), args, viewsOf(this.release));
  }

  async start(nodes: readonly SeededNode[], args = this.args): Promise<void> {
    await pause(this.cluster.simulation.upTo(DOWN_MS_MAX));
    for (const node of nodes) this.launch(node, args);
    await this.cluster.ready(nodes);
    await this.shop.connect();
  }

  async restart(nodes: readonly SeededNode[], how?: End, meanwhile?: (node: SeededNode) => void): Promise<void> {
    await this.end(nodes, how);
    for (const node of nodes) meanwhile?.(node);
    await this.start(nodes);
  }

  /** Gives each cache file of a node that is down a chance to be lost, cut short, or changed. */
  damage(node: SeededNode): void {
    const { simulation } = this.cluster;
    const { disk } = node;
    for (const path of cacheFilesOf(node)) {
      const { length } = disk.contents(path);
      const at = Math.floor(simulation.upTo(length));
      const damages = [
        () => undefined,
        () => disk.lose(path),
        () => disk.cutShort(path, at),
        () => disk.flipBit(path, at, 0),
        () => disk.zero(path, at, Math.min(512, length - at)),
      ];
      if (length > 0) simulation.pick(damages)();
    }
  }
}

type Fault = (site: Site, nodes: readonly SeededNode[]) => Promise<void>;

export const FAULTS: Readonly<Record<string, Fault>> = {
  stop: (site, nodes) => site.restart(nodes, 'stop'),
  kill: (site, nodes) => site.restart(nodes, 'kill'),
  'power failure': (site, nodes) => site.restart(nodes, 'power failure'),
  'end within a write': async (site, [node]) => {
    const { simulation } = site.cluster;
    const suffix = simulation.pick(['.view.tmp', '.indexes.tmp']);
    if (simulation.pick([true, false])) node.kill('SIGTERM');
    const untilMs = Date.now() + FILE_AWAITED_MS;
    while (node.running && cacheFilesOf(node, suffix).length === 0 && Date.now() < untilMs) await pause(2);
    await pause(simulation.upTo(node.disk.faults.latencyMsMax));
    await site.restart([node], simulation.pick(['kill', 'power failure'] as const));
  },
  'end within a start': async (site, nodes) => {
    await site.end(nodes);
    for (const node of nodes) site.launch(node);
    await pause(site.cluster.simulation.upTo(DOWN_MS_MAX));
    await site.restart(nodes, 'kill');
  },
  'damaged files': (site, nodes) => site.restart(nodes, undefined, (node) => site.damage(node)),
  'old files': async (site, [node]) => {
    const files = copyOfCache(node);
    await pause(site.cluster.simulation.upTo(FILE_AWAITED_MS));
    await site.restart([node], undefined, () => putIntoCache(node, files));
  },
  'deleted folder': async (site, [node]) => {
    for (const path of cacheFilesOf(node)) node.disk.lose(path);
    if (node.disk.existsSync(cacheOf(node))) node.disk.rmdirSync(cacheOf(node));
    await pause(site.cluster.simulation.upTo(FILE_AWAITED_MS));
    await site.restart([node]);
  },
  // The command may lose its node, so the topic has two or four partitions afterwards.
  split: async (site, nodes) => {
    const { cluster } = site;
    const splitting = cluster.tideline(cluster.processes[0], 'topic', 'alter', 'orders', '--partitions', '4', '--yes');
    await pause(cluster.simulation.upTo(FILE_AWAITED_MS));
    await site.restart(nodes);
    await splitting;
  },
  // Hosts compare their rows, so all of them get the release at once.
  release: (site) => {
    site.release++;
    return site.restart(site.cluster.processes);
  },
};

/** Peers would refuse a node whose disk has gone back. */
export const FAULTS_OF_ONE_NODE: Readonly<Record<string, Fault>> = {
  // The log is written again beyond the offsets of the files, and no round replaces the snapshots before them.
  'lost end of the log': async (site, [node]) => {
    const { disk } = node;
    const writeOn = async (writes: number, how: End): Promise<void> => {
      await site.start([node], [NO_ROUNDS]);
      for (let left = writes; left > 0; left--) await site.shop.write();
      await site.end([node], how);
    };
    await site.end([node], 'stop');
    disk.crash();
    const earlier = disk.snapshot();
    await writeOn(5, 'stop');
    const files = copyOfCache(node);
    site.shop.disconnect();
    disk.putBack(earlier);
    await writeOn(20, 'kill');
    putIntoCache(node, files);
    await site.start([node]);
  },
};
