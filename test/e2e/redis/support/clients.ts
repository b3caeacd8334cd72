import { expect } from '@jest/globals';
import { Redis as Redis5 } from 'ioredis';
import { Redis as Redis6 } from 'ioredis-6';
import { createClient as createClient5 } from 'redis';
import { createClient as createClient6 } from 'redis-6';
import type { Library } from './library.js';

/** The operations tested with both ioredis and node-redis. */
interface Client {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
  incr(key: string): Promise<unknown>;
  setAndGetHash(key: string, field: string, value: string): Promise<unknown>;
  transaction(key: string): Promise<unknown>;
  close(): Promise<unknown>;
}

const COUNT = 50;

const library = (name: string, connect: (port: number) => Promise<Client>): Library => ({
  name,
  begin: async ({ first }) => {
    const client = await connect(first);
    const key = (i: number): string => `${name}:${i}`;
    // The commands are pipelined.
    await Promise.all(Array.from({ length: COUNT }, (_, i) => client.set(key(i), `value ${i}`)));
    expect(await client.incr(`${name}:counter`)).toBe(1);
    expect(await client.setAndGetHash(`${name}:hash`, 'field', 'ä')).toEqual({ field: 'ä' });
    expect(await client.transaction(`${name}:transaction`)).toEqual([1, '1']);
    return {
      afterLoss: async () => {
        const values = await Promise.all(Array.from({ length: COUNT }, (_, i) => client.get(key(i))));
        expect(values).toEqual(Array.from({ length: COUNT }, (_, i) => `value ${i}`));
        expect(await client.incr(`${name}:counter`)).toBe(2);
        expect(await client.transaction(`${name}:transaction`)).toEqual([2, '2']);
      },
      close: () => client.close(),
    };
  },
});

const ioredis = async (redis: Redis5 | Redis6): Promise<Client> => {
  const client = redis as Redis5;
  client.on('error', () => undefined);
  return {
    set: (key, value) => client.set(key, value),
    get: (key) => client.get(key),
    incr: (key) => client.incr(key),
    setAndGetHash: async (key, field, value) => {
      await client.hset(key, field, value);
      return client.hgetall(key);
    },
    transaction: async (key) => (await client.multi().incr(key).get(key).exec())?.map(([, reply]) => reply),
    close: () => client.quit(),
  };
};

const nodeRedis = async (redis: unknown): Promise<Client> => {
  const client = redis as ReturnType<typeof createClient5>;
  client.on('error', () => undefined);
  await client.connect();
  return {
    set: (key, value) => client.set(key, value),
    get: (key) => client.get(key),
    incr: (key) => client.incr(key),
    setAndGetHash: async (key, field, value) => {
      await client.hSet(key, field, value);
      return { ...(await client.hGetAll(key)) };
    },
    transaction: (key) => client.multi().incr(key).get(key).exec(),
    close: () => client.close(),
  };
};

const url = (port: number): string => `redis://127.0.0.1:${port}`;

export const clients: readonly Library[] = [
  library('ioredis 5', (port) => ioredis(new Redis5({ port }))),
  library('ioredis 6, version 2', (port) => ioredis(new Redis6({ port, protocol: 2 }))),
  library('ioredis 6, version 3', (port) => ioredis(new Redis6({ port, protocol: 3 }))),
  library('node-redis 5, version 2', (port) => nodeRedis(createClient5({ url: url(port) }))),
  library('node-redis 5, version 3', (port) => nodeRedis(createClient5({ url: url(port), RESP: 3 }))),
  library('node-redis 6, version 2', (port) => nodeRedis(createClient6({ url: url(port), RESP: 2 }))),
  library('node-redis 6, version 3', (port) => nodeRedis(createClient6({ url: url(port), RESP: 3 }))),
];
