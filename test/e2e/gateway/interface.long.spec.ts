import { connect } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import request from 'supertest';
import { Compile } from 'typebox/schema';
import { VIEW_DEFAULTS } from '#kernel';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

let gateway: TestGateway;
beforeAll(async () => {
  gateway = await startTestGateway({ argv: ['--record-bytes-max', '1MiB'] });
});
afterAll(async () => {
  await gateway.stop();
});

const get = (path: string) => request(gateway.server).get(path);

describe('the OpenAPI document', () => {
  interface Operation {
    readonly operationId?: string;
    readonly summary: string;
    readonly parameters?: readonly { readonly name: string; readonly in: string }[];
    readonly responses: Readonly<Record<string, unknown>>;
  }
  let text: string;
  let described: Map<string, Operation>;
  beforeAll(async () => {
    ({ text } = await get('/openapi.json').expect(200));
    const { paths } = JSON.parse(text) as { paths: Record<string, Record<string, Operation>> };
    described = new Map(
      Object.entries(paths).flatMap(([path, item]) =>
        Object.entries(item).map(([method, operation]) => [
          `${method.toUpperCase()} ${path.replaceAll(/\{(\w+)\}/g, ':$1')}`,
          operation,
        ]),
      ),
    );
  });

  test('lists exactly the registered routes, each with its parameters, responses and errors', () => {
    const registered = new Set(gateway.routes.filter((route) => /^(GET|POST|PUT|DELETE|PATCH) /.test(route)));
    expect([...described.keys()].toSorted()).toEqual([...registered].toSorted());
    for (const [route, { summary, parameters = [], responses }] of described) {
      expect(summary).toEqual(expect.any(String));
      const inPath = parameters.filter((parameter) => parameter.in === 'path').map(({ name }) => name);
      expect(inPath).toEqual([...route.matchAll(/:(\w+)/g)].map(([, name]) => name));
      expect(Object.keys(responses)[0]).toMatch(/^2/);
      expect(responses).toHaveProperty('default');
    }
  });

  test('is served as JSON and as an HTML page without external resources', async () => {
    expect(JSON.parse(text)).toMatchObject({ openapi: '3.1.0', info: { title: 'Tideline' } });
    const page = await get('/docs').expect(200);
    expect(page.headers['content-type']).toContain('text/html');
    const shown = [...page.text.matchAll(/<h3><b>(\w+)<\/b> <code>(.*?)<\/code>/g)].map(
      ([, method, path]) => `${method} ${path.replaceAll(/\{(\w+)\}/g, ':$1')}`,
    );
    expect(shown.toSorted()).toEqual([...described.keys()].toSorted());
    expect(page.text).toContain('<code>If-Modified-Since</code> is ignored');
    expect(page.text).toContain('<a href="#RecordInput">');
    expect(page.text).not.toMatch(/<script|src=|href="http/);
    expect(page.headers['content-security-policy']).toContain("default-src 'none'");
  });

  test('is linked from the front page, which is plain text or HTML', async () => {
    const text = await get('/').expect(200);
    expect(text.headers['content-type']).toContain('text/plain');
    const paths = text.text.match(/^\/\S+/gm)!;
    expect(paths).toContain('/docs');
    for (const path of paths) await get(path).expect(200);
    const page = await get('/').set('accept', 'text/html,*/*;q=0.8').expect(200);
    expect(page.headers['content-type']).toContain('text/html');
    // The page is the console if that is built, and a list of links otherwise.
    expect(page.text).toMatch(/<div id="console">|<a href="\/docs">\/docs<\/a>/);
    expect(page.headers['content-security-policy']).toContain("default-src 'none'");
  });

  test.each([
    ['/v1/topics', '/v1/topics'],
    ['/v1/topics/:topic', '/v1/topics/wide'],
    ['/v1/topics/:topic/records', '/v1/topics/default/records'],
    ['/v1/views', '/v1/views'],
    ['/v1/views/:view', '/v1/views/default'],
    ['/v1/views/:view/entries', '/v1/views/default/entries?values=true'],
    ['/v1/views/:view/archive', '/v1/views/wide/archive'],
    ['/v1/views/:view/dead-letters', '/v1/views/default/dead-letters'],
    ['/v1/cluster', '/v1/cluster'],
    ['/v1/views/:view/entries/:key', '/v1/views/default/entries/nobody'],
  ])('matches the response of GET %s', async (route, path) => {
    await request(gateway.server).put('/v1/views/default/entries/described').send({ n: 1 }).expect(200);
    const { status, body } = await get(path);
    const { responses } = described.get(`GET ${route}`)!;
    const { content } = (status === 200 ? responses['200'] : responses['default']) as {
      content: Record<string, { schema: object }>;
    };
    const { components } = JSON.parse(text) as { components: object };
    const [{ schema }] = Object.values(content);
    expect(Compile({ ...schema, components }).Errors(body)).toEqual([true, []]);
  });

  test('declares the Basic and Bearer security schemes', () => {
    const { security, components } = JSON.parse(text) as {
      security: object[];
      components: { securitySchemes: object };
    };
    expect(components.securitySchemes).toMatchObject({ password: { scheme: 'basic' }, token: { scheme: 'bearer' } });
    expect(security).toEqual([{}, { password: [] }, { token: [] }]);
  });

  test('has no dangling schema references and no duplicate operation ids', () => {
    const { components } = JSON.parse(text) as { components: { schemas: object } };
    for (const [, name] of text.matchAll(/#\/components\/schemas\/(\w+)/g)) {
      expect(components.schemas).toHaveProperty(name);
    }
    const ids = [...text.matchAll(/"operationId":"(\w+)"/g)].map(([, id]) => id);
    expect(new Set(ids).size).toBe(ids.length);
  });
});

describe('topics, views and the cluster', () => {
  test('are listed and described', async () => {
    const topics = await get('/v1/topics').expect(200);
    expect(topics.body.topics.map((topic: { name: string }) => topic.name)).toEqual(['default', 'wide']);
    const wide = await get('/v1/topics/wide').expect(200);
    expect(wide.body).toMatchObject({ name: 'wide', view: { kind: 'map', ...VIEW_DEFAULTS } });
    expect(wide.body.partitions).toHaveLength(4);
    expect((await get('/v1/topics/nowhere').expect(404)).body.code).toBe('unknown-topic');
    const views = await get('/v1/views').expect(200);
    expect(views.body.views.map((view: { view: string }) => view.view)).toEqual(['default', 'wide']);
    const view = await get('/v1/views/default').expect(200);
    expect(view.body).toMatchObject({ kind: 'map', topic: 'default', lag: expect.any(Number), slots: 256 });
    expect(view.body.settings).toEqual(VIEW_DEFAULTS);
    expect((await get('/v1/views/nowhere').expect(404)).body.code).toBe('unknown-view');
  });

  test('GET /v1/cluster lists the nodes, and PATCH changes a setting', async () => {
    const cluster = await get('/v1/cluster').expect(200);
    expect(cluster.body).toMatchObject({ node: 1, nodes: [{ id: 1, state: 'up' }], moves: [], problems: [] });
    expect(cluster.body.topics[0]).toMatchObject({ name: 'default', partitions: [{ leader: 1, replicas: [1] }] });
    const set = await request(gateway.server).patch('/v1/cluster').send({ replaceAfterMs: 0 }).expect(200);
    expect(set.body).toMatchObject({ replaceAfterMs: 0 });
    for (const body of [{ replaceAfterMs: -1 }, {}, { replaceAfter: 1 }]) {
      expect((await request(gateway.server).patch('/v1/cluster').send(body).expect(400)).body.code).toBe('bad-request');
    }
  });

  test('requests to drain, remove or replace a node are accepted with 202', async () => {
    const path = '/v1/cluster/members/1';
    const stateAfter = async (answer: request.Test): Promise<string> => (await answer.expect(202)).body.nodes[0].state;
    expect(await stateAfter(request(gateway.server).put(path).send({ state: 'draining' }))).toBe('draining');
    expect(await stateAfter(request(gateway.server).put(path).send({ state: 'up' }))).toBe('up');
    expect(await stateAfter(request(gateway.server).delete(path))).toBe('draining');
    await request(gateway.server).post(`${path}/replace`).expect(202);
    await request(gateway.server).put(path).send({ state: 'up' }).expect(202);
    for (const body of [{}, { state: 'gone' }, { stat: 'up' }])
      expect((await request(gateway.server).put(path).send(body).expect(400)).body.code).toBe('bad-request');
    for (const node of ['9', 'one', '0'])
      expect((await request(gateway.server).delete(`/v1/cluster/members/${node}`).expect(404)).body.code).toBe(
        'not-a-member',
      );
  });

  test('leadership can be transferred to members only', async () => {
    const path = '/v1/cluster/partitions/wide/2/leader';
    const moved = await request(gateway.server).post(path).send({ node: 1 }).expect(200);
    expect(moved.body).toEqual({ topic: 'wide', partition: 2, leader: 1 });
    expect((await request(gateway.server).post(path).send({ node: 9 }).expect(404)).body.code).toBe('not-a-member');
    for (const body of [{}, { node: 0 }, { node: 'one' }, { nod: 1 }, []]) {
      expect((await request(gateway.server).post(path).send(body).expect(400)).body.code).toBe('bad-request');
    }
    for (const where of ['wide/4', 'wide/x', 'nowhere/0']) {
      await request(gateway.server).post(`/v1/cluster/partitions/${where}/leader`).send({ node: 1 }).expect(404);
    }
  });
});

describe('probes', () => {
  test('report liveness, readiness and metrics', async () => {
    await get('/livez').expect(200);
    const ready = await get('/readyz?verbose').expect(200);
    expect(ready.body.checks.map((check: { name: string }) => check.name)).toContain('routing');
    await request(gateway.server).put('/v1/views/default/entries/m').send('x').expect(200);
    await get('/v1/views/default/entries/nobody').expect(404);
    const metrics = await get('/metrics').expect(200);
    expect(metrics.text).toMatch(
      /tideline_gateway_request_seconds_count\{[^}]*route="PUT \/v1\/views\/:view\/entries\/:key"[^}]*outcome="ok"[^}]*\} \d/,
    );
    expect(metrics.text).toMatch(/outcome="rejected"/);
  });

  test('report not ready while a partition has no leader', async () => {
    const own = await startTestGateway();
    try {
      own.log.cluster.elect(0 as never);
      for (;;) {
        const ready = await request(own.server).get('/readyz');
        if (ready.status === 503) {
          expect(ready.body.checks[0].detail).toContain('no leader of default/0');
          break;
        }
      }
    } finally {
      await own.stop();
    }
  });
});

describe('malformed and unroutable requests', () => {
  test('an unknown path is 404', async () => {
    for (const path of ['/v1', '/v2/topics', '/v1/views/default/entries/a/b', '/v1/topics/default/records/1']) {
      const answer = await get(path).expect(404);
      expect(answer.headers['content-type']).toContain('application/problem+json');
      expect(answer.body.code).toBe('not-found');
    }
  });

  test.each([
    ['delete', '/v1/topics/default/records', 'GET, HEAD, POST'],
    ['post', '/v1/views/default/watch', 'GET'],
    ['post', '/v1/topics/default/tail', 'GET'],
    ['put', '/v1/topics', 'GET, HEAD, POST'],
    ['get', '/v1/views/default/entries/k/commands', 'POST'],
    ['get', '/v1/cluster/partitions/default/0/leader', 'POST'],
    ['post', '/livez', 'GET, HEAD'],
  ] as const)('%s %s is 405 with Allow: %s', async (method, path, allow) => {
    const answer = await request(gateway.server)[method](path).expect(405);
    expect(answer.body.code).toBe('method-not-allowed');
    expect(answer.headers['allow'].split(', ').sort().join(', ')).toBe(allow);
  });

  test('headers that are too large are 431', async () => {
    const answer = await get('/v1/topics').set('x-large', 'x'.repeat(17 * 1024));
    expect(answer.status).toBe(431);
    expect(answer.body.code).toBe('request-too-large');
  });

  test('bytes that are not HTTP are 400 and close only that connection', async () => {
    const rawResponse = await new Promise<string>((resolve) => {
      const socket = connect(Number(new URL(gateway.url).port), '127.0.0.1', () =>
        socket.write('\x00\x01garbage\r\n\r\n'),
      );
      let text = '';
      socket.on('data', (chunk) => {
        text += chunk.toString();
      });
      socket.on('error', () => undefined);
      socket.on('close', () => resolve(text));
    });
    expect(rawResponse).toMatch(/^HTTP\/1.1 400 /);
    expect(rawResponse).toContain('"bad-request"');
    await get('/livez').expect(200);
  });

  test('a body that is not valid JSON is refused where JSON is expected', async () => {
    const path = '/v1/cluster/partitions/default/0/leader';
    const post = (type: string, text: string) =>
      request(gateway.server).post(path).set('content-type', type).send(text);
    expect((await post('application/json', '{"node":').expect(400)).body.code).toBe('malformed-json');
    expect((await post('application/json', '{"__proto__":1}').expect(400)).body.code).toBe('unsafe-key');
    expect((await post('text/csv', 'node').expect(415)).body.code).toBe('unsupported-media-type');
  });
});

describe('a plain path, which bypasses the router, and its percent-encoded form', () => {
  const entry = (key: string): string => `/v1/views/default/entries/${key}`;
  let next = 0;
  const freshKey = (): string => `key-${next++}`;
  /** Returns the plain path of `key`, and the path with its first letter percent-encoded. */
  const paths = (key: string): string[] =>
    [key, `%${key.charCodeAt(0).toString(16)}${key.slice(1)}`].map((k) => entry(k));

  interface Answer {
    readonly status: number;
    readonly headers: Record<string, string>;
    readonly body: string;
  }

  const answerOf = async (path: string, init: RequestInit = {}): Promise<Answer> => {
    const response = await fetch(gateway.url + path, init);
    const headers = Object.fromEntries(response.headers);
    delete headers['date'];
    delete headers['tideline-log-time'];
    return { status: response.status, headers, body: await response.text() };
  };

  test('give the same responses to reads', async () => {
    const key = freshKey();
    const absent = freshKey();
    await fetch(gateway.url + entry(key), { method: 'PUT', body: 'value', headers: { 'content-type': 'text/x' } });
    const { offset } = (await (
      await fetch(`${gateway.url + entry(key)}?ttl=1h`, { method: 'PUT', body: Buffer.from([0, 200, 255]) })
    ).json()) as { offset: number };
    const reads: [key: string, query: string, init?: RequestInit][] = [
      [key, ''],
      [key, '?consistency=stale'],
      [key, `?consistency=session&minOffset=${offset}`],
      [key, '?consistency=bounded&maxLagMs=1000'],
      [key, '?archived=true'],
      [key, '?consistency=never'],
      [key, '?nonsense=1'],
      [key, '?consistency=stale&consistency=stale'],
      [key, '?timeoutMs=0'],
      [key, '?keyEncoding=base64url'],
      [key, '', { headers: { 'if-none-match': `"${offset}"` } }],
      [key, '', { headers: { 'if-none-match': '"1"' } }],
      [absent, ''],
      [absent, '?consistency=stale'],
      [key, '', { method: 'HEAD' }],
    ];
    for (const [name, query, init] of reads) {
      const [plain, escaped] = await Promise.all(paths(name).map((path) => answerOf(path + query, init)));
      expect({ query, ...plain }).toEqual({ query, ...escaped });
    }
    expect((await answerOf(entry(key))).headers['tideline-expires-at']).toBeDefined();
    expect((await answerOf('/v1/views/nowhere/entries/k')).body).toEqual(
      (await answerOf('/v1/views/nowhere/entries/%6b')).body,
    );
  });

  test('give the same responses to writes, except for the offset', async () => {
    const puts: [query: string, init: RequestInit][] = [
      ['', { body: 'value' }],
      ['', { body: Buffer.alloc(300_000, 9), headers: { 'content-type': 'image/x' } }],
      ['', { body: '' }],
      ['?ttl=30s&acks=leader', { body: 'value' }],
      ['?acks=applied', { body: 'value' }],
      ['?acks=never', { body: 'value' }],
      ['?ttl=soon', { body: 'value' }],
      ['', { body: 'value', headers: { 'if-match': '"1"' } }],
      ['', { body: 'value', headers: { 'if-match': '"x"' } }],
      ['', { body: 'value', headers: { 'if-none-match': '*' } }],
      ['', { body: 'value', headers: { 'idempotency-key': 'k'.repeat(2000) } }],
      ['', { body: 'value', headers: { 'content-type': 'x'.repeat(300) } }],
      ['', { body: Buffer.alloc(1024 * 1024 + 1) }],
    ];
    const withoutOffset = ({ status, headers, body }: Answer): Answer => {
      const { etag, ['tideline-offset']: offset, ['content-length']: _length, ...rest } = headers;
      expect(etag === undefined).toBe(offset === undefined);
      return { status, headers: rest, body: body.replace(/"offset":\d+|offset \d+/g, '"offset"') };
    };
    for (const [query, init] of puts) {
      const answers: Answer[] = [];
      for (const path of paths(freshKey())) {
        answers.push(withoutOffset(await answerOf(path + query, { ...init, method: 'PUT' })));
        await fetch(gateway.url + path, { method: 'DELETE' });
      }
      expect({ query, ...answers[0] }).toEqual({ query, ...answers[1] });
    }
  });

  test('address the same entry', async () => {
    const key = freshKey();
    const [plain, escaped] = paths(key);
    const bytes = Buffer.from(Array.from({ length: 20_000 }, (_, i) => (i * 7) & 255));
    for (const [put, get] of [
      [plain, escaped],
      [escaped, plain],
    ]) {
      await fetch(gateway.url + put, { method: 'PUT', body: bytes.subarray(0, put === plain ? 20_000 : 700) });
      const got = Buffer.from(await (await fetch(gateway.url + get)).arrayBuffer());
      expect(got.equals(bytes.subarray(0, put === plain ? 20_000 : 700))).toBe(true);
    }
  });

  test('count in the same series of the metrics', async () => {
    const key = freshKey();
    for (const path of paths(key)) await fetch(gateway.url + path);
    const text = await (await fetch(`${gateway.url}/metrics`)).text();
    const series = text
      .split('\n')
      .filter(
        (line) =>
          line.startsWith('tideline_gateway_request_seconds_count') &&
          line.includes('GET /v1/views/:view/entries/:key'),
      );
    expect(series.length).toBeGreaterThan(0);
    expect(new Set(series.map((line) => line.replace(/ \d+$/, ''))).size).toBe(series.length);
  });
});
