import { PeerHosts } from '../../apps/materializer/src/other-hosts/peer-hosts.js';
import { serveViewQuery } from '../../apps/materializer/src/serve-view-query.js';
import { SnapshotStore } from '../../apps/materializer/src/snapshots/snapshot-store.js';
import { ViewHost } from '../../apps/materializer/src/view-host.js';
import { watchAssertions } from './checkers/view-assertions.js';
import { enterCluster } from '../../apps/raft-log/src/enter-cluster.js';
import { LogProcess, type LogEnvironment } from '../../apps/raft-log/src/log-process.js';
import { SimulatedDisk, openMemberDirectory } from '../../libs/storage/src/testing/index.js';
import { salvageDirectory, type Survey } from '#backup';
import { THIS_PROGRAM, type NodeId, type SeededRng } from '#kernel';
import { openDataDirectory, type DataDirectory } from '#storage';
import { ProcessTransport } from './connections.js';
import type { LostDisks } from './lost-disks.js';
import { DATA } from './machine-logs.js';
import { EPOCH_MS } from './machine.js';
import { must } from './violation.js';

const PORTS = { log: 7410, peer: 7411, view: 7412 };
const SNAPSHOT_EVERY_MS = 700;

/** A machine of a run with lost disks: its disk, and a process with logs and views while that runs. */
export class SalvagedNode {
  readonly disk: SimulatedDisk;
  log: LogProcess | null = null;
  views: ViewHost | null = null;
  /** The machines that the node is told to join. */
  peers: readonly SalvagedNode[] = [];
  private life = 0;

  /** `number` names the machine. It is also the node's id if there are `founders`; other nodes get theirs when they join. */
  constructor(
    readonly number: NodeId,
    private readonly run: LostDisks,
    private readonly rng: SeededRng,
    private readonly founders: readonly NodeId[] | null,
  ) {
    const { queue, swarm } = run;
    this.disk = new SimulatedDisk(
      queue.scheduler(number, () => true),
      rng.fork(),
      swarm.disk,
    );
  }

  get name(): string {
    return `node-${this.number}`;
  }

  private beginLife(): LogEnvironment {
    const { queue, connections } = this.run;
    if (this.disk.isDown) this.disk.restart();
    const life = ++this.life;
    const isAlive = (): boolean => this.life === life;
    return {
      clock: { wallMs: () => Math.floor(EPOCH_MS + queue.now), monotonicMs: () => queue.now },
      scheduler: queue.scheduler(this.number, isAlive),
      rng: this.rng.fork(),
      fs: this.disk,
      transport: new ProcessTransport(connections, this.number, isAlive),
    };
  }

  /** @throws TidelineError if the data directory refuses */
  start(): void {
    const { number: nodeId, founders: firstVoters, rng } = this;
    const environment = this.beginLife();
    const place = { fs: this.disk, directory: DATA, rng };
    const directory =
      firstVoters === null ? openDataDirectory(place) : openMemberDirectory({ ...place, nodeId, firstVoters });
    this.run.trace.note(`${this.name} starts`);
    const entered = directory.membership === null ? this.join(environment, directory) : Promise.resolve();
    entered
      .then(() => this.serve(environment, directory))
      .catch((error: Error) => must(false, 54, `${this.name}: ${error.message}`));
  }

  private get addresses(): Record<keyof typeof PORTS, string> {
    const { name } = this;
    return { log: `${name}:${PORTS.log}`, peer: `${name}:${PORTS.peer}`, view: `${name}:${PORTS.view}` };
  }

  private join(environment: LogEnvironment, directory: DataDirectory): Promise<void> {
    const { addresses } = this;
    return enterCluster({
      ...environment,
      directory,
      join: this.peers.map((peer) => peer.addresses.log),
      listen: { host: this.name, port: PORTS.log },
      newcomer: {
        directory: directory.directoryId,
        addresses,
        region: 'eu',
        zone: '',
        holds: ['log', 'views'],
        program: THIS_PROGRAM,
      },
      isShared: () => Promise.resolve(false),
      say: (message) => this.note(message),
    });
  }

  private async serve(environment: LogEnvironment, directory: DataDirectory): Promise<void> {
    const { clock, scheduler, rng, transport } = environment;
    const { addresses, run } = this;
    const log = new LogProcess(environment, {
      options: {
        dataDir: DATA,
        bind: this.name,
        logPort: PORTS.log,
        peerPort: PORTS.peer,
        join: this.peers.map(({ name }) => ({ host: name, port: PORTS.log })),
        region: 'eu',
        zone: '',
        topics: [run.topic],
        memory: Number.MAX_SAFE_INTEGER,
        connectionsMax: 1000,
        requestTimeoutMs: 4000,
        segmentBytes: 4096,
        journal: true,
        electionTimeoutMs: 1000,
        heartbeatMs: 100,
        readMode: 'barrier',
        replaceAfter: 600_000,
        moveRate: 0,
      },
      directory,
      addresses,
      holds: ['log', 'views'],
      say: (message) => this.note(message),
      onFatal: (error) => must(false, 54, `${this.name} ends: ${error.message}`),
      onRefused: (error) => run.refused(this, error),
      onDamage: (group, state) => must(false, 54, `the log of group ${group} on ${this.name} is ${state}`),
      scale: {
        log: { preallocateFirstBytes: 4096, preallocateBytes: 4096 },
        journal: { preallocateFirstBytes: 4096, soloAppendsMax: Infinity },
        countDirectoriesEveryMs: 1000,
      },
    });
    const node = directory.membership!.nodeId;
    const host = `node ${node}`;
    const store = new SnapshotStore({
      fileSystem: this.disk,
      directory: `${DATA}/snapshots`,
      host,
      kept: 2,
      clock,
      scheduler,
      report: (message) => this.note(message),
    });
    const peers = new PeerHosts({ transport, clock, scheduler, rng, own: addresses.view, host });
    const { commandLog } = log;
    const snapshots = { store, peers, intervalMs: SNAPSHOT_EVERY_MS };
    const views = new ViewHost({ node, log: commandLog, cluster: commandLog, clock, scheduler, snapshots });
    watchAssertions(views, (failure) =>
      scheduler.defer(() => {
        throw failure;
      }),
    );
    log.beats.views = views;
    this.log = log;
    this.views = views;
    const hello = { nodeId: node, clusterId: '', service: 'view', software: 'simulated', addresses: {} };
    await transport.listen({ host: this.name, port: PORTS.view }, hello, serveViewQuery(views));
    await log.start();
  }

  /** Runs `tideline salvage --yes` on the machine. */
  salvage(surveyed: (survey: Survey) => void): Promise<string> {
    return salvageDirectory({
      ...this.beginLife(),
      dataDir: DATA,
      confirm: async (survey) => surveyed(survey),
    });
  }

  crash(): void {
    this.life++;
    this.log = null;
    this.views = null;
    this.run.connections.crash(this.number);
    if (!this.disk.isDown) this.disk.crash();
  }

  private note(text: string): void {
    this.run.trace.note(`${this.name}: ${text}`);
  }
}
