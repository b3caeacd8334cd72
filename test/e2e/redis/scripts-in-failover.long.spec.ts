import { createServer, type AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { Redis } from 'ioredis';
import { TidelineError, asNodeId, systemClock, systemScheduler } from '#kernel';
import { lateGroups, lateScripts, type LogPorts } from '#command-log';
import { systemMachine } from '#platform';
import { loadLua } from '#redis';
import type { ScriptRunRequest } from '#wire';
import { Access } from '../../../apps/gateway/src/access/access.js';
import { RECEIPT_TTL_MS } from '../../../apps/gateway/src/redis/scripts/receipts.js';
import { RedisServer } from '../../../apps/gateway/src/redis/redis-server.js';
import { GatewayServices } from '../../../apps/gateway/src/gateway-services.js';
import { ViewHost } from '../../../apps/materializer/src/view-host.js';
import { MemoryCommandLog } from '../../../libs/command-log/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';
import { RawRedis, encodeCommand } from './support/raw-redis.js';

const INCR = "return redis.call('incr', KEYS[1])";

type Forward = (request: ScriptRunRequest) => Promise<{ reply: Buffer }>;

let log: MemoryCommandLog;
let views: ViewHost;
let cleanups: (() => unknown)[];
/** The gateway of the leader, and a client of another node. */
let leader: Awaited<ReturnType<typeof startGateway>>;
let redis: Redis;
/** What happens to the next forwarded scripts. Later ones reach the leader. */
let faults: Forward[];
/** The time by which the log's clock has jumped. The gateways' clocks do not jump. */
let skippedMs: number;

const atLeader: Forward = (request) => leader.server.scripts.leader.run(request);
const lost = (): Promise<never> => Promise.reject(new TidelineError('connection-lost', 'closed by the other side'));
const losesAnswer: Forward = (request) => atLeader(request).then(lost);

const startGateway = async (ports: LogPorts) => {
  const services = new GatewayServices({ time: systemMachine, rng: systemMachine.rng, ...ports, views: views.reader });
  const access = new Access({ cluster: null, time: systemMachine, usersRequired: false });
  const settings = { port: 0, advertised: { host: '', port: 0 }, connectionsMax: 100, databases: ['default'] };
  const parts = { loadInterpreter: loadLua, report: { stopped: () => undefined } };
  const server = new RedisServer(services, access, settings, parts);
  const listener = createServer({ noDelay: true }, (socket) => server.accept(socket));
  await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve));
  const { port } = listener.address() as AddressInfo;
  cleanups.push(() => (listener.close(), server.close(), services.close()));
  const connect = (): Redis => {
    const client = new Redis(port, '127.0.0.1');
    cleanups.push(() => client.disconnect());
    return client;
  };
  return { server, port, connect };
};

/** Starts a gateway of a split cluster, which runs its clients' scripts itself. */
const startSplitGateway = (): ReturnType<typeof startGateway> => {
  const { localNode: _none, ...ports } = log.ports;
  return startGateway(ports);
};

beforeEach(async () => {
  skippedMs = 0;
  const clock = {
    wallMs: () => systemClock.wallMs() + skippedMs,
    monotonicMs: () => systemClock.monotonicMs() + skippedMs,
  };
  log = new MemoryCommandLog({ clock });
  views = new ViewHost({ log, clock, scheduler: systemScheduler });
  [faults, cleanups] = [[], [() => log.close(), () => views.close()]];
  await log.topic('default');
  leader = await startGateway(log.ports);
  const id = asNodeId(2);
  const other = await startGateway({
    ...log.ports,
    localNode: { id, groupService: lateGroups(id), scriptService: lateScripts() },
    scripts: { run: (request) => (faults.shift() ?? atLeader)(request as ScriptRunRequest) },
  });
  redis = other.connect();
  for (const client of [redis, leader.connect()]) await client.script('LOAD', INCR);
});
afterEach(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

describe('a forwarded script', () => {
  test('whose answer is lost takes effect once and gets its reply, also when the key of its receipt was used before', async () => {
    expect(await redis.eval(INCR, 1, 'n')).toBe(1);
    faults = [losesAnswer];
    expect(await redis.eval(INCR, 1, 'n')).toBe(2);
    expect(await redis.eval(INCR, 1, 'n')).toBe(3);
    expect([await redis.keys('*'), await redis.dbsize()]).toEqual([['n'], 1]);
  });

  test('that a stopping leader refuses runs elsewhere, in the order of its connection', async () => {
    const refuses: Forward = () => Promise.reject(new TidelineError('shutting-down', 'the producer is closed'));
    faults = [lost, refuses, refuses, refuses];
    const pipeline = redis.pipeline();
    for (let i = 0; i < 4; i++) pipeline.eval(INCR, 1, 'n');
    expect(await pipeline.exec()).toEqual([1, 2, 3, 4].map((count) => [null, count]));
  });

  test('has no effect when its first attempt arrives after the reply, even if the second one has written nothing', async () => {
    const text = "return redis.call('lpop', KEYS[1])";
    await leader.connect().script('LOAD', text);
    let late!: ScriptRunRequest;
    faults = [(request) => ((late = request), lost())];
    expect(await redis.eval(text, 1, 'jobs')).toBeNull();
    await redis.rpush('jobs', 'a');
    await atLeader(late);
    expect(await redis.lrange('jobs', 0, -1)).toEqual(['a']);
  });

  test('has no effect when its first attempt arrives after its receipt has expired, as at a leader that has stood still', async () => {
    let late!: ScriptRunRequest;
    faults = [(request) => ((late = request), lost())];
    expect(await redis.eval(INCR, 1, 'n')).toBe(1);
    skippedMs = RECEIPT_TTL_MS + 1000;
    await redis.set('other', 'x');
    await expect(atLeader(late)).rejects.toMatchObject({ code: 'not-ready' });
    expect(await redis.get('n')).toBe('1');
  });

  test('is not repeated once its receipt has expired, and says so', async () => {
    faults = [(request) => losesAnswer(request).finally(() => (skippedMs = RECEIPT_TTL_MS + 1000))];
    await expect(redis.eval(INCR, 1, 'n')).rejects.toThrow(/^UNKNOWN the cluster's time has moved on by 10 minutes/);
    expect(await redis.get('n')).toBe('1');
  });

  test('that is sent after log time has jumped takes effect once, in the order of its connection', async () => {
    expect(await redis.eval(INCR, 1, 'n')).toBe(1);
    skippedMs = RECEIPT_TTL_MS + 1000;
    await redis.set('other', 'x');
    const pipeline = redis.pipeline();
    for (let i = 0; i < 4; i++) pipeline.eval(INCR, 1, 'n');
    expect(await pipeline.exec()).toEqual([2, 3, 4, 5].map((count) => [null, count]));
  });

  test('in a transaction takes effect once, with all its commands', async () => {
    faults = [losesAnswer];
    const replies = await redis.multi().incr('n').eval(INCR, 1, 'n').get('n').exec();
    expect(replies!.map(([, reply]) => reply)).toEqual([1, 2, '2']);
    expect(await redis.get('n')).toBe('2');
  });

  test('whose long reply is lost takes effect once, and says so', async () => {
    const text = "redis.call('incr', KEYS[1]) return string.rep('x', 300000)";
    await leader.connect().script('LOAD', text);
    faults = [losesAnswer];
    await expect(redis.eval(text, 1, 'n')).rejects.toThrow(/^UNKNOWN the script has taken effect/);
    expect(await redis.get('n')).toBe('1');
  });
});

test('a gateway of a split cluster repeats a transaction whose results it could not fetch', async () => {
  const client = (await startSplitGateway()).connect();
  const results = views.reader.results.bind(views.reader);
  views.reader.results = () => ((views.reader.results = results), lost());
  const replies = await client.multi().eval(INCR, 1, 'n').ping().incr('n').exec();
  expect(replies!.map(([, reply]) => reply)).toEqual([1, 'PONG', 2]);
  expect(await client.get('n')).toBe('2');
});

test('a script waits for a host that does not know its view yet', async () => {
  const client = (await startSplitGateway()).connect();
  const [copiesNow, readCommands] = [
    views.reader.copiesNow.bind(views.reader),
    views.reader.readCommands.bind(views.reader),
  ];
  views.reader.copiesNow = () => null;
  views.reader.readCommands = () => {
    Object.assign(views.reader, { copiesNow, readCommands });
    return Promise.reject(new TidelineError('unknown-view', 'no view default'));
  };
  expect(await client.eval(INCR, 1, 'n')).toBe(1);
});

test('a node that stops answers the scripts that have begun, runs no others, and gives no error', async () => {
  const [busy, blocked] = await Promise.all([RawRedis.connect(leader.port), RawRedis.connect(leader.port)]);
  cleanups.push(() => (busy.close(), blocked.close()));
  blocked.write(encodeCommand(['BLPOP', 'none', 0]));
  const append = log.node.append.bind(log.node);
  const drained = new Promise<boolean>((resolve) => {
    log.node.append = (group, batch) => (resolve(leader.server.drain()), append(group, batch));
  });
  const script = encodeCommand(['EVAL', INCR, 1, 'n']);
  busy.write(Buffer.concat([script, script, encodeCommand(['GET', 'n']), encodeCommand(['PING']), script]));
  await drained;
  await untilTrue('the running scripts', async () => leader.server.drain());
  expect(await busy.rest()).toBe(':1\r\n:2\r\n$1\r\n2\r\n');
  expect(await blocked.rest()).toBe('');
  expect(await redis.get('n')).toBe('2');
});

test('a script succeeds although a plain command on its key reaches the leader before each of its appends', async () => {
  const { server, connect } = await startSplitGateway();
  const { scriptWrites } = server.services;
  const [append, appendAllowed] = [log.node.append.bind(log.node), scriptWrites.appendAllowed.bind(scriptWrites)];
  const plain: Promise<number>[] = [];
  scriptWrites.appendAllowed = async (...args) => {
    await new Promise<void>((arrived) => {
      log.node.append = (group, batch) => (arrived(), append(group, batch));
      plain.push(redis.incr('n'));
    });
    return appendAllowed(...args);
  };
  expect(await connect().eval(INCR, 1, 'n')).toBe(2);
  expect(await Promise.all(plain)).toEqual([1, 3]);
});
