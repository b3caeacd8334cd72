import { request, type IncomingHttpHeaders } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { hostname } from 'node:os';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { FastifyInstance } from 'fastify';
import { loadOptions } from '../options/options.js';
import { createHttpEdge } from './http-adapter.js';

const PAGE = 'https://console.example';
let fastify: FastifyInstance;
let port: number;

beforeAll(async () => {
  const argv = ['--base-port=0', '--allowed-hosts=log.example', `--cors-origins=${PAGE}`];
  const { adapter, filter } = createHttpEdge(loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' }));
  fastify = adapter.getInstance() as unknown as FastifyInstance;
  fastify.setErrorHandler((error, incoming, reply) => filter.answer(error, incoming, reply));
  fastify.all('/', () => 'done');
  await fastify.listen({ port: 0, host: '127.0.0.1' });
  ({ port } = fastify.server.address() as AddressInfo);
});
afterAll(() => fastify.close());

const call = (method: string, headers: Record<string, string>, path = '/') =>
  new Promise<{ status: number; headers: IncomingHttpHeaders; text: string }>((resolve, reject) => {
    request({ port, method, path, headers, agent: false }, (response) => {
      let text = '';
      response.on('data', (data: Buffer) => (text += data.toString()));
      response.on('end', () => resolve({ status: response.statusCode!, headers: response.headers, text }));
    })
      .on('error', reject)
      .end();
  });

describe('the Host of a request', () => {
  test.each([
    '127.0.0.1',
    '192.0.2.7:7400',
    '[::1]:7400',
    'localhost:7400',
    'gateway',
    'tideline.localhost',
    'node-1.LOCAL',
    'gateway.tideline.svc.cluster.local:7400',
    'node.internal.',
    hostname(),
    'Log.example:443',
  ])('%s is accepted', async (host) => {
    expect(await call('GET', { host })).toMatchObject({ status: 200, text: 'done' });
  });

  test.each(['evil.example', 'log.example.evil.example:7400', 'localhost.evil.example', '127.0.0.1.evil.example'])(
    '%s is rejected as foreign',
    async (host) => {
      const answer = await call('GET', { host });
      expect(answer.status).toBe(421);
      expect(JSON.parse(answer.text)).toMatchObject({ code: 'foreign-host' });
    },
  );

  test('is also checked in an absolute request target', async () => {
    expect(await call('GET', { host: 'localhost' }, 'http://evil.example/')).toMatchObject({ status: 421 });
    expect(await call('GET', { host: 'evil.example' }, 'http://localhost/')).toMatchObject({ status: 421 });
    expect(await call('GET', { host: 'localhost' }, 'http://localhost@evil.example/')).toMatchObject({ status: 400 });
    expect(await call('GET', { host: 'localhost' }, 'http://localhost/')).toMatchObject({ status: 200 });
  });

  test('is rejected if it is malformed or repeated', async () => {
    expect(await call('GET', { host: 'a b' })).toMatchObject({ status: 400 });
    const answer = await new Promise<string>((resolve) => {
      const socket = connect(port, '127.0.0.1', () =>
        socket.write('GET / HTTP/1.1\r\nHost: localhost\r\nhost: localhost\r\nConnection: close\r\n\r\n'),
      );
      let text = '';
      socket.on('data', (data) => (text += data.toString()));
      socket.on('end', () => resolve(text));
    });
    expect(answer).toMatch(/^HTTP\/1\.1 400 /);
  });
});

describe('a web page', () => {
  const host = 'localhost:7400';

  test.each([
    { origin: 'https://evil.example' },
    { origin: 'http://localhost:3000' },
    { origin: 'null' },
    { 'sec-fetch-site': 'cross-site' },
    { 'sec-fetch-site': 'same-site' },
    { origin: 'http://localhost:7400', 'sec-fetch-site': 'cross-site' },
  ])('of another site may not write: %j', async (headers) => {
    for (const method of ['POST', 'PUT', 'DELETE']) {
      const answer = await call(method, { host, ...(headers as Record<string, string>) });
      expect(answer.status).toBe(403);
      expect(JSON.parse(answer.text)).toMatchObject({ code: 'forbidden', outcome: 'rejected' });
    }
    const read = await call('GET', { host, ...(headers as Record<string, string>) });
    expect(read.status).toBe(200);
    expect(read.headers).not.toHaveProperty('access-control-allow-origin');
  });

  test('of this node may write, also behind a proxy that ends TLS', async () => {
    for (const origin of ['http://localhost:7400', 'https://localhost:7400']) {
      expect(await call('POST', { host, origin, 'sec-fetch-site': 'same-origin' })).toMatchObject({ status: 200 });
    }
    expect(await call('POST', { host, 'sec-fetch-site': 'none' })).toMatchObject({ status: 200 });
  });

  test('of an origin in cors-origins passes the preflight and may write', async () => {
    const page = { host, origin: PAGE, 'sec-fetch-site': 'cross-site' };
    const preflight = await call('OPTIONS', {
      ...page,
      'access-control-request-method': 'PUT',
      'access-control-request-headers': 'if-match,idempotency-key',
    });
    expect(preflight).toMatchObject({
      status: 204,
      headers: {
        'access-control-allow-origin': PAGE,
        'access-control-allow-methods': 'GET, HEAD, POST, PUT, PATCH, DELETE',
        'access-control-allow-headers': 'if-match,idempotency-key',
      },
    });
    const write = await call('PUT', page);
    expect(write).toMatchObject({ status: 200, headers: { 'access-control-allow-origin': PAGE, vary: 'origin' } });
  });
});
