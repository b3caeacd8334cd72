import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import request from 'supertest';
import { systemClock, systemScheduler, type Scheduler } from '#kernel';
import { encodeGuard } from '#wire';
import type { TestGateway } from '../support/test-gateway.js';
import { RawRedis } from './support/raw-redis.js';
import { startRedisGateway } from './support/redis-gateway.js';

let gateway: TestGateway;
let ada: RawRedis;
const NO_PERMISSION = '-NOPERM this user has no permissions to run this command on these keys\r\n';
const lines = (...commands: readonly string[]): string => commands.map((command) => `${command}\r\n`).join('');

/** For each pending timer of the gateway, a function that fires it now. */
const pending = new Set<() => void>();
const scheduler: Scheduler = {
  after: (ms, run) => {
    const cancel = (): void => {
      pending.delete(fire);
      cancelTimer();
    };
    const fire = (): void => {
      cancel();
      run();
    };
    const cancelTimer = systemScheduler.after(ms, fire);
    pending.add(fire);
    return cancel;
  },
  defer: (run) => systemScheduler.defer(run),
};

beforeAll(async () => {
  gateway = await startRedisGateway({ time: { clock: systemClock, scheduler } });
  const users = {
    root: ['admin'],
    ada: ['read,write default/mine:*', 'read default/seen:*'],
    reader: ['read default/seen:*'],
  };
  for (const [name, allow] of Object.entries(users)) {
    await request(gateway.server)
      .put(`/v1/users/${name}`)
      .auth('root', 'secret')
      .send({ password: 'secret', allow })
      .expect(204);
  }
  const root = await RawRedis.connect(gateway.respPort);
  await root.exchange(lines('AUTH root secret', 'MSET mine:s 1 seen:s 1 other:s 1'));
  await root.exchange(lines('RPUSH mine:l 1', 'RPUSH seen:l 1', 'RPUSH other:l 1', 'SADD other:set a'));
  await root.command('XADD', 'seen:x', '1-1', 'f', 'v');
  root.close();
});
afterAll(() => gateway.stop());
beforeEach(async () => {
  ada = await RawRedis.connect(gateway.respPort);
  expect(await ada.command('AUTH', 'ada', 'secret')).toBe('+OK\r\n');
});
afterEach(() => ada.close());

describe('a user with rights to some key prefixes', () => {
  test.each([
    ['GET other:s'],
    ['MGET mine:s other:s'],
    ['DEL mine:s other:s'],
    ['SET seen:s 2'],
    ['RENAME mine:s other:t'],
    ['RENAME other:s mine:t'],
    ['COPY other:s mine:t'],
    ['COPY seen:s mine:t'],
    ['MSETNX mine:t 1 other:t 1'],
    ['LMOVE other:l mine:l LEFT LEFT'],
    ['LMOVE mine:l seen:l LEFT LEFT'],
    ['LMPOP 2 mine:l other:l LEFT'],
    ['BLPOP mine:none other:l 0'],
    ['BLMOVE mine:l other:l LEFT LEFT 0'],
    ['SUNION mine:set other:set'],
    ['SUNIONSTORE mine:set other:set'],
    ['SINTERCARD 2 mine:set other:set'],
    ['ZUNION 2 mine:set other:set'],
    ['ZRANGESTORE mine:z other:z 0 -1'],
    ['BITOP NOT mine:bits other:s'],
    ['LCS mine:s other:s'],
    ['WATCH mine:s other:s'],
    ['MEMORY USAGE other:s'],
    ['OBJECT ENCODING other:s'],
    ['SCAN 0'],
    ['KEYS *'],
    ['KEYS o*'],
    ['DBSIZE'],
    ['RANDOMKEY'],
    ['FLUSHDB'],
    ['FLUSHALL'],
    ['SCRIPT FLUSH'],
  ])('may not %s', async (command) => {
    expect(await ada.exchange(lines(command, 'PING'))).toBe(`${NO_PERMISSION}+PONG\r\n`);
  });

  test('gets no count of all keys from INFO', async () => {
    expect(await ada.command('INFO', 'keyspace')).not.toContain('keys=');
    await ada.command('AUTH', 'root', 'secret');
    expect(await ada.command('INFO', 'keyspace')).toContain('db0:keys=');
  });

  test('has no more permissions within MULTI', async () => {
    const refused = lines('MULTI', 'FLUSHDB', 'SUNION mine:set other:set', 'BLPOP other:l 0', 'EXEC');
    expect(await ada.exchange(refused)).toBe(
      `+OK\r\n${NO_PERMISSION.repeat(3)}-EXECABORT Transaction discarded because of previous errors.\r\n`,
    );
    expect(await ada.exchange(lines('MULTI', 'DBSIZE', 'EXEC'))).toBe(`+OK\r\n+QUEUED\r\n*1\r\n${NO_PERMISSION}`);
  });

  test('may run multi-key commands on the permitted keys', async () => {
    const commands = ['COPY mine:s mine:t', 'RENAME mine:t mine:u', 'KEYS mine:u*', 'DEL mine:u'];
    expect(await ada.exchange(lines(...commands))).toBe(':1\r\n+OK\r\n*1\r\n$6\r\nmine:u\r\n:1\r\n');
  });
});

describe('XREAD', () => {
  test.each([
    [['XREAD', 'STREAMS', 'seen:x', '1-0']],
    [['XREAD', 'BLOCK', '0', 'STREAMS', 'seen:x', '1-0']],
    [['EVAL_RO', "return redis.call('xread', 'streams', KEYS[1], '1-0')", '1', 'seen:x']],
  ])('needs only the right to read: %j', async (command) => {
    await ada.command('AUTH', 'reader', 'secret');
    expect(await ada.command(...command)).toContain('\r\n1-1\r\n');
  });

  test('blocks for a read-only user, but not on forbidden keys', async () => {
    await ada.command('AUTH', 'reader', 'secret');
    expect(await ada.command('XREAD', 'BLOCK', '1', 'STREAMS', 'seen:x', '$')).toBe('*-1\r\n');
    expect(await ada.command('XREAD', 'BLOCK', '0', 'STREAMS', 'other:x', '$')).toBe(NO_PERMISSION);
  });

  test('is described as a read that may block', async () => {
    expect(await ada.command('COMMAND', 'INFO', 'xread')).toContain('*2\r\n+readonly\r\n+blocking\r\n');
  });
});

describe('an unauthenticated client', () => {
  test('is disconnected when it sends a long command', async () => {
    for (const bytes of ['*11\r\n', '*1\r\n$16385\r\n']) {
      const stranger = await RawRedis.connect(gateway.respPort);
      expect(await stranger.exchange(bytes)).toMatch(/^-ERR Protocol error: unauthenticated (multi)?bulk length\r\n$/);
      expect(stranger.closed).toBe(true);
    }
  });

  test('is dropped after some seconds', async () => {
    const before = new Set(pending);
    const stranger = connect(gateway.respPort, '127.0.0.1');
    stranger.write('PING\r\n');
    expect(String(await once(stranger, 'data'))).toMatch(/^-NOAUTH /);
    for (const fire of [...pending].filter((each) => !before.has(each))) fire();
    expect(await text(stranger)).toBe('');
    expect(await ada.command('PING')).toBe('+PONG\r\n');
  });
});

describe('records that a client appends itself', () => {
  const append = (records: readonly object[]) =>
    request(gateway.server).post('/v1/topics/default/records?acks=applied').auth('ada', 'secret').send({ records });

  test.each([
    ['clears a view', { key: 'mine:s', op: { name: 'clear', args: [] } }],
    ['asks about other keys', { key: 'mine:set', op: { name: 'sunion', args: ['other:set'] } }],
    ['writes under other keys', { key: 'other:s', op: { name: 'also', args: [] } }],
  ])('are rejected if one %s', async (_what, record) => {
    const { body } = await append([record]);
    expect(body.code ?? body.results[0].code).toMatch(/^(forbidden|unknown-command)$/);
    const root = await RawRedis.connect(gateway.respPort);
    expect(await root.exchange(lines('AUTH root secret', 'GET other:s'))).toBe('+OK\r\n$1\r\n1\r\n');
    root.close();
  });

  test('cannot carry a guard that would cancel other records of the same batch', async () => {
    const guard = encodeGuard([{ key: Buffer.from('mine:s'), condition: { kind: 'absent' } }], 100);
    const [guarded, ...others] = await Promise.all([
      append([{ key: 'mine:s', opBase64: guard.toString('base64') }]),
      ...Array.from({ length: 5 }, (_, i) => append([{ key: `mine:${i}`, value: 'x' }])),
    ]);
    expect(guarded.status).toBe(400);
    for (const { body } of others) expect(body.results).toMatchObject([{ ok: true }]);
  });
});

test('a user gets neither entries nor events of a database without a right to it', async () => {
  expect(await ada.exchange(lines('SELECT 1', 'GET k', 'SET k 1', 'EVAL "return 1" 0'))).toBe(
    `+OK\r\n${NO_PERMISSION.repeat(3)}`,
  );
  const allow = ['read default'];
  await request(gateway.server)
    .put('/v1/users/listener')
    .auth('root', 'secret')
    .send({ password: 'secret', allow })
    .expect(204);
  const [root, listener] = [await RawRedis.connect(gateway.respPort), await RawRedis.connect(gateway.respPort)];
  await root.exchange(lines('AUTH root secret', 'SELECT 1', 'SET made 1'));
  listener.write(lines('AUTH listener secret', 'PSUBSCRIBE __keyevent@*'));
  await listener.next(':1\r\n');
  const witness = await RawRedis.connect(gateway.respPort);
  witness.write(lines('AUTH root secret', 'PSUBSCRIBE __keyevent@*'));
  await witness.next(':1\r\n');
  await root.exchange(lines('SET hidden 1 PX 1'));
  await witness.next('hidden');
  await root.exchange(lines('SELECT 0', 'SET shown 1 PX 1'));
  expect(await listener.next('shown')).not.toContain('hidden');
  for (const client of [root, listener, witness]) client.close();
});
