import { expect } from '@jest/globals';
import { Redis as Redis5 } from 'ioredis';
import { Redis as Redis6 } from 'ioredis-6';
import { createSentinel as createSentinel5 } from 'redis';
import { createSentinel as createSentinel6 } from 'redis-6';
import { RunningStopwatch } from '../../../support/running-stopwatch.js';
import { untilTrue } from '../../../support/until-true.js';
import type { Library, RedisPorts } from './library.js';
import { RawRedis } from './raw-redis.js';

const NAME = 'mymaster';
const FAILOVER_MS_MAX = 3000;
const PAUSE_MS = 20;

interface Counter {
  incr(key: string): Promise<unknown>;
  /** Exercises the library's main feature, and checks the result. */
  use?(): Promise<void>;
  close(): Promise<unknown>;
}

/** Writes without a pause, and remembers the longest time without a success. */
class SteadyWriter {
  private readonly stopwatch = new RunningStopwatch();
  private running = true;
  private readonly work: Promise<void>;
  writes = 0;
  longestGapMs = 0;

  constructor(client: Counter, key: string) {
    this.work = this.run(client, key);
  }

  private async run(client: Counter, key: string): Promise<void> {
    while (this.running) {
      const written = await client.incr(key).then(
        () => true,
        () => false,
      );
      this.longestGapMs = Math.max(this.longestGapMs, this.stopwatch.ms);
      if (written) {
        this.writes++;
        this.stopwatch.restart();
      }
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }

  async stop(): Promise<void> {
    this.running = false;
    await this.work;
    this.stopwatch.close();
  }
}

/** A client that has all nodes as its sentinels. It finds another node by itself when the one that it uses is killed. */
export const sentinelClient = (name: string, connect: (ports: RedisPorts) => Promise<Counter>): Library => ({
  name: `${name} with a list of sentinels`,
  begin: async (ports) => {
    const client = await connect(ports);
    await client.use?.();
    const writer = new SteadyWriter(client, `sentinel:${name}`);
    await untilTrue('a write', async () => writer.writes > 0);
    return {
      // A busy machine may have delayed earlier writes, which has nothing to do with the failover.
      beforeLoss: () => (writer.longestGapMs = 0),
      afterLoss: async () => {
        const before = writer.writes;
        await untilTrue('more writes', async () => writer.writes > before + 1);
        await writer.stop();
        expect(writer.longestGapMs).toBeLessThan(FAILOVER_MS_MAX);
        await client.use?.();
      },
      close: async () => {
        await writer.stop();
        await client.close();
      },
    };
  },
});

const ioredis = async (redis: Redis5 | Redis6): Promise<Counter> => {
  const client = redis as Redis5;
  client.on('error', () => undefined);
  return { incr: (key) => client.incr(key), close: () => client.quit() };
};

const nodeRedis = async (sentinel: unknown): Promise<Counter> => {
  const client = sentinel as ReturnType<typeof createSentinel5>;
  client.on('error', () => undefined);
  await client.connect();
  return { incr: (key) => client.incr(key), close: () => client.close() };
};

const addresses = (nodes: readonly number[]): { host: string; port: number }[] =>
  nodes.map((port) => ({ host: '127.0.0.1', port }));

/** Behaves like Jedis: asks one sentinel for the master, and then only listens for +switch-master. */
const listener: Library = {
  name: 'a client that only listens to its sentinels',
  begin: async ({ nodes: [lost, other] }) => {
    const redis = await RawRedis.connect(other);
    expect(await redis.command('SENTINEL', 'get-master-addr-by-name', 'orders')).toBe(
      `*2\r\n$9\r\n127.0.0.1\r\n$${String(other).length}\r\n${other}\r\n`,
    );
    redis.write('SUBSCRIBE +switch-master\r\n');
    await redis.next(':1\r\n');
    return {
      afterLoss: async () => {
        expect(await redis.next('orders')).toContain(`orders 127.0.0.1 ${lost} 127.0.0.1 ${other}\r\n`);
      },
      close: async () => redis.close(),
    };
  },
};

export const sentinelClients: readonly Library[] = [
  sentinelClient('ioredis 5', ({ nodes }) => ioredis(new Redis5({ sentinels: addresses(nodes), name: NAME }))),
  sentinelClient('ioredis 6', ({ nodes }) => ioredis(new Redis6({ sentinels: addresses(nodes), name: NAME }))),
  sentinelClient('node-redis 5', ({ nodes }) =>
    nodeRedis(createSentinel5({ name: NAME, sentinelRootNodes: addresses(nodes), passthroughClientErrorEvents: true })),
  ),
  sentinelClient('node-redis 6', ({ nodes }) =>
    nodeRedis(createSentinel6({ name: NAME, sentinelRootNodes: addresses(nodes), passthroughClientErrorEvents: true })),
  ),
  listener,
];
