import { spawnSync } from 'node:child_process';
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { beforeAll, expect, test } from '@jest/globals';

const SPECS = {
  logs: `
    const start = (name) => channel('tideline:process').publish({ name, running: false, lastLines: () => name + ' said so' });
    test('passes', () => start('first'));
    test('fails', () => { start('second'); throw new Error('wrong'); });`,
  leftovers: `
    test('leaves things', () => {
      createServer().listen(0, '127.0.0.1');
      setInterval(() => {}, 1000);
      (function backOff() { setTimeout(() => {}, 60000); })();
      (function poll() { setTimeout(poll, 50); })();
      clearTimeout(setTimeout(() => {}, 70000));
      setTimeout(() => {}, 71000).unref();
      jest.spyOn(process, 'uptime');
      Math.random = () => 0;
    });`,
  limit: `jest.setTimeout(20); test('hangs', () => new Promise(() => {}));`,
  uncaught: `
    test('goes on', () => {
      void Promise.reject(new Error('not handled'));
      setImmediate(() => { throw new Error('not caught'); });
      return new Promise((resolve) => setImmediate(resolve));
    });`,
  faked: `
    import timers from 'node:timers';
    test('fakes the timers', () => {
      jest.useFakeTimers();
      const isShared = timers.setInterval === setInterval;
      jest.useRealTimers();
      if (isShared) throw new Error('node:timers is fake too');
    });`,
  source: `
    import { untilTrue } from "${import.meta.resolve('./until-true.js')}";
    test('fails in compiled code', () => untilTrue('nothing', async () => false, -1));`,
  // Jest runs the shortest file last.
  last: `test('waits', () => new Promise((r) => setTimeout(r, 40)));`,
};
const IMPORTS = `
  import { channel } from 'node:diagnostics_channel';
  import { createServer } from 'node:net';
  import { jest, test } from "${import.meta.resolve('#jest-globals')}";`;

let printed: string;
let results: { name: string; status: string; message: string }[];
const resultOf = (spec: keyof typeof SPECS): object | undefined =>
  results.find(({ name }) => name.endsWith(`${spec}.test.mjs`));
const failedWith = (pattern: RegExp): Record<string, unknown> => ({
  status: 'failed',
  message: expect.stringMatching(pattern),
});

const runJest = (specs: Record<string, string>) => {
  const folder = realpathSync.native(mkdtempSync(join(tmpdir(), 'tideline-environment-')));
  for (const [name, code] of Object.entries(specs)) writeFileSync(join(folder, `${name}.test.mjs`), IMPORTS + code);
  const config = {
    rootDir: folder,
    cacheDirectory: join(folder, 'cache'),
    testEnvironment: resolve('test/jest-environment.mjs'),
    runtime: resolve('test/jest-runtime.mjs'),
    transform: {},
  };
  const jest = ['node_modules/jest/bin/jest.js', '-i', '--json', '--forceExit', '--config', JSON.stringify(config)];
  const { stdout, stderr } = spawnSync(process.execPath, jest, {
    encoding: 'utf8',
    env: { ...process.env, FORCE_COLOR: '0' },
  });
  rmSync(folder, { recursive: true });
  return { printed: stderr, results: (JSON.parse(stdout) as { testResults: typeof results }).testResults };
};

beforeAll(() => {
  ({ printed, results } = runJest(SPECS));
});

test('a failed test prints the last lines of its processes, and a passed one does not', () => {
  expect(printed).toMatch(/the log of second, when "fails" failed:\nsecond said so/);
  expect(printed).not.toContain('the log of first');
});

test('a failure in compiled code shows the line of its source', () => {
  expect(resultOf('source')).toMatchObject(failedWith(/> +\d+ \|.*throw new Error\(`waited.*until-true\.ts:\d+/s));
});

test.each(['an active TCPServerWrap', 'an active Timeout', 'a spy on uptime', 'a replaced random'])(
  'a file fails if it leaves %s behind',
  (leftover) => {
    expect(resultOf('leftovers')).toMatchObject(failedWith(new RegExp(`left behind.*${leftover}`)));
  },
);

test('the failure says where a timer that is left was started, also one that starts itself again', () => {
  expect(resultOf('leftovers')).toMatchObject(failedWith(/by setInterval\(1000\)[^●]*leftovers\.test\.mjs:\d+/));
  expect(resultOf('leftovers')).toMatchObject(failedWith(/by setTimeout\(60000\)[^●]*at backOff /));
  expect(resultOf('leftovers')).toMatchObject(failedWith(/by setTimeout\(50\)[^●]*at Timeout\.poll /));
  expect(resultOf('leftovers')).not.toMatchObject(failedWith(/by setTimeout\(7/));
});

test('fake timers do not reach the modules of Node, which would keep them for later files', () => {
  expect(resultOf('faked')).toMatchObject({ status: 'passed' });
});

test('a test fails at its time limit', () => {
  expect(resultOf('limit')).toMatchObject(failedWith(/Exceeded timeout of 20 ms/));
});

test('an uncaught error and an unhandled rejection fail their file', () => {
  expect(resultOf('uncaught')).toMatchObject(failedWith(/not caught.*not handled/s));
});

test('a file is not failed by the leftovers or the time limit of an earlier one', () => {
  expect(results.at(-1)).toBe(resultOf('last'));
  expect(resultOf('last')).toMatchObject({ status: 'passed' });
});
