import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { callTideline } from '../support/command-call.js';
import type { Ended } from '../support/command-line.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-release-'));
const file = join(folder, 'views.ts');
const ADMIN = { TIDELINE_USER: 'admin', TIDELINE_PASSWORD: 'of all evil' };

/** Writes views by name and options. The file declares no topic, and `sales` gets trimmed while `visits` does not. */
const declare = (...views: string[]): void =>
  writeFileSync(
    file,
    `import { Apply, View, count, events, sum } from 'tideline/views';
const projection = (name, options, topic = 'sales') => {
  @View({ topic, name, ...options })
  class Counts { @Apply() add(n) { return (n ?? 0) + 1; } }
  return Counts;
};
const aggregate = (name, options) => events('sales').groupBy(() => ({ all: 1 })).aggregate({ n: count() }).view({ name, ...options });
const stream = (name, options) =>
  events('sales').fold({ initial: 0, on: (n, _event, { emit }) => (emit(n), n + 1) }).to(name, { name, ...options });
const visits = (name, version, columns) => events('sales').sessions(86_400_000, columns).to(name, { name, version });
const [one, two] = [sum(() => 1), sum(() => 2)];
const state = (old) => old;
${views.map((view, i) => `export const view${i} = ${view};`).join('\n')}`,
  );

const FIRST = [
  ...['same', 'forgets', 'migrates', 'retained', 'back'].map((name) => `projection('${name}', { version: 2 })`),
  "projection('whole', { version: 2 }, 'visits')",
  ...['steady', 'sums'].map((name) => `aggregate('${name}', { version: 2 })`),
  ...['odd', 'fits'].map((name) => `stream('${name}', { version: 2 })`),
  ...['grown', 'swapped'].map((name) => `visits('${name}', 2, { one, two })`),
];
const SECOND = [
  "projection('same', { version: 2 })",
  "projection('forgets', { version: 3 })",
  "projection('migrates', { version: 3, migrate: { from: projection('migrates', { version: 2 }), state } })",
  "projection('retained', { version: 3, from: 'retained' })",
  "projection('back', { version: 1 })",
  "projection('whole', { version: 3 }, 'visits')",
  "projection('fresh', { version: 1 })",
  "aggregate('steady', { version: 2 })",
  "aggregate('sums', { version: 3 })",
  "stream('odd', { version: 3, migrate: { from: 1, state } })",
  "stream('fits', { version: 3, migrate: { from: 2, state } })",
  "visits('grown', 3, { one, two, three: count() })",
  "visits('swapped', 3, { two, one })",
];

let cluster: RealCluster;
const at = (args: string[]): string[] => ['--address', cluster.addresses.join(), ...args];
const run = (...args: string[]): Promise<Ended> => callTideline(at(args), ADMIN);
const rest = async <Answer>(path: string, body?: object): Promise<Answer> => {
  const response = await fetch(`${cluster.launcher.processes[0].url}/v1/${path}`, {
    headers: { authorization: `Basic ${btoa(`admin:${ADMIN.TIDELINE_PASSWORD}`)}`, 'content-type': 'application/json' },
    ...(body && { method: 'POST', body: JSON.stringify(body) }),
  });
  expect(response.ok).toBe(true);
  return (await response.json()) as Answer;
};
const views = async () =>
  (await rest<{ views: { view: string; state?: string; entries?: number }[] }>('views')).views.filter(
    ({ state }) => state,
  );

beforeAll(async () => {
  declare(...FIRST);
  writeFileSync(join(folder, 'password'), ADMIN.TIDELINE_PASSWORD);
  const given = { views: file, 'snapshot-interval-ms': '1000', 'admin-password-file': join(folder, 'password') };
  cluster = await startRealCluster({ nodes: 1, topics: 'sales,visits,odd,fits,grown,swapped', given });
  for (const topic of ['sales', 'visits']) await rest(`topics/${topic}/records`, { records: [{ key: 'a', value: 1 }] });
  await untilTrue('the states', async () => (await views()).every(({ entries = 0 }) => entries > 0));
  const client = await TidelineClient.connect({
    addresses: cluster.addresses,
    user: 'admin',
    password: ADMIN.TIDELINE_PASSWORD,
  });
  await client.alterTopic('sales', { retention: { ms: 1000, bytes: null } });
  // A log is trimmed only up to the older of two snapshots, which takes further records.
  await untilTrue(
    'the trim',
    async () => {
      await client.append('sales', [{ key: 'a', value: '1' }]);
      return (await client.extent('sales')).firstOffset > 1;
    },
    25_000,
  ).finally(() => client.close());
});

afterAll(async () => {
  await cluster.stop();
  rmSync(folder, { recursive: true });
});

test('apply says nothing of unchanged views, and accepts a file without topics', async () => {
  expect(await run('apply', file, '--dry-run')).toEqual({ code: 0, stdout: `${file} declares no topic\n`, stderr: '' });
});

test('apply claims nothing about what its user may not see', async () => {
  declare(SECOND[1], SECOND[4], SECOND[6]);
  const { token } = await rest<{ token: string }>('users', { name: 'ann', allow: ['read back'], token: true });
  const { code, stdout } = await callTideline(at(['apply', file, '--dry-run', '--json']), { TIDELINE_TOKEN: token });
  expect(JSON.parse(stdout)).toMatchObject(
    ['forgets', 'back', 'fresh'].map((view) => ({
      view,
      action: 'not checked',
      note: expect.stringContaining('may not'),
    })),
  );
  expect(code).toBe(0);
});

test('apply --dry-run fails for stored data that do not fit, as far as its user may read them', async () => {
  const declareVisits = (more: string): void =>
    writeFileSync(
      file,
      `import { topic } from 'tideline/views';
const validate = (value) => (typeof value === 'string' ? { value } : { issues: [{ message: 'no text' }] });
export const visits = topic('visits', { value: { '~standard': { version: 1, vendor: 'own', validate } }, ${more} });`,
    );
  declareVisits('');
  expect(await run('apply', file, '--dry-run')).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(
      /^topic visits: 1 of 1 entries do not fit, such as key "a": no text\n.* records do not fit, such as partition 0, offset/,
    ),
    stderr: expect.stringContaining('an upgrade for their stored data, or correct their schemas: visits'),
  });
  expect(await run('apply', file, '--dry-run', '--data', 'none')).toMatchObject({ code: 0 });
  const { token } = await rest<{ token: string }>('users', { name: 'bob', allow: ['write visits'], token: true });
  const { code, stdout } = await callTideline(at(['apply', file, '--dry-run', '--json']), { TIDELINE_TOKEN: token });
  const unread = { topic: 'visits', action: 'not read', of: 0, note: expect.stringContaining('may not') };
  expect([code, JSON.parse(stdout)]).toMatchObject([0, [unread, unread]]);
  declareVisits('upgrade: (stored) => String(stored)');
  expect(await run('apply', file, '--dry-run')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('the stored data fit: 1 entries and 1 records'),
  });
});

test('apply --dry-run fails for just those versions that the node then rejects', async () => {
  declare(...SECOND);
  const { code, stdout, stderr } = await run('apply', file, '--dry-run', '--json');
  const steps = JSON.parse(stdout) as { view: string; action: string }[];
  const rejected = (view: string, remedy: string) => ({
    view,
    action: 'will be rejected',
    note: expect.stringContaining(remedy),
  });
  expect(steps).toMatchObject([
    rejected('forgets', 'migrate: { from: the class or fold of version 2'),
    { view: 'migrates', action: 'new version', from: 2, to: 3, note: null },
    { view: 'retained', action: 'new version', note: null },
    rejected('back', 'release it as version 3 with migrate'),
    { view: 'whole', action: 'new version' },
    { view: 'fresh', action: 'new view', from: null, to: 1 },
    rejected('stream.odd', 'give it from: 2'),
    { view: 'stream.fits', action: 'new version', note: null },
    rejected('stream.grown', 'its column three is new'),
    { view: 'stream.swapped', action: 'new version', note: null },
    rejected('sums', "for projections only, give it from: 'retained'"),
  ]);
  expect({ code, stderr }).toEqual({
    code: 1,
    stderr: expect.stringContaining('forgets, back, stream.odd, stream.grown, sums'),
  });
  expect(await run('apply', file)).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(/^view forgets, version 2 to 3: will be rejected: topic sales is trimmed/m),
  });

  const [node] = cluster.launcher.processes;
  await node.stop();
  node.start();
  const namesIn = async (wanted: string): Promise<string> =>
    String((await views().catch(() => [])).flatMap(({ view, state }) => (state === wanted ? view : [])).toSorted());
  await untilTrue(
    'the rejections',
    async () => (await namesIn('rejected')) === 'back,forgets,stream.grown,stream.odd,sums',
  );
  await untilTrue(
    'the others',
    async () => (await namesIn('live')) === 'fresh,migrates,retained,same,steady,stream.fits,stream.swapped,whole',
  );
});

test('a rejected version does not count as the served one', async () => {
  declare(FIRST[1], SECOND[8]);
  expect(await run('apply', file, '--dry-run')).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(
      /forgets, version 2: not checked: no version serves.*\nview sums, version 3: will be rejected/,
    ),
  });
});

test('view list names no node if there is only one', async () => {
  expect(await run('view', 'list')).toMatchObject({ code: 0, stderr: '' });
});
