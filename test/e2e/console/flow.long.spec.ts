import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Locator, Page } from 'playwright-core';
import type { GroupList, TopicList, ViewList } from '#api';
import {
  expectSoon,
  lookAgain,
  startConsole,
  withBrowser,
  withoutMachineProblems,
  type Console,
} from './console-page.js';

const ODD_GROUP = '<b>a/b?c#d %20</b>';

const boxOf = (page: Page, name: string): Locator =>
  page.getByRole('listitem').filter({ has: page.getByRole('link', { name, exact: true }) });
const placesOf = (page: Page): Promise<string[]> =>
  page
    .locator('.box, .picture path')
    .evaluateAll((all) => all.map((each) => JSON.stringify(each.getBoundingClientRect())));

withBrowser('the flow of the data', () => {
  let console: Console;
  const put = (key: string, cents: unknown) =>
    console.call('PUT', `/v1/views/orders/entries/${key}`, { customer: 'ann', cents });
  const readFromStart = (group: string, topic: string) =>
    console.call('PUT', `/v1/groups/${encodeURIComponent(group)}/offsets`, { topic, to: 'earliest' });

  beforeAll(async () => {
    console = await startConsole('flow-node');
    await readFromStart('billing', 'customers');
    await readFromStart('billing', 'carts');
    await readFromStart(ODD_GROUP, 'abandoned');
    for (const name of ['ann', 'bob']) await console.call('PUT', `/v1/views/customers/entries/${name}`, {});
    await put('o1', 450);
  });
  afterAll(async () => {
    await console?.stop();
  });
  afterEach(() => {
    expect(console.complaints()).toEqual([]);
  });

  test('is drawn, and said in words, and the keyboard leads to the page of each box', async () => {
    const page = await console.open('#/flow');
    const words = (name: string) => boxOf(page, name).locator('.unseen').textContent();
    expect(await words('stream named')).toBe('From topic customers (lookup), topic orders. To topic named.');
    await expectSoon(() => words('derived view revenue'), 'From topic orders. To topic totals (publishTo, lag 0).');
    expect(await words('topic abandoned')).toBe(`From topic carts (expiredTo). To consumer group ${ODD_GROUP}.`);
    expect(await page.locator('.picture path').count()).toBe(9);
    const lefts = ['topic orders', 'stream named', 'topic named'].map(
      async (name) => (await boxOf(page, name).boundingBox())!.x,
    );
    const [source, stream, target] = await Promise.all(lefts);
    expect([source < stream, stream < target]).toEqual([true, true]);

    await page.keyboard.press('/');
    await page.keyboard.type('a/b');
    await expectSoon(() => page.locator('.box bdi').allTextContents(), ['carts', 'abandoned', ODD_GROUP]);
    for (const key of ['Escape', 'j', 'j', 'j', 'Enter']) await page.keyboard.press(key);
    await page.getByRole('heading', { name: `Groups / ${ODD_GROUP}` }).waitFor();
    await page.getByRole('link', { name: 'abandoned' }).waitFor();
  });

  test('stays still while a rate and a left-out row appear, and Overview is not green until the row is corrected', async () => {
    const page = await console.open('#/flow');
    await withoutMachineProblems(page);
    await page.setViewportSize({ width: 400, height: 800 });
    const revenue = boxOf(page, 'derived view revenue');
    await revenue.waitFor();
    // A narrow screen begins with the list, which needs no scrolling sideways.
    const region = page.getByRole('region', { name: 'Flow' });
    expect(await region.evaluate((it) => it.scrollWidth - it.clientWidth)).toBe(0);
    await page.getByRole('button', { name: 'As a picture' }).click();
    await page.locator('.picture').first().waitFor();
    const before = await placesOf(page);
    await put('o2', 'many');
    await revenue.getByText('1 left-out row').waitFor();
    await revenue.getByText(/^lag 0 · (0\.|[1-9])[\d.]*\/s$/).waitFor();
    expect(await placesOf(page)).toEqual(before);
    expect(await page.evaluate("document.querySelector('main').scrollWidth")).toBe(400);
    await page.getByRole('button', { name: '2 red boxes' }).click();
    expect(await page.locator(':focus').getByRole('link', { name: 'revenue' }).getAttribute('href')).toBe(
      '#/views/revenue/dead-letters',
    );

    await page.getByRole('link', { name: 'Overview' }).click();
    const now = page.getByRole('region', { name: 'Now' });
    await now.getByRole('link', { name: 'revenue: 1 left-out row' }).waitFor();
    expect(await now.locator('.good').count()).toBe(0);
    await put('o2', 700);
    await now.locator('.good').waitFor();
    await page.route('**/v1/views', (route) => route.fulfill({ status: 503, json: { code: 'not-ready' } }));
    await lookAgain(page);
    await now.getByText('the state of the views is unknown').waitFor();
  });

  test("shows a stream's wait, and on its page the time and a late event, whose key stays text", async () => {
    const page = await console.open('#/users');
    const figures = {
      clock: { time: 86_400_000, isHistory: true, waitingEvents: 12 },
      waitsFor: { stream: 'stream.before', partition: 3, reason: 'it is paused', seconds: 5 },
      lastLate: { partition: 1, offset: 17, key: ODD_GROUP, countedAt: 0, isRecent: false },
      lateEvents: 2,
    };
    await page.route('**/v1/views', async (route) => {
      const { views } = (await (await route.fetch()).json()) as ViewList;
      const changed = views.map((view) => (view.stream ? { ...view, stream: { ...view.stream, ...figures } } : view));
      await route.fulfill({ json: { views: changed } });
    });
    await page.getByRole('link', { name: 'Flow' }).click();
    await lookAgain(page);
    await boxOf(page, 'stream named').getByText('waits for before').waitFor();
    await page.getByRole('link', { name: 'stream named', exact: true }).click();
    await page.getByText('Stream time 1970-01-02 00:00:00.000, reads history · 12 waiting events').waitFor();
    expect(await page.locator('p.notice').allTextContents()).toEqual([
      'Waits for stream.before, partition 3, for 5 s: it is paused',
      expect.stringContaining(
        `2 late events: the last one is at 1:17 of topic orders, with key "${ODD_GROUP}", counted at 1970-01-01 00:00:00.000. npx tideline view late-events stream.`,
      ),
    ]);
  });

  test("gives a stream's topic a rate in the list of topics, though no client writes to it", async () => {
    const page = await console.open('#/topics');
    const row = page.getByRole('row', { name: /^named/ });
    await row.waitFor();
    await put('o3', 100);
    await expectSoon(async () => Number(await row.getByRole('cell').nth(3).textContent()) > 0, true);
  });

  test('has the topics and the lag of each group in the list of groups', async () => {
    const page = await console.open('#/groups');
    const { lag } = (await (await console.call('GET', '/v1/groups/billing')).json()) as { lag: number };
    expect(lag).toBeGreaterThanOrEqual(2);
    const cells = page.getByRole('row', { name: /^billing/ }).getByRole('cell');
    await expectSoon(
      async () => (await cells.allTextContents()).slice(0, 3),
      [`${lag}`, `carts lag 0customers lag ${lag}`, 'no members'],
    );
    await page.getByText(/Records wait for billing\. .*fail on a record/).waitFor();
  });

  test("says that it is measuring a group's rate until it has one", async () => {
    const page = await console.open('#/users');
    await page.evaluate('performance.now = () => 0; 0');
    await page.getByRole('link', { name: 'Flow' }).click();
    const billing = boxOf(page, 'consumer group billing');
    await billing.getByText('measuring…').waitFor();
    await page.evaluate('delete performance.now');
    await billing.getByText('· 0/s').waitFor();
  });

  test('has no line beside the lag of a view that has just been listed', async () => {
    const page = await console.open('#/views');
    await page.getByRole('row', { name: /^revenue/ }).waitFor();
    expect(await page.locator('.spark').count()).toBe(0);
  });

  test('shows no topics, and hundreds whose views have not reported', async () => {
    const page = await console.open('#/users');
    const [topic] = ((await (await console.call('GET', '/v1/topics')).json()) as TopicList).topics;
    let topics: object[] = [];
    await page.route('**/v1/topics', (route) => route.fulfill({ json: { topics } }));
    await page.route('**/v1/views', (route) => route.fulfill({ json: { views: [] } }));
    await page.route('**/v1/groups*', (route) => route.fulfill({ json: { groups: [] } }));
    await lookAgain(page);
    await page.getByRole('link', { name: 'Flow' }).click();
    await page.getByText('There is no topic yet').waitFor();
    // The first 200 are a tree, whose root leads back to a leaf.
    const targetOf = (i: number): string | null => (i >= 200 ? null : `t${i === 0 ? 199 : Math.floor(i / 8)}`);
    topics = Array.from({ length: 300 }, (_, i) => ({ ...topic, name: `t${i}`, expiredTo: targetOf(i) }));
    await lookAgain(page);
    await expectSoon(() => page.locator('.picture .box').count(), 200);
    expect(await page.getByRole('region', { name: 'Without arrows' }).locator('.box').count()).toBe(100);
    expect(await page.locator('.box .figures', { hasText: /^lag (unknown|and rate unknown)/ }).count()).toBe(300);
  });

  // This test runs last, since the node then asks for credentials.
  test('begins at the source of a bound topic, whose pages offer no writes', async () => {
    const page = await console.open('#/flow');
    const followed = {
      kind: 'table',
      origin: 'shop.orders',
      state: 'copying',
      rowsCopied: 250,
      rowsEstimate: 1000,
      hasGap: false,
    };
    const figures = { lagMs: 1200, lagBytes: 0, retainedBytes: 16 * 1024 ** 2 };
    const intake = { node: 1, source: 'postgres', label: 'db/shop', state: 'following', ...figures, topics: [] };
    const problems = [{ code: 'slot-unbounded', detail: 'set a limit', isWarning: true }];
    await page.route('**/v1/cluster', async (route) =>
      route.fulfill({ json: { ...((await (await route.fetch()).json()) as object), intakes: [intake], problems } }),
    );
    await page.route('**/v1/topics', async (route) => {
      const { topics } = (await (await route.fetch()).json()) as TopicList;
      const bound = topics.map((topic) =>
        topic.name === 'orders' ? { ...topic, intake: 'postgres', followed } : topic,
      );
      await route.fulfill({ json: { topics: bound } });
    });
    await lookAgain(page);
    await expectSoon(
      () => boxOf(page, 'source PostgreSQL').textContent(),
      'source PostgreSQLlag 1.2 s · retains 16.0 MiB copying, 25 % +1 To topic orders.',
    );
    await page.getByRole('link', { name: '1 of 1 node up', exact: true }).click();
    await page.getByText('Warning slot-unbounded').waitFor();
    await page.getByRole('row', { name: 'PostgreSQL db/shop following 1 1.2 s 0 B 16.0 MiB' }).waitFor();

    const writes = page.getByRole('button', { name: /^(New entry|Edit|Delete|Append|Append again)$/ });
    await page.evaluate("location.hash = '#/views/orders'");
    await page.getByText('This topic follows the table shop.orders of PostgreSQL').waitFor();
    await page.getByRole('link', { name: 'o1', exact: true }).click();
    await page.getByText('Written at offset').waitFor();
    expect(await writes.count()).toBe(0);
    await page.getByRole('link', { name: 'Log', exact: true }).click();
    await page.getByRole('button', { name: 'Export JSON' }).waitFor();
    expect(await writes.count()).toBe(0);
    // These routes cannot rewrite the refusals that the page gets once there are users.
    await page.unrouteAll({ behavior: 'wait' });
  });

  test('has only what the user may see', async () => {
    const as = (name: string) => ({
      authorization: `Basic ${Buffer.from(`${name}:${name}'s secret`).toString('base64')}`,
    });
    await console.call('POST', '/v1/users', { name: 'root', password: "root's secret", allow: ['admin'] });
    const allow = ['read orders', 'read stream.named', 'read billing', 'read carts'];
    await console.call('POST', '/v1/users', { name: 'ada', password: "ada's secret", allow }, as('root'));
    await console.call(
      'POST',
      '/v1/users',
      { name: 'bo', password: "bo's secret", allow: ['write billing', 'read carts'] },
      as('root'),
    );
    const get = async <T>(path: string, name: string): Promise<T> =>
      (await (await console.call('GET', path, undefined, as(name))).json()) as T;
    const lookupsOf = async (name: string) =>
      (await get<ViewList>('/v1/views', name)).views.flatMap(({ stream }) => stream?.lookups ?? []);
    expect([await lookupsOf('root'), await lookupsOf('ada')]).toEqual([['customers'], []]);
    expect((await get<GroupList>('/v1/groups?partitions=true', 'ada')).groups).toMatchObject([
      { group: 'billing', partitions: [{ topic: 'carts' }] },
    ]);
    expect((await get<GroupList>('/v1/groups?partitions=true', 'bo')).groups).toEqual([
      { group: 'billing', state: 'empty', protocol: null, members: 0 },
    ]);

    const page = await console.open('#/flow');
    await page.getByLabel('Name').fill('ada');
    await page.getByLabel('Password or token').fill("ada's secret");
    await page.keyboard.press('Enter');
    await expectSoon(
      async () => (await page.locator('.box a').allTextContents()).sort(),
      ['consumer group billing', 'stream named', 'topic carts', 'topic orders'],
    );
  });
});
