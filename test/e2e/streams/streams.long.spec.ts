import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { z } from 'zod';
import { restoreBackup } from '#backup';
import { openCatalog } from '#catalog';
import { EARLIEST } from '#kafka';
import { count, events, sum, table, topic } from '#views';
import { callTideline } from '../../support/command-call.js';
import { RespClient } from '../../support/resp-client.js';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { backUpNode, offlineSite, trim } from '../backup/test-backups.js';
import { RawKafka } from '../kafka/raw-kafka.js';
import { TopicRequests, record } from '../kafka/requests.js';
import { callRest, during } from '../repartition/split-node.js';

const click = z.object({ user: z.string(), n: z.int() });
type Click = z.infer<typeof click>;
const byUser = topic('by-user', { partitions: 2, value: click.extend({ version: z.int() }), view: { kind: 'none' } });

/** Each version has other keys, and the first one throws for a negative number. */
const viewsOf = (version: number) => {
  const rekeyed = events<Click>('clicks')
    .map((each) => ({ ...each, n: each.n < 0 && version === 1 ? (null as any).n : each.n, version }))
    .keyBy(({ user }) => (version === 1 ? user : user.toUpperCase()))
    .to(byUser, { name: 'by-user', version });
  const sessions = events(byUser).sessions(3_600_000, { clicks: count() }).to('visits', { name: 'visits', version: 1 });
  const named = events(byUser)
    .lookup(
      table<string>('users'),
      ({ user }) => user,
      ({ n }, name) => ({ n, name }),
    )
    .to('named', { name: 'named', version: 1 });
  const totals = named.aggregate({ clicks: count(), n: sum(({ n }) => n) }).view({ name: 'totals', version: 1 });
  const visited = sessions.aggregate({ clicks: sum(({ clicks }) => clicks) }).view({ name: 'visited', version: 1 });
  return [rekeyed, totals, visited];
};

const folder = mkdtempSync(join(tmpdir(), 'tideline-streams-'));
let node: TestNode;
let restores = 0;
const dataDirOf = (): string => join(folder, `data-${restores}`);
const catalogOf = (): string => `sqlite:${join(dataDirOf(), 'catalog.sqlite')}`;
const start = async (version: number): Promise<void> => {
  const options = {
    'data-dir': dataDirOf(),
    'catalog-url': catalogOf(),
    'snapshot-interval-ms': '1000',
    'resp-databases': 'clicks',
  };
  node = await startTestNode({ topics: ['clicks:2', 'users:2', 'named', 'visits'], views: viewsOf(version), options });
};
beforeAll(() => start(1));
afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

/** What the view `totals` must show. */
const written = { clicks: 0, n: 0 };
const counted = (n: number, user = `user-${n % 7}`): string => {
  written.clicks++;
  written.n += n;
  return JSON.stringify({ user, n });
};
const write = (n: number) => node.client.append('clicks', [{ key: `k${n}`, value: counted(n) }]);
const expectAll = async (): Promise<void> => expect(await node.client.view('totals').get('all')).toEqual(written);
const tideline = async (...args: string[]): Promise<string> =>
  (await callTideline(['-a', node.address, '--http', new URL(node.url).host, 'view', ...args])).stdout;

test('the next read has the accepted writes of every protocol, behind a rekeying and a lookup', async () => {
  await node.client.view('users').set('ann', 'Ann');
  const [kafka, redis] = [await RawKafka.connect(node.kafkaPort), await RespClient.connect(node.redisPort)];
  try {
    const headers = [{ name: 'trace', value: Buffer.from([0xff, 0]) }];
    await new TopicRequests(kafka, 'clicks').send(record(counted(1, 'ann'), { key: null, headers }));
    await expectAll();
    await redis.ask(['SET', 'r', counted(2), 'PX', '60000']);
    await redis.ask(['SET', 'r', JSON.stringify({ user: 'rejected', n: 100 }), 'NX']);
    await redis.ask(['INCR', 'counter']);
    await redis.ask(['DEL', 'r']);
    await expectAll();
    const named = new TopicRequests(kafka, 'named');
    const [first] = (await named.read(await named.offsetAt(EARLIEST))).records;
    expect([JSON.parse(String(first.value)), first.timestamp]).toEqual([{ n: 1, name: 'Ann' }, 1_700_000_000_000]);
    expect(first.headers[0].value).toEqual(Buffer.from([0xff, 0]));
  } finally {
    kafka.close();
    redis.close();
  }
});

test('each record arrives once while the source, the target and the looked-up table are split', async () => {
  const split = async (): Promise<void> => {
    for (const name of ['clicks', 'by-user', 'users', 'named']) {
      expect((await callRest(node, 'PATCH', `/topics/${name}`, { partitions: 4 })).status).toBeLessThan(300);
      await untilTrue(
        `${name} to be split`,
        async () => (await node.client.describeTopic(name)).partitions.length === 4,
        30_000,
      );
    }
  };
  await during(split, async (round) => {
    await write(round);
    await expectAll();
  });
});

test('the description, the command line and the metrics have the lag, and the states can be read', async () => {
  await node.drained();
  expect((await callRest(node, 'GET', '/views/stream.visits')).body).toMatchObject({
    topic: 'by-user',
    state: 'live',
    stream: { to: 'visits', lag: 0, lateEvents: 0, problem: '' },
  });
  expect(await tideline('list')).toMatch(/^stream\.by-user +stream +clicks +1 +live/m);
  expect(await tideline('describe', 'stream.named')).toMatch(/^to +named \(lag 0\)/m);
  expect(await (await fetch(`${node.url}/metrics`)).text()).toMatch(
    /^tideline_stream_lag_records{.*view="stream.named@1".*} 0/m,
  );
  await node.client.append('clicks', [{ key: 'ann', value: counted(0, 'ann') }]);
  await expectAll();
  expect(await node.client.view('stream.visits').get('ann')).toMatchObject({ open: [{ rows: 1 }] });
  expect((await callRest(node, 'GET', '/views/by-user/dead-letters')).body.detail).toContain('stream.by-user');
});

test('a new version goes on from a trimmed log after a restart, and replays the dead letter of the old one', async () => {
  await node.client.append('clicks', [{ key: 'bad', value: JSON.stringify({ user: 'ann', n: -5 }) }]);
  await expectAll();
  expect(await tideline('dead-letters', 'stream.by-user')).toContain('bad');
  await trim(node, 'clicks');
  await node.stop();
  await start(2);
  await write(1);
  await expectAll();
  await tideline('replay', 'stream.by-user', '--all');
  counted(-5);
  await expectAll();
});

test('after a restore nothing is sent again, and the open sessions end once', async () => {
  const root = join(folder, 'backup');
  await write(2);
  expect((await backUpNode(node, root)).unsaved).toEqual([]);
  const { clock } = node;
  await node.stop();
  restores++;
  await restoreBackup({
    ...offlineSite(dataDirOf(), clock),
    openCatalog: () => openCatalog(catalogOf()),
    root,
    until: null,
  });
  await start(2);
  await write(3);
  await expectAll();
  await node.advance('2h');
  expect(await node.client.view('visited').get('all')).toEqual({ clicks: written.clicks });
});

test('a deleted target pauses its stream, which goes on when the topic is there again', async () => {
  await callRest(node, 'DELETE', '/topics/named');
  await write(4);
  const stalled = async () =>
    (await callRest(node, 'GET', '/cluster')).body.problems.find(({ code }: any) => code === 'view-stalled');
  await untilTrue('the problem', async () => (await stalled()) !== undefined);
  expect((await stalled()).detail).toMatch(/stream\.named.*paused.*named/);
  expect(await tideline('list')).toMatch(/^stream\.named .* paused /m);
  expect((await fetch(`${node.url}/readyz`)).status).toBe(200);
  await node.client.createTopic('named', { partitions: 3 });
  await untilTrue('the stream to go on', async () => (await stalled()) === undefined);
  expect(await node.client.view('totals').get('all')).toEqual({ clicks: 1, n: 4 });
});

test('deleting the source of a stream says that its open states go with it', async () => {
  await write(0);
  await node.drained();
  const { stderr } = await callTideline(['-a', node.address, 'topic', 'delete', 'by-user']);
  expect(stderr).toMatch(/stream\.visits reads this topic, and loses its \d+ open states/);
});

// This test comes last, because a cluster with users asks every client for credentials.
test('a stream needs no rights, and its states and dead letters have those of its name', async () => {
  const password = 'a long enough password';
  const call = async (user: string, method: string, path: string, body?: object): Promise<Response> => {
    const headers = {
      ...(user && { authorization: `Basic ${btoa(`${user}:${password}`)}` }),
      ...(body && { 'content-type': 'application/json' }),
    };
    return fetch(`${node.url}/v1${path}`, { method, headers, ...(body && { body: JSON.stringify(body) }) });
  };
  await call('', 'POST', '/users', { name: 'root', password, allow: ['admin'] });
  const allow = ['write clicks', 'read totals', 'read stream.visits'];
  await call('root', 'POST', '/users', { name: 'site', password, allow });
  expect((await call('site', 'PUT', '/views/clicks/entries/last', { user: 'ann', n: 1 })).status).toBe(200);
  expect(await (await call('site', 'GET', '/views/totals/entries/all')).json()).toEqual({ clicks: 3, n: 5 });
  const paths = ['stream.visits/entries/ANN', 'stream.by-user/dead-letters', 'named/entries/ann'];
  const answers = await Promise.all(paths.map((path) => call('site', 'GET', `/views/${path}`)));
  expect(answers.map(({ status }) => status)).toEqual([200, 403, 403]);
});
