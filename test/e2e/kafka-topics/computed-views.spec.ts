import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { INestApplication } from '@nestjs/common';
import { z } from 'zod';
import { ViewHost } from '#apps/materializer';
import { StandaloneModule } from '#apps/standalone';
import { TidelineClient } from '#client';
import { KafkaCommandLog } from '#kafka-log';
import { createApp, listen, loadOptions, openPlatform } from '#platform';
import { DeclaredTopics, count, events, fold, topic } from '#views';
import { ScriptedBroker, ScriptedPartition } from '../../../libs/kafka-log/src/testing/index.js';
import { reservePorts } from '../../support/free-ports.js';
import { untilTrue } from '../../support/until-true.js';

const EVENTS = { paid: z.object({ cents: z.int() }) };
const payments = topic('payments', { events: EVENTS });
const viewless = topic('payments', { events: EVENTS, view: { kind: 'none' } });
const COMPACTED = { 'cleanup.policy': 'compact', 'delete.retention.ms': '0' };
const RETAINED = { from: 'retained' } as const;

/** Returns a fold and an aggregate, which both count the payments. */
const release = (version: number, more: Partial<typeof RETAINED> = {}, source = payments): unknown[] => [
  fold(source, { name: 'totals', version, ...more, initial: 0, on: { paid: (n) => n + 1 } }),
  events(source)
    .aggregate({ n: count() })
    .view({ name: 'count', version, ...more }),
];

let broker: ScriptedBroker;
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
    await untilTrue(path, async () => wanted.test((last = await this.ask(path)))).catch(() => undefined);
    expect(last).toMatch(wanted);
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

const [first, second] = [new Node(0), new Node(1)];

beforeEach(async () => {
  broker = await ScriptedBroker.start();
  directory = mkdtempSync(join(tmpdir(), 'tideline-test-'));
  ports = await reservePorts(2);
});
afterEach(async () => {
  await Promise.all([first.stop(), second.stop()]);
  await broker.close();
  ports.release();
  rmSync(directory, { recursive: true, force: true });
});

const pay = (partition: ScriptedPartition, times = 1, value: object = { cents: 1 }): void => {
  for (let n = 0; n < times; n++)
    partition.append({ key: Buffer.from('ann'), value: Buffer.from(JSON.stringify(value)) });
  broker.changed();
};
/** Both leave only the last record. */
const trim = (partition: ScriptedPartition): void => void (partition.logStart = partition.end - 1);
const compact = (partition: ScriptedPartition): void => void partition.batches.splice(0, partition.batches.length - 1);
const REMOVALS = [
  ['trimmed', {}, trim],
  ['compacted', COMPACTED, compact],
] as const;

/** Returns the partition of a topic whose three payments the first node has counted. */
const counted = async (configs: Record<string, string> = {}): Promise<ScriptedPartition> => {
  const [partition] = broker.create('payments', 1, configs);
  pay(partition, 3);
  await first.start(release(1));
  await first.counts(3);
  return partition;
};

test.each(REMOVALS)(
  'a version that would forget %s events is rejected, unless it may',
  async (word, configs, remove) => {
    const partition = await counted(configs);
    await first.start(release(2));
    await first.counts(3);
    remove(partition);
    await first.start(release(3));
    await first.refuses(new RegExp(`version 3 would forget what version 2 has counted.* ${word}`));
    expect(first.problems).toEqual(['view-rejected count', 'view-rejected totals']);
    await first.start([...release(2), ...release(3)]);
    await first.counts(3);
    await first.start(release(3, RETAINED));
    await first.counts(1);
  },
);

test('a new view begins with what Kafka has, and so does its next version while nothing more is trimmed', async () => {
  const [partition] = broker.create('payments', 1);
  pay(partition, 3);
  trim(partition);
  for (const version of [1, 2]) {
    await first.start(release(version));
    await first.counts(1);
    expect(await first.ask('views/totals')).toContain('"eventsSince"');
    expect(first.problems).toEqual([]);
  }
});

test.each(REMOVALS)(
  "a node that joins or returns after events were %s takes another's states",
  async (_, configs, remove) => {
    const partition = await counted(configs);
    remove(partition);
    await second.start(release(1));
    await second.counts(3);
    await second.stop();
    pay(partition, 3);
    await first.counts(6);
    remove(partition);
    await second.start(release(1));
    await second.counts(6);
    expect(second.problems).toEqual([]);
  },
);

test.each(['stopped', 'running'])(
  'views whose unread events were trimmed while the node was %s say so',
  async (state) => {
    const partition = await counted();
    if (state === 'stopped') await first.stop();
    pay(partition, 3);
    trim(partition);
    if (state === 'stopped') await first.start(release(1));
    await first.refuses(/view (totals@1|count), partition 0 cannot be built: its log begins at offset 6/);
    expect(first.problems).toEqual(['view-unbuildable count', 'view-unbuildable totals']);
    await first.start(release(2, RETAINED));
    await first.counts(1);
  },
);

test('views whose unread events were compacted keep their states, and stay reported', async () => {
  const partition = await counted(COMPACTED);
  await first.stop();
  pay(partition, 3);
  compact(partition);
  for (let starts = 0; starts < 2; starts++) {
    await first.start(release(1));
    await first.counts(4);
    expect(first.problems).toEqual(['view-incomplete count', 'view-incomplete totals']);
  }
});

test('states that differ between nodes are reported', async () => {
  await counted();
  const other = fold(payments, { name: 'totals', version: 1, initial: 0, on: { paid: (n) => n + 2 } });
  await second.start([other, release(1)[1]], { 'digest-interval-ms': '100' });
  await untilTrue('the report', async () => second.problems.length > 0);
  expect(second.problems).toEqual(['view-differs totals']);
});

test.each(['stopped', 'running'])(
  'a partition that is added while the node is %s is read, and a moved key reported',
  async (state) => {
    await counted();
    if (state === 'stopped') await first.stop();
    const added = new ScriptedPartition();
    broker.topics.get('payments')!.partitions.push(added);
    added.append({ key: Buffer.from('bob'), value: Buffer.from('{"cents":1}') });
    if (state === 'stopped') await first.start(release(1));
    else await first.app!.get(KafkaCommandLog).barrier({ topic: 'payments', partition: 1 });
    await first.until('views/totals/entries/bob', /^1$/);
    expect([await first.ask('views/totals/entries/ann'), first.problems]).toEqual(['3', []]);
    pay(added);
    for (const version of [null, 1, 2]) {
      if (version !== null) await first.start(release(version));
      await first.until('views/count/entries/all', /^{"n":5}$/);
      await first.until('views/totals/entries/bob', /^1$/);
      expect(first.problems).toEqual(['view-keys-moved totals']);
    }
  },
);

test('a moved key is reported even if its event stores nothing for lack of the state', async () => {
  const partitions = broker.create('payments', 2);
  const paid = (n: number, { cents }: { cents: number }): number | undefined => (n + cents < 0 ? undefined : n + cents);
  pay(partitions[0], 1, { cents: -1 });
  await first.start([fold(payments, { name: 'totals', version: 1, initial: 0, on: { paid } })]);
  await first.until('views/totals/entries/ann', /unknown-entry/);
  pay(partitions[1]);
  await first.until('views/totals/entries/ann', /^1$/);
  expect(first.problems).toEqual(['view-keys-moved totals']);
});

test("typed readers give a record without a type the topic's only event, and a view without a declaration lists it", async () => {
  pay(broker.create('payments', 1)[0]);
  await first.start([events('payments', 'paid').aggregate({ n: count() }).view({ name: 'count', version: 1 })]);
  await first.until('views/count/dead-letters', /tideline-type/);
  const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${first.port + 1}`] });
  const record = await new Promise((resolve, reject) => {
    client
      .topic(payments)
      .consume({ group: 'mailer', types: ['paid'] }, resolve)
      .catch(reject);
  });
  await client.close();
  expect(record).toMatchObject({ type: 'paid', value: { cents: 1 } });
});

test('a topic of ours that hides one of Kafka is reported, with the way out', async () => {
  broker.create('payments', 1);
  await first.start([payments], { kafka: null, 'kafka-topics': null });
  await first.until('topics', /"payments"/);
  await first.start([payments]);
  await first.until('cluster', /kafka-topic-hidden.*--kafka-follow payments:earliest/);
});

test.each(['retention.ms', 'retention.bytes'])("Debezium's rows under %s are reported", async (limit) => {
  const [partition] = broker.create('payments', 1, { 'cleanup.policy': 'delete', [limit]: '8000' });
  pay(partition, 1, { before: null, after: { id: 1 }, source: { connector: 'postgresql' }, op: 'c' });
  await first.start([]);
  await first.until('cluster', /kafka-rows-expire.*cleanup.policy=compact/);
});

test('without a view of the topic, ten times the keys and tombstones take no more memory', async () => {
  const partitions = broker.create('payments', 2);
  await first.start([release(1, {}, viewless)[1]], { 'kafka-write': 'true' });
  const bytesAfter = async (from: number, to: number): Promise<number> => {
    const keys = Array.from({ length: to - from }, (_, n) => Buffer.from(`k${from + n}`));
    partitions[0].append(...keys.map((key) => ({ key, value: Buffer.from('{"cents":1}') })));
    partitions[1].append(...keys.map((key) => ({ key })));
    broker.changed();
    await first.until('views/count/entries/all', new RegExp(`^{"n":${to}}$`));
    return first.host.viewBytes;
  };
  const bytes = await bytesAfter(0, 1_000);
  expect(await bytesAfter(1_000, 10_000)).toBeLessThan(bytes + 9_000);
  const hosted = [...first.host.hosted.values()].flatMap((view) => view.partitions);
  expect(hosted.filter((each) => each?.origin?.deletions.size)).toHaveLength(0);
  const body = JSON.stringify({ records: [{ key: 'k1', type: 'paid', value: { cents: 1 } }] });
  await first.ask('topics/payments/records', { method: 'POST', headers: { 'content-type': 'application/json' }, body });
  expect(await first.ask('views/count/entries/all')).toBe('{"n":10001}');
});

test("a later declaration drops the topic's view, and its removal brings the view back", async () => {
  await counted();
  const declared = first.app!.get(DeclaredTopics);
  declared.byName = new Map([['payments', viewless]]);
  expect(first.host.hosted.has('payments')).toBe(false);
  await first.counts(3);
  declared.byName = new Map();
  await first.until('views/payments/entries/ann', /^{"cents":1}$/);
});

test('an aggregate that waits for memory is reported by its name, and a read gets the cause', async () => {
  const partition = await counted();
  const { derived, memory, hosted } = first.host;
  derived['feedMemory'].bytes = 2 ** 40;
  await untilTrue('full memory', async () => memory.error !== null);
  pay(partition);
  await untilTrue('the stall', async () => first.problems.includes('view-stalled count'));
  pay(partition);
  expect(await first.ask('views/count/entries/all')).toContain('--memory allows');
  expect(
    [...hosted.problems.map(({ detail }) => detail), ...hosted.health.map(({ problem }) => problem)].join(),
  ).not.toContain('__tideline');
});
