import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Page } from 'playwright-core';
import type { TopicList, ViewList } from '#api';
import { expectSoon, startConsole, withBrowser, type Console } from './console-page.js';

const KEYS = ['acme/1', 'acme/2', 'beta/1', 'globex/1'];
const RULES = ['lots/acme/*', 'lots/beta/*', 'bids/acme/*', 'cards/acme/*', 'sums/acme/*', 'tenants/acme'];

const as = (user: string) => ({ authorization: `Basic ${Buffer.from(`${user}:the secret`).toString('base64')}` });

const expectTexts = async (page: Page, selector: string, texts: string): Promise<void> => {
  await expectSoon(async () => (await page.locator(selector).allTextContents()).join(' '), texts);
  expect(await page.getByRole('alert').allTextContents()).toEqual([]);
  expect(await page.locator('main').textContent()).not.toContain('globex');
};
const expectEntries = (page: Page, keys: string) => expectTexts(page, '.rows [data-row]', keys);
const expectRecords = (page: Page, keys: string) => expectTexts(page, '.rows [role=cell].key', keys);

withBrowser('the console of a user with rights to some keys', () => {
  let console: Console;

  beforeAll(async () => {
    console = await startConsole('tenant-node');
    const append = (topic: string, records: readonly object[]) =>
      console.call('POST', `/v1/topics/${topic}/records`, { records });
    await append(
      'tenants',
      ['acme', 'acme2', 'beta', 'globex'].map((key) => ({ key, value: { name: key } })),
    );
    await append(
      'lots',
      KEYS.map((key, price) => ({ key, value: { tenant: key.split('/')[0], price } })),
    );
    await append(
      'bids',
      KEYS.map((key) => ({ key, type: 'made', value: { amount: 1 } })),
    );
    await console.call('PUT', '/v1/users/root', { password: 'the secret', allow: ['admin'] });
    const allow = RULES.map((target) => `read ${target}`);
    await console.call('PUT', '/v1/users/ada', { password: 'the secret', allow }, as('root'));
    const page = await console.open('#/');
    await page.getByLabel('Name').fill('ada');
    await page.getByLabel('Password or token').fill('the secret');
    await page.keyboard.press('Enter');
    await page.getByRole('link', { name: 'Logged in as ada' }).waitFor();
  });
  afterAll(() => console?.stop());
  afterEach(() => {
    expect(console.complaints()).toEqual([]);
  });

  test("gets only the user's own keys from the node, and an administrator gets none", async () => {
    const keysOf = async (user: string) => {
      const list = async (name: string) => (await console.call('GET', `/v1/${name}`, undefined, as(user))).json();
      const all = [...((await list('topics')) as TopicList).topics, ...((await list('views')) as ViewList).views];
      return [...new Set(all.flatMap(({ readableKeys = [] }) => readableKeys))].sort();
    };
    expect([await keysOf('ada'), await keysOf('root')]).toEqual([['acme', 'acme/*', 'beta/*'], []]);
  });

  test('has an overview without a count of entries, which leads to those of the user', async () => {
    const page = await console.open('#/');
    await page.getByRole('row', { name: /^lots/ }).waitFor();
    await expectSoon(() => page.getByText('entries in views').count(), 0);
    await page.getByRole('row', { name: /^lots/ }).getByRole('link', { name: 'some keys' }).click();
    await expectEntries(page, 'acme/1 acme/2');
  });

  test.each([
    ['lots?q=price>0', 'acme/2'],
    ['lots?order=desc:price', 'acme/2 acme/1'],
    ['lots?prefix=beta/', 'beta/1'],
    ['lots?keys=globex/*', 'acme/1 acme/2'],
    ['cards', 'acme/1 acme/2'],
    ['sums', 'acme/1 acme/2'],
    ['tenants', 'acme'],
    ['tenants?q=name=acme', 'acme'],
  ])('opens the view %s with the entries %s', async (address, keys) => {
    await expectEntries(await console.open(`#/views/${address}`), keys);
  });

  test('offers each prefix of a view and of a log, and keeps the filter', async () => {
    const page = await console.open('#/views/lots?q=price>0');
    await page.getByRole('link', { name: 'beta/*' }).click();
    await expectEntries(page, 'beta/1');
    await page.evaluate("location.hash = '#/topics/lots?q=price>0'");
    await expectRecords(page, 'acme/2');
    await page.getByRole('link', { name: 'beta/*' }).click();
    await expectRecords(page, 'beta/1');
  });

  test("follows the user's records in a log", async () => {
    await expectRecords(await console.open('#/topics/tenants'), 'acme');
    const page = await console.open('#/topics/bids');
    await expectRecords(page, 'acme/2 acme/1');
    const records = ['globex/1', 'acme/1'].map((key) => ({ key, type: 'made', value: { amount: 1 } }));
    await console.call('POST', '/v1/topics/bids/records', { records }, as('root'));
    await expectRecords(page, 'acme/1 acme/2 acme/1');
  });

  test("names a mistyped field by the user's own rows", async () => {
    const page = await console.open('#/views/cards?q=prise=1');
    await page.getByText('No known column is named prise. Known columns: price.').waitFor();
    await expectEntries(page, '');
  });

  test('is still refused the keys of others', async () => {
    const page = await console.open('#/views/lots?prefix=globex/');
    await page.getByText('Not allowed').waitFor();
    expect(await page.locator('.rows [data-row]').count()).toBe(0);
    await page.getByRole('link', { name: 'acme/*' }).click();
    await expectEntries(page, 'acme/1 acme/2');
  });
});
