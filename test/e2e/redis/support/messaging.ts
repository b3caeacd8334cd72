import { createServer, type Server as HttpServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect } from '@jest/globals';
import { Controller, Module, type INestMicroservice } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { ClientProxyFactory, EventPattern, MessagePattern, Transport } from '@nestjs/microservices';
import { createAdapter, createShardedAdapter } from '@socket.io/redis-adapter';
import { Redis } from 'ioredis';
import { firstValueFrom } from 'rxjs';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { untilTrue } from '../../../support/until-true.js';
import type { Library } from './library.js';

const events: string[] = [];

@Controller()
class Greeter {
  @MessagePattern('greet')
  greet(name: string): string {
    return `hello ${name}`;
  }

  @EventPattern('seen')
  seen(name: string): void {
    events.push(name);
  }
}

@Module({ controllers: [Greeter] })
class GreeterModule {}

export const nestTransport: Library = {
  name: 'Nest Transport.REDIS',
  begin: async ({ first, second }) => {
    const retries = { retryAttempts: 100, retryDelay: 100 };
    const server: INestMicroservice = await NestFactory.createMicroservice(GreeterModule, {
      transport: Transport.REDIS,
      options: { port: first, ...retries },
      logger: false,
    });
    await server.listen();
    const client = ClientProxyFactory.create({ transport: Transport.REDIS, options: { port: second, ...retries } });
    const greet = (name: string): Promise<string> => firstValueFrom(client.send<string>('greet', name));
    expect(await greet('Ada')).toBe('hello Ada');
    return {
      afterLoss: async () => {
        await untilTrue('an answer', async () => {
          const answer = await Promise.race([greet('Bob'), new Promise((resolve) => setTimeout(resolve, 500))]);
          return answer === 'hello Bob';
        });
        client.emit('seen', 'Eve').subscribe();
        await untilTrue('the event', async () => events.includes('Eve'));
      },
      close: async () => {
        client.close();
        await server.close();
      },
    };
  },
};

/** Starts a Socket.IO server whose Redis adapter connects to this port. */
const socketServer = async (port: number, sharded: boolean) => {
  const http: HttpServer = createServer();
  const clients = [new Redis({ port }), new Redis({ port })];
  for (const client of clients) client.on('error', () => undefined);
  const [pub, sub] = clients;
  const server = new Server(http, { adapter: sharded ? createShardedAdapter(pub, sub) : createAdapter(pub, sub) });
  await new Promise<void>((resolve) => {
    http.listen(0, '127.0.0.1', resolve);
  });
  return {
    server,
    url: `http://127.0.0.1:${(http.address() as AddressInfo).port}`,
    close: async () => {
      await server.close();
      for (const client of clients) await client.quit();
    },
  };
};

const socketIo = (name: string, sharded: boolean): Library => ({
  name,
  begin: async ({ first, second }) => {
    const servers = [await socketServer(first, sharded), await socketServer(second, sharded)];
    const sockets = servers.map(({ url }) => io(url, { transports: ['websocket'] }));
    const received: string[][] = [[], []];
    for (const [i, socket] of sockets.entries()) socket.on('news', (text: string) => received[i].push(text));
    await untilTrue('both sockets', async () => sockets.every(({ connected }) => connected));
    const [{ server }] = servers;
    const expectBroadcast = async (text: string): Promise<void> => {
      await untilTrue('all sockets, asked of one server', async () => {
        const found = await server.fetchSockets().catch(() => []);
        return found.length === 2;
      });
      server.emit('news', text);
      await untilTrue('the message at both', async () => received.every((texts) => texts.includes(text)));
    };
    await expectBroadcast('before');
    return {
      afterLoss: () => expectBroadcast('after'),
      close: async () => {
        for (const socket of sockets) socket.disconnect();
        for (const one of servers) await one.close();
      },
    };
  },
});

export const socketIoAdapters: readonly Library[] = [
  socketIo('@socket.io/redis-adapter', false),
  socketIo('@socket.io/redis-adapter, sharded', true),
];
