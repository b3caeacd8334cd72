import { existsSync, mkdirSync, readFileSync, rmdirSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { VERSION } from '#kernel';
import { Boundary, Overrun } from '#views';
import { VirtualTime, cleanups } from '../../../kernel/src/testing/index.js';
import { Repository } from '../testing/repository.js';
import { STOPPED_CALLS_FILE, recallStoppedCalls, saveStoppedCalls } from './stopped-calls.js';
import { Supervisor } from './supervisor.js';

const CODE = ['hash', 0, VERSION].join();
const STORED = { code: CODE, calls: [['v', 'first', 'a function did not return', null]] };

const nodeWith = (files: Record<string, string | object>) => {
  const folder = new Repository(files);
  cleanups.push(() => folder.remove());
  const boundary = new Boundary({ kind: 'view', name: 'v', declaredAt: null }, []);
  const memory = { file: folder.path(STOPPED_CALLS_FILE), code: CODE, views: [{ id: 'v', boundary }] };
  return { folder, memory, overruns: boundary.overruns };
};

test('a file of stopped calls that cannot be read stays, and the node recalls its calls once it can', async () => {
  // Reading a link to a folder fails, even for root.
  const { folder, memory, overruns } = nodeWith({ 'target/.keep': '', [STOPPED_CALLS_FILE]: '-> target' });
  const time = new VirtualTime();
  const lines: string[] = [];
  const log = (line: string): void => void lines.push(line);
  const supervisor = new Supervisor({
    options: { viewTimeMax: 0, dataDir: folder.root },
    machine: { scheduler: time, hasThreads: true },
    logger: { warn: log, error: log },
  });
  cleanups.push(() => supervisor.close());
  supervisor.follow({ views: memory.views, hash: 'hash' });
  await time.advance(3000);
  expect([lines, existsSync(memory.file)]).toEqual([[expect.stringContaining('cannot be read')], true]);
  folder.remove(STOPPED_CALLS_FILE);
  folder.write({ [STOPPED_CALLS_FILE]: STORED });
  await time.advance(1000);
  expect([...overruns.keys()]).toEqual(['first']);
});

test('a write that fails leaves the earlier calls in the file', () => {
  const { memory, overruns } = nodeWith({ [STOPPED_CALLS_FILE]: STORED });
  recallStoppedCalls(memory, { once: false });
  overruns.set('second', new Overrun('a function did not return', null));
  mkdirSync(`${memory.file}.tmp`);
  expect(() => saveStoppedCalls(memory)).toThrow();
  expect(JSON.parse(readFileSync(memory.file, 'utf8'))).toEqual(STORED);
  rmdirSync(`${memory.file}.tmp`);
  saveStoppedCalls(memory);
  overruns.clear();
  recallStoppedCalls(memory, { once: false });
  expect([...overruns.keys()].toSorted()).toEqual(['first', 'second']);
});

test.each([
  '',
  '{"code":',
  'null',
  JSON.stringify({ code: CODE, calls: [1] }),
  JSON.stringify({ ...STORED, code: '' }),
])('a file that is damaged or of other code is removed: %s', (text) => {
  const { memory, overruns } = nodeWith({ [STOPPED_CALLS_FILE]: text });
  recallStoppedCalls(memory, { once: false });
  expect([existsSync(memory.file), overruns.size]).toEqual([false, 0]);
});
