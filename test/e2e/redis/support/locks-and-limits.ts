import { expect } from '@jest/globals';
import { Redis } from 'ioredis';
import { RedisStore } from 'rate-limit-redis';
import { RateLimiterRedis, RateLimiterRes } from 'rate-limiter-flexible';
import { Semaphore } from 'redis-semaphore';
import Redlock from 'redlock';
import type { Library } from './library.js';

const LOCK_MS = 60_000;

const connect = (port: number): Redis => {
  const client = new Redis({ port });
  client.on('error', () => undefined);
  return client;
};

/** Libraries whose every step is a Lua script. */
export const locksAndLimits: readonly Library[] = [
  {
    name: 'redlock',
    begin: async ({ first }) => {
      const client = connect(first);
      const locks = new Redlock([client], { retryCount: 0 });
      const held = await locks.acquire(['order:1'], LOCK_MS);
      await expect(locks.acquire(['order:1'], LOCK_MS)).rejects.toThrow();
      return {
        afterLoss: async () => {
          await expect(locks.acquire(['order:1'], LOCK_MS)).rejects.toThrow();
          const extended = await held.extend(LOCK_MS);
          await extended.release();
          await (await locks.acquire(['order:1'], LOCK_MS)).release();
        },
        close: () => client.quit(),
      };
    },
  },
  {
    name: 'redis-semaphore',
    begin: async ({ first }) => {
      const client = connect(first);
      const semaphore = (): Semaphore =>
        new Semaphore(client, 'printers', 2, { acquireTimeout: 50, lockTimeout: LOCK_MS, refreshInterval: 0 });
      const [one, two, three] = [semaphore(), semaphore(), semaphore()];
      expect([await one.tryAcquire(), await two.tryAcquire(), await three.tryAcquire()]).toEqual([true, true, false]);
      return {
        afterLoss: async () => {
          expect(await three.tryAcquire()).toBe(false);
          await one.release();
          expect(await three.tryAcquire()).toBe(true);
        },
        close: () => client.quit(),
      };
    },
  },
  {
    name: 'RateLimiterRedis',
    begin: async ({ first }) => {
      const storeClient = connect(first);
      const limiter = new RateLimiterRedis({ storeClient, points: 3, duration: 600, keyPrefix: 'scripted' });
      expect(await limiter.consume('user')).toMatchObject({ remainingPoints: 2 });
      return {
        afterLoss: async () => {
          expect(await limiter.consume('user', 2)).toMatchObject({ remainingPoints: 0 });
          await expect(limiter.consume('user')).rejects.toBeInstanceOf(RateLimiterRes);
        },
        close: () => storeClient.quit(),
      };
    },
  },
  {
    name: 'rate-limit-redis',
    begin: async ({ first }) => {
      const client = connect(first);
      const store = new RedisStore({
        sendCommand: (command, ...args) => client.call(command, ...args) as Promise<string>,
      });
      // The store is initialized as express-rate-limit does it.
      store.init({ windowMs: LOCK_MS } as Parameters<typeof store.init>[0]);
      const hits = async (): Promise<number> => (await store.increment('user')).totalHits;
      expect([await hits(), await hits()]).toEqual([1, 2]);
      return {
        afterLoss: async () => {
          expect(await hits()).toBe(3);
          await store.decrement('user');
          expect(await store.get('user')).toMatchObject({ totalHits: 2 });
          await store.resetKey('user');
          expect(await hits()).toBe(1);
        },
        close: () => client.quit(),
      };
    },
  },
];
