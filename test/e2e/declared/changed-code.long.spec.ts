import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { callTideline } from '../../support/command-call.js';
import { startRealCluster, type RealCluster } from '../../support/real-cluster.js';
import { untilTrue } from '../../support/until-true.js';

let folder: string;
let cluster: RealCluster | undefined;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tideline-changed-code-'));
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'), 'junction');
});
afterEach(async () => {
  await cluster?.stop();
  cluster = undefined;
  rmSync(folder, { recursive: true });
});

/** Writes a projection, an aggregate of events and a stream that is only implied, which all call an imported function. */
const release = ({ fee = 'cents', version = 1, fields = '', more = '' } = {}): void => {
  writeFileSync(join(folder, 'fee.ts'), `export const feeOf = (cents) => ${fee};`);
  writeFileSync(
    join(folder, 'views.ts'),
    `import { count, events, fold, sum, topic } from 'tideline/views';
import { z } from 'zod';
import { feeOf } from './fee';
export const payments = topic('payments', { events: { paid: z.object({ cents: z.int(), ${fields} }) } });
const earlier = fold(payments, { name: 'totals', version: 1, initial: 0, on: (n, paid) => n + paid.cents });
export const totals = fold(payments, { name: 'totals', version: ${version}, initial: 0, on: (n, { cents }) => n + feeOf(cents), ${more} });
export const sums = events(payments).aggregate({ n: sum(({ cents }) => feeOf(cents)) }).view({ name: 'sums', version: ${version} });
const fees = events(payments).map(({ cents }) => feeOf(cents)).to(topic('fees', { value: z.int() }), { name: 'fees', version: ${version} });
export const counts = fees.aggregate({ n: count() }).view({ name: 'counts', version: 1 });`,
  );
};

const urlOf = (path: string): string => `${cluster!.launcher.processes[0].url}/${path}`;

const ask = async (path: string, body?: object): Promise<unknown> => {
  const posted = body && {
    method: 'POST',
    body: JSON.stringify(body),
    headers: { 'content-type': 'application/json' },
  };
  return (await fetch(urlOf(`v1/${path}`), posted)).json();
};

/** Resolves when all views have applied their logs. */
const read = (): Promise<unknown> =>
  Promise.all(['totals/entries/ann', 'sums/entries/all', 'counts/entries/all'].map((path) => ask(`views/${path}`)));

const pay = async (cents: number): Promise<void> => {
  await ask('topics/payments/records', { records: [{ key: 'ann', type: 'paid', value: { cents } }] });
  await read();
};

const restart = async (): Promise<void> => {
  await cluster?.launcher.stop();
  await cluster?.launcher.start();
  cluster ??= await startRealCluster({ nodes: 1, given: { views: join(folder, 'views.ts') } });
  await read();
};

/** The metric has the problems at once, and the status only after the next beat. */
const reported = async (): Promise<string[]> => {
  const metrics = await (await fetch(urlOf('metrics'))).text();
  const lines = metrics.matchAll(/^tideline_view_problems\{view="(.*?)",code="view-code-changed".*\} 1$/gm);
  return Array.from(lines, ([, view]) => view).toSorted();
};

const dryRun = async (): Promise<string> => {
  const args = ['-a', cluster!.addresses[0], 'apply', join(folder, 'views.ts'), '--dry-run'];
  const { stdout, stderr, code } = await callTideline(args);
  return `${stdout}${stderr}exit ${code}`;
};

const ALL = ['stream.fees', 'sums', 'totals'];

test('a changed import fails the dry run, and is reported until the version is raised', async () => {
  release();
  await restart();
  await pay(5);
  release({ fee: 'cents * 2' });
  const refusal = await dryRun();
  expect(refusal).toMatch(/view totals, version 1: changed code: .* Raise its version\n/);
  expect(refusal).toMatch(/before the nodes restart: totals, stream\.fees, sums\nexit 1$/);

  await restart();
  await pay(5);
  await restart();
  expect(await reported()).toEqual(ALL);
  await untilTrue('the status names the view', async () =>
    JSON.stringify(await ask('cluster')).includes('code of view totals'),
  );
  release();
  await restart();
  expect(await reported()).toEqual(ALL);

  release({ fee: 'cents * 2', version: 2, more: 'migrate: { from: earlier, state: (n) => n }' });
  expect(await dryRun()).toMatch(/exit 0$/);
  await restart();
  await untilTrue('the new versions serve', async () => (await reported()).length === 0);
});

test('a harmless change passes, and so does going back before the changed code has applied an event', async () => {
  release();
  await restart();
  await pay(5);
  release({ fields: 'tip: z.int().default(0)', more: '/* a comment */' });
  expect(await dryRun()).toMatch(/exit 0$/);
  await restart();
  await pay(5);
  expect(await reported()).toEqual([]);

  release({ fields: 'tip: z.int().default(1)' });
  await restart();
  expect(await reported()).toEqual(ALL);
  release({ fields: 'tip: z.int().default(0)' });
  expect(await dryRun()).toMatch(/exit 0$/);
  await restart();
  expect(await reported()).toEqual([]);
});

test('the correction of views that have skipped an event passes the dry run', async () => {
  release({ fee: '{ if (cents < 0) throw new Error(); return cents; }' });
  await restart();
  await pay(-5);
  release();
  expect(await dryRun()).toMatch(/view totals, version 1: corrected code: .*exit 0$/s);
});
