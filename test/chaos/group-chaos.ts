import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import { TidelineClient } from '#client';
import { SeededRng, randomBelow } from '#kernel';
import { findCoordinator } from '#kafka';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { hasJava, javaArguments } from '../e2e/kafka/java.js';
import { RawKafka } from '../e2e/kafka/raw-kafka.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { GroupLedger, type GroupJson } from './group-ledger.js';
import { Verdicts } from './verdicts.js';

/**
 * Two consumer groups read a topic of three nodes, while their coordinator or a partition's leader is killed or frozen.
 * One group mixes our client, kcat and Java. The other has Java members that rebalance cooperatively, one of them static.
 */
const TOPIC = 'orders';
const PARTITIONS = 6;
const MIXED = 'mixed';
const COOPERATIVE = 'cooperative';
const KAFKA_PORT_OFFSET = 5;
const APPEND_EVERY_MS = 20;
const RECORDS = 5;
const POLL_MS = 100;
const CALM_MS = 4_000;
const FROZEN_MS_MAX = 12_000;
/** Time in which the members must have read all records. */
const CATCH_UP_MS = 90_000;

const isInstalled = (program: string, ...args: readonly string[]): boolean =>
  spawnSync(program, args).error === undefined;

class GroupRun {
  private readonly appended = new Set<string>();
  private readonly mixed = new GroupLedger(MIXED);
  private readonly ledgers = hasJava ? [this.mixed, new GroupLedger(COOPERATIVE)] : [this.mixed];
  private readonly rng: SeededRng;
  private readonly children: ChildProcess[] = [];
  private readonly stopped = new AbortController();

  constructor(
    private readonly cluster: RealCluster,
    private readonly client: TidelineClient,
    private readonly options: { readonly minutes: number; readonly seed: number; readonly say: (text: string) => void },
  ) {
    this.rng = new SeededRng(options.seed);
  }

  /** Resolves with the number of failed checks. */
  async run(): Promise<number> {
    const { appended, ledgers, options, stopped } = this;
    const consumers = ['client-1', 'client-2'].map((name) => this.consume(name, stopped.signal));
    this.startKcat();
    this.startJava();
    const untilMs = performance.now() + options.minutes * 60_000;
    const appending = this.append(() => performance.now() < untilMs);
    const watching = this.watch();
    while (performance.now() < untilMs) {
      await this.fault();
      await pause(CALM_MS);
    }
    await appending;
    const lags = await Promise.all(ledgers.map((ledger) => this.catchUp(ledger)));
    stopped.abort();
    await Promise.all([watching, ...consumers]);
    for (const child of this.children) child.kill();
    const verdicts = new Verdicts();
    console.log(`\n${appended.size} records appended`);
    for (const [i, ledger] of ledgers.entries()) {
      const counts = [...ledger.byConsumer].map(([name, count]) => `${name} ${count}`).join(' · ');
      console.log(`\ngroup ${ledger.group}, read by ${counts}; ${ledger.repeated} records more than once`);
      verdicts.report('no partition has two owners in a generation', ledger.sharedPartitions);
      verdicts.report('no commit of an old generation is taken', ledger.lateCommits);
      verdicts.report('no acknowledged record is skipped', ledger.skippedOf(appended));
      verdicts.report('it gets through when the faults are over', lags[i] === 0 ? [] : [`its lag is ${lags[i]}`]);
    }
    return verdicts.problems;
  }

  private consume(name: string, signal: AbortSignal): Promise<void> {
    const options = { group: MIXED, signal, sessionTimeoutMs: 6_000 };
    return this.client.consume(TOPIC, options, ({ partition, offset }) =>
      this.mixed.note(name, `${partition}:${offset}`),
    );
  }

  private get brokers(): string {
    return this.cluster.launcher.gateways.map(({ basePort }) => `127.0.0.1:${basePort + KAFKA_PORT_OFFSET}`).join(',');
  }

  private startKcat(): void {
    if (!isInstalled('kcat', '-V')) {
      this.options.say('kcat is not there: its consumers are left out');
      return;
    }
    const settings = ['auto.offset.reset=earliest', 'partition.assignment.strategy=range', 'session.timeout.ms=6000'];
    const flags = settings.flatMap((setting) => ['-X', setting]);
    const args = ['-b', this.brokers, '-G', MIXED, '-q', '-u', '-f', '%p:%o\\n', ...flags, TOPIC];
    this.readLines(spawn('kcat', args), (line) => this.mixed.note('kcat', line));
  }

  private startJava(): void {
    if (!hasJava) {
      this.options.say('Java or the library of Kafka is not there: its consumers are left out');
      return;
    }
    const start = (ledger: GroupLedger, name: string, ...settings: readonly string[]): void => {
      const args = javaArguments('Member.java', this.brokers, TOPIC, ledger.group, ...settings);
      this.readLines(spawn('java', args), (line) => ledger.note(name, line));
    };
    start(this.mixed, 'java', 'RangeAssignor');
    start(this.ledgers[1], 'java-1', 'CooperativeStickyAssignor');
    start(this.ledgers[1], 'java-2', 'CooperativeStickyAssignor', 'static');
  }

  private readLines(child: ChildProcess, onLine: (line: string) => void): void {
    this.children.push(child);
    createInterface({ input: child.stdout! }).on('line', onLine);
    child.stderr!.resume();
  }

  private async append(shouldContinue: () => boolean): Promise<void> {
    for (let n = 0; shouldContinue(); n += RECORDS) {
      const records = Array.from({ length: RECORDS }, (_, i) => ({ key: `k${n + i}`, value: `${n + i}` }));
      const ranges = await this.client.append(TOPIC, records).catch(() => []);
      for (const { partition, firstOffset, lastOffset } of ranges) {
        for (let offset = firstOffset; offset <= lastOffset; offset++) this.appended.add(`${partition}:${offset}`);
      }
      await pause(APPEND_EVERY_MS);
    }
  }

  /** Returns the group as the first node that answers describes it; null if none answers. */
  private async group(name: string): Promise<GroupJson | null> {
    for (const { url } of this.cluster.launcher.gateways) {
      const answer = await fetch(`${url}/v1/groups/${name}`, { signal: AbortSignal.timeout(2_000) }).catch(() => null);
      if (answer?.ok) return (await answer.json()) as GroupJson;
    }
    return null;
  }

  private async watch(): Promise<void> {
    while (!this.stopped.signal.aborted) {
      for (const ledger of this.ledgers) {
        const group = await this.group(ledger.group).catch(() => null);
        if (group) ledger.observe(group);
      }
      await pause(POLL_MS);
    }
  }

  private async coordinator(): Promise<LaunchedProcess | null> {
    for (const { basePort } of this.cluster.launcher.gateways) {
      const kafka = await RawKafka.connect(basePort + KAFKA_PORT_OFFSET).catch(() => null);
      if (kafka === null) continue;
      const silent = pause(2_000).then(() => null);
      const answer = await Promise.race([kafka.ask(findCoordinator, { coordinatorKeys: [MIXED] }), silent]);
      kafka.close();
      const id = answer?.coordinators[0].nodeId ?? -1;
      if (id > 0) return this.cluster.launcher.logNodes[id - 1];
    }
    return null;
  }

  private async fault(): Promise<void> {
    const { cluster, rng, options } = this;
    const isCoordinator = randomBelow(rng, 3) > 0;
    const victim = isCoordinator ? await this.coordinator() : await cluster.leader(TOPIC);
    if (victim === null) return;
    const role = isCoordinator ? 'which coordinates the group' : `which leads ${TOPIC}/0`;
    if (randomBelow(rng, 2) === 0) {
      options.say(`${victim.name}, ${role}, is killed`);
      await victim.stop('SIGKILL');
      await pause(randomBelow(rng, 3_000));
      victim.start();
      await cluster.launcher.ready();
      return;
    }
    const frozenMs = 1_000 + randomBelow(rng, FROZEN_MS_MAX);
    options.say(`${victim.name}, ${role}, is frozen for ${(frozenMs / 1000).toFixed(1)} s`);
    victim.kill('SIGSTOP');
    await pause(frozenMs);
    victim.kill('SIGCONT');
  }

  /** Resolves with the lag that is left. */
  private async catchUp(ledger: GroupLedger): Promise<number> {
    const deadlineMs = performance.now() + CATCH_UP_MS;
    for (;;) {
      const lag = (await this.group(ledger.group).catch(() => null))?.lag ?? -1;
      if ((lag === 0 && ledger.skippedOf(this.appended).length === 0) || performance.now() > deadlineMs) return lag;
      await pause(500);
    }
  }
}

/** Resolves with the number of failed checks. */
export const runGroups = async (options: GroupRun['options']): Promise<number> => {
  const cluster = await startRealCluster({ killable: 'all', topics: `default,${TOPIC}:${PARTITIONS}` });
  const client = await TidelineClient.connect({ addresses: cluster.addresses, timeoutMs: 20_000 });
  try {
    return await new GroupRun(cluster, client, options).run();
  } finally {
    await client.close();
    await cluster.stop();
  }
};
