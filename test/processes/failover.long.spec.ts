import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { RespClient } from '../support/resp-client.js';
import { RunningStopwatch } from '../support/running-stopwatch.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

/** These tests use real processes, real disks and SIGKILL. The tests of a suite run in order on one cluster. */
let cluster: RealCluster;
let client: TidelineClient;
let loads = 0;
const REDIS_PORT_OFFSET = 3;

const useCluster = (options: { readonly split: boolean }): void => {
  beforeAll(async () => {
    cluster = await startRealCluster({ killable: 'all', ...options });
    client = await TidelineClient.connect({ addresses: cluster.addresses });
  });
  afterAll(async () => {
    await client.close();
    await cluster.stop();
  });
};

const entryUrl = (address: string, key: string): string => `http://${address}/v1/views/default/entries/${key}`;

/** Keeps `inFlight` puts under way until told to stop; remembers what was acknowledged and the longest pause between acknowledgements. */
class Load {
  readonly acknowledged = new Map<string, string>();
  readonly errors: unknown[] = [];
  /** No two loads write the same keys. */
  private readonly name = `load-${++loads}`;
  private next = 0;
  private running = true;
  private readonly sinceAck = new RunningStopwatch();
  gapMs = 0;
  private readonly workers: Promise<void>[];

  constructor(
    private readonly target: TidelineClient,
    inFlight: number,
  ) {
    this.workers = Array.from({ length: inFlight }, () => this.work());
  }

  private async work(): Promise<void> {
    while (this.running) {
      const n = this.next++;
      const key = `${this.name}-${n}`;
      try {
        await this.target.set('default', key, `value-${n}`);
      } catch (error) {
        if (this.running) this.errors.push(error);
        continue;
      }
      this.gapMs = Math.max(this.gapMs, this.sinceAck.ms);
      this.sinceAck.restart();
      this.acknowledged.set(key, `value-${n}`);
    }
  }

  resetGap(): void {
    this.gapMs = 0;
    this.sinceAck.restart();
  }

  async until(acknowledged: number): Promise<void> {
    while (this.acknowledged.size < acknowledged) await new Promise((resolve) => setTimeout(resolve, 5));
  }

  /** Starts no more operations, and waits for those in flight. */
  async stop(): Promise<void> {
    this.running = false;
    await Promise.all(this.workers);
    this.sinceAck.close();
  }
}

const expectAllStored = async (acknowledged: ReadonlyMap<string, string>): Promise<void> => {
  const entries = [...acknowledged.entries()];
  for (let i = 0; i < entries.length; i += 256) {
    const found = await Promise.all(
      entries.slice(i, i + 256).map(async ([key]) => (await client.get('default', key))?.value.toString()),
    );
    expect(found).toEqual(entries.slice(i, i + 256).map(([, value]) => value));
  }
};

describe('three nodes', () => {
  useCluster({ split: false });

  test('any node takes any request, and metrics of the leader move with appends, rejections and leadership', async () => {
    const gateways = cluster.launcher.gateways;
    for (const [i, gateway] of gateways.entries()) {
      const put = await fetch(entryUrl(gateway.httpAddress, `from-${i}`), { method: 'PUT', body: `value ${i}` });
      expect(put.status).toBeLessThan(300);
      for (const other of gateways)
        expect(await (await fetch(entryUrl(other.httpAddress, `from-${i}`))).text()).toBe(`value ${i}`);
    }

    const leader = await cluster.leader('default');
    const { httpAddress } = leader;
    const values = async (): Promise<Record<string, number>> => {
      const lines = (await (await fetch(`http://${httpAddress}/metrics`)).text()).split('\n');
      const series = lines.filter((line) => line.includes('topic="default",partition="0"') || line.includes('peer='));
      return Object.fromEntries(series.map((line) => [line.split('{')[0], Number(line.split('} ')[1])]));
    };
    const before = await values();
    for (const [body, ok] of [
      ['one', true],
      ['another', false],
    ] as const) {
      const put = await fetch(entryUrl(httpAddress, 'a'), { method: 'PUT', body, headers: { 'idempotency-key': 'k' } });
      expect(put.ok).toBe(ok);
    }
    const untilChanged = (name: string): Promise<void> =>
      untilTrue(`${name} to move`, async () => (await values())[name] !== before[name]);
    // Only leaders measure it.
    await untilChanged('tideline_raft_peer_rtt_seconds');
    const transfer = await fetch(`http://${httpAddress}/v1/cluster/partitions/default/0/leader`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ node: cluster.launcher.logNodes.findIndex((node) => node !== leader) + 1 }),
    });
    expect(transfer.status).toBe(200);
    for (const name of [
      'tideline_raft_leader_changes_total',
      'tideline_raft_proposals_committed',
      'tideline_raft_proposals_failed',
      'tideline_storage_bytes_written_total',
    ])
      await untilChanged(name);
  });

  test('the leader killed under load: nothing acknowledged is lost, no error is shown, and writes go on within 2 s', async () => {
    const load = new Load(client, 32);
    await load.until(2000);
    const leader = await cluster.leader('default');
    load.resetGap();
    leader.kill('SIGKILL');
    await load.until(load.acknowledged.size + 2000);
    await load.stop();
    expect(load.errors).toEqual([]);
    expect(load.gapMs).toBeLessThanOrEqual(2000);
    await expectAllStored(load.acknowledged);

    leader.start();
    await cluster.launcher.ready();
    const [[key, value]] = load.acknowledged;
    expect(await (await fetch(entryUrl(leader.httpAddress, key))).text()).toBe(value);
  });

  test('a 20 MB transaction sent through a follower survives the kill of the leader', async () => {
    const leader = await cluster.leader('default');
    const other = cluster.launcher.gateways.find((node) => node !== leader)!;
    const redis = await RespClient.connect(Number(other.httpAddress.split(':')[1]) + REDIS_PORT_OFFSET);
    const keys = Array.from({ length: 20 }, (_, i) => `long-${i}`);
    const valueOf = (key: string): string => key.padEnd(1_000_000, '.');
    await redis.ask(['MULTI']);
    for (const key of keys) expect(await redis.ask(['SET', key, valueOf(key)])).toBe('QUEUED');
    const replies = await redis.ask(['EXEC']);
    leader.kill('SIGKILL');
    redis.close();
    expect(replies).toEqual(keys.map(() => 'OK'));
    for (const key of keys) {
      const found = await client.get('default', key);
      expect(found?.value.equals(Buffer.from(valueOf(key)))).toBe(true);
    }
    leader.start();
    await cluster.launcher.ready();
  });

  test('all three killed at once under load and started again: nothing acknowledged is lost', async () => {
    const load = new Load(client, 32);
    await load.until(2000);
    for (const process of cluster.launcher.processes) process.kill('SIGKILL');
    for (const process of cluster.launcher.processes) await process.stop('SIGKILL');
    for (const process of cluster.launcher.processes) process.start();
    await cluster.launcher.ready();
    await load.stop();
    expect(load.acknowledged.size).toBeGreaterThanOrEqual(2000);
    await expectAllStored(load.acknowledged);
  });

  test('SIGINT stops every node cleanly within 5 s', async () => {
    const children = cluster.launcher.processes.map((process) => process.child!);
    const stopwatch = new RunningStopwatch();
    await cluster.launcher.stop('SIGINT');
    stopwatch.close();
    expect(stopwatch.ms).toBeLessThan(5000);
    expect(children.map((child) => [child.exitCode, child.signalCode])).toEqual(children.map(() => [0, null]));
  });
});

describe('three log nodes, two materializers, one gateway', () => {
  useCluster({ split: true });

  test('the leader killed under load: nothing acknowledged is lost and no error is shown', async () => {
    const load = new Load(client, 32);
    await load.until(2000);
    load.resetGap();
    const leader = await cluster.leader('default');
    leader.kill('SIGKILL');
    await load.until(load.acknowledged.size + 2000);
    await load.stop();
    expect(load.errors).toEqual([]);
    expect(load.gapMs).toBeLessThanOrEqual(2000);
    await expectAllStored(load.acknowledged);
    leader.start();
    await cluster.launcher.ready();
  });

  test('a materializer killed: the other one serves the reads', async () => {
    await client.set('default', 'a', 'before');
    const [first] = cluster.launcher.processes.filter((process) => process.app === 'materializer');
    first.kill('SIGKILL');
    for (let i = 0; i < 20; i++) {
      await client.set('default', 'a', `after ${i}`);
      expect((await client.get('default', 'a'))?.value.toString()).toBe(`after ${i}`);
    }
  });
});
