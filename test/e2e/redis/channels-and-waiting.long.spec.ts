import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { untilTrue } from '../../support/until-true.js';
import type { TestGateway } from '../support/test-gateway.js';
import { RawRedis } from './support/raw-redis.js';
import { startRedisGateway } from './support/redis-gateway.js';

let gateway: TestGateway;
let one: RawRedis;
let other: RawRedis;
beforeAll(async () => {
  gateway = await startRedisGateway();
});
afterAll(() => gateway.stop());
beforeEach(async () => {
  one = await RawRedis.connect(gateway.respPort);
  other = await RawRedis.connect(gateway.respPort);
});
afterEach(() => {
  one.close();
  other.close();
});

describe('channels', () => {
  test('a subscriber gets what is published to its channels and patterns', async () => {
    one.write('SUBSCRIBE news other\r\nPSUBSCRIBE n*\r\n');
    expect(await one.next('psubscribe\r\n$2\r\nn*\r\n:3')).toContain('*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n');
    expect(await other.command('PUBLISH', 'news', 'hello')).toBe(':2\r\n');
    expect(await one.next('pmessage\r\n$2\r\nn*\r\n$4\r\nnews\r\n$5\r\nhello\r\n')).toContain(
      '*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$5\r\nhello\r\n',
    );
    expect(await other.command('PUBSUB', 'NUMSUB', 'news', 'none')).toBe(
      '*4\r\n$4\r\nnews\r\n:1\r\n$4\r\nnone\r\n:0\r\n',
    );
    expect(await other.command('PUBSUB', 'NUMPAT')).toBe(':1\r\n');
  });

  test('a subscriber may send few other commands in RESP2, and any in RESP3', async () => {
    expect(await one.exchange('SUBSCRIBE news\r\nGET k\r\nPING\r\nUNSUBSCRIBE news\r\nGET k\r\n')).toMatch(
      /-ERR Can't execute 'get': only .*\*2\r\n\$4\r\npong\r\n\$0\r\n\r\n.*unsubscribe\r\n\$4\r\nnews\r\n:0\r\n\$-1\r\n$/s,
    );
    expect(await other.exchange('HELLO 3\r\nSUBSCRIBE news\r\nGET k\r\n')).toMatch(
      />3\r\n\$9\r\nsubscribe\r\n\$4\r\nnews\r\n:1\r\n_\r\n$/,
    );
  });

  test('a subscriber that does not read is dropped, and other clients are still served', async () => {
    one.write('SUBSCRIBE flood\r\n');
    await one.next('subscribe');
    one.pause();
    const megabyte = 'x'.repeat(1024 * 1024 - 10);
    await untilTrue('the subscriber to be gone', async () => {
      return (await other.command('PUBLISH', 'flood', megabyte)) === ':0\r\n';
    });
    expect(await other.command('PING')).toBe('+PONG\r\n');
  });
});

describe('a blocking pop', () => {
  test('gives the first element to the client that has waited longest', async () => {
    const third = await RawRedis.connect(gateway.respPort);
    const blocked = async (count: number): Promise<boolean> =>
      (await third.command('INFO', 'clients')).includes(`blocked_clients:${count}\r\n`);
    one.write('BLPOP none list 0\r\n');
    await untilTrue('the first client to wait', () => blocked(1));
    other.write('BLPOP list 0\r\n');
    await untilTrue('the second client to wait', () => blocked(2));
    await third.command('RPUSH', 'list', 'a', 'b');
    expect(await one.next('a\r\n')).toBe('*2\r\n$4\r\nlist\r\n$1\r\na\r\n');
    expect(await other.next('b\r\n')).toBe('*2\r\n$4\r\nlist\r\n$1\r\nb\r\n');
    third.close();
  });

  test('takes no element for a client that disconnects during the push', async () => {
    one.write('BLPOP left 0\r\n');
    await untilTrue('the client to wait', async () =>
      (await other.command('INFO', 'clients')).includes('blocked_clients:1\r\n'),
    );
    other.write('RPUSH left a\r\n');
    one.close();
    await other.next(':1\r\n');
    await untilTrue('nobody to wait', async () =>
      (await other.command('INFO', 'clients')).includes('blocked_clients:0\r\n'),
    );
    expect(await other.command('LRANGE', 'left', 0, -1)).toBe('*1\r\n$1\r\na\r\n');
  });

  test('times out on an empty key, and returns an existing element at once', async () => {
    expect(await one.command('BLMOVE', 'empty', 'empty', 'LEFT', 'LEFT', '0.01')).toBe('*-1\r\n');
    expect(await one.command('BLPOP', 'empty', '0.01')).toBe('*-1\r\n');
    await one.command('ZADD', 'scores', 2, 'b', 1, 'a');
    expect(await one.command('BZPOPMIN', 'scores', 0)).toBe('*3\r\n$6\r\nscores\r\n$1\r\na\r\n$1\r\n1\r\n');
  });

  test('keeps waiting while its key has another type, but fails on a wrong type when it runs', async () => {
    await one.command('DEL', 'list');
    one.write('BLPOP list 0\r\n');
    await untilTrue('the client to wait', async () =>
      (await other.command('INFO', 'clients')).includes('blocked_clients:1\r\n'),
    );
    await other.command('SET', 'list', 'text');
    await other.command('DEL', 'list');
    await other.command('RPUSH', 'list', 'a');
    expect(await one.next('a\r\n')).toBe('*2\r\n$4\r\nlist\r\n$1\r\na\r\n');
    await other.command('SET', 'list', 'text');
    expect(await one.command('BLPOP', 'list', 0)).toMatch(/^-WRONGTYPE /);
    one.write('BRPOPLPUSH source list 0\r\n');
    await untilTrue('the client to wait again', async () =>
      (await other.command('INFO', 'clients')).includes('blocked_clients:1\r\n'),
    );
    await other.command('RPUSH', 'source', 'a');
    expect(await one.next('\r\n')).toMatch(/^-WRONGTYPE /);
  });
});
