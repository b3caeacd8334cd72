import type { AddressInfo, Server as NetServer } from 'node:net';
import { connect as connectSocket, type Socket } from 'node:net';
import { afterEach, describe, expect, test } from '@jest/globals';
import { Logger } from '@nestjs/common';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom, lastValueFrom, take, toArray, type Observable } from 'rxjs';
import { TidelineError } from '#kernel';
import { TidelineJsonClient, TidelineJsonTcpServer, type TidelineJsonTcpOptions } from './index.js';

Logger.overrideLogger(false);

const until = async (condition: () => boolean): Promise<void> => {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve));
};

/** Records the calls of the handlers. */
class HandlerCounts {
  pulled = 0;
  returned = 0;
  echoed = 0;
}
let counts = new HandlerCounts();

/** The handlers of a server, by the `cmd` of their pattern. */
const HANDLERS: Readonly<Record<string, (data: never) => unknown>> = {
  echo: (data: unknown) => {
    counts.echoed++;
    return data;
  },
  later: async (data: unknown) => {
    await new Promise((resolve) => setImmediate(resolve));
    return { got: data };
  },
  nothing: () => undefined,
  async *pull({ size, count }: { size: number; count: number }) {
    try {
      for (let i = 0; i < count; i++) {
        counts.pulled++;
        yield 'x'.repeat(size);
      }
    } finally {
      counts.returned++;
    }
  },
  never: () => new Promise(() => undefined),
  'tideline-error': () => {
    throw new TidelineError('not-leader', 'ask node 3', { outcome: 'rejected', details: { leader: 3 } });
  },
  // oxlint-disable-next-line require-yield -- it breaks off before its first item
  async *'stream-error'() {
    throw new TidelineError('offset-out-of-range', 'trimmed');
  },
  // oxlint-disable-next-line require-yield -- it breaks off before its first item
  async *defect() {
    throw new TypeError('the password is 1234');
  },
  bigint: () => ({ big: 12345678901234567890n, bytes: Buffer.from([1, 2, 255]) }),
  circular: () => {
    const loop: Record<string, unknown> = {};
    loop['self'] = loop;
    return loop;
  },
};

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
  counts = new HandlerCounts();
});

const start = async (server: TidelineJsonTcpServer): Promise<void> => {
  for (const [cmd, handle] of Object.entries(HANDLERS)) {
    server.addHandler({ cmd }, async (data) => (await handle(data as never)) as never);
  }
  await new Promise<void>((resolve, reject) => server.listen((error) => (error ? reject(error) : resolve())));
  cleanups.push(() => server.close());
};

/** The part of Nest's ClientProxy that the tests use. Its event types differ from client to client. */
interface Client {
  connect(): Promise<unknown>;
  send<T = unknown>(pattern: unknown, data: unknown): Observable<T>;
}

interface World {
  readonly server: { readonly callCount: number };
  readonly client: Client;
  /** Cuts the client's connection abruptly. */
  cut(): void;
}

const json = async (options: Partial<TidelineJsonTcpOptions> = {}, Client: typeof ClientTCP = ClientTCP) => {
  const server = new TidelineJsonTcpServer({ host: '127.0.0.1', port: 0, ...options });
  await start(server);
  const { port } = server.unwrap<NetServer>().address() as AddressInfo;
  const client = new Client({ host: '127.0.0.1', port });
  cleanups.push(() => client.close());
  return { server, client, port, cut: () => client.unwrap<Socket>().destroy() };
};

const failure = (result: Observable<unknown>): Promise<Record<string, unknown>> =>
  lastValueFrom(result).then(
    (value) => {
      throw new Error(`answered ${JSON.stringify(value)}`);
    },
    (error: unknown) => error as Record<string, unknown>,
  );

const strategies: [string, () => Promise<World>][] = [
  ['JSON server with a stock client', () => json()],
  ['JSON server with our client', () => json({}, TidelineJsonClient)],
];

describe.each(strategies)('%s', (_name, makeWorld) => {
  const ask = (client: Client, cmd: string, data: unknown = {}): Observable<unknown> => client.send({ cmd }, data);

  test('answers with values, promises and undefined', async () => {
    const { client, server } = await makeWorld();
    expect(await lastValueFrom(ask(client, 'echo', { a: [1, 'ä', null] }))).toEqual({ a: [1, 'ä', null] });
    expect(await lastValueFrom(ask(client, 'later', 5))).toEqual({ got: 5 });
    await lastValueFrom(ask(client, 'nothing'), { defaultValue: 'empty' });
    await until(() => server.callCount === 0);
  });

  test('streams all items of a generator', async () => {
    const { client } = await makeWorld();
    expect(await lastValueFrom(ask(client, 'pull', { size: 3, count: 0 }).pipe(toArray()))).toEqual([]);
    const pulled = await lastValueFrom(ask(client, 'pull', { size: 3, count: 4 }).pipe(toArray()));
    expect(pulled).toEqual(['xxx', 'xxx', 'xxx', 'xxx']);
  });

  test('matches concurrent calls with their own responses', async () => {
    const { client } = await makeWorld();
    const all = await Promise.all(Array.from({ length: 200 }, (_, i) => lastValueFrom(ask(client, 'later', i))));
    expect(all).toEqual(Array.from({ length: 200 }, (_, i) => ({ got: i })));
  });

  test('errors arrive with code, outcome and details, and internal errors hide their message', async () => {
    const { client } = await makeWorld();
    expect(await failure(ask(client, 'tideline-error'))).toEqual({
      status: 'error',
      code: 'not-leader',
      outcome: 'rejected',
      message: 'ask node 3',
      details: { leader: 3 },
    });
    expect(await failure(ask(client, 'stream-error'))).toMatchObject({ code: 'offset-out-of-range' });
    const defect = await failure(ask(client, 'defect'));
    expect(defect).toMatchObject({ code: 'internal', outcome: 'unknown' });
    expect(JSON.stringify(defect)).not.toContain('1234');
    expect(await failure(ask(client, 'no-such-thing'))).toMatchObject({ code: 'not-found', outcome: 'rejected' });
  });

  test('a response that cannot be serialized becomes an error', async () => {
    const { client } = await makeWorld();
    expect(await failure(ask(client, 'circular'))).toMatchObject({ code: 'internal', outcome: 'unknown' });
    expect(await lastValueFrom(ask(client, 'echo', 'still here'))).toBe('still here');
  });

  test('when the client disconnects, its producers are torn down and its calls forgotten', async () => {
    const { client, server, cut } = await makeWorld();
    const seen: unknown[] = [];
    const errors: unknown[] = [];
    for (let i = 0; i < 3; i++) {
      ask(client, 'pull', { size: 1, count: 1e9 }).subscribe({
        next: (item) => seen.push(item),
        error: (error) => errors.push(error),
      });
    }
    ask(client, 'never').subscribe({ error: (error) => errors.push(error) });
    await until(() => seen.length > 0 && counts.pulled > 3 && server.callCount === 4);
    cut();
    await until(() => counts.returned === 3 && server.callCount === 0);
    await until(() => errors.length === 4);
  });

  test('a response that completes is torn down once', async () => {
    const { client, server } = await makeWorld();
    await lastValueFrom(ask(client, 'pull', { size: 1, count: 2 }));
    await until(() => server.callCount === 0);
    expect(counts.returned).toBe(1);
  });
});

describe.each(strategies.slice(1))('%s', (_name, makeWorld) => {
  test('unsubscribing tears the producer down and leaves the connection open', async () => {
    const { client, server } = await makeWorld();
    await firstValueFrom(client.send({ cmd: 'pull' }, { size: 1, count: 1e9 }));
    await until(() => counts.returned === 1 && server.callCount === 0);
    const items = client.send({ cmd: 'pull' }, { size: 1, count: 5 }).pipe(take(2), toArray());
    expect(await lastValueFrom(items)).toEqual(['x', 'x']);
    await until(() => server.callCount === 0);
  });
});

test('bigints are sent as strings, and Buffers in their JSON form', async () => {
  const { client } = await json();
  expect(await lastValueFrom(client.send({ cmd: 'bigint' }, {}))).toEqual({
    big: '12345678901234567890',
    bytes: { type: 'Buffer', data: [1, 2, 255] },
  });
});

test('listening on a port in use fails with address-in-use', async () => {
  const { port } = await json();
  const second = start(new TidelineJsonTcpServer({ host: '127.0.0.1', port }));
  await expect(second).rejects.toMatchObject({ code: 'address-in-use' });
});

/* ---- slow readers and malformed input ---- */

/** A JSON client made of a bare socket. */
const rawJson = async (port: number) => {
  let last = '';
  let items = 0;
  let answers = 0;
  let closed = false;
  const socket = await new Promise<Socket>((resolve) => {
    const connecting = connectSocket({ port, host: '127.0.0.1' }, () => resolve(connecting));
  });
  // Marks are counted chunk by chunk, because the input is too large to search repeatedly.
  const count = (text: string, mark: string): number => text.split(mark).length - 1;
  socket.on('data', (chunk) => {
    const fresh = last.slice(-20) + chunk.toString();
    items += count(fresh, '"response"') - count(last.slice(-20), '"response"');
    answers += count(fresh, '"isDisposed":true') - count(last.slice(-20), '"isDisposed":true');
    last = (last + chunk.toString()).slice(-10_000);
  });
  socket.on('error', () => undefined);
  socket.on('close', () => (closed = true));
  cleanups.push(() => socket.destroy());
  const send = (packet: unknown): void => {
    const body = JSON.stringify(packet);
    socket.write(`${body.length}#${body}`);
  };
  return { socket, send, text: () => last, items: () => items, answers: () => answers, closed: () => closed };
};

const untilStable = async (value: () => number): Promise<void> => {
  for (let quiet = 0, before = -1; quiet < 10; quiet = before === value() ? quiet + 1 : 0) {
    before = value();
    for (let i = 0; i < 20; i++) await new Promise((resolve) => setImmediate(resolve));
  }
};

test('the JSON server writes the answers of one turn of the event loop at once', async () => {
  const { port, server } = await json();
  const writes: string[] = [];
  server.unwrap<NetServer>().on('connection', (socket: Socket) => {
    const write = socket.write.bind(socket) as (text: string) => boolean;
    socket.write = (text: string) => {
      writes.push(text);
      return write(text);
    };
  });
  const raw = await rawJson(port);
  const packets = ['a', 'b', 'c'].map((id) => JSON.stringify({ id, pattern: { cmd: 'echo' }, data: id }));
  raw.socket.write(packets.map((packet) => `${packet.length}#${packet}`).join(''));
  await until(() => raw.answers() === 3);
  expect(writes).toHaveLength(1);
});

describe('a reader of the JSON server that does not read', () => {
  test('pauses the stream when the buffers are full, and gets the rest when it reads again', async () => {
    const { port, server } = await json({ sendBufferBytesMax: 64 * 1024 });
    const raw = await rawJson(port);
    raw.socket.pause();
    raw.send({ id: '1', pattern: { cmd: 'pull' }, data: { size: 10_000, count: 5000 } });
    await until(() => counts.pulled > 10);
    await untilStable(() => counts.pulled);
    expect(counts.pulled).toBeLessThan(5000);
    raw.socket.resume();
    await until(() => counts.returned === 1 && server.callCount === 0);
    await until(() => raw.answers() === 1);
    expect(raw.items()).toBe(5000);
  });

  test('is disconnected after stallMs', async () => {
    const { port, server } = await json({ sendBufferBytesMax: 64 * 1024, stallMs: 50 });
    const raw = await rawJson(port);
    raw.socket.pause();
    raw.send({ id: '1', pattern: { cmd: 'pull' }, data: { size: 10_000, count: 1_000_000 } });
    await until(() => counts.returned === 1 && server.callCount === 0);
  });

  test('has no further requests handled while its responses are backed up', async () => {
    const { port } = await json({ sendBufferBytesMax: 64 * 1024 });
    const raw = await rawJson(port);
    raw.socket.pause();
    const text = 'x'.repeat(50_000);
    const count = 1000;
    for (let i = 0; i < count; i++) raw.send({ id: `${i}`, pattern: { cmd: 'echo' }, data: text });
    await untilStable(() => counts.echoed);
    expect(counts.echoed).toBeLessThan(count);
    raw.socket.resume();
    await until(() => raw.answers() === count);
  });
});

describe('a raw client of the JSON server', () => {
  const expectEcho = async (client: Client): Promise<void> => {
    expect(await lastValueFrom(client.send({ cmd: 'echo' }, 'works'))).toBe('works');
  };

  test.each([
    ['HTTP', 'GET / HTTP/1.1\r\nHost: example.org\r\n\r\n', 'malformed-frame'],
    ['noise without an end', 'x'.repeat(100), 'malformed-frame'],
    ['a negative length', '-5#{}', 'malformed-frame'],
    ['a length in another notation', '1e3#{}', 'malformed-frame'],
    ['a huge length', '9999999999#{', 'request-too-large'],
    ['no JSON', '3#{a}', 'malformed-json'],
    ['deep JSON', `200#${'['.repeat(200)}`, 'too-deep'],
  ])('that sends %s gets an error and is closed, and others are served', async (_name, text, code) => {
    const { port, client } = await json();
    const raw = await rawJson(port);
    raw.socket.write(text);
    await until(() => raw.closed());
    expect(raw.text()).toContain(`"code":"${code}"`);
    await expectEcho(client);
  });

  test.each(['null', '5', '"x"', '[]', '{}', '{"id":null}', '{"pattern":null,"id":{}}', '{"isDisposed":true}'])(
    'that sends %s is still served, and so are others',
    async (text) => {
      const { port, client } = await json();
      const raw = await rawJson(port);
      raw.socket.write(`${text.length}#${text}`);
      raw.send({ id: 'a', pattern: { cmd: 'echo' }, data: 1 });
      await until(() => raw.text().includes('"id":"a","response":1'));
      await expectEcho(client);
    },
  );

  test('can send astral characters one byte at a time', async () => {
    const { port } = await json();
    const raw = await rawJson(port);
    const body = JSON.stringify({ id: '😀', pattern: { cmd: 'echo' }, data: 'ß😀'.repeat(50) });
    for (const byte of Buffer.from(`${body.length}#${body}`)) raw.socket.write(Buffer.from([byte]));
    await until(() => raw.text().includes('isDisposed'));
    expect(raw.text()).toContain('ß😀ß😀');
  });

  test('may neither reuse a call id nor exceed callsMax', async () => {
    const { port } = await json({ callsMax: 2 });
    const raw = await rawJson(port);
    raw.send({ id: '1', pattern: { cmd: 'never' }, data: 1 });
    raw.send({ id: '1', pattern: { cmd: 'never' }, data: 1 });
    await until(() => raw.text().includes('"code":"bad-request"'));
    raw.send({ id: '2', pattern: { cmd: 'never' }, data: 1 });
    raw.send({ id: '3', pattern: { cmd: 'never' }, data: 1 });
    await until(() => raw.text().includes('"code":"overloaded"'));
  });
});
