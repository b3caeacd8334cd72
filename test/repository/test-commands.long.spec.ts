import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from '@jest/globals';
import { cleanups } from '../../libs/kernel/src/testing/index.js';

const { filesChangedSince, mainBranch } = await import(pathToFileURL('test/changed-specs.mjs').href);

const specsOf = (kind: string): string[] => {
  const jest = ['node_modules/jest/bin/jest.js', '-c', 'test/jest.config.mjs', '--listTests', '--json'];
  const env = { ...process.env, TIDELINE_TEST_SPECS: kind };
  return JSON.parse(execFileSync(process.execPath, jest, { env, encoding: 'utf8' }));
};

test('each spec is in either `npm test` or `npm run test:long`, which starts a real PostgreSQL', () => {
  const long = specsOf('long');
  expect([...specsOf('quick'), ...long].sort()).toEqual(specsOf('all').sort());
  expect(long).toContainEqual(expect.stringMatching(/(e2e|processes).postgres\b/));
});

test("the changed files are the committed, edited and new ones that the remote's main lacks", () => {
  const cwd = mkdtempSync(join(tmpdir(), 'tideline-changes-'));
  cleanups.push(() => rmSync(cwd, { recursive: true }));
  const settings = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false'].flatMap((each) => [
    '-c',
    each,
  ]);
  const git = (...args: string[]) => execFileSync('git', [...settings, ...args], { cwd });
  const commit = (...names: string[]) => {
    for (const name of names) writeFileSync(join(cwd, name), name);
    git('add', '.');
    git('commit', '-m', 'files');
  };
  git('init', '-b', 'main');
  expect(() => mainBranch(cwd)).toThrow('--since=COMMIT');
  commit('same', 'edited');
  expect(mainBranch(cwd)).toBe('main');
  git('update-ref', 'refs/remotes/origin/main', 'HEAD');
  commit('committed');
  for (const name of ['edited', 'new file']) writeFileSync(join(cwd, name), '');
  expect(filesChangedSince(mainBranch(cwd), cwd)).toEqual(['committed', 'edited', 'new file']);
});
