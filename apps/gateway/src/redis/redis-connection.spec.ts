import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { expect, test } from '@jest/globals';
import { systemClock } from '#kernel';
import { result } from '#wire';
import { SYSTEM_USER } from '../access/user.js';
import { RedisConnection } from './redis-connection.js';
import type { RedisServer } from './redis-server.js';

test('what a slow subscriber has not taken needs little more memory than it has bytes', () => {
  const pieces: Buffer[] = [];
  /** The socket accepts the first write and never completes it. */
  const socket = new Duplex({ read: () => undefined, write: () => undefined, decodeStrings: false });
  const { write } = socket;
  socket.write = ((piece: Buffer) => {
    pieces.push(piece);
    return write.call(socket, piece, 'utf8', undefined);
  }) as typeof socket.write;
  Object.assign(socket, { setTimeout: () => socket });
  const deferred: (() => void)[] = [];
  const scheduler = { after: () => () => undefined, defer: (task: () => void) => deferred.push(task) };
  const server = {
    services: { time: { clock: systemClock, scheduler } },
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
  const kept = pieces.reduce((sum, { buffer }) => sum + buffer.byteLength, 0);
  expect(pieces.length).toBeLessThan(100);
  expect(kept).toBeGreaterThan(0.9 * count * 2000);
  expect(kept).toBeLessThan(1.1 * count * 2000);
  socket.destroy();
});
