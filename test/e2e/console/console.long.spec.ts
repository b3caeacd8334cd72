import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { readFileSync, readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { gzipSync } from 'node:zlib';
import { askTideline } from '../../support/command-line.js';
import { expectAccessibleTree } from './accessible-tree.js';
import {
  expectSoon,
  hasBrowser,
  lookAgain,
  startConsole,
  withBrowser,
  withoutMachineProblems,
  type Console,
} from './console-page.js';

if (!hasBrowser) process.stderr.write('The console is not tested: no Chromium was found\n');

interface Violation {
  readonly id: string;
  readonly nodes: readonly { readonly html: string }[];
}

interface SearchResult {
  readonly records: readonly { readonly partition: number; readonly offset: number }[];
}

const CAPACITY = { free: 2 ** 30, size: 2 ** 34 };
/** The most Tab presses that any important control may need. */
const TABS_MAX = 20;
const FIRST_LOAD_MAX = { js: 88_000, css: 10_000 };
/** The script that only the page Flow loads. */
const FLOW_BYTES_MAX = 25_000;

test('the gzipped JavaScript and CSS of the console stay within their size limits', () => {
  const folder = new URL('../../../dist/console/assets/', import.meta.url);
  const bytes = { js: 0, css: 0 };
  for (const name of readdirSync(folder)) {
    const kind = name.split('.').at(-1) as keyof typeof bytes;
    const { length } = gzipSync(readFileSync(new URL(name, folder)));
    if (/^flow-chart-.*\.js$/.test(name)) expect(length).toBeLessThan(FLOW_BYTES_MAX);
    else if (kind in bytes) bytes[kind] += length;
  }
  expect(bytes.js).toBeGreaterThan(10_000);
  expect(bytes.js).toBeLessThan(FIRST_LOAD_MAX.js);
  expect(bytes.css).toBeLessThan(FIRST_LOAD_MAX.css);
});

withBrowser('the console', () => {
  let console: Console;
  const open = (...args: Parameters<Console['open']>) => console.open(...args);
  const call = (...args: Parameters<Console['call']>) => console.call(...args);
  const append = (topic: string, records: readonly object[]) =>
    call('POST', `/v1/topics/${topic}/records`, { records });

  beforeAll(async () => {
    console = await startConsole();
    await call('POST', '/v1/topics', { name: 'sessions', view: { archive: true } });
    await append('orders', [
      ...Array.from({ length: 300 }, (_, i) => ({
        key: `order-${i}`,
        type: i % 2 ? 'placed' : 'paid',
        value: { item: 'tea', qty: i },
      })),
      { key: 'order-bad', type: 'placed', value: { qty: 'many' } },
    ]);
    await call('POST', '/v1/views/orders/snapshots');
    await call('PUT', '/v1/groups/billing/offsets', { topic: 'orders', to: 'earliest' });
  });
  afterAll(async () => {
    await console?.stop();
  });
  afterEach(() => {
    expect(console.complaints()).toEqual([]);
  });

  const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
  const key = Buffer.from('order-77').toString('base64url');
  const pages = {
    overview: '',
    flow: '#/flow',
    topics: '#/topics',
    log: '#/topics/orders?q=key:order-77&columns=qty&open=POSITION',
    partitions: '#/topics/orders/partitions',
    settings: '#/topics/orders/settings',
    views: '#/views',
    entries: `#/views/orders?prefix=order-77&key=${key}`,
    snapshots: '#/views/orders/snapshots',
    projections: '#/projections',
    groups: '#/groups',
    group: '#/groups/billing',
    archive: '#/archive',
    cluster: '#/cluster',
    users: '#/users',
  };

  // This test runs first, before other tests change the data.
  test('has the expected accessibility tree on each page, no axe violations and no overflow', async () => {
    const page = await open('');
    await page.route('**/v1/cluster', async (route) => {
      const cluster = (await (await route.fetch()).json()) as { nodes: object[]; events: { detail: string }[] };
      const machine = { zone: 'a', memory: CAPACITY, disk: CAPACITY, fullInDays: null };
      const nodes = cluster.nodes.map((node) => ({ ...node, ...machine }));
      // Whether the node or its topics are recorded first differs from run to run.
      const events = cluster.events.toSorted((a, b) => (a.detail < b.detail ? -1 : 1));
      await route.fulfill({ json: { ...cluster, nodes, events, problems: [] } });
    });
    await page.route('**/v1/history*', (route) =>
      route.fulfill({ json: { node: 1, stepMs: 10_000, at: '2026-03-01T09:30:00.000Z', series: [] } }),
    );
    await lookAgain(page);
    // Axe is injected through the debugger, since the page's Content Security Policy forbids foreign scripts.
    await page.evaluate(`${axe};0`);
    const found = (await (await call('GET', '/v1/topics/orders/search?key=order-77')).json()) as SearchResult;
    const [{ partition, offset }] = found.records;
    const axeViolations = async (runOnly?: readonly string[]): Promise<string[]> => {
      const run = `axe.run(${JSON.stringify({ resultTypes: ['violations'], runOnly })})`;
      const { violations } = await page.evaluate<{ violations: readonly Violation[] }>(run);
      return violations.map(({ id, nodes }) => `${id}: ${nodes[0].html.slice(0, 160)}`);
    };
    for (const [name, address] of Object.entries(pages)) {
      const hash = address.replace('POSITION', `${partition}:${offset}`);
      await page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
      await page
        .locator(hash.includes('=') ? 'aside pre' : 'main :is(tbody tr, dl, pre, p button, .box)')
        .first()
        .waitFor();
      await expectAccessibleTree(page, name, name === 'overview' ? 'body' : 'main');
      expect([hash, ...(await axeViolations())]).toEqual([hash]);
      await page.emulateMedia({ colorScheme: 'dark' });
      expect([hash, ...(await axeViolations(['color-contrast']))]).toEqual([hash]);
      await page.emulateMedia({ colorScheme: 'light' });
      for (const width of [400, 1280]) {
        await page.setViewportSize({ width, height: 800 });
        expect([hash, await page.evaluate('document.documentElement.scrollWidth')]).toEqual([hash, width]);
      }
    }
  });

  test('follows an entry from its expiry through the archive back to its record', async () => {
    await call('PUT', '/v1/views/sessions/entries/ada?ttl=1s', 'signed in');
    const page = await open('#/views/sessions');
    await page.getByLabel('Open a key').fill('ada');
    await page.keyboard.press('Enter');
    const panel = page.getByRole('complementary', { name: 'Entry ada' });
    await panel.getByText('expired', { exact: true }).waitFor();
    await panel.getByRole('link', { name: 'archive' }).click();
    await page.getByRole('cell', { name: 'signed in' }).waitFor();
    await page.getByRole('link', { name: /^record 0:/ }).click();
    await page
      .getByRole('complementary', { name: /^Record 0:/ })
      .getByText('signed in')
      .waitFor();
  });

  test('writes the first entry with a TTL and then removes the TTL, by keyboard alone', async () => {
    const page = await open('');
    await page.getByRole('link', { name: 'sessions' }).waitFor();
    /** Presses Tab until the focused element has this text, and then Enter. */
    const tabTo = async (text: string): Promise<void> => {
      const passed: string[] = [];
      while (passed.at(-1) !== text && passed.length < TABS_MAX) {
        await page.keyboard.press('Tab');
        passed.push(await page.evaluate<string>('document.activeElement.textContent'));
      }
      expect(passed.at(-1)).toBe(text);
      await page.keyboard.press('Enter');
    };
    await tabTo('To the content');
    await tabTo('Write an entry that expires in 30 s');
    const panel = page.getByRole('complementary', { name: 'Entry ada' });
    await panel.getByText(/expires in 0:/).waitFor();
    await tabTo('Keep');
    await panel.getByText('lives until it is deleted').waitFor();
  });

  test('shows an earlier version of an entry, and restores it', async () => {
    for (const value of ['one', 'two']) await call('PUT', '/v1/views/default/entries/then', value);
    await call('DELETE', '/v1/views/default/entries/then');
    const key = Buffer.from('then').toString('base64url');
    const page = await open(`#/views/default?key=${key}`);
    const panel = page.getByRole('complementary', { name: 'Entry then' });
    await panel.getByText('Not there').waitFor();
    await panel.getByRole('link', { name: /put/ }).last().click();
    await panel.getByLabel('Value').getByText('one').waitFor();
    await panel.getByRole('button', { name: 'Put back' }).click();
    await panel.getByText('Committed').waitFor();
    expect(await (await call('GET', '/v1/views/default/entries/then')).text()).toBe('one');
  });

  test('shows the diff of an edit before saving, and does not overwrite a concurrent write', async () => {
    const path = '/v1/views/default/entries/edited';
    const json = { 'content-type': 'application/json' };
    await call('PUT', path, '{"id":12345678901234567890,"n":1}', json);
    const page = await open(`#/views/default?key=${Buffer.from('edited').toString('base64url')}`);
    const panel = page.getByRole('complementary', { name: 'Entry edited' });
    const change = async (from: string, to: string): Promise<void> => {
      await panel.getByRole('button', { name: 'Edit' }).click();
      const text = panel.getByLabel('Value, JSON');
      await text.fill((await text.inputValue()).replace(from, to));
      await panel.getByRole('button', { name: 'See changes' }).click();
    };
    await change('"n": 1', '"n": 2');
    expect(await panel.getByLabel('Changes').locator('.added').allTextContents()).toEqual(['+   "n": 2\n']);
    await panel.getByRole('button', { name: 'Save' }).click();
    await panel.getByRole('button', { name: 'Edit' }).waitFor();
    expect(await (await call('GET', path)).text()).toMatch(/"id": 12345678901234567890,\s+"n": 2/);
    await change('"n": 2', '"n": 3');
    await call('PUT', path, '{"n":9}', json);
    await panel.getByRole('button', { name: 'Save' }).click();
    await panel.getByText('Rejected: nothing was changed').waitFor();
    expect(await (await call('GET', path)).text()).toBe('{"n":9}');
  });

  const command = async (key: string, op: string, ...args: unknown[]): Promise<unknown> => {
    const answer = await call('POST', `/v1/views/default/entries/${key}/commands`, { op, args });
    return ((await answer.json()) as { result: unknown }).result;
  };
  /** Opens an entry, and returns the means to read and change its items. */
  const openItems = async (key: string) => {
    const page = await open(`#/views/default?key=${Buffer.from(key).toString('base64url')}`);
    const panel = page.getByRole('complementary');
    const click = (name: string) => panel.getByRole('button', { name, exact: true }).click();
    const save = async (fields: Readonly<Record<string, string>>): Promise<void> => {
      for (const [name, text] of Object.entries(fields))
        await panel.getByRole('textbox', { name, exact: true }).fill(text);
      await click('Save');
    };
    const expectCells = (texts: readonly string[]) =>
      expectSoon(() => panel.locator('.items code').allTextContents(), [...texts]);
    return { panel, click, save, expectCells };
  };

  test('edits a hash field by field, keeps its TTL, and shows its earlier versions', async () => {
    await command('person', 'hset', 'name', '<b>Ann</b>', 'city', 'Oslo');
    await command('person', 'expire', 3_600_000);
    const { panel, click, save, expectCells } = await openItems('person');
    await click('Edit city');
    await save({ Field: 'town', Value: 'Rome' });
    await expectCells(['name', '<b>Ann</b>', 'town', 'Rome']);
    await panel.getByLabel('Command').fill('HSET zip "00 100"');
    await click('Run');
    await click('Remove name');
    await expectCells(['town', 'Rome', 'zip', '00 100']);
    expect(await command('person', 'pttl')).toBeGreaterThan(0);
    await panel.getByRole('link', { name: /hset$/ }).last().click();
    await expectCells(['city', 'Oslo', 'name', '<b>Ann</b>']);
    expect(await panel.getByRole('button', { name: /^(Edit|Remove|Put back)/ }).count()).toBe(0);
  });

  test('pages through a list, and changes an element only while the list is as it was read', async () => {
    await command('queue', 'rpush', ...Array.from({ length: 22 }, (_, i) => `job-${i % 21}`));
    const { panel, click, save, expectCells } = await openItems('queue');
    await click('Next');
    await expectCells(['job-20', 'job-0']);
    await click('Remove element 21');
    await expectCells(['job-20']);
    await click('Edit element 20');
    await command('queue', 'lpush', 'first');
    await save({ Element: 'changed' });
    await panel.getByText('Rejected: nothing was changed').waitFor();
    expect(await command('queue', 'lrange', 0, 1)).toEqual(['first', 'job-0']);
    expect(await command('queue', 'lrange', 20, -1)).toEqual(['job-19', 'job-20']);
  });

  test('edits sets, sorted sets and streams by their commands', async () => {
    await command('tags', 'sadd', 'old');
    const set = await openItems('tags');
    await set.click('Edit old');
    await set.save({ Member: 'new' });
    await set.expectCells(['new']);

    await command('scores', 'zadd', 1, 'ann', 2, 'bob');
    const sorted = await openItems('scores');
    await sorted.click('Edit ann');
    await sorted.save({ Member: 'anna', Score: 'high' });
    await sorted.panel.getByText('Rejected: nothing was changed').waitFor();
    expect(await command('scores', 'zrange', 0, -1)).toEqual(['ann', 'bob']);
    await sorted.save({ Score: '2.5' });
    await sorted.expectCells(['bob', '2', 'anna', '2.5']);

    await command('events', 'xadd', '1-1', 'kind', 'first');
    const stream = await openItems('events');
    await stream.click('Add message');
    await stream.save({ Id: '2-1', 'Fields and values': 'kind "the second"' });
    await stream.click('Remove 1-1');
    await stream.expectCells(['2-1', 'kind "the second"']);
  });

  test("gives a record's value a line of its own on a narrow screen", async () => {
    const page = await open('#/topics/orders?q=key:order-77');
    await page.setViewportSize({ width: 400, height: 800 });
    const value = page.getByRole('cell', { name: '{"item":"tea","qty":77}' });
    await expectSoon(async () => (await value.boundingBox())!.width > 340, true);
  });

  test('shows the record of the example in docs/console.md at its link', async () => {
    const manual = readFileSync('docs/console.md', 'utf8');
    const words = /^\$ tideline (.*)/m.exec(manual)![1].replaceAll("'", '').split(' ');
    const address = `127.0.0.1:${Number(new URL(console.url).port) + 1}`;
    await append('default', [{ key: 'order-0', value: { item: 'tea', qty: 1 } }]);
    await askTideline(words, { TIDELINE_ADDRESS: address });
    const page = await open(/<http:\/\/localhost:7400\/(.*)>/.exec(manual)![1]);
    await expectSoon(() => page.getByRole('cell', { name: '"item":"tea"' }).allInnerTexts(), [words[2]]);
  });

  test.each([
    ['#/views/orders?key=order-7!', 'The key in this address is not Base64'],
    ['#/archive?key=a', 'The key in this address is not Base64'],
    ['#/100%', 'No page has this address'],
    ['#/views/orders?at=noon', 'This address cannot be shown'],
  ])('says what is wrong with the address %s, and then shows other pages', async (address, text) => {
    const page = await open(address);
    await page.getByText(text).waitFor();
    await page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name: 'Topics' }).click();
    await page.getByRole('heading', { name: 'Topics' }).waitFor();
    expect(console.complaints().filter((complaint) => complaint !== 'error: Invalid time value')).toEqual([]);
  });

  test('reports a write of unknown outcome, and retries it without a duplicate', async () => {
    const page = await open('#/topics/default');
    await page.getByRole('button', { name: 'Append', exact: true }).click();
    await page.getByLabel('Key', { exact: true }).fill('unsure');
    let lost = 0;
    await page.route('**/v1/topics/default/records', async (route) => {
      if (lost++ > 0) return route.continue();
      // The request reaches the node, but its response is lost.
      await route.fetch();
      return route.abort();
    });
    await page.locator('form.inset').getByRole('button', { name: 'Append' }).click();
    await page.getByText('Unknown outcome').waitFor();
    await page.getByRole('button', { name: 'Try again' }).click();
    await page.getByText('Committed').waitFor();
    const { records } = (await (await call('GET', '/v1/topics/default/search?key=unsure')).json()) as {
      records: object[];
    };
    expect(records).toHaveLength(1);
  });

  test('pauses a tail without losing records, and filters it', async () => {
    const page = await open('#/topics/orders?q=type:live');
    await page.getByText('Live', { exact: true }).waitFor();
    const rows = page.getByRole('table', { name: 'Records' }).getByRole('row');
    const send = (from: number, to: number) =>
      append(
        'orders',
        Array.from({ length: to - from }, (_, i) => ({
          key: `live-${from + i}`,
          type: 'live',
          value: { qty: from + i },
        })),
      );
    await send(0, 5);
    await rows.nth(5).waitFor();
    await page.locator('main').press(' ');
    await page.getByText('Paused').waitFor();
    await send(5, 20);
    await page.getByText('15 new, none lost').waitFor();
    expect(await rows.count()).toBe(1 + 5);
    await page.locator('main').press(' ');
    await rows.nth(20).waitFor();
    const keys = await page
      .getByRole('table')
      .getByText(/^live-\d+$/)
      .allTextContents();
    expect(new Set(keys).size).toBe(20);
    expect(keys).toHaveLength(20);
    await page.getByLabel('Filter').fill('type:live qty>17');
    const [search] = await Promise.all([page.waitForRequest('**/search?**'), page.keyboard.press('Enter')]);
    // The search starts at the position where the tail begins.
    expect(new URL(search.url()).searchParams.get('cursor')).toMatch(/^0:\d+,/);
    await expectSoon(() => rows.count(), 1 + 2);
  });

  test('renders only a few rows of many records, and shows its lag', async () => {
    await call('POST', '/v1/topics', { name: 'many', view: { kind: 'none' } });
    const page = await open('#/topics/many');
    await page.getByText('Live', { exact: true }).waitFor();
    const lines = Array.from({ length: 12_000 }, (_, i) => `{"value":${i}}\n`).join('');
    await call('POST', '/v1/topics/many/records', lines, { 'content-type': 'application/x-ndjson' });
    const table = page.getByRole('table', { name: 'Records' });
    await expectSoon(() => table.getAttribute('aria-rowcount'), '10001');
    expect(await table.getByRole('row').count()).toBeLessThan(80);
    await page.route('**/v1/topics', async (route) => {
      const { topics } = (await (await route.fetch()).json()) as {
        topics: { partitions: { commitOffset: number }[] }[];
      };
      for (const { partitions } of topics) partitions[0].commitOffset += 1_000_000;
      await route.fulfill({ json: { topics } });
    });
    await lookAgain(page);
    await page.getByText('1,000,000 records behind').waitFor();
    await page.getByRole('button', { name: 'Jump to now' }).waitFor();
  });

  test('shows unusual keys and values literally, without running their markup', async () => {
    const keys = ['..', 'a/b?c#d', '"quoted" \\', 'line\nbreak', '😀 <img src=x onerror=alert(1)>'];
    await call('POST', '/v1/topics', { name: 'odd' });
    await append('odd', [
      ...keys.map((key) => ({ key, value: '<script>alert(1)</script>' })),
      { keyBase64: '/wA=', valueBase64: '/v8=' },
      { key: 'large', value: 'x'.repeat(1_000_000) },
      { key: 'brief', value: 'x', ttlMs: 60_000 },
    ]);
    const page = await open('#/views/odd');
    const list = page.getByRole('table', { name: 'Entries' });
    for (const shown of ['..', 'a/b?c#d', '"quoted" \\', 'line\\nbreak', '😀 <img src=x onerror=alert(1)>', '0xff00'])
      await list.getByRole('link', { name: shown, exact: true }).waitFor();
    await page.getByLabel('Order').selectOption('as a tree');
    await list.getByRole('link', { name: 'a/', exact: true }).click();
    await page.getByLabel('Order').selectOption('expiring first');
    await list.getByRole('link', { name: 'a/b?c#d', exact: true }).waitFor();
    await page.getByLabel('Keys that begin with').fill('');
    await page.keyboard.press('Enter');
    await list.getByRole('row', { name: /^brief in \d:\d+ x$/ }).waitFor();
    expect(await list.getByRole('row').nth(1).textContent()).toContain('brief');
    await list.getByRole('link', { name: 'large' }).click();
    await page.getByRole('button', { name: 'Show all of it' }).waitFor();
    expect((await page.getByLabel('Value').textContent())!.length).toBeLessThan(5000);
    await list.getByRole('link', { name: '..', exact: true }).click();
    const panel = page.getByRole('complementary', { name: 'Entry ..' });
    await panel.getByRole('button', { name: 'Delete' }).click();
    await panel.getByText('Not there').waitFor();
    const { entries } = (await (await call('GET', '/v1/views/odd/entries')).json()) as { entries: object[] };
    expect(entries).toHaveLength(7);
  });

  test('creates a topic, and deletes it only when its name is typed', async () => {
    const page = await open('#/topics?new=1');
    await page.getByLabel('Name').fill('brief');
    await page.getByRole('button', { name: 'Create' }).click();
    await page.getByRole('link', { name: 'Settings' }).click();
    await page.getByRole('button', { name: 'Delete topic' }).click();
    const last = page.getByRole('button', { name: 'Delete', exact: true });
    expect(await last.isDisabled()).toBe(true);
    await page.getByLabel('Type its name').fill('brief');
    await last.click();
    await page.getByRole('heading', { name: 'Topics', exact: true }).waitFor();
    expect(await (await call('GET', '/v1/topics')).text()).not.toContain('"brief"');
  });

  test('lists the skipped events of a projection, and replays them', async () => {
    const page = await open('#/projections');
    await page.getByText('many is no quantity').waitFor();
    await page.getByRole('button', { name: 'Replay', exact: true }).click();
    await page.getByText('was replayed').waitFor();
  });

  test('is not green while a view has dead letters, leads to their list, and discards them after asking', async () => {
    const page = await open('');
    await withoutMachineProblems(page);
    await page.getByRole('link', { name: /^pieces: \d+ skipped events?$/ }).waitFor();
    expect(await page.getByRole('region', { name: 'Now' }).locator('.good').count()).toBe(0);
    await page.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name: 'Views' }).click();
    await page.locator('a[href="#/views/pieces/dead-letters"]').click();
    await page.getByText('many is no quantity').waitFor();
    await page.getByRole('button', { name: 'Discard all' }).click();
    await page.getByRole('button', { name: 'Discard for good' }).click();
    await page.getByText('all were discarded').waitFor();
    await page.getByText('None.').waitFor();
    await page.getByRole('link', { name: 'Overview' }).click();
    await page.getByRole('region', { name: 'Now' }).locator('.good').waitFor();
  });

  test('keeps its data and shows a notice when the node does not answer or the login has ended', async () => {
    const page = await open('#/topics');
    const row = page.getByRole('link', { name: 'orders' });
    await row.waitFor();
    await page.route('**/v1/**', (route) => route.abort());
    await lookAgain(page);
    await page.getByText(/^No answer since \d/).waitFor();
    expect(await row.isVisible()).toBe(true);
    await page.unroute('**/v1/**');
    const problem = { code: 'unauthenticated', detail: 'log in' };
    await page.route('**/v1/topics', (route) => route.fulfill({ status: 401, json: problem }));
    await lookAgain(page);
    await page.getByRole('dialog', { name: 'Log in' }).waitFor();
    expect(await row.isVisible()).toBe(true);
  });

  test('reports records that retention removed before they were shown', async () => {
    const page = await open('#/topics/default');
    await page.getByText('Live', { exact: true }).waitFor();
    await page.locator('main').press(' ');
    await page.route('**/tail?**', (route) =>
      route.fulfill({ status: 400, json: { code: 'offset-out-of-range', detail: 'the log begins at 900' } }),
    );
    await page.reload();
    await page.getByText('removed from the log by its retention').waitFor();
    await page.unroute('**/tail?**');
    await page.getByRole('button', { name: 'Follow again' }).click();
    await page.getByText('Live', { exact: true }).waitFor();
  });

  test('can be navigated by keyboard alone', async () => {
    const page = await open('');
    await page.getByRole('link', { name: 'orders' }).waitFor();
    await page.keyboard.press('Control+k');
    await page.keyboard.type('topic orders');
    expect(await page.getByRole('combobox').inputValue()).toBe('topic orders');
    await page.keyboard.press('Enter');
    await page
      .getByRole('link', { name: /^\d:\d+$/ })
      .first()
      .waitFor();
    await page.keyboard.press('j');
    await page.keyboard.press('j');
    await page.keyboard.press('Enter');
    const record = page.getByRole('complementary', { name: 'Record' });
    await record.waitFor();
    await page.keyboard.press('Escape');
    await record.waitFor({ state: 'detached' });
    await page.keyboard.press('/');
    await page.keyboard.type('key:order-7');
    await page.keyboard.press('Enter');
    await page.getByText('This is where the log begins').waitFor();
    await page.keyboard.press('Escape');
    await page.keyboard.press('?');
    await page.getByRole('dialog', { name: 'Keys' }).waitFor();
    await page.keyboard.press('Escape');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  });
});
