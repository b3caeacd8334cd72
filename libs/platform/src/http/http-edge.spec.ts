import { on, once } from 'node:events';
import { gzipSync } from 'node:zlib';
import { connect, type AddressInfo, type Socket } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import {
  BadRequestException,
  Body,
  Controller,
  Get,
  HttpException,
  Injectable,
  Param,
  Post,
  Put,
  Res,
} from '@nestjs/common';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import { Test } from '@nestjs/testing';
import type { FastifyInstance, FastifyReply } from 'fastify';
import { ERROR_CODES, TidelineError, type ErrorCode } from '#kernel';
import { HealthRegistry } from '../health.js';
import { TidelineLogger } from '../logger.js';
import { Metrics } from '../metrics.js';
import { loadOptions } from '../options/options.js';
import { openPlatform, type Platform } from '../platform.js';
import { OPTIONS } from '../platform-module.js';
import { createHttpEdge } from './http-adapter.js';
import { toProblem } from './problem-details.js';

/** Holds requests until a test answers them. */
class HeldRequests {
  readonly started: string[] = [];
  readonly #replies = new Map<string, FastifyReply>();
  #changed: () => void = () => undefined;

  add(key: string, reply: FastifyReply): void {
    this.started.push(key);
    this.#replies.set(key, reply);
    this.#changed();
  }

  async has(count: number): Promise<void> {
    while (this.started.length < count) await new Promise<void>((resolve) => (this.#changed = resolve));
  }

  end(key: string): void {
    void this.#replies.get(key)!.send({ key });
  }

  async closed(key: string): Promise<void> {
    const { raw } = this.#replies.get(key)!;
    if (!raw.closed) await new Promise((resolve) => raw.once('close', resolve));
  }
}

let held = new HeldRequests();

@Injectable()
@Controller('v1')
class Routes {
  @Get('things/:key')
  get(@Param('key') key: string): unknown {
    return { key };
  }

  @Post('things')
  post(@Body() body: unknown): unknown {
    return { body };
  }

  @Put('things/:key')
  put(@Param('key') key: string): never {
    if (key === 'busy') throw new TidelineError('overloaded', 'the queue is full', { details: { retryAfterMs: 2500 } });
    if (key === 'late') throw new TidelineError('timeout', 'no answer within 10 s');
    if (key === 'nest') throw new BadRequestException(['a must be b', 'c must be d']);
    if (key === 'teapot') throw new HttpException('short and stout', 418);
    throw new Error('secret detail of a defect');
  }

  @Get('turns/:key')
  turn(@Param('key') key: string, @Res() reply: FastifyReply): void {
    held.add(key, reply);
  }

  @Get('stream')
  stream(@Res() reply: FastifyReply): never {
    reply.raw.writeHead(200, { 'content-type': 'text/plain' });
    reply.raw.write('begun');
    throw new TidelineError('too-slow', 'dropped');
  }
}

const LIMITS = { requestBytesMax: 4096, keyBytesMax: 64, jsonDepthMax: 8 };
const SITE = { allowedHosts: [], corsOrigins: [], advertiseHost: 'localhost', tlsElsewhere: false };

describe('the HTTP edge', () => {
  const log: string[] = [];
  let platform: Platform;
  let app: NestFastifyApplication;
  let port: number;
  let base: string;

  beforeAll(async () => {
    const options = loadOptions({ app: 'standalone', argv: ['--base-port=0'], env: {} });
    const sink = { write: (line: string) => log.push(line) };
    const logger = new TidelineLogger({ logLevel: 'error', logFormat: 'json', sink });
    platform = openPlatform(options, { logger });
    const edge = createHttpEdge({ ...LIMITS, ...SITE, stop: platform.stop });
    const module = await Test.createTestingModule({
      imports: [platform.module],
      controllers: [Routes],
    })
      .setLogger(logger)
      .compile();
    app = module.createNestApplication<NestFastifyApplication>(edge.adapter);
    app.useGlobalFilters(edge.filter);
    await app.listen(0, '127.0.0.1');
    ({ port } = app.getHttpServer().address() as AddressInfo);
    base = `http://127.0.0.1:${port}`;
    expect(app.get(OPTIONS)).toBe(options);
  });

  afterEach(() => {
    log.length = 0;
    held = new HeldRequests();
  });
  afterAll(() => app.close());

  const call = async (method: string, path: string, body?: string, type = 'application/json') => {
    const response = await fetch(base + path, {
      method,
      ...(body !== undefined && { body, headers: { 'content-type': type } }),
    });
    return {
      statusCode: response.status,
      isProblem: response.headers.get('content-type') === 'application/problem+json',
      headers: response.headers,
      body: (await response.json()) as Record<string, unknown>,
    };
  };

  test('valid requests reach their routes', async () => {
    expect(await call('GET', '/v1/things/a%2Fb')).toMatchObject({ statusCode: 200, body: { key: 'a/b' } });
    expect((await call('POST', '/v1/things', '{"a":[1]}')).body).toEqual({ body: { a: [1] } });
  });

  test('a TidelineError becomes a problem with its code, and its outcome on a write', async () => {
    const answer = await call('PUT', '/v1/things/busy');
    expect(answer).toMatchObject({ statusCode: 429, isProblem: true });
    expect(answer.headers.get('retry-after')).toBe('3');
    expect(answer.body).toEqual({
      type: 'urn:tideline:error:overloaded',
      title: 'a queue is full; slow down',
      status: 429,
      detail: 'the queue is full',
      code: 'overloaded',
      outcome: 'rejected',
      details: { retryAfterMs: 2500 },
    });
    expect((await call('PUT', '/v1/things/late')).body).toMatchObject({ status: 504, outcome: 'unknown' });
  });

  test('an unexpected error is logged with its stack, and hidden from the client', async () => {
    const answer = await call('PUT', '/v1/things/x');
    expect(answer).toMatchObject({ statusCode: 500, isProblem: true, body: { code: 'internal', outcome: 'unknown' } });
    expect(JSON.stringify(answer.body)).not.toContain('secret');
    expect(log.join('')).toContain('secret detail of a defect');
    expect(log.join('')).toContain('http-edge.spec');
  });

  test("Nest's own exceptions become problems", async () => {
    expect((await call('PUT', '/v1/things/nest')).body).toMatchObject({
      code: 'bad-request',
      detail: 'a must be b; c must be d',
    });
    expect((await call('PUT', '/v1/things/teapot')).body).toMatchObject({ status: 400, detail: 'short and stout' });
  });

  test('an unknown path is 404, and an unsupported method is 405 with Allow', async () => {
    expect(await call('GET', '/v1/nowhere')).toMatchObject({
      statusCode: 404,
      isProblem: true,
      body: { code: 'not-found', detail: expect.stringContaining('GET /docs') },
    });
    for (const path of ['/v1/thing/a', '/things/a'])
      expect((await call('GET', path)).body).toMatchObject({
        detail: expect.stringContaining('did you mean /v1/things/a?'),
      });
    const answer = await call('DELETE', '/v1/things/a?x=1');
    expect(answer).toMatchObject({ statusCode: 405, isProblem: true, body: { code: 'method-not-allowed' } });
    expect(answer.headers.get('allow')).toBe('GET, HEAD, PUT');
    expect((await call('GET', '/v1/things')).headers.get('allow')).toBe('POST');
  });

  test.each([
    ['malformed-json', 400, '{"a":'],
    ['malformed-json', 400, ''],
    ['too-deep', 400, '['.repeat(9) + ']'.repeat(9)],
    ['unsafe-key', 400, '{"__proto__":1}'],
    ['request-too-large', 413, JSON.stringify('x'.repeat(5000))],
  ])('a body that is %s is answered with %d', async (code, status, text) => {
    const answer = await call('POST', '/v1/things', text);
    expect(answer).toMatchObject({ statusCode: status, isProblem: true, body: { code, outcome: 'rejected' } });
  });

  test('an unsupported content type is 415', async () => {
    expect(await call('POST', '/v1/things', 'a', 'text/csv')).toMatchObject({
      statusCode: 415,
      isProblem: true,
      body: { code: 'unsupported-media-type' },
    });
  });

  test('an encoded body is 415', async () => {
    const headers = { 'content-type': 'application/json', 'content-encoding': 'gzip' };
    const answer = await fetch(`${base}/v1/things`, { method: 'POST', headers, body: gzipSync('{"a":1}') });
    expect(answer.status).toBe(415);
    expect(answer.headers.get('accept-encoding')).toBe('identity');
    expect(await answer.json()).toMatchObject({ code: 'unsupported-media-type' });
    headers['content-encoding'] = 'identity';
    expect((await fetch(`${base}/v1/things`, { method: 'POST', headers, body: '{"a":1}' })).status).toBe(201);
  });

  test('no header is dropped, and more than 16 KiB of headers is 431', async () => {
    const status = (headers: number): Promise<string> =>
      new Promise((resolve, reject) => {
        const socket = connect(port, '127.0.0.1', () =>
          socket.write(
            `GET /v1/things/a HTTP/1.1\r\nHost: a\r\n${'a:\r\n'.repeat(headers)}Content-Encoding: gzip\r\n\r\n`,
          ),
        );
        socket.once('data', (data) => {
          resolve(data.toString().slice(9, 12));
          socket.destroy();
        });
        socket.on('error', reject);
      });
    expect(await status(3000)).toBe('415');
    expect(await status(20_000)).toBe('431');
  });

  test('a URL that does not decode and a key that is too long are problems too', async () => {
    expect(await call('GET', '/v1/things/%ZZ')).toMatchObject({ statusCode: 400, isProblem: true });
    expect(await call('GET', `/v1/things/${'%61'.repeat(64)}`)).toMatchObject({ statusCode: 200 });
    expect(await call('GET', `/v1/things/${'a'.repeat(300)}`)).toMatchObject({
      statusCode: 413,
      isProblem: true,
      body: { code: 'key-too-large' },
    });
  });

  test('bytes that are not HTTP get a 400, and the connection is closed', async () => {
    const answer = await new Promise<string>((resolve, reject) => {
      let text = '';
      const socket = connect(port, '127.0.0.1', () => socket.write('\u0016\u0003\u0001 hello\r\n\r\n'));
      socket.on('data', (data) => (text += data.toString()));
      socket.on('end', () => resolve(text));
      socket.on('error', reject);
    });
    expect(answer).toMatch(/^HTTP\/1\.1 400 Bad Request\r\n/);
    expect(JSON.parse(answer.split('\r\n\r\n')[1])).toMatchObject({ code: 'bad-request', status: 400 });
  });

  describe('pipelined requests', () => {
    const get = (path: string): string => `GET /v1/${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
    const connected = (): Socket => connect(port, '127.0.0.1').on('error', () => undefined);

    test('are handled one at a time, in order', async () => {
      const socket = connected();
      let answers = '';
      socket.on('data', (data) => (answers += data.toString()));
      socket.write(get('turns/a') + get('turns/b') + get('things/c'));
      await held.has(1);
      // A request on another connection does not wait. By its answer, the two queued requests would have started if they could.
      expect((await call('GET', '/v1/things/d')).statusCode).toBe(200);
      expect(held.started).toEqual(['a']);
      held.end('a');
      await held.has(2);
      held.end('b');
      while (!answers.includes('"c"')) await new Promise((resolve) => socket.once('data', resolve));
      expect(answers.match(/"[abc]"/g)).toEqual(['"a"', '"b"', '"c"']);
      socket.destroy();
    });

    test('are dropped when the connection closes', async () => {
      const socket = connected();
      socket.write(get('turns/a') + get('turns/b'));
      await held.has(1);
      socket.destroy();
      await held.closed('a');
      expect((await call('GET', '/v1/things/d')).statusCode).toBe(200);
      expect(held.started).toEqual(['a']);
    });

    test('pause the socket when many are queued', async () => {
      const accepted = on(app.getHttpServer(), 'connection') as AsyncIterable<[Socket]>;
      const socket = connected();
      await once(socket, 'connect');
      let serverSide!: Socket;
      // `fetch` may open a connection of its own at any time.
      for await ([serverSide] of accepted) if (serverSide.remotePort === socket.localPort) break;
      const paused = once(serverSide, 'pause');
      const count = 2_000;
      socket.write(get('turns/a') + get(`things/b?${'x'.repeat(500)}`).repeat(count));
      await paused;
      expect(serverSide.bytesRead).toBeLessThan(256 * 1024);
      // A chunk may end within an answer's key, so the keys are counted in the whole text.
      let answers = '';
      const done = new Promise<void>((resolve) => {
        socket.on('data', (data) => {
          answers += data.toString();
          if (answers.split('"b"').length > count) resolve();
        });
      });
      held.end('a');
      await done;
      socket.destroy();
    });
  });

  test('an error after the response has started aborts the response', async () => {
    const response = await fetch(`${base}/v1/stream`);
    await expect(response.text()).rejects.toThrow();
  });

  test('probes and metrics are served, and a failing check makes the node not ready', async () => {
    const health = app.get(HealthRegistry);
    expect(await call('GET', '/livez')).toMatchObject({ statusCode: 200, body: { status: 'live' } });
    expect(await call('GET', '/readyz')).toMatchObject({ statusCode: 200, body: { status: 'ready' } });
    const remove = health.register('leader', () => ({ ok: false, detail: 'default/0 has no leader' }));
    expect(await call('GET', '/readyz?verbose')).toMatchObject({
      statusCode: 503,
      body: { status: 'not-ready', checks: [{ name: 'leader', ok: false, detail: 'default/0 has no leader' }] },
    });
    remove();
    app.get(Metrics).gauge('tideline_raft_term').set({ topic: 'default', partition: '0' }, 7);
    const metrics = await fetch(`${base}/metrics`);
    expect(metrics.headers.get('content-type')).toContain('text/plain');
    expect(await metrics.text()).toContain('tideline_raft_term{topic="default",partition="0",region="local"} 7');
  });

  test('a draining node refuses work and still answers probes', async () => {
    await platform.stop.run();
    expect(await call('GET', '/v1/things/a')).toMatchObject({
      statusCode: 503,
      isProblem: true,
      body: { code: 'shutting-down' },
    });
    expect(await call('GET', '/livez')).toMatchObject({ statusCode: 200 });
    expect(await call('GET', '/readyz')).toMatchObject({ statusCode: 503, body: { status: 'not-ready' } });
    // An EventSource reconnects only if it got no status.
    await expect(fetch(`${base}/v1/things/a`, { headers: { accept: 'text/event-stream' } })).rejects.toThrow();
  });
});

describe('toProblem', () => {
  const DOCUMENTED = new Set([400, 401, 403, 404, 405, 409, 412, 413, 415, 421, 422, 429, 500, 503, 504]);

  test('gives every code one of the documented statuses', () => {
    for (const code of Object.keys(ERROR_CODES) as ErrorCode[]) {
      for (const write of [true, false]) {
        const { status, body } = toProblem(new TidelineError(code, 'x'), { write });
        expect(DOCUMENTED).toContain(status);
        expect(body.status).toBe(status);
        expect('outcome' in body).toBe(write);
      }
    }
  });

  test('gives a write 504 exactly if its outcome is unknown, except for internal errors', () => {
    for (const code of Object.keys(ERROR_CODES) as ErrorCode[]) {
      for (const outcome of ['rejected', 'unknown'] as const) {
        const { status } = toProblem(new TidelineError(code, 'x', { outcome }), { write: true });
        if (status !== 500) expect(status === 504).toBe(outcome === 'unknown');
      }
    }
  });

  test('sets Retry-After for retriable errors, and WWW-Authenticate for unauthorized', () => {
    const headersOf = (code: ErrorCode) => toProblem(new TidelineError(code, 'x'), { write: true }).headers;
    expect(headersOf('no-leader')['retry-after']).toBe('1');
    expect(headersOf('overloaded')['retry-after']).toBe('1');
    expect(headersOf('storage-damaged')).not.toHaveProperty('retry-after');
    expect(headersOf('unauthorized')['www-authenticate']).toBe('Basic realm="tideline", charset="UTF-8"');
  });
});

test.each([
  ['the address of the connection', false, '127.0.0.1'],
  ['the address that a TLS proxy reports, not one that the client claims', true, '203.0.113.7'],
])('a client is identified by %s', async (_what, tlsElsewhere, expected) => {
  const fastify = createHttpEdge({
    ...LIMITS,
    ...SITE,
    tlsElsewhere,
  }).adapter.getInstance() as unknown as FastifyInstance;
  fastify.get('/', ({ ip }) => ip);
  const { body } = await fastify.inject({ url: '/', headers: { 'x-forwarded-for': '198.51.100.1, 203.0.113.7' } });
  expect(body).toBe(expected);
  expect((await fastify.inject({ url: '/' })).body).toBe('127.0.0.1');
  const headers = { 'x-forwarded-for': '203.0.113.7' };
  const stranger = await fastify.inject({ url: '/', headers, remoteAddress: '198.51.100.9' });
  expect(stranger.body).toBe('198.51.100.9');
  await fastify.close();
});

test('a connection that sends no complete request is closed', async () => {
  const fastify = createHttpEdge({ ...LIMITS, ...SITE }, null, 200).adapter.getInstance() as unknown as FastifyInstance;
  await fastify.listen({ host: '127.0.0.1', port: 0 });
  const { port } = fastify.server.address() as AddressInfo;
  for (const partialRequest of ['', 'GET / HTTP/1.1\r\nhost: localhost\r\nx-slow: ']) {
    const socket = connect(port, '127.0.0.1');
    socket.write(partialRequest);
    socket.resume();
    await once(socket, 'close');
  }
  await fastify.close();
});
