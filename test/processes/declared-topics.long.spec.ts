import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, afterEach, expect, test } from '@jest/globals';
import { call } from '../sim/nodes/rest-calls.js';
import { callForJson, callTideline } from '../support/command-call.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-declared-'));
symlinkSync(resolve('node_modules'), join(folder, 'node_modules'));
const file = join(folder, 'views.ts');

const declare = (settings: string, field = 'n'): void =>
  writeFileSync(
    file,
    `import { topic } from 'tideline/views';
import { type } from 'arktype';
import * as v from 'valibot';
import { z } from 'zod';
export const usage = topic('usage', { value: z.object({ ${field}: z.int() }).meta({ id: 'usage' }), ${settings} });
export const ended = topic('ended', { value: type({ n: 'number' }) });
export const other = topic('other', { value: v.string() });
`,
  );
const FIRST = "partitions: 2, retention: { ms: 7_200_000 }, expiredTo: 'ended'";

let cluster: RealCluster;
afterEach(() => cluster.stop());
afterAll(() => rmSync(folder, { recursive: true }));

const put = async (url: string, body: string): Promise<number> =>
  (await fetch(`${url}/v1/views/usage/entries/k`, { method: 'PUT', body })).status;
const at = (...args: string[]): string[] => ['--address', cluster.addresses.join(), ...args];
const problems = async (): Promise<string> =>
  (await callForJson<{ problems: { detail: string }[] }>(at('cluster', 'status'))).problems
    .map(({ detail }) => detail)
    .join('\n');

test('a split cluster creates and checks its declared topics, and follows a changed schema under --watch', async () => {
  declare(FIRST);
  cluster = await startRealCluster({ nodes: 1, split: true, given: { views: file, watch: 'true' } });
  const [gateway] = cluster.launcher.gateways;
  expect(await callForJson(at('topic', 'describe', 'usage'))).toMatchObject({
    partitions: [{}, {}],
    expiredTo: 'ended',
  });
  expect([await put(gateway.url, '{"n":1}'), await put(gateway.url, '{"m":1}')]).toEqual([200, 422]);

  writeFileSync(join(folder, 'rows.jsonl'), '{"id":"a","n":"one"}\n');
  const imported = await callTideline(at('import', join(folder, 'rows.jsonl'), '--topic', 'usage', '--key', 'id'));
  expect(imported).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('line 1: topic usage, key "a", field n: '),
  });

  declare(FIRST, 'm');
  await untilTrue('the new schema', async () => (await put(gateway.url, '{"m":1}')) === 200);
  expect(await put(gateway.url, '{"n":1}')).toBe(422);

  const rest = { httpAddress: new URL(gateway.url).host };
  const logs = (): string => cluster.launcher.processes.map(({ logFile }) => readFileSync(logFile, 'utf8')).join();
  await call(rest, '/v1/views/ended/find?adHoc=true', { body: { orderBy: 'n' } });
  await call(rest, '/v1/views/usage/find', { body: { orderBy: 'm' } });
  await untilTrue('the missing index', async () => logs().includes("Add ['m'] to the option by of usage"));
  expect(logs()).not.toContain('option by of ended');

  await gateway.stop();
  Object.assign(gateway, { args: gateway.args.filter((arg) => !/^--(views|watch)=/.test(arg)) });
  gateway.start();
  await untilTrue('the warning', async () =>
    readFileSync(gateway.logFile, 'utf8').includes('other nodes declare: ended, other, usage.'),
  );
});

test('nodes with two releases leave the settings as they are, until tideline apply changes them', async () => {
  declare(FIRST);
  cluster = await startRealCluster({ given: { views: file } });
  const described = (): Promise<unknown> => callForJson(at('topic', 'describe', 'usage'));
  const unchanged = { partitions: [{}, {}], retention: { ms: 7_200_000 }, expiredTo: 'ended' };
  expect(await callTideline(at('apply', file))).toMatchObject({ code: 0, stdout: 'all topics are as declared\n' });

  expect(await callTideline(['--address', cluster.addresses[1], 'view', 'describe', 'usage'])).toMatchObject({
    stderr: expect.stringMatching(/^as node 2 sees it; tideline cluster status/),
  });
  expect((await callTideline(at('view', 'list', '--json'))).stderr).toMatch(/^as node [123] sees it/);

  declare('partitions: 4, retention: { ms: 3_600_000 }, expiredTo: null, view: { maxEntries: 10 }');
  const node = cluster.launcher.processes[2];
  await node.stop();
  node.start();
  await cluster.launcher.ready();
  await untilTrue('the difference', async () =>
    /node 3: topic usage differs.*partitions is 2 and declared as 4/.test(await problems()),
  );
  expect(readFileSync(node.logFile, 'utf8')).toContain('topic usage differs from its declaration');

  await callForJson(at('topic', 'delete', 'other', '--yes'));
  const shown = await callTideline(at('apply', file, '--dry-run', '--json'));
  expect(JSON.parse(shown.stdout)).toMatchObject([
    { topic: 'usage', action: 'change', setting: 'partitions', from: 2, to: 4 },
    { setting: 'retention', note: 'deletes records' },
    { setting: 'expiredTo', from: 'ended', to: null, note: null },
    { action: 'cannot change', setting: 'view.maxEntries' },
    { topic: 'other', action: 'create' },
  ]);
  expect(await callTideline(at('apply', file))).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('say --yes'),
  });
  expect(await described()).toMatchObject(unchanged);
  await untilTrue('the missing topic', async () =>
    (await problems()).includes('topic other is declared and is not created'),
  );

  expect(await callTideline(at('apply', file, '--yes'))).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/retention +2h +1h [^]*topic usage is changed\ntopic other is created\n/),
    stderr: expect.stringContaining('cannot be changed: view.maxEntries of usage'),
  });
  await untilTrue('the old release to differ', async () =>
    /nodes 1, 2: topic usage differs.*partitions is 4/.test(await problems()),
  );
  expect(await described()).toMatchObject({ partitions: [{}, {}, {}, {}], retention: { ms: 3_600_000 } });
  expect(await described()).not.toHaveProperty('expiredTo');
});
