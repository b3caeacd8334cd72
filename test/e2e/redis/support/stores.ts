import { expect } from '@jest/globals';
import KeyvRedis from '@keyv/redis';
import { CACHE_MANAGER, CacheModule } from '@nestjs/cache-manager';
import { Test } from '@nestjs/testing';
import type { Cache } from 'cache-manager';
import { RedisStore } from 'connect-redis';
import type { SessionData } from 'express-session';
import { Redis } from 'ioredis';
import { RateLimiterRedisNonAtomic, RateLimiterRes } from 'rate-limiter-flexible';
import { createClient } from 'redis';
import type { Library } from './library.js';

const session = (user: string): SessionData =>
  ({ cookie: { originalMaxAge: 60_000, expires: new Date(Date.now() + 60_000) }, user }) as unknown as SessionData;

export const connectRedis: Library = {
  name: 'connect-redis',
  begin: async ({ first }) => {
    const client = createClient({ url: `redis://127.0.0.1:${first}` });
    client.on('error', () => undefined);
    await client.connect();
    const store = new RedisStore({ client });
    await store.set('ada', session('Ada'));
    return {
      afterLoss: async () => {
        expect(await store.get('ada')).toMatchObject({ user: 'Ada' });
        await store.set('bob', session('Bob'));
        await store.touch('bob', session('Bob'));
        expect(((await store.ids()) as string[]).sort()).toEqual(['ada', 'bob']);
        await store.destroy('ada');
        expect(await store.length()).toBe(1);
      },
      close: () => client.close(),
    };
  },
};

export const cacheManager: Library = {
  name: '@keyv/redis with @nestjs/cache-manager',
  begin: async ({ first }) => {
    const module = await Test.createTestingModule({
      imports: [
        CacheModule.register({
          stores: [new KeyvRedis(`redis://127.0.0.1:${first}`)],
          ttl: 60_000,
        }),
      ],
    }).compile();
    const cache = module.get<Cache>(CACHE_MANAGER);
    for (const store of cache.stores) store.on('error', () => undefined);
    await cache.mset<unknown>([
      { key: 'a', value: { n: 1 } },
      { key: 'b', value: 'two', ttl: 50_000 },
    ]);
    return {
      afterLoss: async () => {
        expect(await cache.mget(['a', 'b', 'c'])).toEqual([{ n: 1 }, 'two', undefined]);
        expect(await cache.wrap('c', () => Promise.resolve(3))).toBe(3);
        await cache.mdel(['a', 'b']);
        expect([await cache.get('a'), await cache.get('c')]).toEqual([undefined, 3]);
        await cache.clear();
        expect(await cache.get('c')).toBeUndefined();
      },
      close: async () => {
        await cache.disconnect();
        await module.close();
      },
    };
  },
};

export const rateLimiter: Library = {
  name: 'RateLimiterRedisNonAtomic',
  begin: async ({ first }) => {
    const storeClient = new Redis({ port: first });
    storeClient.on('error', () => undefined);
    const limiter = new RateLimiterRedisNonAtomic({ storeClient, points: 3, duration: 600, keyPrefix: 'limit' });
    expect(await limiter.consume('user')).toMatchObject({ remainingPoints: 2 });
    return {
      afterLoss: async () => {
        expect(await limiter.consume('user', 2)).toMatchObject({ remainingPoints: 0 });
        await expect(limiter.consume('user')).rejects.toBeInstanceOf(RateLimiterRes);
      },
      close: () => storeClient.quit(),
    };
  },
};
