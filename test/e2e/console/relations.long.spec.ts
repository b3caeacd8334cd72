import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Page } from 'playwright-core';
import type { EntryPage } from '#api';
import { expectSoon, lookAgain, startConsole, withBrowser, type Console } from './console-page.js';

const inUrl = (key: string): string => Buffer.from(key).toString('base64url');

const expectKeys = (page: Page, keys: string): Promise<void> =>
  expectSoon(async () => (await page.locator('.rows [data-row]').allTextContents()).join(' '), keys);

const filterBy = async (page: Page, line: string): Promise<void> => {
  await page.getByLabel('Filter').fill(line);
  await page.keyboard.press('Enter');
};

const ISSUES = {
  a: { title: 'Login fails', author: 'ann', assignee: 'bob', priority: 3, due: '2027-02-01', labels: ['bug', 'ui'] },
  b: { title: 'Slow login', author: 'bob', assignee: 'ann', priority: 3, due: null, labels: ['bug'] },
  c: { title: 'Dark theme', author: 'bob', assignee: null, priority: 1, due: '2027-01-01', labels: ['ui'] },
  d: { title: 'Export', author: 'bob', priority: 3, due: '2027-01-15', labels: [] },
};

withBrowser("the console's lists and relations", () => {
  let console: Console;
  const append = (topic: string, rows: Readonly<Record<string, object>>) =>
    console.call('POST', `/v1/topics/${topic}/records`, {
      records: Object.entries(rows).map(([key, value]) => ({ key, value })),
    });
  const numbered = (length: number, prefix: string, valueOf: (i: number) => object) =>
    Object.fromEntries(Array.from({ length }, (_, i) => [`${prefix}${i}`, valueOf(i)]));
  const totalOf = async (view: string, where: object): Promise<number | undefined> =>
    ((await (await console.call('POST', `/v1/views/${view}/find`, { where, limit: 0 })).json()) as EntryPage).total;

  beforeAll(async () => {
    console = await startConsole('relations-node');
    await append('tenants', { 'acme inc': { name: 'Acme' } });
    await append('users', { ann: { email: 'ann@x' }, bob: { email: 'bob@x' } });
    const issues = Object.entries(ISSUES).map(([key, issue]) => [key, { tenant: 'acme inc', ...issue }] as const);
    await append('issues', Object.fromEntries(issues));
  });
  afterAll(() => console?.stop());
  afterEach(() => {
    expect(console.complaints()).toEqual([]);
  });

  test('counts the matches of each operator, and finds the same rows when plain words make it search', async () => {
    const page = await console.open('#/views/issues');
    for (const [line, keys] of Object.entries({
      'labels=bug labels=ui': 'a',
      'labels!=bug': 'c d',
      'assignee!=ann priority>2': 'a d',
      'title*=login': 'b',
      'title~*=LOGIN': 'a b',
      'title~^=l or due<=2027-01-01': 'a c',
      'priority=3 author=ann or assignee=ann': 'a b',
    })) {
      const { length } = keys.split(' ');
      await filterBy(page, line);
      await page.getByText(`${length} of 4 entries`).waitFor();
      await expectKeys(page, keys);
      await filterBy(page, `${line} acme`);
      await page.getByText(`Found ${length} in all 4 entries`).waitFor();
      await expectKeys(page, keys);
    }
  });

  test('sends a day or a time for a date field to find, and leaves a text field its text', async () => {
    await append('lots', {
      early: { endsAt: '2027-01-04T23:00:00Z', day: '2027-01-04' },
      late: { endsAt: '2027-01-05T09:00:00Z', day: '2027-01-05' },
      open: { endsAt: null, day: '2027-01-06' },
    });
    const page = await console.open('#/views/lots?q=endsAt<2027-01-05');
    await expectKeys(page, 'early');
    expect(await page.locator('main').textContent()).toContain('1 of 3 entries');
    await filterBy(page, 'day>=2027-01-05');
    await page.getByText('2 of 3 entries').waitFor();
    await filterBy(page, 'endsAt>2027-01-05T00:30+01:00');
    await page.getByText('1 of 3 entries').waitFor();
    await expectKeys(page, 'late');
  });

  test('offers no line for commands on an entry of a declared topic', async () => {
    const page = await console.open(`#/views/users?key=${inUrl('bob')}`);
    await page.getByRole('button', { name: 'Edit' }).waitFor();
    expect(await page.getByLabel('Command').count()).toBe(0);
  });

  test('orders by two fields with nulls last, and keeps that in the address', async () => {
    const page = await console.open('#/views/issues');
    await page.getByLabel('Order').selectOption('priority, greatest first');
    await page.getByLabel('Sort key 2').selectOption('then due, least first');
    await expectKeys(page, 'b d a c');
    await page.getByLabel('nulls last').check();
    await page.reload();
    await expectKeys(page, 'd a b c');
    await page.getByLabel('Order').selectOption('by key');
    await expectKeys(page, 'a b c d');
    expect(page.url()).toMatch(/issues$/);
  });

  test('searches where find would refuse the filter or mean something else, and says why it cannot order', async () => {
    const page = await console.open('#/views/issues?q=priority=high or labels=ui&order=desc:due');
    await page.getByRole('alert').getByText('field priority of topic issues has the type integer').waitFor();
    await expectKeys(page, 'a c');
    await append('default', { number: { price: 12 }, small: { price: '9' }, text: { price: '100' } });
    await page.evaluate("location.hash = '#/views/default?q=price>10'");
    await expectKeys(page, 'number text');
    for (const prefix of ['o', 'p'])
      await append(
        'orders',
        numbered(6000, prefix, (n) => ({ n })),
      );
    await append('orders', { rare: { tags: ['rare'] } });
    await page.evaluate("location.hash = '#/views/orders?q=tags=rare&order=asc:n'");
    await page
      .getByRole('alert')
      .getByText(/Not ordered .*by/)
      .waitFor();
    await expectKeys(page, 'rare');
    // The console's own queries cause no report, but that of an application does.
    await expect(totalOf('orders', { n: 1 })).rejects.toThrow('no-index');
    await page.getByText("Add ['n'] to the option by of orders").waitFor();
    expect(await page.getByText('index-missing').count()).toBe(1);
  });

  test("leads from a row to its parent, and from the parent to the row's list", async () => {
    const page = await console.open('#/views/issues');
    await page.getByRole('link', { name: 'acme inc' }).first().click();
    const panel = page.getByRole('complementary', { name: 'Entry acme inc' });
    await panel.getByRole('link', { name: '4 rows of issues' }).click();
    await page.getByText('4 of 4 entries').waitFor();
    await page.getByRole('link', { name: 'a', exact: true }).click();
    await page.getByRole('region', { name: 'Belongs to' }).getByRole('link', { name: 'ann in users' }).click();
    await expectSoon(
      () => page.getByRole('region', { name: 'Named by' }).getByRole('listitem').allTextContents(),
      ['1 row of issues as author', '1 row of issues as assignee'],
    );
  });

  test("shows a view's indexes with the constraints that they serve, its relations and its watches", async () => {
    const page = await console.open('#/views/issues');
    const rowsOf = (name: string) => page.getByRole('region', { name }).locator('tbody tr').allInnerTexts();
    await page.getByText('Indexes: [tenant, priority] [author] [assignee] · belongs to tenants, users').click();
    expect((await rowsOf('Indexes'))[0]).toBe('tenant, priority\tfind · belongsTo tenant');
    expect((await rowsOf('Relations')).slice(2)).toEqual([
      'issues\tassignee\tusers\tset to null without the parent',
      'comments\tissue\tissues\tdeleted with the parent',
    ]);
    const watch = await console.call('GET', '/v1/views/issues/watch', undefined, { accept: 'text/event-stream' });
    await lookAgain(page);
    await page.getByText('At this node, the view is followed by 1 watch.').waitFor();
    await watch.body!.cancel();
    await page.getByText('followed by no live query and no watch').waitFor();
    await page.getByRole('region', { name: 'Relations' }).getByRole('link', { name: 'users' }).first().click();
    await page.getByText('unique email where {"deletedAt":null}').waitFor({ state: 'attached' });
  });

  test('draws relations in Flow apart from the arrows of data', async () => {
    const page = await console.open('#/flow');
    const issues = page.locator('.picture .box', { has: page.getByRole('link', { name: 'topic issues' }) });
    expect(await issues.textContent()).toContain(
      'To derived view per-tenant. Belongs to topic tenants (tenant, onDelete: delete), topic users (assignee, onDelete: null), topic users (author, onDelete: refuse). Parent of topic comments (issue, onDelete: delete).',
    );
    expect(await page.locator('.picture path.belongsTo').count()).toBe(5);
    expect(await page.locator('.picture .label.belongsTo').allTextContents()).toEqual(
      expect.arrayContaining(['tenant\nonDelete: delete', 'assignee\nonDelete: null', 'author\nonDelete: refuse']),
    );
    expect(await page.locator('.picture path:not(.belongsTo)').count()).toBe(1);
  });

  test('names the rows that a deletion takes along, whether a button, a command or a record deletes', async () => {
    await append('tenants', { gone: { name: 'Gone' } });
    await append(
      'issues',
      numbered(3, 'gone', () => ({ tenant: 'gone', title: '' })),
    );
    await append('comments', { first: { issue: 'gone0' } });
    const page = await console.open(`#/views/tenants?key=${inUrl('gone')}`);
    const question = page.getByRole('dialog', { name: 'Delete gone in tenants?' });
    const answer = async (button: string): Promise<void> => {
      await expectSoon(
        () => question.getByRole('listitem').allTextContents(),
        ['1 row of comments, by the field issue', '3 rows of issues, by the field tenant'],
      );
      await question.getByRole('button', { name: button }).click();
    };
    await page.getByRole('button', { name: 'Delete', exact: true }).click();
    await answer('Cancel');
    // The page offers commands for a parent only if it could not learn that the topic is declared.
    await page.route('**/schemas', (route) => route.fulfill({ status: 503, json: {} }), { times: 1 });
    await page.reload();
    await page.getByLabel('Command').fill('GETDEL');
    await page.keyboard.press('Enter');
    await answer('Close');
    await page.evaluate("location.hash = '#/topics/tenants?q=key:gone'");
    await page.locator('[data-row]').click();
    await page.getByRole('button', { name: 'Append again' }).click();
    await page.getByLabel('Record, as JSON').fill('{"key":"gone","value":null}');
    await page.getByRole('complementary').getByRole('button', { name: 'Append', exact: true }).click();
    await question.waitFor();
    expect(await totalOf('issues', { tenant: 'gone' })).toBe(3);
    await answer('Delete for good');
    await page.getByText('Committed').waitFor();
    expect(await totalOf('issues', { tenant: 'gone' })).toBe(0);
  });

  test('says which rows refuse a deletion, and which would get null', async () => {
    const page = await console.open(`#/views/users?key=${inUrl('ann')}`);
    await page.getByRole('button', { name: 'Delete', exact: true }).click();
    const refusal = page.getByRole('dialog', { name: 'Cannot delete ann in users' });
    await refusal.getByText('1 row of issues, by the field author').waitFor();
    expect(await refusal.getByRole('button').allTextContents()).toEqual(['✕']);
    await page.keyboard.press('Escape');
    await console.call('DELETE', '/v1/views/issues/entries/a');
    await page.getByRole('button', { name: 'Delete', exact: true }).click();
    await page.getByText('These rows stay, and their field is set to null').waitFor();
    await page.getByRole('button', { name: 'Delete for good' }).click();
    await page.getByText('Not there').waitFor();
    expect(await totalOf('issues', { $key: 'b', assignee: null })).toBe(1);
  });

  test('asks if the rows cannot be counted, and offers steps when they are too many for a transaction', async () => {
    await append('tenants', { large: { name: 'Large' } });
    for (const prefix of ['x', 'y'])
      await append(
        'issues',
        numbered(2050, prefix, () => ({ tenant: 'large', title: '' })),
      );
    const page = await console.open(`#/views/tenants?key=${inUrl('large')}`);
    const withheld = { dependents: [{ topic: null, field: null, onDelete: 'delete', rows: null }], complete: true };
    await page.route('**/dependents*', (route) => route.fulfill({ json: withheld }), { times: 1 });
    await page.getByRole('button', { name: 'Delete', exact: true }).click();
    await page.getByText('rows that you may not read').waitFor();
    await page.getByRole('button', { name: 'Cancel' }).click();
    await page.route('**/dependents*', (route) => route.abort(), { times: 1 });
    await page.getByRole('button', { name: 'Delete', exact: true }).click();
    await page.getByText('it is not known which other rows').waitFor();
    await page.getByRole('button', { name: 'Delete anyway' }).click();
    await page.getByRole('button', { name: 'Delete in steps' }).waitFor();
    await page.getByRole('button', { name: 'Cancel' }).click();
    await page.getByRole('button', { name: 'Delete', exact: true }).click();
    await page.getByRole('dialog').getByText('4,100 rows of issues').waitFor();
    await page.getByRole('button', { name: 'Delete in steps' }).click();
    await page.getByText('Not there').waitFor();
    expect(await totalOf('issues', { tenant: 'large' })).toBe(0);
  });
});
