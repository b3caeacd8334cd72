import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { Metadata } from '@grpc/grpc-js';
import { ClientProxyFactory, Transport } from '@nestjs/microservices';
import { Redis } from 'ioredis';
import { firstValueFrom } from 'rxjs';
import type { DeadLetterPage } from '#api';
import { TidelineClient } from '#client';
import { viewOfStream } from '#kernel';
import { Apply, View, count, events, table, type ViewEvent } from '#views';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { untilTrue } from '../../support/until-true.js';
import { GrpcClient } from '../grpc/grpc-client.js';

const fail = (value: unknown): never => {
  throw new Error(`cannot take ${JSON.stringify(value)}`);
};

@View({ topic: 'salaries', name: 'report-folded', version: 1 })
class Folded {
  @Apply()
  any(_state: unknown, { value }: ViewEvent): never {
    return fail(value);
  }
}

@View({ topic: 'salaries', name: 'report-strict', version: 1, onError: 'halt' })
class Strict extends Folded {}

const named = (name: string, onError: 'halt' | 'dead-letter' = 'dead-letter') => ({
  name: `report-${name}`,
  version: 1,
  onError,
});
const lookedUp = () =>
  events('visits').lookup(
    table('salaries'),
    () => 'boss',
    (_visit, salary) => fail(salary),
  );
const VIEWS = [
  Folded,
  Strict,
  table('salaries').map(fail).view(named('rows')),
  table('salaries').map(fail).view(named('strict-rows', 'halt')),
  table('report-strict').view(named('of-strict')),
  events('salaries').map(fail).aggregate({ n: count() }).view(named('events')),
  events('salaries').map(fail).aggregate({ n: count() }).view(named('strict-events', 'halt')),
  events('salaries').map(fail).to('out', named('stream')),
  events('salaries').map(fail).to('out', named('strict-stream', 'halt')),
  lookedUp().to('out', named('lookup')),
  lookedUp().to('out', named('strict-lookup', 'halt')),
];
const viewOf = (name: string): string =>
  /stream|lookup/.test(name) ? viewOfStream(`report-${name}`) : `report-${name}`;
const LISTING = ['folded', 'rows', 'events', 'stream', 'lookup'].map(viewOf);
const HALTED = ['strict', 'strict-rows', 'of-strict', 'strict-events', 'strict-stream'].map(viewOf);
const RULES = {
  root: ['admin'],
  intern: ['admin report*', `read ${viewOfStream('report')}*`, 'read visits', 'monitor'],
  ann: ['read report*', `read ${viewOfStream('report')}*`, 'read visits', 'read salaries/ann'],
  payroll: ['read *', 'monitor'],
};
type Name = keyof typeof RULES;
const SECRET = /IBAN|boss/;

let node: TestNode;
const tokens = {} as Record<Name, string>;
const rest = async (name: Name, path: string, body?: object): Promise<string> => {
  const headers = {
    'content-type': 'application/json',
    ...(tokens[name] && { authorization: `Bearer ${tokens[name]}` }),
  };
  return (
    await fetch(node.url + path, { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) })
  ).text();
};
const skipped = async (name: Name, view: string): Promise<DeadLetterPage['events']> =>
  (JSON.parse(await rest(name, `/v1/views/${view}/dead-letters`)) as DeadLetterPage).events;

beforeAll(async () => {
  const options = { 'resp-databases': 'report-strict' };
  node = await startTestNode({ topics: ['salaries', 'visits', 'out'], views: VIEWS, options });
  await node.client.view('salaries').set('boss', { iban: 'IBAN-1' });
  await node.client.view('salaries').set('ann', { iban: 'IBAN-2' });
  await node.client.view('visits').set('ann', {});
  for (const [name, allow] of Object.entries(RULES))
    tokens[name as Name] = JSON.parse(await rest('root', '/v1/users', { name, allow, token: true })).token;
  await untilTrue('all problems', async () => {
    const status = await rest('root', '/v1/cluster');
    return [...LISTING, ...HALTED, viewOf('strict-lookup')].every((view) =>
      new RegExp(`view ${view}[ ,@]`).test(status),
    );
  });
});
afterAll(() => node.stop());

/** Expects an answer that quotes the source for its readers alone. */
const expectOnlyForReaders = async (answer: (name: Name) => Promise<string>): Promise<void> => {
  const [open, closed] = await Promise.all([answer('payroll'), answer('intern')]);
  expect(open).toContain('IBAN');
  expect(closed).toContain('[only for readers of salaries]');
  expect(closed).not.toMatch(SECRET);
  expect(open + closed).not.toMatch(/[\uFFF9-\uFFFB]/);
};

test.each(LISTING)(
  '%s lists the places of what it has skipped, and the rest only for readers of its sources',
  async (view) => {
    await expectOnlyForReaders((name) => rest(name, `/v1/views/${view}/dead-letters`));
    const withheld = (await skipped('payroll', view)).map(({ position }) => ({
      position,
      key: null,
      value: null,
      isWithheld: true,
    }));
    expect(await skipped('intern', view)).toMatchObject(withheld);
  },
);

test("the right to a key shows that key's events, but no row or lookup, which may have parts of other keys", async () => {
  const keysOf = async (view: string): Promise<unknown> => (await skipped('ann', view)).map(({ key }) => key);
  expect(await Promise.all(LISTING.map(keysOf))).toEqual([
    [null, 'ann'],
    [null, null],
    [null, 'ann'],
    [null, 'ann'],
    [null],
  ]);
});

test('a replay tells its error only to readers of the source', async () => {
  const [{ position }] = await skipped('intern', 'report-folded');
  const path = `/v1/views/report-folded/dead-letters/${position}/replay`;
  await expectOnlyForReaders((name) => rest(name === 'payroll' ? 'root' : name, path, {}));
});

test.each(HALTED)('the reads, watches and description of %s quote its source only for readers', async (view) => {
  for (const path of ['', '/entries', '/entries/x', '/watch'])
    await expectOnlyForReaders((name) => rest(name, `/v1/views/${view}${path}`));
});

test('so do the status, the health checks and the list of views, and the metrics never do', async () => {
  for (const path of ['/v1/cluster', '/readyz?verbose', '/v1/views', `/v1/views/${viewOf('strict-lookup')}`])
    await expectOnlyForReaders((name) => rest(name, path));
  expect(await rest('root', '/metrics')).not.toMatch(SECRET);
});

test('so do the TypeScript client, Redis, gRPC and Nest TCP', async () => {
  const [view, key] = ['report-strict', 'x'];
  const messageOf = (call: Promise<unknown>): Promise<string> => call.then(String, ({ message }: Error) => message);
  await expectOnlyForReaders(async (name) => {
    const client = await TidelineClient.connect({ addresses: [node.address], token: tokens[name] });
    return messageOf(client.view(view).get(key)).finally(() => client.close());
  });
  await expectOnlyForReaders((name) => {
    const redis = new Redis(node.redisPort, '127.0.0.1', { password: tokens[name], enableReadyCheck: false });
    return messageOf(redis.get(key)).finally(() => redis.disconnect());
  });
  await expectOnlyForReaders((name) => {
    const metadata = new Metadata();
    metadata.set('authorization', `Bearer ${tokens[name]}`);
    const grpc = new GrpcClient(node.grpcPort, metadata);
    return messageOf(grpc.call('Get', { view, key })).finally(() => grpc.close());
  });
  await expectOnlyForReaders(async (name) => {
    const nest = ClientProxyFactory.create({ transport: Transport.TCP, options: { port: node.nestPort } });
    await firstValueFrom(nest.send({ cmd: 'login' }, { token: tokens[name] }));
    return messageOf(firstValueFrom(nest.send({ cmd: 'get' }, { view, key }))).finally(() => nest.close());
  });
});
