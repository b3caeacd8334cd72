import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { ClientProxyFactory, Transport } from '@nestjs/microservices';
import { TidelineClient, isTidelineError } from '#client';
import { firstValueFrom, take, toArray } from 'rxjs';
import { startNodeProcess, type NodeProcess } from '../../support/test-process.js';
import { untilTrue } from '../../support/until-true.js';

/**
 * What programs written against release 0.1.0 do. These tests passed there as they are; a change of the product never changes them, unless what 0.1.0
 * answered was wrong.
 */
describe('a program written against release 0.1.0', () => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-surface-'));
  let node: NodeProcess;
  let client: TidelineClient;

  beforeAll(async () => {
    writeFileSync(join(directory, 'tideline.yaml'), 'logLevel: warn\nsnapshotIntervalMs: 10m\n');
    // One option of each kind: a path, a port, a duration, a size, a choice, a list, a flag.
    const options = {
      config: join(directory, 'tideline.yaml'),
      'data-dir': join(directory, 'data'),
      'election-timeout-ms': '800ms',
      'segment-bytes': '32MiB',
      durability: 'os',
      'read-mode': 'barrier',
      topics: 'orders:2,sessions+archive+ttl=1h',
      'resp-databases': 'default,orders',
      zone: 'rack-1',
      'replace-after': '5m',
    };
    const argv = Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]);
    const env = { ...process.env, TIDELINE_LOG_FORMAT: 'json' };
    node = await startNodeProcess(['apps/cli/bin/tideline.cjs', 'start', ...argv], { env });
    client = await TidelineClient.connect({ addresses: [`127.0.0.1:${node.basePort + 1}`] });
  });

  afterAll(async () => {
    await client?.close();
    await node?.stop();
    rmSync(directory, { recursive: true, force: true });
  });

  const url = (): string => `http://127.0.0.1:${node.basePort}`;
  const ask = async (
    method: string,
    path: string,
    body?: unknown,
    headers: Record<string, string> = {},
  ): Promise<{ readonly status: number; readonly headers: Headers; readonly body: unknown }> => {
    const isText = typeof body === 'string';
    const response = await fetch(url() + path, {
      method,
      headers: isText || body === undefined ? headers : { 'content-type': 'application/json', ...headers },
      body: isText || body === undefined ? (body as string) : JSON.stringify(body),
    });
    const text = await response.text();
    const isJson = /json/.test(response.headers.get('content-type') ?? '');
    return { status: response.status, headers: response.headers, body: isJson && text ? JSON.parse(text) : text };
  };

  test('puts, reads, conditions and deletes entries over REST', async () => {
    const entry = '/v1/views/default/entries/user%2F1';
    const put = await ask('PUT', `${entry}?ttl=1h`, 'Ada', { 'content-type': 'text/plain' });
    expect(put).toMatchObject({ status: 200, body: { partition: 0, offset: expect.any(Number) } });
    const got = await ask('GET', entry);
    expect([got.status, got.body, got.headers.get('content-type')]).toEqual([200, 'Ada', 'text/plain']);
    const tag = got.headers.get('etag')!;
    expect(tag).toBe(`"${(put.body as { offset: number }).offset}"`);
    for (const name of [
      'tideline-offset',
      'tideline-term',
      'tideline-node',
      'tideline-log-time',
      'tideline-expires-at',
    ])
      expect(got.headers.get(name)).toBeTruthy();
    expect((await ask('PUT', entry, 'B', { 'if-none-match': '*' })).status).toBe(412);
    expect((await ask('PUT', entry, 'B', { 'if-match': tag })).status).toBe(200);
    expect((await ask('HEAD', entry)).status).toBe(200);
    expect((await ask('GET', `${entry}?consistency=stale`)).body).toBe('B');
    expect(await ask('GET', '/v1/views/default/entries?prefix=user/&values=true&limit=5')).toMatchObject({
      body: { entries: [{ key: 'user/1', value: 'B' }], cursor: null },
    });
    expect((await ask('GET', `${entry}/history`)).body).toMatchObject({
      versions: [{ change: 'put', value: 'B' }, { change: 'none' }, { change: 'put', value: 'Ada' }],
    });
    expect((await ask('DELETE', entry)).status).toBe(200);
    expect((await ask('GET', entry)).body).toMatchObject({ code: 'unknown-entry', status: 404 });
  });

  test('a time to live without a unit is in milliseconds', async () => {
    await ask('PUT', '/v1/views/default/entries/short?ttl=30', 'x');
    await untilTrue(
      'the entry to expire',
      async () => (await ask('GET', '/v1/views/default/entries/short')).status === 404,
    );
  });

  test('runs commands and transactions over REST', async () => {
    const entry = '/v1/views/default/entries/visits';
    expect(await ask('POST', `${entry}/commands`, { op: 'incrby', args: [5] })).toMatchObject({
      status: 200,
      body: { result: 5, partition: 0 },
    });
    const transaction = {
      conditions: [{ key: 'order', ifNoneMatch: '*' }],
      commands: [
        { key: 'visits', op: { name: 'incrby', args: [1] } },
        { key: 'order', value: { pieces: 1 } },
      ],
    };
    expect(await ask('POST', '/v1/views/default/transactions', transaction)).toMatchObject({
      status: 200,
      body: { results: [{ ok: true, result: 6 }, { ok: true }] },
    });
    expect(await ask('POST', '/v1/views/default/transactions', transaction)).toMatchObject({
      status: 412,
      body: { code: 'condition-failed' },
    });
  });

  test('appends, reads, searches and tails records over REST', async () => {
    const records = [
      { key: 'o1', value: { item: 'tea' }, type: 'placed', headers: { trace: 'a' }, ttlMs: 3_600_000 },
      { key: 'o2', value: 'text' },
      { key: 'o3', valueBase64: '/w==' },
    ];
    const once = { 'idempotency-key': 'surface-1' };
    const first = await ask('POST', '/v1/topics/orders/records', { records }, once);
    expect(first).toMatchObject({ status: 200, body: { firstOffset: expect.any(Number) } });
    expect((await ask('POST', '/v1/topics/orders/records', { records }, once)).body).toEqual(first.body);
    const lines = '{"key":"o4","value":1}\n{"key":"o4","value":null}\n';
    const type = { 'content-type': 'application/x-ndjson' };
    expect((await ask('POST', '/v1/topics/orders/records?acks=applied', lines, type)).status).toBe(200);
    const found = await ask('GET', '/v1/topics/orders/search?key=o1&where=item%3Dtea');
    expect(found.body).toMatchObject({
      records: [{ key: 'o1', value: { item: 'tea' }, type: 'placed', headers: { trace: 'a' } }],
    });
    const { partition } = (found.body as { records: { partition: number }[] }).records[0];
    const page = await ask('GET', `/v1/topics/orders/records?partition=${partition}&from=earliest&limit=10`);
    expect(page.body).toMatchObject({ partition, records: expect.any(Array), nextOffset: expect.any(Number) });

    const stop = new AbortController();
    const tail = await fetch(`${url()}/v1/topics/orders/tail?from=earliest&key=o1`, { signal: stop.signal });
    const reader = tail.body!.pipeThrough(new TextDecoderStream()).getReader();
    let text = '';
    while (!/^data: .*\n/m.test(text)) text += (await reader.read()).value;
    stop.abort();
    expect(text).toMatch(/^retry: 1000$/m);
    expect(text).toMatch(/^id: \d+:\d+(,\d+:\d+)*$/m);
    expect(JSON.parse(/^data: (.*)$/m.exec(text)![1])).toMatchObject({ key: 'o1', value: { item: 'tea' } });
  });

  test('creates, describes, changes and deletes topics, and finds its way over the other routes', async () => {
    const given = { name: 'made', partitions: 2, retention: { ms: 3_600_000 }, view: { defaultTtlMs: 60_000 } };
    expect((await ask('POST', '/v1/topics', given)).status).toBe(200);
    expect((await ask('GET', '/v1/topics/made')).body).toMatchObject({ name: 'made', retention: { ms: 3_600_000 } });
    expect((await ask('PATCH', '/v1/topics/made', { retention: 'state' })).status).toBe(200);
    expect((await ask('DELETE', '/v1/topics/made')).status).toBeLessThan(300);
    for (const path of [
      '/livez',
      '/readyz?verbose',
      '/metrics',
      '/openapi.json',
      '/docs',
      '/v1/topics',
      '/v1/views',
      '/v1/views/default',
    ])
      expect([path, (await ask('GET', path)).status]).toEqual([path, 200]);
    expect((await ask('GET', '/v1/cluster')).body).toMatchObject({ nodes: [{ id: 1, state: 'up' }], problems: [] });
    expect((await ask('POST', '/v1/views/default/snapshots')).body).toMatchObject({ snapshots: [{ view: 'default' }] });
    expect((await ask('GET', '/v1/views/sessions/archive')).body).toEqual({ entries: [], cursor: null });
  });

  test('uses the client of Node', async () => {
    const written = await client.set('default', 'sdk', 'one', { ttlMs: 60_000, contentType: 'text/plain' });
    expect((await client.get('default', 'sdk'))!.value.toString()).toBe('one');
    await client.set('default', 'sdk', 'two', { ifOffset: written.offset });
    const refused = await client.set('default', 'sdk', 'three', { ifAbsent: true }).catch((error: unknown) => error);
    expect(isTidelineError(refused) && [refused.code, refused.outcome]).toEqual(['condition-failed', 'rejected']);
    expect(await client.command('default', 'sdk-list', 'rpush', ['a', 'b'])).toMatchObject({ result: 2 });
    expect(await client.transaction('default', { commands: [{ key: 'sdk-t', value: 'x' }] })).toMatchObject({
      results: [{ ok: true }],
    });
    const page = await client.scan('default', { prefix: 'sdk', limit: 10 });
    expect(page.entries.map(({ key }) => key.toString())).toEqual(['sdk', 'sdk-list', 'sdk-t']);

    const [range] = await client.append('orders', [{ key: 'sdk-1', value: 'a', type: 'made' }], { partition: 1 });
    expect(range).toMatchObject({ partition: 1, firstOffset: expect.any(Number) });
    const { records } = await client.fetch('orders', { partition: 1, from: range.firstOffset });
    expect(records[0]).toMatchObject({ offset: range.firstOffset, type: 'made' });
    for await (const record of client.tail('orders', { partition: 1, from: range.firstOffset })) {
      expect(record.key?.toString()).toBe('sdk-1');
      break;
    }
    const observed = await firstValueFrom(client.tail('orders', { partition: 1, from: 'earliest' }));
    expect(observed.offset).toBeLessThanOrEqual(range.firstOffset);
    const events = await firstValueFrom(client.watch('default', { prefix: 'sdk' }).pipe(take(4), toArray()));
    expect(events.map(({ type }) => type)).toEqual(['put', 'put', 'put', 'live']);

    await client.createTopic('sdk-topic', { partitions: 2 });
    expect(await client.describeTopic('sdk-topic')).toMatchObject({ name: 'sdk-topic' });
    await client.alterTopic('sdk-topic', { retention: 'state' });
    await client.deleteTopic('sdk-topic');
    expect(await client.endOffset('orders', 1)).toBeGreaterThan(range.firstOffset);
    expect(await client.views()).toEqual(
      expect.arrayContaining([expect.objectContaining({ view: 'default', kind: 'map' })]),
    );
    await client.del('default', 'sdk');
    expect(await client.get('default', 'sdk')).toBeNull();
  });

  test('uses the stock client of Nest', async () => {
    const nest = ClientProxyFactory.create({ transport: Transport.TCP, options: { port: node.basePort + 2 } });
    const send = (cmd: string, payload: object): Promise<unknown> => firstValueFrom(nest.send({ cmd }, payload));
    expect(await send('set', { key: 'nest', value: 'Ada', ttl: '30s' })).toMatchObject({ partition: 0 });
    expect(await send('get', { key: 'nest' })).toMatchObject({ key: 'nest', value: 'Ada' });
    expect(await send('command', { key: 'nest-n', op: 'incrby', args: [2] })).toMatchObject({ result: 2 });
    expect(await send('transaction', { commands: [{ key: 'nest-t', value: 1 }] })).toMatchObject({
      results: [{ ok: true }],
    });
    expect(await send('scan', { prefix: 'nest' })).toMatchObject({
      entries: [{ key: 'nest' }, { key: 'nest-n' }, { key: 'nest-t' }],
    });
    expect(await send('append', { topic: 'orders', records: [{ key: 'n', value: { a: 1 } }] })).toMatchObject({
      firstOffset: expect.any(Number),
    });
    expect(await send('fetch', { topic: 'orders', partition: 0, from: 'earliest' })).toMatchObject({ partition: 0 });
    expect(await send('tail', { topic: 'orders', from: 'earliest' })).toMatchObject({
      position: expect.any(String),
      record: {},
    });
    expect(await send('watch', { prefix: 'nest' })).toMatchObject({ event: 'put', entry: { key: 'nest' } });
    expect(await send('del', { key: 'nest' })).toMatchObject({ partition: 0 });
    expect(await send('get', { key: 'nest' })).toBeNull();
    nest.close();
  });

  test('uses the command line', async () => {
    const tideline = async (...args: string[]): Promise<string> => {
      const address = ['--address', `127.0.0.1:${node.basePort + 1}`];
      return (await promisify(execFile)('node', ['apps/cli/bin/tideline.cjs', ...address, ...args])).stdout;
    };
    await tideline('topic', 'create', 'shell', '--partitions', '1', '--retention', '7d,1GiB');
    await tideline('set', 'cli', 'hello', '--ttl', '30s', '--if-absent');
    expect(await tideline('get', 'cli')).toMatch(/^hello\n?$/);
    await tideline('append', 'shell', 'text', '--key', 'a', '--type', 'made');
    const [line] = (await tideline('tail', 'shell', '--from', 'earliest', '--limit', '1')).split('\n');
    expect(JSON.parse(line)).toMatchObject({ key: 'a', type: 'made', value: 'text' });
    const file = join(directory, 'values.ndjson');
    writeFileSync(file, '{"id":"x","n":1}\n{"id":"y","n":2}\n');
    await tideline('import', file, '--topic', 'shell', '--key', 'id', '--batch', '100');
    await tideline('export', 'shell', join(directory, 'shell.view'));
    await tideline('topic', 'create', 'copy');
    await tideline('import', join(directory, 'shell.view'), '--view', 'copy');
    expect(JSON.parse(await tideline('--json', 'scan', '--view', 'copy'))).toHaveLength(3);
    expect(JSON.parse(await tideline('cluster', 'status', '-o', 'json'))).toMatchObject({ problems: [] });
    expect(await tideline('view', 'list')).toContain('shell');
    await tideline('del', 'cli');
    await expect(tideline('get', 'cli')).rejects.toMatchObject({ code: 1 });
  });
});
