import { SourceConnection, restoreBackup, takeBackup, verifyBackup } from '#backup';
import { TidelineClient, json } from '#client';
import { systemScheduler } from '#kernel';
import { AppendedBatches, ImportPosition } from '../../../apps/cli/src/import/appended-batches.js';
import { SimulatedDisk } from '../../../libs/storage/src/testing/index.js';
import { OWN_SLOT } from '../../chaos/life/operator.js';
import type { Part } from '../../chaos/life/part.js';
import type { Launch, NodeProcess, Site } from '../../chaos/life/site.js';
import type { Ended } from '../../support/command-line.js';
import { runCommand, runProgram } from './command-line.js';
import { deployText } from './deploy-command.js';
import { SeededDatabase } from './seeded-database.js';
import { BASE_PORT, FOLDER, type SeededCluster } from './seeded-cluster.js';

/** Every node is started with these in `--topics`. */
const FIRST_TOPICS = ['default', 'counters'];
/** A writer's pause is random up to this. The cost of a seed follows the number of writes. */
const TURN_MS_MAX = 1_500;
const IMPORT_RECORDS_MAX = 1_000;
const PATIENCE_MS = 60_000;

/** The life test's site on seeded nodes. The command line opens real files, so five of its commands are replaced by the calls that they make. */
export class SeededSite implements Site {
  readonly folder = FOLDER;
  readonly basePort = BASE_PORT;
  readonly memoryBytesMax = 8 * 1024 * 1024;
  readonly isBusy = false;
  readonly logins = null;
  readonly database: SeededDatabase | null;
  private readonly files = new Map<string, string>();
  private readonly backupDisk: SimulatedDisk;

  constructor(
    private readonly cluster: SeededCluster,
    readonly parts: readonly Part[],
  ) {
    this.backupDisk = new SimulatedDisk(systemScheduler, cluster.simulation.rng.fork());
    this.database = parts.some(({ usesDatabase }) => usesDatabase) ? new SeededDatabase(cluster.simulation) : null;
  }

  turnMs(): number {
    return this.cluster.simulation.upTo(TURN_MS_MAX);
  }

  launch({ name, args, ...launch }: Launch): NodeProcess {
    const node = this.cluster.node(name);
    if (args.includes(OWN_SLOT)) node.database = this.database?.twin ?? null;
    node.start({ ...launch, args: [...args, `--topics=${FIRST_TOPICS.join()}`] });
    return { ended: node.process!.ended, stop: (signal) => node.stop(signal) };
  }

  emptyDisk(name: string): void {
    this.cluster.node(name).emptyDisk();
  }

  writeFile(path: string, text: string): void {
    this.files.set(path, text);
  }

  tideline(args: readonly string[], addresses: readonly string[]): Promise<Ended> {
    const { simulation } = this.cluster;
    const [path, option] = [args.at(-1)!, (name: string): string => args[args.indexOf(name) + 1]];
    const program = {
      import: () => this.import(addresses, { path, topic: option('--topic'), field: option('--key') }),
      deploy: () =>
        deployText(addresses, {
          text: this.files.get(args[1])!,
          keepStates: args.includes('--keep-states') ? [option('--keep-states')] : [],
        }),
      backup: () => this.backUp(addresses, path),
      verify: () => this.verify(path),
      restore: () => this.restore({ root: path, dataDir: option('--data-dir') }),
    }[args[0]];
    return program ? runProgram(simulation, program) : runCommand(simulation, ['--address', addresses.join(), ...args]);
  }

  private async import(
    addresses: readonly string[],
    { path, topic, field }: Record<'path' | 'topic' | 'field', string>,
  ): Promise<void> {
    const client = await TidelineClient.connect({ addresses });
    const batches = new AppendedBatches(client, topic, IMPORT_RECORDS_MAX, ImportPosition.start());
    for (const line of this.files.get(path)!.split('\n')) {
      const row = JSON.parse(line) as Record<string, unknown>;
      await batches.add({ key: String(row[field]), value: json(row) });
    }
    await batches.flush();
  }

  private async backUp(addresses: readonly string[], root: string): Promise<void> {
    const time = { clock: this.cluster.simulation.clock, scheduler: systemScheduler };
    const { source } = new SourceConnection({
      ...time,
      addresses,
      hasTls: false,
      credentials: null,
      patienceMs: PATIENCE_MS,
    });
    const { unsaved } = await takeBackup({ ...time, fs: this.backupDisk, root, source });
    if (unsaved.length > 0) throw new Error(`not saved: ${JSON.stringify(unsaved)}`);
  }

  private async verify(root: string): Promise<void> {
    const report = await verifyBackup({ fs: this.backupDisk, root });
    if (!report.ok) throw new Error(JSON.stringify(report));
  }

  /** The node's disk gets a copy of the backup as a power failure has left it. */
  private async restore({ root, dataDir }: Record<'root' | 'dataDir', string>): Promise<void> {
    const { disk, catalog } = this.cluster.node(dataDir.slice(FOLDER.length + 1));
    const { clock, rng } = this.cluster.simulation;
    this.backupDisk.crash();
    disk.putBack(this.backupDisk.snapshot());
    for (const each of [disk, this.backupDisk]) each.restart();
    await restoreBackup({ fs: disk, root, dataDir, clock, rng, until: null, openCatalog: async () => catalog });
  }
}
