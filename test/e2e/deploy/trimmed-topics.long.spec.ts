import { globSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { untilTrue } from '../../support/until-true.js';
import { DeployingTeam, refused, served } from './deploying-team.js';

/* The tests are the steps of one application's life, so each begins where the one before has ended. */

const team = new DeployingTeam();
const backup = join(team.folder, 'backup');
const PLAIN = 'version: 1, initial: 0, on: { paid: (n, { cents }) => n + FEE }';
const MIGRATED = `version: 2, initial: { n: 0 }, on: { paid: ({ n }, { cents }) => ({ n: n + FEE }) },
  migrate: { from: fold(payments, { name: 'totals', ${PLAIN} }), state: (n) => ({ n }) }`;
const shop = ({ fee = 'cents', fields = '', totals = PLAIN, more = '' } = {}): string =>
  `export const payments = topic('payments', {
    events: { paid: z.object({ cents: z.int(), ${fields} }), tick: z.object({}) },
    view: { kind: 'none' },
    retention: { ms: 1000 },
  });
  export const totals = fold(payments, { name: 'totals', ${totals} });
  export const sums = events(payments, 'paid')
    .aggregate({ n: sum(({ cents }) => FEE), kinds: countDistinct(({ cents }) => cents), ${more} })
    .view({ name: 'sums', version: 1 });`.replaceAll('FEE', fee);
const pay = (cents: number): Promise<unknown> =>
  team.append('payments', { key: 'ann', type: 'paid', value: { cents } });
const read = (): Promise<unknown> => Promise.all([team.get('totals', 'ann'), team.get('sums', 'all')]);

beforeAll(async () => {
  await team.start({ 'snapshot-interval-ms': '1000' });
  expect(await team.deploy(shop())).toMatch(served('totals: new'));
  await pay(5);
  await pay(7);
  const client = await team.cluster.connect();
  const { lastOffset } = await client.extent('payments');
  await untilTrue('the trim', async () => {
    await team.append('payments', { key: 'bob', type: 'tick', value: {} });
    return (await client.extent('payments')).firstOffset > lastOffset;
  }).finally(() => client.close());
  expect(await team.run('backup', backup)).toMatch(/exit 0$/);
});
afterAll(() => team.stop());

test('a new field costs neither a projection nor an aggregate of events its states, also after a restart', async () => {
  const output = await team.deploy(shop({ fields: 'note: z.string().optional()' }));
  expect(output).toMatch(served('totals: keeps its states'));
  expect(output).toContain('sums: keeps its states');
  await team.restart();
  await pay(5);
  expect(await read()).toEqual([17, { n: 17, kinds: 2 }]);
});

test('changed code is refused with the options that decide it, and goes on with the states under --keep-states', async () => {
  const next = shop({ fee: '100 * cents' });
  expect(await team.deploy(next)).toMatch(refused('would forget', 'Pass --keep-states totals', '--forget totals'));
  expect(await team.deploy(next, '--keep-states', 'total')).toMatch(refused('has no view total'));
  const other = shop({ fee: '100 * cents', more: 'all: count()' });
  expect(await team.deploy(other, '--keep-states', 'totals', 'sums')).toMatch(refused('sums cannot keep its states'));
  await pay(1);
  expect(await team.deploy(next, '--keep-states', 'totals', 'sums')).toMatch(served());
  await pay(2);
  expect(await read()).toEqual([218, { n: 218, kinds: 4 }]);
});

test('a migrate runs once, however long it stays in the code, and no rollback gives its states to the earlier code', async () => {
  expect(await team.deploy(shop({ fee: '100 * cents', totals: MIGRATED }))).toMatch(served('totals: changed'));
  expect(await team.run('deploy', '--rollback', '--keep-states', 'totals')).toMatch(
    refused('cannot read the states that version 2 has migrated'),
  );
  expect(await team.deploy(shop({ fee: '100 * cents', totals: MIGRATED, fields: 'tip: z.int().default(0)' }))).toMatch(
    served('totals: keeps its states'),
  );
  await team.restart();
  expect(await read()).toEqual([{ n: 218 }, { n: 218, kinds: 4 }]);
  await team.untilNoProblem();
});

test('a backup that was begun before those releases restores their states, with the code', async () => {
  const [dataDir] = globSync(join(team.cluster.directory, '*/releases')).map(dirname);
  expect(await team.run('backup', backup)).toMatch(/exit 0$/);
  await team.cluster.launcher.stop();
  rmSync(dataDir, { recursive: true });
  expect(await team.run('restore', backup, '--data-dir', dataDir)).toMatch(/exit 0$/);
  await team.cluster.launcher.start();
  expect(await read()).toEqual([{ n: 218 }, { n: 218, kinds: 4 }]);
});

test('corrected code with --keep-states goes on at the event at which a projection has halted', async () => {
  const counting = (on: string): string => `${shop({ fee: '100 * cents', totals: MIGRATED })}
    export const strict = fold(payments, { name: 'strict', version: 1, from: 'latest', onError: 'halt', initial: 0, on: { paid: (n, { cents }) => ${on} } });`;
  expect(await team.deploy(counting('(cents === 0 ? JSON.parse("{") : n + 1)'))).toMatch(served());
  await team.append('payments', ...[1, 0, -1].map((cents) => ({ key: 'bob', type: 'paid', value: { cents } })));
  expect(await team.get('strict', 'bob')).toMatchObject({
    code: 'view-halted',
    detail: expect.stringMatching(/ views\.ts:\d+/),
  });
  expect(await team.deploy(counting('n + 10'), '--keep-states', 'strict')).toMatch(served());
  expect(await team.get('strict', 'bob')).toBe(21);
});

test('--forget begins again with the retained events', async () => {
  expect(await team.deploy(shop(), '--yes', '--forget', 'totals', 'sums')).toMatch(
    served('totals: built from the retained events'),
  );
  await pay(1000);
  const [total, sums] = (await read()) as [number, { n: number }];
  // The first two payments are trimmed, and the later ones may be.
  expect([sums.n, total >= 1000 && total <= 1008]).toEqual([total, true]);
});
