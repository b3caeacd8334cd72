import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { TestGateway } from '../support/test-gateway.js';
import { startRedisGateway } from './support/redis-gateway.js';

const PYTHON = process.env['TIDELINE_TEST_PYTHON'] ?? 'python3';

/** The output of each library. clients/libraries.py shows how it is used. */
const PRINTED: Readonly<Record<string, readonly string[]>> = {
  redis: ['True False None', '[4, 10]', "b'5'"],
  limits: Array(3).fill('[True, True, False]'),
  rq: ['[10, 5, None] failed'],
  huey: ['[2, 5]'],
  dramatiq: ['[10, 5]'],
  celery: ['3 6'],
  arq: ['[10, 5]'],
  django_redis: ['2 1 None'],
  channels_redis: ["{'type': 'greeting'}"],
};

const isInstalled = (name: string): boolean => {
  if (spawnSync(PYTHON, ['-c', `import redis, ${name}`]).status === 0) return true;
  console.log(`skipped: Python has no ${name} (pip install redis ${name})`);
  return false;
};

let gateway: TestGateway;
beforeAll(async () => {
  gateway = await startRedisGateway();
});
afterAll(() => gateway.stop());

for (const [name, printed] of Object.entries(PRINTED)) {
  (isInstalled(name) ? test : test.skip)(`${name} of Python works`, async () => {
    const program = ['test/e2e/redis/clients/libraries.py', name, String(gateway.respPort)];
    // Without this Dramatiq probes the Lua stack size, which exceeds a script's time limit on a busy machine.
    const env = { ...process.env, dramatiq_lua_max_stack: '7000' };
    const { stdout } = await promisify(execFile)(PYTHON, program, { timeout: 60_000, env });
    expect(stdout.trim().split('\n')).toEqual(printed);
  });
}
