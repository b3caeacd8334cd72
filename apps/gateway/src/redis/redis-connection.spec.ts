import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { expect, test } from '@jest/globals';
import { systemClock } from '#kernel';
import { result } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import { DEFAULT_LIMITS } from '../service/gateway-options.js';
import { RedisConnection } from './redis-connection.js';
import type { RedisServer } from './redis-server.js';
import { TrafficCounts } from './traffic-counts.js';

test("a slow subscriber's unsent messages take little more memory than their size", () => {
  const chunks: Buffer[] = [];
  /** The socket accepts the first write and never completes it. */
  const socket = new Duplex({ read: () => undefined, write: () => undefined, decodeStrings: false });
  const { write } = socket;
  socket.write = ((chunk: Buffer) => {
    chunks.push(chunk);
    return write.call(socket, chunk, 'utf8', undefined);
  }) as typeof socket.write;
  Object.assign(socket, { setTimeout: () => socket });
  const deferred: (() => void)[] = [];
  const scheduler = { after: () => () => undefined, defer: (task: () => void) => deferred.push(task) };
  const server = {
    services: {
      time: { clock: systemClock, scheduler },
      limits: DEFAULT_LIMITS,
      arrivals: { follow: () => undefined },
      memory: { note: () => undefined },
    },
    counts: new TrafficCounts(systemClock),
    access: { guest: () => SYSTEM_USER },
    subscriptions: { remove: () => Promise.resolve() },
    blocked: { release: () => false },
  } as unknown as RedisServer;
  const connection = new RedisConnection(1, server, socket as unknown as Socket);

  const message = { tag: 'push', value: [result.bytes(Buffer.alloc(2000))] } as const;
  const count = 2000;
  for (let i = 0; i < count; i++) {
    connection.push(message);
    for (const task of deferred.splice(0)) task();
  }
  const retainedBytes = chunks.reduce((sum, { buffer }) => sum + buffer.byteLength, 0);
  expect(chunks.length).toBeLessThan(100);
  expect(retainedBytes).toBeGreaterThan(0.9 * count * 2000);
  expect(retainedBytes).toBeLessThan(1.1 * count * 2000);
  socket.destroy();
});
