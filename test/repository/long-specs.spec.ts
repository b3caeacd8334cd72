import { execFileSync } from 'node:child_process';
import { pathToFileURL } from 'node:url';
import { expect, test } from '@jest/globals';

const { SHARES } = (await import(pathToFileURL('test/long-specs.mjs').href)) as { SHARES: object };

const specsOf = (selection: string): string[] =>
  JSON.parse(
    execFileSync(
      process.execPath,
      ['node_modules/jest/bin/jest.js', '-c', 'test/jest.config.mjs', '--listTests', '--json'],
      {
        env: { ...process.env, TIDELINE_TEST_SPECS: selection },
        encoding: 'utf8',
        stdio: 'pipe',
      },
    ),
  );

test('each spec is in `npm test` or in exactly one share, and each share starts a real PostgreSQL', () => {
  const shares = Object.keys(SHARES).map(specsOf);
  expect([...specsOf('quick'), ...shares.flat()].sort()).toEqual(specsOf('all').sort());
  for (const share of shares) expect(share).toContainEqual(expect.stringMatching(/(e2e|processes).postgres\b/));
});

test('a share that does not exist is refused', () => {
  expect(() => specsOf('fault')).toThrow(/must be one of quick, all, .*faults/);
});
