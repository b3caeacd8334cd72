import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { Injectable, Module, type INestApplication } from '@nestjs/common';
import request from 'supertest';
import { Doors } from '#apps/gateway';
import { InjectView, ViewHandle } from '#apps/materializer';
import { StandaloneModule } from '#apps/standalone';
import { TidelineClient } from '#client';
import { createApp, loadOptions, openPlatform } from '#platform';
import { Apply, View, count, table, type RowOf, type ViewEvent } from '#views';
import { main } from '../../../apps/cli/src/main.js';
import { untilTrue } from '../../support/until-true.js';
import { GrpcClient } from '../grpc/grpc-client.js';

interface Score {
  readonly points: number;
}

@View<Score>({ topic: 'games', name: 'scores', version: 1, sorted: { points: ({ points }) => points } })
class Scores {
  @Apply()
  played(_score: Score | null, { value }: ViewEvent<Score>): Score {
    return value;
  }
}

const byTens = table<Score>('scores')
  .groupBy(({ points }) => ({ tens: Math.floor(points / 10) }))
  .aggregate({ players: count() })
  .view({ name: 'by-tens', version: 1, sorted: { tens: (row) => row.tens } });

@Injectable()
class Board {
  constructor(
    @InjectView('scores') readonly scores: ViewHandle<Score>,
    @InjectView('by-tens') readonly tens: ViewHandle<RowOf<typeof byTens>>,
  ) {}
}

/** The points rise with the number, by which the keys do not sort. */
const RECORDS = Array.from({ length: 60 }, (_, n) => ({ key: `p${n}`, value: { points: 7 * n - 100 } }));
const RANGE = { from: -30, to: 250, order: 'desc' } as const;
const EXPECTED = RECORDS.slice(10, 50)
  .map(({ key }) => key)
  .reverse();

const directory = mkdtempSync(join(tmpdir(), 'tideline-sorted-'));
let app: INestApplication;
const portOf = (door: 'native' | 'grpc'): number => app.get(Doors, { strict: false }).portOf(door)!;
const cli = (words: string) => main(['node', 'tideline', '-a', `127.0.0.1:${portOf('native')}`, ...words.split(' ')]);
const get = (query: object) => request(app.getHttpServer()).get('/v1/views/scores/entries').query(query);

beforeAll(async () => {
  const argv = ['--base-port', '0', '--data-dir', directory, '--topics', 'games:4', '--log-level', 'silent'];
  const platform = openPlatform(loadOptions({ app: 'standalone', argv, env: {}, readFile: () => '' }));
  @Module({ imports: [StandaloneModule.forRoot(platform, { views: [Scores, byTens] })], providers: [Board] })
  class GameModule {}
  app = await createApp(platform, GameModule);
  await app.listen(0, '127.0.0.1');
  await untilTrue('the node', async () => (await request(app.getHttpServer()).get('/readyz')).status === 200);
  await request(app.getHttpServer()).post('/v1/topics/games/records').send({ records: RECORDS }).expect(200);
});
afterAll(async () => {
  await app.close();
  rmSync(directory, { recursive: true, force: true });
});

interface Page {
  readonly entries: readonly { readonly key: string | Buffer }[];
  readonly cursor?: string | null;
}

const allKeys = async (read: (cursor: string | undefined) => Promise<Page>): Promise<string[]> => {
  const keys: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await read(cursor);
    keys.push(...page.entries.map(({ key }) => String(key)));
    cursor = page.cursor || undefined;
  } while (cursor !== undefined);
  return keys;
};

test('REST, gRPC and an injected handle page through a range of all partitions', async () => {
  const grpc = new GrpcClient(portOf('grpc'));
  const query = { index: 'points', from: '-30', to: '250', order: 'desc', limit: 7 };
  expect(await allKeys(async (cursor) => (await get({ ...query, cursor }).expect(200)).body)).toEqual(EXPECTED);
  expect(await allKeys((cursor) => grpc.call('Scan', { view: 'scores', ...query, cursor }) as Promise<Page>)).toEqual(
    EXPECTED,
  );
  grpc.close();
  const { scores } = app.get(Board);
  expect(await allKeys((cursor) => scores.range('points', { ...RANGE, limit: 7, cursor }))).toEqual(EXPECTED);
  expect(await allKeys((cursor) => scores.find({ orderBy: 'points', ...RANGE, limit: 7, cursor }))).toEqual(EXPECTED);
  expect(await scores.find({ orderBy: 'points', ...RANGE, limit: 0 })).toMatchObject({ total: EXPECTED.length });
});

test('the client iterates over a range, and stops at its limit', async () => {
  const client = await TidelineClient.connect({ addresses: [`127.0.0.1:${portOf('native')}`] });
  const [paged, least]: [string[], number[]] = [[], []];
  for await (const entry of client.entries('scores', { range: { index: 'points', ...RANGE }, limit: 7 }))
    paged.push(entry.keyText());
  for await (const { value } of client.view<Score>('scores').range('points', { limit: 3 })) least.push(value.points);
  await client.close();
  expect([paged, least]).toEqual([EXPECTED, [-100, -93, -86]]);
});

test('a derived view is read in the order of its sorted index', async () => {
  const query = { index: 'tens', from: '-2', to: '11', order: 'desc', limit: 4 };
  const read = (cursor?: string) =>
    request(app.getHttpServer())
      .get('/v1/views/by-tens/entries')
      .query({ ...query, cursor });
  const keys = await allKeys(async (cursor) => (await read(cursor).expect(200)).body);
  expect(keys).toEqual(Array.from({ length: 13 }, (_, n) => String(10 - n)));
});

test('an injected handle reads a derived view, with the write before it', async () => {
  const { tens: handle } = app.get(Board);
  const records = [{ key: 'p59', value: { points: 305 } }];
  await request(app.getHttpServer()).post('/v1/topics/games/records').send({ records }).expect(200);
  expect([await handle.get('30'), await handle.get('31')]).toEqual([{ tens: 30, players: 2 }, null]);
  expect((await handle.range('tens', { order: 'desc', limit: 1 })).entries).toMatchObject([{ key: '30' }]);
});

test('the CLI reads a derived view, and names its sources', async () => {
  const log = jest.spyOn(console, 'log').mockImplementation(() => undefined);
  await cli('scan -v by-tens --sorted tens -n 1');
  await cli('view describe by-tens');
  const printed = log.mock.calls.join('\n');
  log.mockRestore();
  expect(printed).toMatch(/^-10.*"players":2/m);
  expect(printed).toMatch(/^kind +derived$/m);
  expect(printed).toMatch(/^sources +scores \(lag \d+\)$/m);
});

test('the CLI lists a range, and names the sorted indexes', async () => {
  const log = jest.spyOn(console, 'log').mockImplementation(() => undefined);
  await cli('scan -v scores --sorted points --to 250 --desc -n 2');
  await cli('view describe scores');
  const printed = log.mock.calls.join('\n');
  log.mockRestore();
  expect(printed.match(/^p\d+/gm)).toEqual(['p49', 'p48']);
  expect(printed).toMatch(/^sorted +points$/m);
});

test.each([
  [{ from: '1' }, 'goes with a sorted index'],
  [{ index: 'points', value: '1', order: 'asc' }, 'without value'],
  [{ index: 'points', order: 'up' }, 'order'],
  [{ index: 'points', prefix: 'p' }, 'does not go with index'],
  [{ index: 'points', from: 'many' }, 'the index has numbers'],
])('REST refuses %j', async (query, reason) => {
  expect((await get(query).expect(400)).body.detail).toContain(reason);
});
