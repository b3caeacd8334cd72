import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { TestGateway } from '../support/test-gateway.js';
import { hasProgram, runProgram } from './support/redis-program.js';
import { encodeCommand } from './support/raw-redis.js';
import { startRedisGateway } from './support/redis-gateway.js';

let gateway: TestGateway;
beforeAll(async () => {
  gateway = await startRedisGateway();
});
afterAll(() => gateway.stop());

const cli = (...args: readonly string[]): Promise<string> => runProgram('redis-cli', ['-p', gateway.respPort, ...args]);

(hasProgram('redis-cli') ? describe : describe.skip)('redis-cli', () => {
  test('sets and gets, in RESP2 and RESP3', async () => {
    expect(await cli('SET', 'greeting', 'hello')).toBe('OK\n');
    expect([await cli('GET', 'greeting'), await cli('-3', 'GET', 'greeting')]).toEqual(['hello\n', 'hello\n']);
  });

  test('--pipe sends many commands at once', async () => {
    const commands = Array.from({ length: 10_000 }, (_, i) => encodeCommand(['SET', `piped:${i}`, i]));
    const output = await runProgram('redis-cli', ['-p', gateway.respPort, '--pipe'], {
      input: Buffer.concat(commands).toString(),
    });
    expect(output).toContain('errors: 0, replies: 10000');
  });

  test('--scan finds every key', async () => {
    const keys = (await cli('--scan', '--pattern', 'piped:*')).trim().split('\n');
    expect(new Set(keys).size).toBe(10_000);
  });

  test('--bigkeys finds the biggest list and hash', async () => {
    await cli('RPUSH', 'a-list', '1', '2', '3');
    await cli('HSET', 'a-hash', 'f', 'v');
    const output = await cli('--bigkeys');
    expect(output).toMatch(/Biggest\s+list found .*a-list.* has 3 items/);
    expect(output).toMatch(/Biggest\s+hash found .*a-hash.* has 1 fields/);
  });

  test('--stat prints its header', async () => {
    // Its output is not a terminal, so it would be block-buffered without stdbuf.
    const output = await runProgram('stdbuf', ['-oL', 'redis-cli', '-p', gateway.respPort, '--stat'], {
      until: 'requests',
    });
    expect(output).toMatch(/keys +mem +clients +blocked +requests +connections/);
  });
});

(hasProgram('redis-benchmark') ? describe : describe.skip)('redis-benchmark', () => {
  test('runs its default tests without an error', async () => {
    const output = await runProgram('redis-benchmark', ['-p', gateway.respPort, '-n', 200, '-c', 10, '-q', '--csv']);
    expect(output).not.toMatch(/error/i);
    for (const name of ['PING_INLINE', 'SET', 'LPUSH', 'SPOP', 'ZPOPMIN', 'LRANGE_600', 'MSET'])
      expect(output).toContain(name);
  });
});
