import { randomInt } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { TidelineClient } from '#client';
import { SeededRng } from '#kernel';
import { AwakeClock } from './awake-clock.js';
import { ChaosCluster, type ChaosNode } from './chaos-cluster.js';
import type { ChaosClient } from './chaos-client.js';
import { Countdown } from './countdown.js';
import { REGIONS } from '../support/distances.js';
import { CommandLoad, checkCommands } from './command-load.js';
import { EventTail } from './event-tail.js';
import { FAULTS, READY_MS_MAX } from './faults.js';
import { checkDisks, checkHistory, checkRecords, convergedViews, leasesOf, readAllKeys } from './final-checks.js';
import { runGroups } from './group-chaos.js';
import { History } from './history.js';
import { KeyLoad } from './key-load.js';
import { checkArchives, checkLeaseWrites, checkLeaseReads } from './lease-checks.js';
import { LEASE_TOPIC, LeaseLoad } from './lease-load.js';
import { CHORES } from './life/chores.js';
import { choresNamed, runLife } from './life/run.js';
import { SHAPES } from './life/shapes.js';
import { NativeChaosClient } from './native-client.js';
import { NestChaosClient } from './nest-client.js';
import { Pace } from './pace.js';
import { IMPATIENT } from './retries.js';
import { NativeTail, RECORD_PARTITIONS, RECORD_TOPIC, RecordLoad, type TopicReader } from './record-load.js';
import { RestChaosClient } from './rest-client.js';
import { UPGRADE, buildRelease, checkPrograms, upgradeNode } from './release.js';
import { Schedule } from './schedule.js';
import { Sleeper } from './sleeper.js';
import { runSoak } from './soak/run.js';
import { SplitLoad } from './split-load.js';
import { StallWatch } from './stall-watch.js';
import { Statistics } from './statistics.js';
import { Verdicts, counts } from './verdicts.js';

const USAGE = `npm run chaos -- [--minutes M] [--seed S] [--nodes 3] [--rate OPERATIONS-PER-SECOND] [--only WORDS] [--quick] [--keep]
       [--regions 3]
       [--upgrade-from COMMIT|FOLDER]
npm run chaos -- --groups [--minutes M] [--seed S]
npm run chaos -- --life [--minutes M] [--seed S] [--only WORDS] [--shape NAME] [--quick] [--keep]
npm run chaos -- --soak [--minutes M] [--seed S] [--base-port P] [--keep]

Runs that many operating system processes as one cluster, does bad things to them under load for M minutes (default 5), and
checks what clients saw, the logs and the views. --quick: short faults, one minute. --only: faults whose names contain the words.
Exits 1 if anything is wrong.

--groups: consumer groups of the client, kcat and Java, where these are there, while nodes that coordinate them or lead are killed and frozen.

--life: one application on three nodes, while an operator does the manual's chores, each at least once. --only selects chores, as in 'deploy,split'.
With --quick, the application writes less often. --shape is one of ${Object.keys(SHAPES).join(', ')}.

--soak: three nodes under a light load with constant data, for an hour by default. It fails if their memory, timers, files or metrics keep growing.
With --keep, each node also writes a heap snapshot at half time and at the end.

--regions 3: the nodes are in three regions, 40 to 75 ms apart, and each topic is spread over them.

--upgrade-from: the nodes begin with the version of that commit of this repository and are exchanged for today's, one by one; there are no other faults.
Building a commit may compile SQLite, which takes minutes. The folder of a built checkout saves that.

Faults: ${FAULTS.map(({ kind }) => kind).join(' · ')}
Chores: ${Object.keys(CHORES).join(' · ')}`;

const MINUTES_MAX = 120;
const SOAK_MINUTES = 60;
const RATE_MAX = 2000;
const NODES_MAX = 7;
/** The share of appended records among all operations. */
const APPENDS_SHARE = 0.3;
/** The share of reads by clients that only read. */
const READERS_SHARE = 0.2;
/** The share of commands of data types. */
const COMMANDS_SHARE = 0.1;
/** The share of lease writes. Each lease is also read several times. */
const LEASES_SHARE = 0.03;
/** The most topics that a run splits. */
const SPLITS_MAX = 12;
const CLIENTS_PER_GATEWAY = 2;
const READERS_PER_GATEWAY = 3;
/** Time for which the load continues after the last fault. */
const CALM_MS = 3000;
const MIB = 1024 * 1024;
/** Returns the size of the small disk: the log's reserve and room for data, which grows with the length of the run. */
const smallDiskBytes = (minutes: number): number => (352 + Math.min(700, Math.ceil(minutes * 15))) * MIB;

const began = performance.now();
const clock = new AwakeClock();
const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
const say = (text: string): void =>
  console.log(`${((performance.now() - began) / 1000).toFixed(1).padStart(6)} ${text}`);

interface ChaosOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly nodes: number;
  readonly rate: number;
  readonly only: string;
  readonly quick: boolean;
  readonly keep: boolean;
  readonly groups: boolean;
  readonly life: boolean;
  readonly shape: string;
  readonly soak: boolean;
  readonly basePort: number | undefined;
  /** 1 or 3. */
  readonly regions: number;
  /** Empty: all nodes run today's version all the time. */
  readonly upgradeFrom: string;
}

const parseOptions = () =>
  parseArgs({
    options: {
      minutes: { type: 'string' },
      seed: { type: 'string' },
      nodes: { type: 'string', default: '3' },
      rate: { type: 'string', default: '400' },
      only: { type: 'string', default: '' },
      quick: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
      groups: { type: 'boolean', default: false },
      life: { type: 'boolean', default: false },
      shape: { type: 'string', default: 'plain' },
      soak: { type: 'boolean', default: false },
      'base-port': { type: 'string' },
      regions: { type: 'string', default: '1' },
      'upgrade-from': { type: 'string', default: '' },
    },
  });

const readOptions = (): ChaosOptions | string => {
  let parsed: ReturnType<typeof parseOptions>;
  try {
    parsed = parseOptions();
  } catch (error) {
    return (error as Error).message;
  }
  const { values } = parsed;
  const { only, quick, keep, groups, life, shape, soak } = values;
  const minutes = Number(values.minutes ?? (soak ? SOAK_MINUTES : quick ? 1 : 5));
  const basePort = values['base-port'] === undefined ? undefined : Number(values['base-port']);
  const seed = values.seed === undefined ? randomInt(2 ** 32) : Number(values.seed);
  const nodes = Number(values.nodes);
  const rate = Number(values.rate);
  const regions = Number(values.regions);
  if (!(minutes > 0 && minutes <= MINUTES_MAX)) return `--minutes is more than 0 and at most ${MINUTES_MAX}`;
  if (!Number.isInteger(seed) || seed < 0) return '--seed is a whole number';
  if (!(Number.isInteger(nodes) && nodes >= 3 && nodes <= NODES_MAX)) return `--nodes is 3 to ${NODES_MAX}`;
  if (regions !== 1 && regions !== REGIONS.length) return `--regions is 1 or ${REGIONS.length}`;
  if (basePort !== undefined && !(soak && Number.isInteger(basePort) && basePort > 0))
    return '--base-port is a port, and only for --soak';
  if (!Object.hasOwn(SHAPES, shape) || (shape !== 'plain' && !life))
    return `--shape is one of ${Object.keys(SHAPES).join(', ')}, and only for --life`;
  if (!(rate >= 1 && rate <= RATE_MAX)) return `--rate is 1 to ${RATE_MAX}`;
  const isKnown = life ? choresNamed(only).length > 0 : FAULTS.some(({ kind }) => kind.includes(only));
  if (!isKnown) return `--only ${only}: no ${life ? 'chore' : 'fault'} is called so`;
  return {
    minutes,
    seed,
    nodes,
    rate,
    only,
    quick,
    keep,
    regions,
    groups,
    life,
    shape,
    soak,
    basePort,
    upgradeFrom: values['upgrade-from'],
  };
};

const alterTopic = async (node: ChaosNode, topic: string, changes: object): Promise<void> => {
  const response = await fetch(node.url(`/v1/topics/${topic}`), {
    method: 'PATCH',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(changes),
  });
  if (!response.ok) throw new Error(`topic ${topic} is not altered: ${await response.text()}`);
};

const durations = (map: ReadonlyMap<string, number>): string =>
  [...map]
    .sort(([, a], [, b]) => b - a)
    .map(([name, ms]) => `${name} ${seconds(ms)}`)
    .join(' · ') || 'none';

class ChaosRun {
  private readonly problemsDuringRun: string[] = [];
  private readonly verdicts = new Verdicts();
  private readonly history = new History();
  private readonly rng: SeededRng;
  private readonly statistics = new Statistics(clock, say);
  private schedule: Schedule | null = null;

  constructor(
    private readonly options: ChaosOptions,
    private readonly cluster: ChaosCluster,
    private readonly sleeper: Sleeper,
  ) {
    this.rng = new SeededRng(options.seed);
  }

  readonly problem = (text: string): void => {
    say(`PROBLEM ${text}`);
    this.problemsDuringRun.push(text);
  };

  /** Resolves with the number of failed checks. */
  async run(): Promise<number> {
    const { cluster, options, sleeper } = this;
    for (const { process } of cluster.nodes) process.start();
    await cluster.ready(READY_MS_MAX);
    // The log keeps only the records that its view needs.
    await alterTopic(cluster.nodes[0], 'default', { retention: 'state' });
    if (options.regions > 1) await this.spreadTopics();
    say(`ready: ${cluster.nodes.map(({ name, process }) => `${name} pid ${process.pid}`).join(', ')}`);
    const { native, rest, nest } = await this.connect();
    const clients: ChaosClient[] = [...rest, ...nest, ...native];
    const tails = [
      new NativeTail(
        await TidelineClient.connect({ addresses: cluster.nodes.map((node) => node.nativeAddress), name: 'tail' }),
      ),
      new EventTail(
        cluster.nodes.map(({ process }) => process.httpAddress),
        this.rng.fork(),
      ),
    ];
    const readers = cluster.nodes.flatMap(({ id, process }) =>
      Array.from(
        { length: READERS_PER_GATEWAY },
        (_, i) => new RestChaosClient(`reader-${id}-${i}`, [process.httpAddress], this.rng.fork(), IMPATIENT),
      ),
    );
    const { statistics, rng } = this;
    const pace = (share: number): Pace => new Pace(options.rate * share);
    const keyLoad = new KeyLoad({
      clients: [...rest, ...nest, ...native, ...native],
      readers,
      history: this.history,
      statistics,
      pace: pace(1 - APPENDS_SHARE - READERS_SHARE - COMMANDS_SHARE - LEASES_SHARE),
      readersPace: pace(READERS_SHARE),
      rng: rng.fork(),
    });
    const sequential = [...rest.filter((_, i) => i % CLIENTS_PER_GATEWAY === 0), ...nest];
    const recordLoad = new RecordLoad({ pipelined: native, sequential, statistics, pace: pace(APPENDS_SHARE) });
    const commandLoad = new CommandLoad({ clients, statistics, pace: pace(COMMANDS_SHARE), rng: rng.fork() });
    const leaseLoad = new LeaseLoad({
      writers: clients,
      readers,
      statistics,
      pace: pace(LEASES_SHARE),
      rng: rng.fork(),
    });
    // Older versions cannot split.
    const count = options.upgradeFrom === '' ? Math.min(SPLITS_MAX, Math.ceil(2 * options.minutes)) : 0;
    const splitLoad = new SplitLoad(
      native.map(({ client }) => client),
      { count, everyMs: (options.minutes * 60_000) / (2 * count + 1) },
    );
    if (options.upgradeFrom === '') await this.faults();
    else await this.upgrade();
    await this.healAll();
    say('all faults are over');
    await sleeper.sleep(CALM_MS);
    await Promise.all([keyLoad.stop(), recordLoad.stop(), commandLoad.stop(), leaseLoad.stop(), splitLoad.stop()]);
    say('the load is over');
    try {
      await this.check({ clients, recordLoad, commandLoad, leaseLoad, splitLoad, tails });
    } finally {
      await Promise.all([...tails, ...clients].map((each) => each.close()));
    }
    return this.verdicts.problems;
  }

  /** Spreads all topics over the regions, once the cluster has seen a second region and so has a home. */
  private async spreadTopics(): Promise<void> {
    const [node] = this.cluster.nodes;
    const countdown = new Countdown(READY_MS_MAX);
    while ((await node.getJson<{ readonly home: string | null }>('/v1/cluster')).home === null && !countdown.isOver)
      await this.sleeper.sleep(200);
    const { topics } = await node.getJson<{ readonly topics: readonly { readonly name: string }[] }>('/v1/topics');
    for (const { name } of topics) await alterTopic(node, name, { spread: true });
  }

  /** Connects clients of every protocol for each gateway. A client knows all gateways, and asks its own first. */
  private async connect(): Promise<{
    readonly native: readonly NativeChaosClient[];
    readonly rest: readonly RestChaosClient[];
    readonly nest: readonly NestChaosClient[];
  }> {
    const { nodes } = this.cluster;
    const native: NativeChaosClient[] = [];
    const rest: RestChaosClient[] = [];
    const nest: NestChaosClient[] = [];
    for (const [i, { id }] of nodes.entries()) {
      const order = [...nodes.slice(i), ...nodes.slice(0, i)];
      const addresses = order.map(({ process }) => process.httpAddress);
      const nativeAddresses = order.map(({ nativeAddress }) => nativeAddress);
      native.push(await NativeChaosClient.connect(`native-${id}`, nativeAddresses));
      for (let c = 0; c < CLIENTS_PER_GATEWAY; c++)
        rest.push(new RestChaosClient(`rest-${id}-${c}`, addresses, this.rng.fork()));
      const ports = order.map((node) => node.nestPort);
      nest.push(new NestChaosClient(`nest-${id}`, ports, this.rng.fork()));
    }
    return { native, rest, nest };
  }

  private async faults(): Promise<void> {
    const { cluster, options, sleeper } = this;
    const faults = FAULTS.filter(
      ({ kind, needsSmallDisk, moves }) =>
        kind.includes(options.only) &&
        (!needsSmallDisk || cluster.smallDiskRefusal === '') &&
        !(moves && options.quick && options.only === ''),
    );
    if (cluster.smallDiskRefusal !== '') say(`faults of a full disk are left out: ${cluster.smallDiskRefusal}`);
    if (cluster.advertisedRefusal !== '')
      say(`log service and native port are reached without proxies: ${cluster.advertisedRefusal}`);
    this.schedule = new Schedule(faults, {
      cluster,
      rng: this.rng.fork(),
      statistics: this.statistics,
      quick: options.quick,
      sleep: sleeper.sleep,
      say,
      problem: this.problem,
    });
    const until = performance.now() + options.minutes * 60_000;
    await sleeper.sleep(options.quick ? 1500 : 3000);
    await this.schedule.run(() => !sleeper.stopped && performance.now() < until);
  }

  /** Upgrades one node after the other, at even intervals. */
  private async upgrade(): Promise<void> {
    const { cluster, options, sleeper } = this;
    const pauseMs = (options.minutes * 60_000) / (cluster.nodes.length + 1);
    for (const node of cluster.nodes) {
      await sleeper.sleep(pauseMs);
      if (sleeper.stopped) return;
      this.statistics.faultBegins(UPGRADE);
      await upgradeNode(node);
      await cluster.ready(READY_MS_MAX, [node]);
      this.statistics.faultEnds(UPGRADE);
      say(`${node.name} runs today's version`);
    }
    await sleeper.sleep(pauseMs);
  }

  /** Heals all faults that are left. */
  private async healAll(): Promise<void> {
    const { cluster } = this;
    cluster.network.heal();
    for (const { process, disk } of cluster.nodes) {
      disk?.empty();
      process.kill('SIGCONT');
      if (!process.running) process.start();
    }
    await cluster.ready(READY_MS_MAX);
  }

  private async check(parts: {
    readonly clients: readonly ChaosClient[];
    readonly recordLoad: RecordLoad;
    readonly commandLoad: CommandLoad;
    readonly leaseLoad: LeaseLoad;
    readonly splitLoad: SplitLoad;
    readonly tails: readonly TopicReader[];
  }): Promise<void> {
    const { cluster, history, verdicts, statistics } = this;
    const { clients, commandLoad, leaseLoad } = parts;
    const unread = await readAllKeys(history, clients);
    const commands = await checkCommands(commandLoad, clients[0]);
    const splits = await parts.splitLoad.check();
    const views = await convergedViews(cluster);
    const records = await checkRecords(cluster, views.partitions, parts.recordLoad.producers, parts.tails);
    const leases = await leasesOf(cluster, views.partitions);
    const archives = await checkArchives(cluster, leases);
    const groups = await this.groups(views.partitions);
    const programs = await checkPrograms(cluster);
    await cluster.stop();
    const disks = await checkDisks(cluster, groups);
    console.log(`
operations  ${counts(statistics.outcomes)}
errors      ${counts(statistics.codes)}
faults      ${counts(this.schedule?.done ?? new Map())}
longest time without an acknowledged write: ${seconds(statistics.longestPauseMs)}
by faults   ${durations(statistics.pauses)}
`);
    verdicts.report('nothing unexpected while it ran', this.problemsDuringRun);
    verdicts.report(`${history.operations} operations on ${history.keys.length} keys are linearizable`, [
      ...unread,
      ...checkHistory(history),
    ]);
    const { producers } = parts.recordLoad;
    const sent = producers.reduce((sum, { fates }) => sum + fates.length, 0);
    verdicts.report(
      `${sent} records appended by ${producers.length} producers, ${records.records} in the log: acknowledged ones once and in order, refused ones not`,
      records.producers,
    );
    for (const [i, { name }] of parts.tails.entries())
      verdicts.report(`${name} saw every record once and in order`, records.tails[i]);
    verdicts.report(
      `${commandLoad.counted.length} increments and ${commandLoad.pushed.length} pushes took effect once, ${commandLoad.repeated} were sent again and had the same result`,
      commands,
    );
    verdicts.report(`${leases.length} leases: ${leaseLoad.reads.length} looks at them agree with log and log time`, [
      ...checkLeaseWrites(leases, leaseLoad.writes),
      ...checkLeaseReads(leases, leaseLoad.writes, leaseLoad.reads),
    ]);
    verdicts.report(
      `${parts.splitLoad.topics.length} topics were split: each key's writes took effect once, and a tail saw them in order`,
      splits,
    );
    verdicts.report('the archive of every node holds what expired, once', archives);
    verdicts.report('all nodes run this version, and the cluster has its level', programs);
    verdicts.report('every node reads the same records', records.logs);
    verdicts.report(`views of all nodes have the same digests at the same offsets`, views.findings);
    verdicts.report(`the logs of ${disks.groups} groups are the same on all disks, byte by byte`, disks.logs);
    verdicts.report('the offline check finds no damage on any disk', disks.verify);
  }

  /** Returns the Raft groups of the converged partitions, for reading their logs on disk. */
  private async groups(
    converged: readonly { readonly view: string; readonly partition: number; readonly offset: number }[],
  ): Promise<{ group: number; offset: number }[]> {
    interface Described {
      readonly topics: readonly { readonly name: string; readonly partitions: readonly { readonly group: number }[] }[];
    }
    const { topics } = await this.cluster.nodes[0].getJson<Described>('/v1/topics');
    return converged.flatMap(({ view, partition, offset }) => {
      const group = topics.find(({ name }) => name === view)?.partitions[partition]?.group;
      return group === undefined ? [] : [{ group, offset }];
    });
  }
}

const replayCommand = ({
  regions,
  minutes,
  seed,
  nodes,
  rate,
  only,
  quick,
  life,
  shape,
  soak,
  upgradeFrom,
}: ChaosOptions): string =>
  `npm run chaos -- --minutes ${minutes} --seed ${seed} ${soak ? '--soak' : life ? `--life --shape ${shape}` : `--nodes ${nodes} --rate ${rate}`}` +
  `${only === '' ? '' : ` --only '${only}'`}${quick ? ' --quick' : ''}${regions === 1 ? '' : ` --regions ${regions}`}${upgradeFrom === '' ? '' : ` --upgrade-from ${upgradeFrom}`}`;

/** Prints the last line, and returns the exit code. */
const conclude = (problems: number, options: ChaosOptions, sleeper: Sleeper): number => {
  const end = `${seconds(performance.now() - began)}, seed ${options.seed}`;
  if (problems === 0) console.log(`\nchaos passed in ${end}`);
  else console.log(`\nchaos FAILED after ${end}; the same faults again: ${replayCommand(options)}`);
  return problems > 0 ? 1 : sleeper.stopped ? 130 : 0;
};

const main = async (): Promise<number> => {
  const options = readOptions();
  if (typeof options === 'string') {
    console.error(`${options}\n\n${USAGE}`);
    return 2;
  }
  const { minutes, seed, nodes } = options;
  if (options.groups) {
    say(`seed ${seed}, ${minutes} minutes`);
    const problems = await runGroups({ minutes, seed, say });
    if (problems > 0) console.log(`\nagain: npm run chaos -- --groups --minutes ${minutes} --seed ${seed}`);
    return problems > 0 ? 1 : 0;
  }
  const sleeper = new Sleeper();
  if (options.life || options.soak) {
    sleeper.stopOnSignals(say);
    const stallWatch = new StallWatch(clock, say);
    const problems = await (options.soak ? runSoak : runLife)(options, sleeper, say);
    stallWatch.close();
    return conclude(problems, options, sleeper);
  }
  const directory = mkdtempSync(join(tmpdir(), 'tideline-chaos-'));
  say(`seed ${seed}, ${nodes} nodes, ${minutes} minutes, data in ${directory}`);
  let run: ChaosRun | null = null;
  const cluster = await ChaosCluster.create({
    nodes,
    directory,
    topics: `default,${RECORD_TOPIC}:${RECORD_PARTITIONS},${LEASE_TOPIC}:1+archive`,
    smallDiskBytes: smallDiskBytes(minutes),
    ...(options.regions > 1 && { regions: Array.from({ length: nodes }, (_, i) => i % options.regions) }),
    onUnexpectedExit: (node, why) =>
      run?.problem(`${node.name} ended by itself: ${why}; see ${directory}/${node.name}.log`),
  });
  process.once('exit', () => cluster.killNow());
  if (options.upgradeFrom !== '') {
    say(`preparing ${options.upgradeFrom}`);
    const dist = buildRelease(options.upgradeFrom, join(directory, 'release'));
    for (const node of cluster.nodes) node.process.dist = dist;
    say(`all nodes begin with ${options.upgradeFrom}`);
  }
  sleeper.stopOnSignals(say);
  const stallWatch = new StallWatch(clock, say);
  let problems = 1;
  try {
    run = new ChaosRun(options, cluster, sleeper);
    problems = await run.run();
  } catch (error) {
    console.error(error);
  } finally {
    stallWatch.close();
    await cluster.stop('SIGKILL');
    const keep = problems > 0 || options.keep;
    cluster.unmount({ keep });
    if (!keep) rmSync(directory, { recursive: true, force: true });
    else console.log(`data and logs are kept in ${directory}`);
  }
  return conclude(problems, options, sleeper);
};

// After an error the clients would keep the process alive.
process.exit(await main());
