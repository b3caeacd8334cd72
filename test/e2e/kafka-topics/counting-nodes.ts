/** Two nodes in the test's process that count the payments of a scripted broker. Specs call `openBroker` and `closeAll` around each test. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { INestApplication } from '@nestjs/common';
import { z } from 'zod';
import { ViewHost } from '#apps/materializer';
import { StandaloneModule } from '#apps/standalone';
import { createApp, listen, loadOptions, openPlatform } from '#platform';
import { count, events, fold, topic } from '#views';
import { ScriptedBroker, ScriptedPartition } from '../../../libs/kafka-log/src/testing/index.js';
import { reservePorts } from '../../support/free-ports.js';
import { untilTrue } from '../../support/until-true.js';

const EVENTS = { paid: z.object({ cents: z.int() }) };
export const payments = topic('payments', { events: EVENTS });
export const viewless = topic('payments', { events: EVENTS, view: { kind: 'none' } });
export const COMPACTED = { 'cleanup.policy': 'compact', 'delete.retention.ms': '0' };
export const RETAINED = { from: 'retained' } as const;

/** Returns a fold and an aggregate, which both count the payments. */
export const release = (version: number, more: Partial<typeof RETAINED> = {}, source = payments): unknown[] => [
  fold(source, { name: 'totals', version, ...more, initial: 0, on: { paid: (n) => n + 1 } }),
  events(source)
    .aggregate({ n: count() })
    .view({ name: 'count', version, ...more }),
];

export let broker: ScriptedBroker;
let directory: string;
let ports: Awaited<ReturnType<typeof reservePorts>>;

class Node {
  app: INestApplication | null = null;

  constructor(private readonly number: number) {}

  get port(): number {
    return ports.basePort + 100 * this.number;
  }

  get host(): ViewHost {
    return this.app!.get(ViewHost);
  }

  /** Starts the node, or restarts it. */
  async start(views: readonly unknown[], more: Record<string, string | null> = {}): Promise<void> {
    await this.stop();
    const given = {
      'data-dir': join(directory, `${this.number}`),
      'base-port': this.port,
      'log-level': 'fatal',
      kafka: `127.0.0.1:${broker.address.port}`,
      'kafka-topics': 'payments',
      ...(this.number > 0 && { join: `127.0.0.1:${ports.basePort + 10}` }),
      ...more,
    };
    const argv = Object.entries(given).flatMap(([name, value]) => (value === null ? [] : `--${name}=${value}`));
    const platform = openPlatform(loadOptions({ app: 'standalone', argv, env: {} }));
    this.app = await createApp(platform, StandaloneModule.forRoot(platform, { views }));
    await listen(platform, this.app);
  }

  async stop(): Promise<void> {
    await this.app?.close();
    this.app = null;
  }

  async ask(path: string, init?: RequestInit): Promise<string> {
    return (await fetch(`http://127.0.0.1:${this.port}/v1/${path}`, init)).text();
  }

  async until(path: string, wanted: RegExp): Promise<void> {
    let last = '';
    await untilTrue(path, async () => wanted.test((last = await this.ask(path)))).catch((cause: unknown) => {
      throw new Error(`${path} answers ${last}, and not ${wanted}`, { cause });
    });
  }

  async counts(n: number): Promise<void> {
    await this.until('views/totals/entries/ann', new RegExp(`^${n}$`));
    await this.until('views/count/entries/all', new RegExp(`^{"n":${n}}$`));
  }

  async refuses(reason: RegExp): Promise<void> {
    await this.until('views/totals/entries/ann', reason);
    await this.until('views/count/entries/all', reason);
  }

  get problems(): string[] {
    return this.host.hosted.problems.map(({ code, view }) => `${code} ${view}`).sort();
  }
}

export const [first, second] = [new Node(0), new Node(1)];

export const openBroker = async (): Promise<void> => {
  broker = await ScriptedBroker.start();
  directory = mkdtempSync(join(tmpdir(), 'tideline-test-'));
  ports = await reservePorts(2);
};
export const closeAll = async (): Promise<void> => {
  await Promise.all([first.stop(), second.stop()]);
  await broker.close();
  ports.release();
  rmSync(directory, { recursive: true, force: true });
};

export const pay = (partition: ScriptedPartition, times = 1, value: object = { cents: 1 }): void => {
  for (let n = 0; n < times; n++)
    partition.append({ key: Buffer.from('ann'), value: Buffer.from(JSON.stringify(value)) });
  broker.changed();
};
/** Both leave only the last record. */
export const trim = (partition: ScriptedPartition): void => void (partition.logStart = partition.end - 1);
export const compact = (partition: ScriptedPartition): void =>
  void partition.batches.splice(0, partition.batches.length - 1);
export const REMOVALS = [
  ['trimmed', {}, trim],
  ['compacted', COMPACTED, compact],
] as const;

/** Returns the partition of a topic whose three payments the first node has counted. */
export const counted = async (configs: Record<string, string> = {}): Promise<ScriptedPartition> => {
  const [partition] = broker.create('payments', 1, configs);
  pay(partition, 3);
  await first.start(release(1));
  await first.counts(3);
  return partition;
};
