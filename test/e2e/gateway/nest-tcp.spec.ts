import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { ClientTCP } from '@nestjs/microservices';
import { firstValueFrom, take, toArray, lastValueFrom, tap } from 'rxjs';
import { TidelineJsonClient } from '#net/nest';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';

let gateway: TestGateway;
let stockClient: ClientTCP;
let tidelineClient: TidelineJsonClient;
beforeAll(async () => {
  gateway = await startTestGateway();
  const options = { host: '127.0.0.1', port: gateway.nestPort };
  stockClient = new ClientTCP(options);
  tidelineClient = new TidelineJsonClient(options);
  await Promise.all([stockClient.connect(), tidelineClient.connect()]);
});
afterAll(async () => {
  stockClient.close();
  tidelineClient.close();
  await gateway.stop();
});

const send = <T = Record<string, unknown>>(cmd: string, payload: unknown): Promise<T> =>
  firstValueFrom(stockClient.send<T>({ cmd }, payload));
const errorOf = async (cmd: string, payload: unknown): Promise<Record<string, unknown>> => {
  try {
    await send(cmd, payload);
  } catch (error) {
    return error as Record<string, unknown>;
  }
  throw new Error('it did not fail');
};

describe('a stock Nest TCP client', () => {
  test('appends and fetches', async () => {
    const appended = await send<{ firstOffset: number }>('append', {
      records: [
        { key: 'a', value: { n: 1 } },
        { value: 'text', type: 't', timestamp: '1970-01-01T00:00:05Z' },
      ],
    });
    expect(appended).toEqual({ partition: 0, firstOffset: expect.any(Number), lastOffset: expect.any(Number) });
    const page = await send('fetch', { from: appended.firstOffset, limit: 2 });
    expect(page['records']).toMatchObject([
      { key: 'a', value: { n: 1 } },
      { value: 'text', type: 't', timestamp: 5000 },
    ]);
  });

  test('sets, gets, scans and deletes entries of a named view', async () => {
    const written = await send<{ offset: number }>('set', { view: 'wide', key: 'k', value: { a: [1] }, ttl: '1h' });
    expect(written.offset).toBeGreaterThan(0);
    const got = await send('get', { view: 'wide', key: 'k' });
    expect(got).toMatchObject({ key: 'k', value: { a: [1] }, offset: written.offset, contentType: 'application/json' });
    expect(got['expiresAt']).toEqual(expect.any(String));
    await send('set', { view: 'wide', key: 'l', value: 'plain', contentType: 'text/plain' });
    const page = await send<{ entries: { key: string }[] }>('scan', { view: 'wide', values: true });
    expect(page.entries.map((entry) => entry.key)).toEqual(['k', 'l']);
    await send('del', { view: 'wide', key: 'k' });
    expect(await send('get', { view: 'wide', key: 'k' })).toBeNull();
  });

  test('writes with conditions and idempotency keys', async () => {
    const first = await send<{ offset: number }>('set', {
      key: 'c',
      value: '1',
      ifNoneMatch: '*',
      idempotencyKey: 'once',
    });
    expect(await send('set', { key: 'c', value: '1', ifNoneMatch: '*', idempotencyKey: 'once' })).toEqual(first);
    expect(await errorOf('set', { key: 'c', value: '2', ifNoneMatch: '*' })).toMatchObject({
      code: 'condition-failed',
      outcome: 'rejected',
    });
    await send('set', { key: 'c', value: '2', ifMatch: first.offset });
    expect(await errorOf('del', { key: 'c', ifMatch: first.offset })).toMatchObject({ code: 'condition-failed' });
  });

  test('runs commands', async () => {
    expect(await send('command', { key: 'n', op: 'incrby', args: [5] })).toMatchObject({ result: 5 });
    expect(await errorOf('command', { key: 'n', op: 'fly' })).toMatchObject({ code: 'unknown-command' });
  });

  test.each([
    ['append', 5, 'bad-request'],
    ['append', {}, 'bad-request'],
    ['append', { records: [{ value: 'x', extra: 1 }] }, 'bad-request'],
    ['append', { topic: 'nowhere', records: [{ value: 'x' }] }, 'unknown-topic'],
    ['append', { topic: '__meta', records: [{ value: 'x' }] }, 'unknown-topic'],
    ['fetch', { limit: 0 }, 'bad-request'],
    ['fetch', { form: 5 }, 'bad-request'],
    ['get', {}, 'bad-request'],
    ['get', { key: 5 }, 'bad-request'],
    ['get', { key: 'k', view: 'nowhere' }, 'unknown-view'],
    ['get', { key: 'k'.repeat(4097) }, 'key-too-large'],
    ['set', { key: 'k' }, 'bad-request'],
    ['set', { key: 'k', value: null }, 'bad-request'],
    ['set', { key: 'k', value: 'x', ttl: 'soon' }, 'bad-request'],
    ['set', { key: 'k', value: JSON.parse('{"__proto__":1}') as unknown }, 'unsafe-key'],
    ['set', { key: 'k', value: 'x', contentType: 'a\u0000b' }, 'bad-request'],
    ['del', { key: 'k', ifMatch: 'x' }, 'bad-request'],
    ['command', { key: 'k' }, 'bad-request'],
    ['scan', { cursor: '??' }, 'bad-request'],
    ['fetch', { from: 1e12 }, 'offset-out-of-range'],
    ['tail', { from: 'whenever' }, 'bad-request'],
    ['tail', { from: 1e12 }, 'offset-out-of-range'],
    ['tail', { topic: 'nowhere' }, 'unknown-topic'],
    ['watch', { view: 'nowhere' }, 'unknown-view'],
  ])('gets an error with its code: %s %j', async (cmd, payload, code) => {
    expect(await errorOf(cmd, payload)).toMatchObject({ code, outcome: 'rejected', message: expect.any(String) });
  });
});

describe('a stream', () => {
  interface Item {
    readonly position: string;
    readonly record: { readonly value: unknown; readonly offset: number };
  }

  test('tails, resumes after a position, and stops its producer when the client leaves', async () => {
    const { firstOffset } = await send<{ firstOffset: number }>('append', {
      records: [1, 2, 3, 4].map((n) => ({ value: `s${n}` })),
    });
    const two = await firstValueFrom(
      tidelineClient.send<Item>({ cmd: 'tail' }, { from: String(firstOffset) }).pipe(take(2), toArray()),
    );
    expect(two.map((item) => item.record.value)).toEqual(['s1', 's2']);
    const rest = await firstValueFrom(
      tidelineClient.send<Item>({ cmd: 'tail' }, { lastEventId: two[1].position }).pipe(take(2), toArray()),
    );
    expect(rest.map((item) => item.record.value)).toEqual(['s3', 's4']);
    const subscribers = async (): Promise<string> => {
      const text = await (await fetch(`${gateway.url}/metrics`)).text();
      return /tideline_tail_subscribers\{[^}]*kind="gateway"[^}]*\} (\d+)/.exec(text)![1];
    };
    while ((await subscribers()) !== '0');
  });

  test('watches a view: current entries, then live, then changes', async () => {
    await send('set', { key: 'w.1', value: 'one' });
    await send('get', { key: 'w.1' });
    const got: { event: string; entry?: { key: string } }[] = [];
    let live: () => void = () => undefined;
    const isLive = new Promise<void>((resolve) => (live = resolve));
    const changes = lastValueFrom(
      tidelineClient.send<{ event: string; entry?: { key: string } }>({ cmd: 'watch' }, { prefix: 'w.' }).pipe(
        tap((event) => {
          got.push(event);
          if (event.event === 'live') live();
        }),
        take(4),
      ),
    );
    await isLive;
    await send('set', { key: 'w.2', value: 'two' });
    await send('set', { key: 'w.3', value: 'three' });
    await changes;
    expect(got.map(({ event, entry }) => `${event} ${entry?.key ?? ''}`.trim())).toEqual([
      'put w.1',
      'live',
      'put w.2',
      'put w.3',
    ]);
  });
});
