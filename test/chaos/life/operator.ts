import type { Cluster } from '#api';
import { randomBelow, type Rng } from '#kernel';
import type { Findings } from '../final-checks.js';
import { countsOn, eventually } from './agreement.js';
import { SLOT_BESIDE } from './database.js';
import type { Journal } from './journal.js';
import { Model, type Counts } from './model.js';
import { LifeNode } from './nodes.js';
import type { Release } from './part.js';
import type { Site } from './site.js';

/** Three nodes, one that is added, one in another region, and one that is restored beside them. */
export const MACHINES = 6;
export const OWN_SLOT = `--postgres-slot=${SLOT_BESIDE}`;

export interface Backup {
  /** The writes that were acknowledged before the backup began, and the model when it had ended. */
  readonly acknowledged: Counts;
  readonly model: Model;
}

/** The manual's procedures, from which the chores are made. It waits only for what the manual names. */
export class Operator {
  readonly machines: readonly LifeNode[];
  /** The members of the cluster. */
  nodes: readonly LifeNode[];
  /** A node gets this release at its next start, or with the next deploy. */
  release: Release = { versions: [1], format: 0, edition: 0, hasLevel9: true };
  /** The release that a running deploy replaces. */
  private replaced: Release | null = null;
  /** The members that are outside the cluster's home region. */
  farNodes: readonly LifeNode[] = [];
  /** Whether the nodes are started with `--deploys`. */
  takesDeploys = false;
  /** The files of `--views`, which nobody updates after the first deploy; null until then. */
  private staleFiles: string | null = null;
  memoryBytesMax: number;
  model = new Model();
  /** True from the kill of all nodes until they are ready again. */
  isAllDown = false;
  /** The time of each topic's last split, by `performance.now()`. */
  readonly splitAtMs = new Map<string, number>();

  constructor(
    readonly site: Site,
    readonly journal: Journal,
    readonly rng: Rng,
  ) {
    this.machines = Array.from(
      { length: MACHINES },
      (_, i) => new LifeNode(`node-${i + 1}`, site.basePort + 100 * i, site, journal),
    );
    this.nodes = this.machines.slice(0, 3);
    this.memoryBytesMax = site.memoryBytesMax;
    this.beside.args = [OWN_SLOT];
  }

  /** The machine on which a backup is restored beside the cluster. */
  get beside(): LifeNode {
    return this.machines.at(-1)!;
  }

  get homeNodes(): LifeNode[] {
    return this.nodes.filter((node) => !this.farNodes.includes(node));
  }

  /** The releases that may serve, the older one first. */
  get releases(): Release[] {
    return this.replaced === null ? [this.release] : [this.replaced, this.release];
  }

  /** Returns those of the topics that the site's parts have. */
  existing(names: readonly string[]): string[] {
    const all = this.site.parts.flatMap(({ topics = [], declaredTopics = [] }) => [
      ...topics.map((words) => words.split(' ')[0]),
      ...declaredTopics,
    ]);
    return names.filter((name) => all.includes(name));
  }

  shuffled<T>(items: readonly T[]): T[] {
    const left = [...items];
    return items.map(() => left.splice(randomBelow(this.rng, left.length), 1)[0]);
  }

  /** Runs the command line with these words. @throws (rejects) if it does not exit with 0 */
  async tideline(words: string, ...paths: readonly string[]): Promise<string> {
    this.journal.say(`  tideline ${[words, ...paths].join(' ')}`);
    return this.run([...words.split(' '), ...paths], this.nodes);
  }

  /** Runs a command that only reads, and resolves with what it prints as JSON. */
  async ask<T>(words: string, nodes = this.nodes): Promise<T> {
    return JSON.parse(await this.run([...words.split(' '), '--json'], nodes)) as T;
  }

  private async run(args: readonly string[], nodes: readonly LifeNode[]): Promise<string> {
    const addresses = nodes.map((node) => node.nativeAddress);
    const { code, stdout, stderr } = await this.site.tideline(args, addresses);
    if (code !== 0) throw new Error(`tideline ${args.join(' ')} exits with ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Waits until the check finds nothing. @throws (rejects) with its findings, if they last */
  async until(check: () => Promise<Findings>): Promise<void> {
    const findings = await eventually(check);
    if (findings.length > 0) throw new Error(findings.join('; '));
  }

  /** Waits until `cluster status` shows a problem with this code, or no longer does. `step` runs before each look. */
  untilStatus(verb: 'shows' | 'lacks', code: string, step?: () => Promise<void>): Promise<void> {
    return this.until(async () => {
      await step?.();
      const { problems } = await this.ask<Cluster>('cluster status');
      const isShown = problems.some((problem) => problem.code === code);
      return isShown === (verb === 'shows') ? [] : [`the status never ${verb} ${code}: ${JSON.stringify(problems)}`];
    });
  }

  /** Looks up the members' ids. A node that has taken over is listed after its predecessor for a while. */
  async ids(): Promise<ReadonlyMap<LifeNode, number>> {
    const { nodes } = await this.ask<Cluster>('cluster status');
    const idOf = (node: LifeNode): number =>
      nodes.findLast(({ addresses }) => addresses['http'] === node.httpAddress)!.id;
    return new Map(this.nodes.map((node) => [node, idOf(node)]));
  }

  /** Looks up the ids of a machine's programs. A gateway is no member, and has none. */
  private async idsOn(machine: LifeNode): Promise<number[]> {
    const { nodes } = await this.ask<Cluster>('cluster status');
    return machine.httpAddresses.flatMap(
      (address) => nodes.findLast(({ addresses }) => addresses['http'] === address)?.id ?? [],
    );
  }

  /** Whether a release serves, so that a restart no longer changes the code. */
  get hasDeployed(): boolean {
    return this.staleFiles !== null;
  }

  private textOf(release: Release): string {
    const views = this.site.parts.map((part) => part.views?.(release) ?? '').join('\n');
    return `import * as views from 'tideline/views';\n${views}`;
  }

  /** Releases the changed code with `tideline deploy` and these further words. */
  async deploy(changes: Partial<Release>, ...words: readonly string[]): Promise<void> {
    const file = `${this.site.folder}/release.ts`;
    this.staleFiles ??= this.textOf(this.release);
    this.replaced = this.release;
    this.release = { ...this.release, ...changes };
    this.site.writeFile(file, this.textOf(this.release));
    await this.tideline('deploy', file, ...words);
    this.replaced = null;
  }

  /** Starts a node with the present release, and waits for `/readyz`. */
  async start(node: LifeNode, joined = this.nodes): Promise<void> {
    this.journal.say(`  start ${node.name}`);
    node.start({
      join: joined,
      views: this.staleFiles ?? this.textOf(this.release),
      takesDeploys: this.takesDeploys,
      memoryBytesMax: this.memoryBytesMax,
    });
    await this.until(async () => [await node.whyUnready()].filter((reason) => reason !== null));
  }

  async startAll(): Promise<void> {
    await Promise.all(this.nodes.map((node) => this.start(node)));
  }

  /** Kills all nodes at once, and starts them again after `meanwhile`. */
  async withAllDown(meanwhile: () => Promise<void>): Promise<void> {
    this.isAllDown = true;
    await Promise.all(this.nodes.map((node) => node.kill()));
    await meanwhile();
    await this.startAll();
    this.isAllDown = false;
  }

  async addNode(added = this.machines.find((machine) => !this.nodes.includes(machine))!): Promise<void> {
    await this.start(added);
    this.nodes = [...this.nodes, added];
  }

  /** Removes a member, and resolves with the id that it had. */
  async remove(removed: LifeNode): Promise<number> {
    const ids = await this.idsOn(removed);
    await removed.endsWithZero(async () => {
      for (const id of ids) await this.tideline(`cluster remove ${id}`);
    });
    this.nodes = this.nodes.filter((node) => node !== removed);
    removed.emptyDisk();
    return ids[0];
  }

  async untilMayStop(id: number): Promise<void> {
    await this.tideline(`cluster may-stop ${id} --wait 1m`);
  }

  async untilMachineMayStop(machine: LifeNode): Promise<void> {
    for (const id of await this.idsOn(machine)) await this.untilMayStop(id);
  }

  /** Follows docs/upgrades.md. The machine then runs `programs`. */
  async restart(node: LifeNode, programs = node.programs): Promise<void> {
    await this.untilMachineMayStop(node);
    await node.stop();
    node.programs = programs;
    await this.start(node);
  }

  async restartInTurn(): Promise<void> {
    for (const node of this.shuffled(this.nodes)) await this.restart(node);
  }

  /** The folder belongs to one cluster, so all backups but the first add to it. */
  async backUp(): Promise<Backup> {
    const acknowledged = new Map(this.model.acknowledged);
    await this.tideline('backup', `${this.site.folder}/backup`);
    const model = this.model.copy();
    await this.tideline('verify', `${this.site.folder}/backup`);
    return { acknowledged, model };
  }

  /** Restores the last backup on the first of the nodes and starts them all. The backup's model is cut to what they have. */
  async restore({ acknowledged, model }: Backup, nodes: readonly LifeNode[]): Promise<void> {
    for (const node of nodes) node.emptyDisk();
    await this.tideline('restore --data-dir', nodes[0].dataDir, `${this.site.folder}/backup`);
    await Promise.all(nodes.map((node) => this.start(node, nodes.length > 1 ? nodes : [])));
    const counts = await countsOn(nodes[0], model, this.site.logins?.operator);
    for (const [key, count] of acknowledged)
      if ((counts.get(key) ?? 0) < count) this.journal.problem(`the backup lacks event ${count} of ${key}`);
    model.cutTo(counts);
  }
}
