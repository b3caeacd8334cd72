import { existsSync, readFileSync } from 'node:fs';
import { sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from '@jest/globals';

const load = (file: string) => import(pathToFileURL(file).href);
const { AREAS, SPECS_OF_SHARED_CODE, VERSIONED, chooseLongSpecs, describeChoice, describeVersions } =
  await load('test/changed-specs.mjs');
const { sourcesIn } = await load('apps/package/build/folders.mjs');
const files = ['apps', 'libs', 'test'].flatMap<string>(sourcesIn).map((path) => path.replaceAll(sep, '/'));

test('a change in one area chooses its long specs, and names the folders that it leaves to CI', () => {
  const choice = chooseLongSpecs(['apps/gateway/src/redis/redis-connection.ts']);
  expect(choice.areas).toEqual(['Redis']);
  expect(choice.specs).toContain('test/e2e/redis/libraries.long.spec.ts');
  expect(choice.specs).toContain('libs/redis/src/lua/lua.long.spec.ts');
  expect(choice.leftOut).toContain('test/processes/failover.long.spec.ts');
  expect(describeChoice(choice, 'main')).toMatch(/Left to CI: .*test\/e2e \(\d+\)/);
});

test('a change in shared code chooses the long specs of its library, the chores, the releases and a failover', () => {
  expect(chooseLongSpecs(['libs/storage/src/log/segmented-log.ts']).specs).toEqual(
    expect.arrayContaining([
      'libs/storage/src/log/crash-consistency.long.spec.ts',
      'test/sim/nodes/every-chore.long.spec.ts',
      'test/releases/0.5.0/stored-data.long.spec.ts',
      'test/processes/failover.long.spec.ts',
    ]),
  );
});

test.each([
  ['test/processes/joining.long.spec.ts', ['test/processes/joining.long.spec.ts']],
  ['test/packages/installation.ts', ['test/packages/packages.long.spec.ts']],
  ['test/processes/deleted.long.spec.ts', []],
  ['libs/redis/README.md', []],
])('a change of %s chooses only %j', (file, specs) => {
  expect(chooseLongSpecs([file]).specs).toEqual(specs);
});

test.each([
  ['libs/postgres/src/pgoutput.ts', 'depends on the version of PostgreSQL'],
  ['libs/client/src/nest/index.ts', 'depends on the version of Nest'],
  ['libs/storage/src/index.ts', 'depends on the version of Windows'],
  ['libs/kernel/src/level.ts', 'depends on the version of Tideline'],
  ['test/processes/windows.long.spec.ts', 'has tests that only that run has'],
])('a change of %s calls for the run on other versions', (file, reason) => {
  expect(describeVersions(['libs/raft/src/index.ts', file])).toBe(
    `Also run \`.ci/run --versions\`, which CI does not run:\n  ${file} ${reason}`,
  );
});

test('other changes do not call for that run, and each path that does exists', () => {
  const others = ['libs/raft/src/index.ts', 'libs/postgres/README.md', 'test/processes/deleted.long.spec.ts'];
  expect(describeVersions(others)).toContain('does not call for');
  expect(
    Object.values<string[]>(VERSIONED)
      .flat()
      .filter((path) => !existsSync(path)),
  ).toEqual([]);
});

test('each path of the areas leads to sources or to long specs', () => {
  const areas = Object.values<{ sources: string[]; specs: string[] }>(AREAS);
  const sources = areas.flatMap((area) => area.sources).filter((start) => /^(apps|libs)\//.test(start));
  expect(sources.filter((start) => !files.some((file) => file.startsWith(start)))).toEqual([]);
  const longSpecs = files.filter((file) => file.endsWith('.long.spec.ts'));
  const starts = [...areas.flatMap(({ specs }) => specs), ...SPECS_OF_SHARED_CODE];
  expect(starts.filter((start) => !longSpecs.some((file) => file.startsWith(`test/${start}`)))).toEqual([]);
});

test('the spec that test/README.md names for each feature is a quick one', () => {
  const [table] = /^\| feature \|.*?\n\n/ms.exec(readFileSync('test/README.md', 'utf8'))!;
  const named = table.match(/(?<=`)(apps|libs|test)\/[^`]+/g)!;
  expect(named.filter((path) => path.endsWith('.long') || !files.includes(`${path}.spec.ts`))).toEqual([]);
});
