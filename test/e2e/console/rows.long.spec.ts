import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Page } from 'playwright-core';
import type { Cluster } from '#api';
import { expectSoon, startConsole, withBrowser, lookAgain, type Console } from './console-page.js';

const CLI = fileURLToPath(new URL('../../../apps/cli/bin/tideline.cjs', import.meta.url));
const JSON_TYPE = { 'content-type': 'application/json' };

const inUrl = (key: string): string => Buffer.from(key).toString('base64url');
const click = (page: Page, name: string): Promise<void> =>
  page.getByRole('button', { name, exact: true }).last().click();

/** Waits until the table of entries has these lines, the first of which has the titles. */
const expectTable = (page: Page, lines: readonly string[]): Promise<void> =>
  expectSoon(
    () =>
      page.evaluate<string[]>(
        `[...document.querySelectorAll('.rows [role=row]')].map((row) => [...row.children].map((cell) => cell.textContent).join('|'))`,
      ),
    [...lines],
  );

withBrowser("the console's rows and forms", () => {
  let console: Console;
  const put = (view: string, key: string, value: string | object) =>
    console.call('PUT', `/v1/views/${view}/entries/${key}`, value, JSON_TYPE);
  const read = async (path: string): Promise<string> => (await console.call('GET', path)).text();

  /** Runs the command of "Copy as …" in a shell. */
  const runCopied = async (page: Page, tool = 'tideline'): Promise<string> => {
    await page.evaluate('navigator.clipboard.writeText = async (text) => void (window.copied = text); 0');
    await page
      .getByRole('button', { name: `Copy as ${tool}` })
      .first()
      .click();
    const line = (await page.evaluate<string>('window.copied')).replace(/^npx tideline/, '"$0" "$1" --json');
    const env = { TIDELINE_HTTP: new URL(console.url).host };
    return (await promisify(execFile)('/bin/sh', ['-c', line, process.execPath, CLI], { env })).stdout;
  };

  beforeAll(async () => {
    console = await startConsole('rows-node');
    const records = Array.from({ length: 1500 }, (_, i) => ({
      key: `o${String(i).padStart(4, '0')}`,
      type: 'placed',
      value: { customer: i % 2 ? 'ann' : 'bob', cents: i },
    }));
    await console.call('POST', '/v1/topics/orders/records', { records });
    await put('customers', 'ann', { name: 'Ann', from: 1 });
    await put('customers', 'bob', { name: '?', from: 2 });
  });
  afterAll(() => console?.stop());
  afterEach(() => {
    expect(console.complaints()).toEqual([]);
  });

  test('filters all rows of a derived view by a field, and copies a command that finds the same rows', async () => {
    const page = await console.open('#/views/named');
    await click(page, 'cents');
    await page.keyboard.type('1499');
    await page.keyboard.press('Enter');
    await expectTable(page, ['Key|customer|cents|initial', 'o1499|ann|1499|A']);
    await page.getByText('1 of 1,499 entries').waitFor();
    expect(page.url()).toContain('q=cents%3D1499');
    expect((await runCopied(page)).match(/o\d{4}/g)).toEqual(['o1499']);
  });

  test('orders the matches of a filter by a field, counts them, and copies the query', async () => {
    const page = await console.open('#/views/states?q=customer=ann');
    await page.getByText('749 of 1,499 entries').waitFor();
    await page.getByLabel('Order').selectOption('cents, greatest first');
    await page.getByLabel('Filter').fill('customer=ann cents>=1495 cents<1499');
    await page.keyboard.press('Enter');
    await expectTable(page, ['Key|customer|cents', 'o1497|ann|1497', 'o1495|ann|1495']);
    await page.getByText('2 of 1,499 entries').waitFor();
    const copied = await runCopied(page, 'curl');
    expect(JSON.parse(copied)).toMatchObject({ total: 2, entries: [{ key: 'o1497' }, { key: 'o1495' }] });
    await page.getByLabel('Filter').fill('cents>1498 ann');
    await page.keyboard.press('Enter');
    await page.getByText('Not ordered').waitFor();
  });

  test('filters within an index, and keeps the chosen columns in the address', async () => {
    const page = await console.open('#/views/states?index=customer&value=bob&q=cents>1495');
    await expectTable(page, ['Key|customer|cents', 'o1496|bob|1496', 'o1498|bob|1498']);
    await click(page, 'Columns');
    await page.getByRole('checkbox', { name: 'customer' }).uncheck();
    await page.reload();
    await expectTable(page, ['Key|cents', 'o1496|1496', 'o1498|1498']);
    expect((await runCopied(page)).match(/o\d{4}/g)).toEqual(['o1496', 'o1498']);
  });

  test('names the columns when a filter has a field that none of them has', async () => {
    const page = await console.open('#/views/named?q=cnets=5');
    await page.getByText('No known column is named cnets. Known columns: customer, cents, initial.').waitFor();
  });

  test('says how far a long search has come, and goes on when asked', async () => {
    const page = await console.open('#/views');
    // The first three pages end as if their time had run out.
    let pages = 0;
    await page.route('**/entries?*where=*', (route) =>
      ++pages > 3 ? route.continue() : route.fulfill({ json: { entries: [], cursor: inUrl('o1489'), searched: 9000 } }),
    );
    await page.evaluate("location.hash = '#/views/states?q=cents>1498 ann'");
    await page.getByText('Found 0 in the first 27,000 entries.').waitFor();
    await click(page, 'Look further');
    await page.getByText('Found 1 in all 27,010 entries.').waitFor();
  });

  test('shows values of every kind side by side, and filters the values of a past time', async () => {
    await put('default', 'big', '{"id":12345678901234567891,"to":{"post code":"007"}}');
    await put('default', 'list', '[1,2]');
    await console.call('POST', '/v1/topics/default/records', { records: [{ key: 'bytes', valueBase64: '/v8=' }] });
    await console.call('POST', '/v1/views/default/entries/hash/commands', { op: 'hset', args: ['a', 'b'] });
    const page = await console.open('#/views/default');
    const big = 'big|12345678901234567891|"007"';
    const titles = 'Key|id|to."post code"';
    await expectTable(page, [titles, big, 'bytes|2 B of bytes', 'hash|hash of 6 B', 'list|[1,2]']);
    const at = (await console.call('GET', '/v1/views/default/entries')).headers.get('tideline-log-time')!;
    await page.setViewportSize({ width: 400, height: 800 });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(400);
    await put('default', 'big', { id: 1 });
    await put('default', 'later', '{"id":12345678901234567899}');
    await page.evaluate(`location.hash = '#/views/default?at=${at}&q=id>12345678901234567890'`);
    await expectTable(page, [titles, big]);
    expect(await runCopied(page)).toContain('12345678901234567891');
  });

  test('names the field that does not fit before it writes an entry, even where the node would take any value', async () => {
    const page = await console.open('#/views/customers');
    await expectTable(page, ['Key|name|from|to', 'ann|Ann|1|–', 'bob|?|2|–']);
    await click(page, 'New entry');
    const value = page.getByRole('textbox', { name: 'Value' });
    expect(JSON.parse(await value.inputValue())).toEqual({ name: '', from: 0 });
    await page.getByLabel('Key', { exact: true }).fill('cy');
    await click(page, 'Save');
    await page.getByRole('alert').getByText('field name: Too small').waitFor();
    await expect(read('/v1/views/customers/entries/cy')).rejects.toThrow('unknown-entry');
    await value.fill('{"name":"","from":"a","to":"b"}');
    await expectSoon(
      async () => (await page.getByRole('alert').textContent())?.match(/field \w+/g)?.join(),
      'field name,field from,field to',
    );
    await value.fill('{"name":"Cy","from":5}');
    await click(page, 'Save');
    await click(page, 'Edit');
    await value.fill('{"name":"Cy","from":5,"to":4}');
    await page.getByRole('alert').getByText('field to: is before from').waitFor();
    await value.fill('{"name":"Cy","from":5,"to":6}');
    await click(page, 'See changes');
    await click(page, 'Save');
    await page.getByRole('row', { name: 'cy Cy 5 6' }).waitFor();
  });

  test('does not put back a value that no longer fits', async () => {
    const { offset } = (await (await put('customers', 'old', { title: 'Old' })).json()) as { offset: number };
    await console.call('DELETE', '/v1/views/customers/entries/old');
    const page = await console.open(`#/views/customers?key=${inUrl('old')}&version=${offset}`);
    await click(page, 'Put back');
    await page.getByRole('alert').getByText('field name').waitFor();
    await expect(read('/v1/views/customers/entries/old')).rejects.toThrow('unknown-entry');
  });

  test("leads from an entry of a topic of events to a form with the events' types", async () => {
    const page = await console.open(`#/views/orders?key=${inUrl('o0001')}`);
    const link = page.getByRole('link', { name: 'Append an event' });
    await link.waitFor();
    expect(await page.getByRole('button', { name: /^(Edit|New entry|Run)$/ }).count()).toBe(0);
    await link.click();
    await page.getByRole('combobox', { name: 'Type' }).selectOption('paid');
    await page.getByLabel('Schema').getByText('by: "card" | "cash"').waitFor();
    await click(page, 'Append');
    await page.getByText('Committed').waitFor();
    expect(JSON.parse(await read('/v1/views/orders/entries/o0001'))).toEqual({ by: 'card' });
    await page.getByRole('textbox', { name: 'Value' }).fill('{"by":"cheque"}');
    await page.getByRole('alert').getByText('event "paid", field by').waitFor();
  });

  test('offers only what a computed view does, also at an address with a time', async () => {
    const page = await console.open(`#/views/named?key=${inUrl('o0001')}&at=2026-01-01T00:00:00Z&order=expiry`);
    const tabs = () => page.getByRole('navigation', { name: 'Of this view' }).getByRole('link').allTextContents();
    const panel = page.getByRole('complementary');
    await panel.getByText('"initial": "A"').waitFor();
    expect(await tabs()).toEqual(['Entries', 'Left-out rows (1)']);
    expect(await panel.getByRole('button').allTextContents()).toEqual(['curl', 'tideline', 'TypeScript']);
    expect(await page.locator('main').innerText()).not.toMatch(/offset|as of|expir|deleted|New entry/i);
    await page.evaluate("location.hash = '#/views/named/snapshots'");
    await page.getByText('A derived view has no snapshots').waitFor();
    for (const view of ['states', 'stream.copied']) {
      await page.evaluate(`location.hash = '#/views/${view}/snapshots'`);
      await page.getByRole('heading', { name: view }).waitFor();
      await click(page, 'Take one now');
      await page.getByText('Committed').waitFor();
      expect(await tabs()).toEqual(['Entries', 'Log', 'Skipped events (1)', 'Snapshots']);
      expect(await page.getByText('Download all entries').count()).toBe(0);
    }
  });

  test('lists an event that three views have skipped once, and discards it in all of them', async () => {
    const page = await console.open('');
    const causes = async (): Promise<number> =>
      (JSON.parse(await read('/v1/cluster')) as Cluster).problems.filter(({ code }) => code === 'view-dead-letters')
        .length;
    await expectSoon(causes, 4);
    await lookAgain(page);
    await page.getByRole('link', { name: 'Computed views' }).click();
    const rowsOf = (name: string) => page.getByRole('region', { name }).locator('tbody tr');
    await rowsOf('Skipped events').getByRole('link', { name: 'counted' }).waitFor();
    await expectSoon(
      async () => (await rowsOf('Skipped events').getByRole('link').allTextContents()).slice(1).sort(),
      ['counted', 'states', 'stream.copied'],
    );
    expect(await rowsOf('Left-out rows').allTextContents()).toEqual([expect.stringContaining('no name in named')]);
    await click(page, 'Discard');
    await click(page, 'Discard for good');
    await page.getByText('was discarded').waitFor();
    for (const view of ['counted', 'states', 'stream.copied'])
      expect(JSON.parse(await read(`/v1/views/${view}/dead-letters`))).toEqual({ events: [], cursor: null });
  });
});
