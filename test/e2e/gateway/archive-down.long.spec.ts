import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { ClientTCP } from '@nestjs/microservices';
import request from 'supertest';
import { firstValueFrom } from 'rxjs';
import { ViewHost } from '#apps/materializer';
import type { ArchiveEntry } from '#catalog';
import { TidelineError, systemClock, systemScheduler } from '#kernel';
import { InMemoryArchive } from '../../../libs/catalog/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';
import { startTestGateway, type TestGateway } from '../support/test-gateway.js';
import { serveOverTcp, type ViewHostOverTcp } from '../support/view-host-over-tcp.js';

const VIEW = 'sessions';

/** An archive whose database can be down. */
class UnreliableArchive extends InMemoryArchive {
  isDown = true;

  override async write(entries: readonly ArchiveEntry[]): Promise<number> {
    this.throwIfDown();
    return super.write(entries);
  }

  override async latest(view: string, key: Uint8Array): ReturnType<InMemoryArchive['latest']> {
    this.throwIfDown();
    return super.latest(view, key);
  }

  private throwIfDown(): void {
    if (this.isDown) throw new TidelineError('not-ready', 'the archive is away');
  }
}

let archive: UnreliableArchive;
let gateway: TestGateway;
let served: ViewHostOverTcp;
let nest: ClientTCP;
beforeAll(async () => {
  archive = new UnreliableArchive();
  gateway = await startTestGateway({
    topics: [{ name: 'default' }, { name: VIEW, partitions: 2, view: { archive: true } }],
    limits: { readTimeoutMs: 2000 },
    viewQuery: async (log) => {
      served = await serveOverTcp(new ViewHost({ log, clock: systemClock, scheduler: systemScheduler, archive }), log);
      return served.query;
    },
  });
  nest = new ClientTCP({ host: '127.0.0.1', port: gateway.nestPort });
  await nest.connect();
});
afterAll(async () => {
  nest.close();
  await gateway.stop();
  await served.close();
});
beforeEach(() => {
  archive.isDown = true;
});

const path = (key: string): string => `/v1/views/${VIEW}/entries/${key}`;
const put = (key: string, value: string, query: object = {}) =>
  request(gateway.server).put(path(key)).query(query).set('content-type', 'text/plain').send(value).expect(200);
const get = (key: string, query: object = { archived: true }) => request(gateway.server).get(path(key)).query(query);
/** Writes an entry and waits until it has expired. */
const putExpired = async (key: string, value: string): Promise<void> => {
  await put(key, value, { ttl: '1ms' });
  await untilTrue(`${key} to expire`, async () => (await get(key, {})).status === 404);
};

describe('an entry that expired while the archive is down', () => {
  test('is served from memory, and later from the archive', async () => {
    await putExpired('a', 'one');
    const waiting = await get('a').expect(200);
    expect(waiting.text).toBe('one');
    expect(waiting.headers).toMatchObject({
      'content-type': 'text/plain',
      'tideline-removed': 'expired',
      'tideline-expires-at': expect.any(String),
    });
    expect(waiting.headers['tideline-archived-at']).toBeUndefined();
    await get('a', {}).expect(404);
    archive.isDown = false;
    await untilTrue(
      'the archive',
      async () => (await get('a').expect(200)).headers['tideline-archived-at'] !== undefined,
    );
    const archived = await get('a').expect(200);
    expect(archived.text).toBe('one');
    expect(archived.headers).toMatchObject({ 'tideline-removed': 'expired', etag: waiting.headers['etag'] });
  });

  test('is served at every consistency level, and for HEAD', async () => {
    await putExpired('b', 'one');
    for (const params of [
      { consistency: 'stale' },
      { consistency: 'session' },
      { consistency: 'bounded', maxLagMs: 1 },
    ])
      expect((await get('b', { ...params, archived: true }).expect(200)).text).toBe('one');
    await request(gateway.server).head(path('b')).query({ archived: true }).expect(200);
  });

  test('is served after a later delete or overwrite, in the version that expired last', async () => {
    await putExpired('c', 'one');
    await request(gateway.server).delete(path('c')).expect(200);
    expect((await get('c').expect(200)).text).toBe('one');
    await putExpired('c', 'two');
    expect((await get('c').expect(200)).text).toBe('two');
    await put('c', 'three');
    const live = await get('c').expect(200);
    expect([live.text, live.headers['tideline-removed']]).toEqual(['three', undefined]);
    await request(gateway.server).delete(path('c')).expect(200);
    expect((await get('c').expect(200)).text).toBe('two');
  });

  test('is served over Nest TCP, where archivedAt tells it from a live or archived entry', async () => {
    const params = { view: VIEW, key: 'd', archived: true };
    const ask = () => firstValueFrom(nest.send<Record<string, unknown>>({ cmd: 'get' }, params));
    await putExpired('d', 'one');
    expect(await ask()).toMatchObject({
      value: 'one',
      archivedAt: null,
      cause: 'expired',
      expiresAt: expect.anything(),
    });
    archive.isDown = false;
    await untilTrue('the archive', async () => (await ask())['archivedAt'] !== null);
    await put('d', 'two');
    expect(Object.keys(await ask())).not.toContain('archivedAt');
  });

  test('is not in the archive’s listing', async () => {
    await putExpired('e', 'one');
    const { body } = await request(gateway.server).get(`/v1/views/${VIEW}/archive`).query({ key: 'e' }).expect(200);
    expect(body).toEqual({ entries: [], cursor: null });
  });
});

test('an archive read of a key that is not in memory is 503 while the archive is down', async () => {
  expect((await get('never', { archived: true }).expect(503)).body.code).toBe('not-ready');
  archive.isDown = false;
  await get('never').expect(404);
});
