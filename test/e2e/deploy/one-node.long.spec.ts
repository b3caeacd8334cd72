import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Release } from '#api';
import { callTideline } from '../../support/command-call.js';
import { untilTrue } from '../../support/until-true.js';
import { DeployingTeam, refused, served } from './deploying-team.js';

/* The tests are the steps of one application's life, so each begins where the one before has ended. */

const team = new DeployingTeam();
const shop = ({ fee = 'cents', sent = 'cents', fits = 'true', by = '', more = '', hasRevenue = true } = {}): string => `
export const orders = topic('orders', { value: schemaOf((order) => ${fits}), by: [${by}] });
export const payments = topic('payments', { events: { paid: schemaOf() } });
export const totals = fold(payments, { name: 'totals', version: 1, initial: 0, on: (n, { cents }) => n + ${fee} });
export const all = table('totals').aggregate({ n: sum((n) => n) }).view({ name: 'all', version: 1 });
export const sending = events(payments).map(({ cents }) => ${sent}).to(topic('receipts', { value: schemaOf() }), { name: 'sending', version: 1 });
${hasRevenue ? "export const revenue = table(orders).aggregate({ n: sum(({ cents }) => cents) }).view({ name: 'revenue', version: 1 });" : ''}
${more}`;
const pay = (cents: number): Promise<unknown> =>
  team.append('payments', { key: 'ann', type: 'paid', value: { cents } });
const totals = (): Promise<unknown> => Promise.all([team.get('totals', 'ann'), team.get('all', 'all')]);
const put = (value: object): Promise<{ code?: string }> =>
  team.ask('views/orders/entries/a', { method: 'PUT', body: value });

beforeAll(async () => {
  team.write(shop());
  // The node has a process of its own, because the command runs in this one and loads each release too.
  await team.start(
    {
      views: team.file,
      'view-time-max': '3000',
      'request-bytes-max': '256KiB',
      'record-bytes-max': '128KiB',
      memory: '48MiB',
    },
    { killable: 'all' },
  );
  await pay(5);
  await put({ shop: 'x', cents: 3 });
});
afterAll(() => team.stop());

test('the files of --views become a release without a new version, and a second deploy of them changes nothing', async () => {
  expect(await team.run('deploy', '--rollback')).toMatch(refused('no release has served before'));
  const output = await team.deploy(shop(), '-m', 'as it was');
  expect(output).toMatch(served('release 1'));
  expect(output).not.toContain('changed');
  expect(await team.deploy(shop())).toMatch(served('release 1 has this code already'));
  expect(await team.run('deploy', '--list')).toMatch(/1 +serving .* anyone .* as it was/);
});

test('changed code gets a new version, a view that names its source by a text follows at once, and a rollback takes both back', async () => {
  const next = shop({ fee: '2 * cents', sent: '-cents', fits: '!order.note', by: "['shop']" });
  expect(await team.deploy(next)).toMatch(served('totals: changed, version 1 to 2', 'stream.sending: changed'));
  expect(await team.ask('views/all/entries/all?consistency=stale')).toEqual({ n: 10 });
  expect(await team.ask('views/orders')).toMatchObject({ by: [['shop']] });
  expect(await put({ shop: 'x', cents: 3, note: 'long' })).toMatchObject({ code: 'invalid-value' });
  await pay(1);
  expect(await totals()).toEqual([12, { n: 12 }]);

  expect(await team.run('deploy', '--rollback')).toMatch(served('totals: changed, version 2 to 3'));
  await pay(2);
  expect([await totals(), await team.valuesOf('receipts', 3)]).toEqual([
    [8, { n: 8 }],
    [5, -1, 2],
  ]);
});

test.each([
  ['a projection that skips events', shop({ fee: 'JSON.parse("{")' }), 'view totals skips 3 events'],
  ['a stream that fails at its events', shop({ sent: 'JSON.parse("{")' }), 'view stream.sending skips 3 events'],
  [
    'a stream without its target',
    shop({ more: "export const lost = events(payments).to('nowhere', { name: 'lost', version: 1 });" }),
    'view stream.lost: there is no topic nowhere',
  ],
  ['a function that never returns', shop({ fee: '(() => { for (let i = 0; ; ) i++; })()' }), 'view totals: version'],
  [
    'a timer',
    shop({
      more: 'if (process.argv[1].includes("trial")) setInterval(() => undefined, 1e6);',
    }),
    'leaves a timer behind',
  ],
  ['a view less', shop({ hasRevenue: false }), 'would remove these views: revenue. To confirm that, pass --yes'],
  [
    'a view of another topic',
    shop({ hasRevenue: false, more: "export const revenue = table(totals).view({ name: 'revenue', version: 1 });" }),
    'view revenue has another kind, first topic',
  ],
  [
    'a view that is too large for --memory',
    shop({
      more: "export const large = table(orders).flatMap(() => Array.from({ length: 900 }, (_, i) => `${i}`.repeat(40_000))).view({ name: 'large', version: 1 });",
    }),
    'do not fit beside the serving ones',
  ],
])('a release with %s changes nothing', async (_, text, reason) => {
  expect(await team.deploy(text, '--data', 'none')).toMatch(refused('is abandoned', reason));
  expect([await totals(), await team.get('revenue', 'all')]).toEqual([[8, { n: 8 }], { n: 3 }]);
  expect(await team.get('large', 'a')).toMatchObject({ code: 'unknown-view' });
});

test('the abandoned releases leave no problem and no snapshot', async () => {
  await team.untilNoProblem();
  const stored = (): string[] =>
    globSync('**/snapshots/**/totals*', { cwd: team.cluster.directory }).map((path) =>
      path.slice(path.indexOf('totals')),
    );
  await untilTrue('the removal', async () => stored().length === 1);
  expect(decodeURIComponent(stored()[0])).toMatch(/^totals.3/);
});

test('a release that would run with the global of an earlier one is refused, and --json has the reason', async () => {
  const withRate = (rate: number): string => shop({ more: `process.env.DEPLOY_TEST_RATE ??= '${rate}';` });
  try {
    expect(await team.deploy(withRate(1))).toMatch(served());
    team.write(withRate(2));
    const { stdout, code } = await callTideline(['-a', team.cluster.addresses[0], '--json', 'deploy', team.file]);
    expect([code, JSON.parse(stdout)]).toMatchObject([
      1,
      { state: 'abandoned', why: expect.stringContaining('process.env.DEPLOY_TEST_RATE another value') },
    ]);
  } finally {
    delete process.env['DEPLOY_TEST_RATE'];
  }
});

test('a release that is cancelled shows none of its views meanwhile, and names the topic that it leaves', async () => {
  const slow = 'const until = performance.now() + 20; while (performance.now() < until);';
  await team.append(
    'orders',
    ...Array.from({ length: 1000 }, (_, n) => ({ key: `slow-${n}`, value: { shop: 'y', cents: 0 } })),
  );
  team.write(
    shop({
      more: `export const extra = topic('extra', { value: schemaOf() });\nexport const slow = table(orders).map(() => { ${slow} return 1; }).view({ name: 'slow', version: 1 });`,
    }),
  );
  const isBuilding = ({ state, reports }: Release): boolean => state === 'staged' && reports[0]?.step === 'building';
  const deploying = team.run('deploy', team.file, '--data', 'none');
  await untilTrue('the build', async () => (await team.ask('releases')).releases.some(isBuilding));
  const { packages, own, number } = (await team.ask('releases')).releases.at(-1);
  expect(await team.get('slow', 'a')).toMatchObject({ code: 'unknown-view' });
  expect(await team.ask('releases', { method: 'POST', body: { after: number, packages, own } })).toMatchObject({
    code: 'condition-failed',
  });
  expect(await team.ask('releases/staged', { method: 'DELETE' })).toEqual({ number });
  expect(await deploying).toMatch(refused('these new topics stay', 'extra', 'anyone has cancelled it'));
  expect(await team.run('deploy', '--cancel')).toMatch(refused('no release is being built'));
});

test('a rollback brings a removed stream back, which sends what it has missed and repeats nothing', async () => {
  await pay(0);
  await team.valuesOf('receipts', 4);
  expect(await team.deploy(shop().replace('export const sending', 'const sending'), '--yes')).toMatch(
    served('stream.sending: removed'),
  );
  await pay(0);
  expect(await team.run('deploy', '--rollback')).toMatch(served('stream.sending: new'));
  expect(await team.valuesOf('receipts', 5)).toEqual([5, -1, 2, 0, 0]);
});

test('a node whose files of the release are damaged fetches them again, and runs none of them', async () => {
  await team.restart(() => {
    const [manifest] = globSync(join(team.cluster.directory, '**/tideline-views.json'));
    writeFileSync(manifest, readFileSync(manifest, 'utf8').replace('n + cents', 'n - cents'));
    team.write(shop({ fee: '0', sent: '0' }));
  });
  await pay(4);
  expect([await totals(), await team.valuesOf('receipts', 6)]).toEqual([
    [12, { n: 12 }],
    [5, -1, 2, 0, 0, 4],
  ]);
});

test('a node that has lost its note starts with outdated files, whose stream sends nothing', async () => {
  await team.restart(() => {
    writeFileSync(globSync(join(team.cluster.directory, '**/serving.json'))[0], 'rotten');
    team.write(
      shop({ more: "export const old = events(payments).map(() => 0).to('extra', { name: 'old', version: 1 });" }),
    );
  });
  expect([await totals(), await team.valuesOf('extra', 0)]).toEqual([[12, { n: 12 }], []]);
});

test('a node that cannot load the serving release says so, takes no writes, and takes the next release', async () => {
  const needy = shop({ more: 'if (process.env.DEPLOY_TEST_FAILS) throw new Error("RATES is not set");' });
  expect(await team.deploy(needy)).toMatch(served());
  const [node] = team.cluster.launcher.processes;
  await node.stop();
  process.env['DEPLOY_TEST_FAILS'] = '1';
  try {
    node.start();
    const isReported = async (): Promise<boolean> =>
      (await team.problems().catch(() => [])).some((each) => /^release-missing: .*RATES is not set/.test(each));
    await untilTrue('the report', isReported);
    expect(await put({ shop: 'x', cents: 1 })).toMatchObject({ code: 'not-ready' });
    expect(await team.ask('views/totals/entries/ann?timeoutMs=300')).toMatchObject({ code: 'not-ready' });
    expect(await team.deploy(shop(), '--data', 'none')).toMatch(served());
  } finally {
    delete process.env['DEPLOY_TEST_FAILS'];
  }
  await pay(1);
  expect([await totals(), await team.valuesOf('receipts', 7)]).toEqual([
    [13, { n: 13 }],
    [5, -1, 2, 0, 0, 4, 1],
  ]);
  await team.untilNoProblem();
});

test('a release whose settings the deployer may not change is refused before the switch', async () => {
  const run = (token: string, ...words: string[]) =>
    callTideline(['-a', team.cluster.addresses[0], ...words], token === '' ? {} : { TIDELINE_TOKEN: token });
  const addUser = async (token: string, name: string, ...rules: string[]): Promise<string> => {
    const allowed = rules.flatMap((rule) => ['--allow', rule]);
    return JSON.parse((await run(token, '--json', 'user', 'add', name, '--token', ...allowed)).stdout).token;
  };
  const ci = await addUser(await addUser('', 'root', 'admin'), 'ci', 'deploy', 'read *');
  const before = await run(ci, 'deploy', '--list');
  team.write(shop({ fee: '3 * cents' }).replace('by: []', 'by: [], retention: { ms: 86_400_000 }'));
  expect(await run(ci, 'deploy', team.file, '--yes')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('the release changes the settings of topic orders'),
  });
  expect(await run(ci, 'deploy', '--list')).toEqual({ ...before, code: 0 });
});
