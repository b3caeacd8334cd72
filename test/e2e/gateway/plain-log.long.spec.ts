import { afterAll, beforeAll, expect, test } from '@jest/globals';
import request from 'supertest';
import { GatewayModule } from '#apps/gateway';
import { systemClock, systemScheduler } from '#kernel';
import { createApp, loadOptions, openPlatform } from '#platform';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { PlainLog } from '../../../libs/command-log/src/testing/index.js';
import { EventReader } from '../support/event-source.js';

/** Starts a gateway and views over an external log, which has gaps in its offsets and no sessions, leaders or nodes. */
const start = async () => {
  const options = loadOptions({
    app: 'gateway',
    argv: ['--base-port', '0', '--join', '127.0.0.1:1', '--log-level', 'silent'],
    env: {},
    readFile: () => '',
  });
  const log = new PlainLog({ topics: [{ name: 'default' }, { name: 'wide', partitions: 3 }] });
  const host = new ViewHost({ log, clock: systemClock, scheduler: systemScheduler });
  const platform = openPlatform(options);
  const app = await createApp(
    platform,
    GatewayModule.forRoot({ platform, commandLog: { useValue: { log } }, viewQuery: { useValue: host.reader } }),
  );
  await log.topic('default');
  await app.listen(0, '127.0.0.1');
  return {
    log,
    server: app.getHttpServer(),
    url: await app.getUrl(),
    stop: async () => {
      await app.close();
      host.close();
      await log.close();
    },
  };
};

let gateway: Awaited<ReturnType<typeof start>>;
beforeAll(async () => {
  gateway = await start();
});
afterAll(() => gateway.stop());

test('entries are readable right after a write, and responses name no leader or term', async () => {
  const { server } = gateway;
  for (let n = 0; n < 20; n++)
    await request(server).put(`/v1/views/wide/entries/k${n}`).type('text').send(`value ${n}`).expect(200);
  for (let n = 0; n < 20; n++) {
    const answer = await request(server).get(`/v1/views/wide/entries/k${n}`).expect(200);
    expect(answer.text).toBe(`value ${n}`);
    expect(answer.headers['tideline-offset']).toMatch(/^\d+$/);
    expect(answer.headers).not.toHaveProperty('tideline-node');
    expect(answer.headers).not.toHaveProperty('tideline-term');
  }
  await request(server).delete('/v1/views/wide/entries/k3').expect(200);
  await request(server).get('/v1/views/wide/entries/k3').expect(404);
  const { body } = await request(server).get('/v1/views/wide/entries?limit=100').expect(200);
  expect(body.entries).toHaveLength(19);
});

test('records are fetched and tailed across offset gaps, also after the log was trimmed', async () => {
  const { server, url, log } = gateway;
  const append = async (...values: string[]): Promise<number> => {
    const records = values.map((value) => ({ value }));
    return (await request(server).post('/v1/topics/default/records').send({ records }).expect(200)).body.firstOffset;
  };
  await append('gone');
  const kept = await append('a', 'b');
  log.trimBefore({ topic: 'default', partition: 0 }, kept as never);
  const tail = new EventReader(`${url}/v1/topics/default/tail?from=earliest`);
  try {
    await tail.opened();
    await append('c');
    const events = await tail.first(3);
    expect(events.map(({ data }) => JSON.parse(data).value)).toEqual(['a', 'b', 'c']);
  } finally {
    tail.close();
  }
  const { body } = await request(server).get('/v1/topics/default/records?from=earliest').expect(200);
  expect(body.records.map(({ value }: { value: string }) => value)).toEqual(['a', 'b', 'c']);
  const topic = (await request(server).get('/v1/topics/default').expect(200)).body;
  expect(topic.partitions).toEqual([expect.objectContaining({ partition: 0, logStartOffset: kept, leader: 0 })]);
});

test('requests that need sessions or a cluster are rejected with the reason', async () => {
  const { server } = gateway;
  const keyed = request(server).put('/v1/views/default/entries/k').set('Idempotency-Key', 'once').send('v');
  expect((await keyed.expect(400)).body.detail).toContain('Idempotency-Key');
  const transfer = request(server).post('/v1/cluster/partitions/default/0/leader').send({ node: 1 });
  expect((await transfer.expect(405)).body.code).toBe('method-not-allowed');
});
