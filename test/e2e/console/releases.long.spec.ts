import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Page } from 'playwright-core';
import type { ReleaseList } from '#api';
import { callTideline } from '../../support/command-call.js';
import { expectSoon, startConsole, withBrowser, type Console } from './console-page.js';

const MARKUP = '<img src=x onerror=alert(1)>';

const viewsWith = (handler: string): string => `import { fold, topic } from 'tideline/views';
const paid = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };
export const payments = topic('payments', { events: { paid } });
export const totals = fold(payments, { name: 'totals', version: 1, initial: 0, on: { paid: ${handler} } });
`;

/** Returns the cells of each release, without its time. */
const rowsOf = async (page: Page): Promise<string[][]> => {
  const rows = await page.getByRole('region', { name: 'Releases' }).locator('tbody tr').all();
  const cells = await Promise.all(rows.map((row) => row.locator('th, td').allInnerTexts()));
  return cells.map((texts) => texts.toSpliced(2, 1).map((text) => text.trim()));
};

withBrowser('the console of a node with --deploys', () => {
  let console: Console;
  let folder: string;
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'tideline-releases-'));
    console = await startConsole('node', ['--deploys']);
  });
  afterAll(async () => {
    await console?.stop();
    rmSync(folder, { recursive: true, force: true });
  });
  afterEach(() => {
    expect(console.complaints()).toEqual([]);
  });

  const deploy = (name: string, handler: string, message: string): Promise<unknown> => {
    const file = join(folder, `${name}.js`);
    writeFileSync(file, viewsWith(handler));
    const address = `127.0.0.1:${Number(new URL(console.url).port) + 1}`;
    return callTideline(['--address', address, 'deploy', file, '--message', message]);
  };

  test('follows the releases, and shows their messages and errors as text', async () => {
    const page = await console.open('#/releases');
    await page.getByText('Nothing has been deployed yet.').waitFor();
    await deploy('first', '(sum) => sum + 1', MARKUP);
    await console.call('POST', '/v1/topics/payments/records', { records: [{ key: 'ann', type: 'paid', value: {} }] });
    await deploy('second', '(sum) => sum + 2', 'twice');
    await deploy('third', `() => { throw new Error('${MARKUP}'); }`, 'broken');
    const why = `node 1: view totals skips 1 events or rows, where the serving code skips 0: Error: ${MARKUP}. Correct it, or pass --allow-skipped`;
    await expectSoon(
      () => rowsOf(page),
      [
        ['3', 'abandoned', 'anyone', 'broken', 'totals: changed, version 2 to 3', why],
        ['2', 'serving', 'anyone', 'twice', 'totals: changed, version 1 to 2', 'node 1: serving'],
        ['1', 'replaced', 'anyone', MARKUP, 'totals: new', ''],
      ],
    );
    expect(await page.locator('main img, main button, main input').count()).toBe(0);
  });

  test('shows how far each node has built a release', async () => {
    const archive = { hash: '0'.repeat(32), offsets: [1] };
    const staged: ReleaseList = {
      releases: [
        {
          number: 4,
          state: 'staged',
          time: '2026-03-01T09:30:00.000Z',
          user: 'ci',
          message: '',
          packages: archive,
          own: archive,
          changes: [],
          versions: [],
          why: '',
          reports: [{ by: 'node 1', step: 'steady', text: 'totals 40 %' }],
        },
      ],
      hosts: ['node 1', 'node 2'],
      pieceBytesMax: 1024,
    };
    const page = await console.open('#/');
    await page.route('**/v1/releases', (route) => route.fulfill({ json: staged }));
    await page.getByRole('link', { name: 'Releases' }).click();
    const progress = 'node 1: building totals 40 %\nnode 2: waiting has not reported';
    await expectSoon(() => rowsOf(page), [['4', 'staged', 'ci', '', '', progress]]);
    await page.getByText('2026-03-01 09:30:00').waitFor();
  });

  test('tells a user without the right deploy who sees the releases', async () => {
    await console.call('POST', '/v1/users', { name: 'ada', password: 'second secret', allow: ['read *'] });
    const page = await console.open('#/releases');
    await page.getByLabel('Name').fill('ada');
    await page.getByLabel('Password').fill('second secret');
    await page.keyboard.press('Enter');
    await page.getByText('Only those who may deploy see the releases.').waitFor();
  });
});
