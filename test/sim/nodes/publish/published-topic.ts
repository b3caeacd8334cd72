import assert from 'node:assert/strict';
import type { Cluster, SkippedRecords } from '#api';
import { TidelineClient } from '#client';
import { TidelineError } from '#kernel';
import type { MemoryKafka, MemoryTopic } from '../../../../libs/kafka-log/src/testing/index.js';
import { untilTrue } from '../../../support/until-true.js';
import { call } from '../rest-calls.js';
import { FOLDER, type SeededCluster } from '../seeded-cluster.js';
import type { SeededNode } from '../seeded-node.js';
import { SeededSite } from '../seeded-site.js';

/** Nothing connects to this address: seeded nodes write to the simulation's `kafkaTarget`. */
export const PUBLISH = ['--kafka=127.0.0.1:9092', '--kafka-publish=out'];
export const SKIPPING = [...PUBLISH, '--kafka-skip-refused=out'];
/** Kafka 4 has this config by default. */
export const CHECKED_TIME = { 'message.timestamp.after.max.ms': '3600000' };
export const DOWN = new TidelineError('connection-lost', 'no broker answers');
const SNAPSHOTS = '--snapshot-interval-ms=1000';
const WAIT_MS_MAX = 90_000;

/** The topic `out` on seeded nodes, and its copy in a Kafka in memory. */
export class PublishedTopic {
  client!: TidelineClient;
  /** The offset of the last record that `write` has appended. */
  lastWritten = 0;
  readonly kafka: MemoryKafka;

  constructor(readonly cluster: SeededCluster) {
    this.kafka = cluster.simulation.kafkaTarget;
  }

  get target(): MemoryTopic {
    return this.kafka.topics.get('out')!;
  }

  /** Kafka's committed records as `key=value`, partition by partition. */
  get arrived(): string[] {
    const { partitions = [] } = this.kafka.topics.get('out') ?? {};
    return partitions.flatMap(({ records }) => records.map(({ key, value }) => `${key}=${value}`));
  }

  get node(): SeededNode {
    return this.cluster.processes.find(({ running }) => running)!;
  }

  /** `create` has the options of `topic create`; null creates no topic. */
  async start({ nodes = 1, args = PUBLISH, views = '', create = '' as string | null } = {}): Promise<this> {
    await this.cluster.start({ nodes, args: [SNAPSHOTS, ...args], views });
    if (create !== null) await this.run(`topic create out ${create}`);
    await this.connect();
    return this;
  }

  /** Restarts a node with other options. */
  async relaunch(node: SeededNode, args: readonly string[]): Promise<void> {
    const { cluster } = this;
    const { processes } = cluster;
    await node.stop();
    const join = processes.length > 1 ? [cluster.join(...processes.keys())] : [];
    await cluster.ready([cluster.launch(node.name, processes.indexOf(node), [...join, SNAPSHOTS, ...args])]);
  }

  /** Takes a backup, and returns the function that replaces the cluster by it. */
  async backUp(): Promise<() => Promise<void>> {
    const { cluster } = this;
    const [{ processes }, site] = [cluster, new SeededSite(cluster, [])];
    const run = async (...args: string[]): Promise<void> => {
      const { code, stderr } = await site.tideline([...args, `${FOLDER}/backup`], [processes[0].nativeAddress]);
      assert(code === 0, stderr);
    };
    await run('backup');
    return async () => {
      await cluster.stop('SIGKILL');
      for (const node of processes) node.emptyDisk();
      await run('restore', '--data-dir', `${FOLDER}/${processes[0].name}`);
      for (const node of processes) node.start();
      await cluster.ready();
      await this.connect();
    };
  }

  /** Runs a command, and resolves with its output. */
  async run(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.cluster.tideline(this.node, ...line.trim().split(' '));
    assert(code === 0, stderr);
    return stdout;
  }

  /** Appends records that are given as `key=value`. A value that ends in `!` comes from a clock that is two hours ahead. */
  async write(...texts: string[]): Promise<void> {
    const records = texts
      .map((text) => text.split('='))
      .map(([key, value]) => ({
        key: key || null,
        value,
        ...(value.endsWith('!') && { timestamp: Date.now() + 7_200_000 }),
      }));
    this.lastWritten = (await this.client.append('out', records)).at(-1)!.lastOffset;
  }

  status(): Promise<Cluster> {
    return call<Cluster>(this.node, '/v1/cluster');
  }

  skipped(): Promise<SkippedRecords> {
    return call<SkippedRecords>(this.node, '/v1/topics/out/outlet/skipped');
  }

  async problems(ofCode = 'outlet-stopped'): Promise<string> {
    const { problems } = await this.status();
    return problems.flatMap(({ code, detail }) => (code === ofCode ? detail : [])).join('\n');
  }

  untilProblem(pattern: RegExp, code?: string): Promise<void> {
    return this.until(`the problem ${pattern}`, async () => pattern.test(await this.problems(code)));
  }

  /** Waits until Kafka has as many records and the status is clean, and then expects exactly these. */
  async untilArrived(...texts: string[]): Promise<void> {
    await this.until(`${texts.length} records`, async () => this.arrived.length >= texts.length);
    await this.untilFollowing();
    assert.deepEqual(this.arrived, texts);
  }

  untilFollowing(): Promise<void> {
    return this.until('an outlet without lag', async () => {
      const [{ state, lagMs } = {}] = (await this.status()).outlets ?? [];
      return state === 'following' && lagMs === 0 && (await this.problems()) === '';
    });
  }

  until(what: string, condition: () => Promise<boolean>): Promise<void> {
    return untilTrue(what, condition, WAIT_MS_MAX);
  }

  private async connect(): Promise<void> {
    const addresses = this.cluster.processes.map(({ nativeAddress }) => nativeAddress);
    this.client = await TidelineClient.connect({ addresses });
  }
}
