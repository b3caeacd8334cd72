import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Page } from 'playwright-core';
import { expectSoon, lookAgain, startConsole, withBrowser, type Console } from './console-page.js';

const LAST = Date.parse('2026-03-01T09:30:04.000Z');
const iso = (ms: number): string => new Date(ms).toISOString();

/** Returns a node's history. All nodes have the same curves, multiplied by the node's id. */
const historyOf = (node: number): object => {
  const series = { 'recordsIn orders': 10, 'recordsIn sessions': 1, 'viewLag orders': 3, 'groupLag billing': 7 };
  const values = (times: number): number[] =>
    Array.from({ length: 360 }, (_, i) => (i === 200 ? 50 : 1) * times * node);
  return {
    node,
    stepMs: 10_000,
    at: iso(LAST + node * 1000),
    series: Object.entries({ ...series, writeP99: 4, diskFree: 2 ** 30 }).map(([key, times]) => {
      const [name, of = null] = key.split(' ');
      return { name, of, values: values(times) };
    }),
  };
};

withBrowser('the charts of the last hour', () => {
  let console: Console;
  beforeAll(async () => {
    console = await startConsole();
    await console.call('PUT', '/v1/groups/billing/offsets', { topic: 'orders', to: 'earliest' });
  });
  afterAll(async () => {
    await console?.stop();
  });
  afterEach(() => {
    expect(console.complaints()).toEqual([]);
  });

  /** Opens a page of a cluster of three nodes, of which the third is away. */
  const open = async (hash: string): Promise<Page> => {
    const page = await console.open('#/users');
    await page.route('**/v1/cluster', async (route) => {
      const cluster = (await (await route.fetch()).json()) as { nodes: object[] };
      const nodes = [1, 2, 3].map((id) => ({ ...cluster.nodes[0], id, state: id === 3 ? 'away' : 'up' }));
      const events = [
        { at: iso(LAST - 1590_000), code: 'node-away', detail: 'node 3 does not answer any more' },
        { at: iso(LAST - 86_400_000), code: 'node-joined', detail: 'node 3 joined' },
      ];
      await route.fulfill({ json: { ...cluster, nodes, events } });
    });
    await page.route('**/v1/history*', (route) => {
      const node = new URL(route.request().url()).searchParams.get('node') ?? '1';
      return route.fulfill({ json: historyOf(Number(node)) });
    });
    await lookAgain(page);
    await page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
    await page.getByRole('region', { name: 'The last hour' }).locator('canvas').first().waitFor();
    return page;
  };
  const legends = (page: Page): Promise<string[]> => page.locator('figcaption').allTextContents();

  test('combine the histories of all nodes, and name the node that does not answer', async () => {
    const page = await open('#/cluster');
    const incomplete = page.getByRole('status').filter({ hasText: 'Node 3 does not answer' });
    await incomplete.waitFor();
    await expectSoon(
      async () => (await legends(page)).slice(0, 3),
      ['Records/sin 33out –', 'Requests/swrites –reads –', 'Writes, msp99 8p50 –'],
    );
    expect((await legends(page)).at(-1)).toBe('Diskfree 1.0 GiB');
    await page.getByLabel('Charts of').selectOption('node 2');
    await expectSoon(async () => (await legends(page))[0], 'Records/sin 22out –');
    expect(page.url()).toContain('node=2');
    expect(await incomplete.count()).toBe(0);
  });

  test('share one cursor line, which shows the time and its events', async () => {
    const page = await open('#/');
    const plots = page.locator('.u-over');
    const { x, y, width } = (await plots.first().boundingBox())!;
    await page.mouse.move(x + (width * 200) / 359, y + 20);
    await page.getByText('09:03:30 · node 3 does not answer any more').waitFor();
    expect((await legends(page))[0]).toBe('Records/sin 1,650out –');
    const lines = await page.locator('.u-cursor-x').evaluateAll((all) => all.map((line) => line.style.transform));
    expect(lines).toHaveLength(8);
    expect(new Set(lines).size).toBe(1);
  });

  test('agree with the figures of the overview as soon as they are drawn', async () => {
    const page = await open('#/');
    await expectSoon(async () => (await legends(page))[0], 'Records/sin 33out –');
    expect(await page.getByRole('region', { name: 'Now' }).textContent()).toContain('33 records/s6 highest lag');
    await page
      .getByRole('row', { name: /^orders/ })
      .getByRole('cell', { name: '30', exact: true })
      .waitFor();
  });

  test('go on when the time under the pointer is no longer shown', async () => {
    const page = await open('#/');
    const { x, y, width } = (await page.locator('.u-over').first().boundingBox())!;
    await page.mouse.move(x + (width * 200) / 359, y + 20);
    const moment = page.getByText('09:03:30 · node 3');
    await moment.waitFor();
    const series = [{ name: 'recordsIn', of: 'orders', values: [1, 1] }];
    await page.route('**/v1/history*', (route) => route.fulfill({ json: { ...historyOf(1), series } }));
    await lookAgain(page);
    await moment.waitFor({ state: 'detached' });
    await page.mouse.move(0, 0);
    await expectSoon(async () => (await legends(page))[0], 'Records/sin 2out –');
  });

  test('are available as a table for screen readers', async () => {
    const page = await open('#/');
    await page.getByRole('button', { name: 'As a table' }).click();
    const table = page.getByRole('region', { name: 'The last hour as a table' });
    const row = table.getByRole('row', { name: /^09:00/ });
    expect((await row.getByRole('cell').allTextContents())[0]).toBe('1,650');
    expect(await row.getByRole('cell').last().textContent()).toBe('node 3 does not answer any more');
    expect(await table.getByRole('row').count()).toBe(1 + 13);
  });

  test('show a single topic or group, and a click opens the log at that time', async () => {
    const page = await open('#/groups/billing');
    await expectSoon(() => legends(page), ['Laggroup 14']);
    await page.evaluate("location.hash = '#/topics/orders'");
    await expectSoon(() => legends(page), ['Records/sin 30out –', 'Lagview 6']);
    await page.locator('.u-over').first().click();
    await page.getByText('Up to a time in the past').waitFor();
    expect(await page.getByLabel('to', { exact: true }).inputValue()).toMatch(/^2026-03-01T0[89]:/);
  });

  test('are redrawn when the colour scheme changes', async () => {
    const page = await open('#/');
    const picture = (): Promise<string> =>
      page
        .locator('canvas')
        .first()
        .evaluate((canvas) => canvas.toDataURL());
    const light = await picture();
    await page.emulateMedia({ colorScheme: 'dark' });
    await expectSoon(async () => (await picture()) === light, false);
    await page.emulateMedia({ colorScheme: 'light' });
    await expectSoon(async () => (await picture()) === light, true);
  });
});
