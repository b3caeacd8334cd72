import { afterEach, describe, expect, test } from '@jest/globals';
import { GatewayServices, SYSTEM_USER } from '#apps/gateway';
import { ViewHandle, ViewHost } from '#apps/materializer';
import { NO_OFFSET, systemClock, systemRng, systemScheduler } from '#kernel';
import { table, type ViewQuery } from '#views';
import { encodeBatch } from '#wire';
import { MemoryCommandLog } from '../../../libs/command-log/src/testing/index.js';
import { serveOverTcp } from '../support/view-host-over-tcp.js';

const time = { clock: systemClock, scheduler: systemScheduler };
const KEY = Buffer.from('last');

const closing: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closing.splice(0).reverse()) await close();
});

/** Acknowledges a write that the views apply only once a reader waits for them. */
const behindOneWrite = async (isRemote: boolean): Promise<{ log: MemoryCommandLog; views: ViewQuery }> => {
  const log = new MemoryCommandLog({ topics: [{ name: 'notes', partitions: 1 }], ...time });
  const host = new ViewHost({ log, ...time, projections: [table('notes').view({ name: 'listed', version: 1 })] });
  const served = await serveOverTcp(host, log);
  closing.push(() => log.close(), served.close);
  const at = { offset: NO_OFFSET, time: null, maxLagMs: 0 };
  await served.query.get({ view: 'listed', partition: 0, key: KEY, at, timeoutMs: 20_000 });
  const { backlog, waiters } = host.hosted.partition('notes', 0);
  backlog.pause('memory');
  await log.append(
    { topic: 'notes', partition: 0 },
    encodeBatch([{ key: KEY, value: Buffer.from('1') }], { createTime: 1 }),
  );
  const rounds = host.derived['running'][0]['rounds'];
  const poll = setInterval(() => waiters.size + rounds.waiters.size > 0 && backlog.resume('memory'), 5);
  closing.push(() => clearInterval(poll));
  return { log, views: isRemote ? served.query : host.reader };
};

const typesUntilLive = async (events: AsyncIterable<{ readonly type: string }>): Promise<string[]> => {
  const types: string[] = [];
  for await (const { type } of events) {
    types.push(type);
    if (type === 'live') break;
  }
  return types;
};

describe.each([
  ['a map view in this process', 'notes', false],
  ['a map view of another host', 'notes', true],
  ['a derived view in this process', 'listed', false],
  ['a derived view of another host', 'listed', true],
])('%s that lags', (_name, view, isRemote) => {
  test("gives a gateway's watch the last acknowledged write before live", async () => {
    const { log, views } = await behindOneWrite(isRemote);
    const services = new GatewayServices({ time, rng: systemRng, ...log.ports, views });
    closing.push(() => services.close());
    const watch = await services.watch(SYSTEM_USER, { view, partition: null, prefix: Buffer.alloc(0) });
    expect(await typesUntilLive(watch)).toEqual(['put', 'live']);
  });

  test("gives a handle's changes the last acknowledged write before live", async () => {
    const { log, views } = await behindOneWrite(isRemote);
    expect(await typesUntilLive(new ViewHandle(view, 'notes', views, log).changes())).toEqual(['put', 'live']);
  });
});
