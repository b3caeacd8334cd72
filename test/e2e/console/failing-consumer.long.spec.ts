import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Locator, Page } from 'playwright-core';
import type { Cluster, GroupProgress, GroupSummary, TopicList } from '#api';
import { TidelineClient } from '#client';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { runTideline } from '../../support/command-line.js';
import { SILENT, startConsumer } from '../groups/group-node.js';
import { expectSoon, lookAgain, startConsole, withBrowser, type Console } from './console-page.js';

const WIDE = { width: 1440, height: 900 };
const NARROW = { width: 400, height: 800 };
const ERROR = '<b>no address</b> \u001b[31m';

/** Whether nothing covers the middle of the element, and the window has all of it. */
const isInSight = (element: Locator): Promise<boolean> =>
  element.evaluate((it) => {
    const { x, y, width, height, right, bottom } = it.getBoundingClientRect();
    const { clientWidth, clientHeight } = it.ownerDocument.documentElement;
    const isInside = x >= 0 && y >= 0 && right <= clientWidth && bottom <= clientHeight;
    return isInside && it.contains(it.ownerDocument.elementFromPoint(x + width / 2, y + height / 2));
  });

withBrowser('a failing consumer', () => {
  let console: Console;
  beforeAll(async () => {
    console = await startConsole('flow-node');
  });
  afterAll(async () => {
    await console?.stop();
  });
  afterEach(() => {
    expect(console.complaints()).toEqual([]);
  });

  /** Opens Flow with topics that each have so many groups. The groups that are named are stuck. */
  const openFlow = async (size: typeof WIDE, readers: readonly number[], stuck: readonly string[]): Promise<Page> => {
    const page = await console.open('#/users');
    await page.setViewportSize(size);
    const [topic] = ((await (await console.call('GET', '/v1/topics')).json()) as TopicList).topics;
    const topics = readers.map((_, t) => ({ ...topic, name: `t${t}` }));
    const groups = topics.flatMap(({ name }, t) =>
      Array.from({ length: readers[t] }, (_, g): GroupSummary => {
        const group = `${name}-g${g}`;
        const place = { topic: name, partition: 0, committedOffset: 1, endOffset: 2, lag: 1, member: 'm' };
        const partitions = [{ ...place, ...(stuck.includes(group) && { stuckSince: '2026-03-01T09:00:00Z' }) }];
        return { group, state: 'stable', protocol: 'range', members: 1, partitions };
      }),
    );
    await page.route('**/v1/topics', (route) => route.fulfill({ json: { topics } }));
    await page.route('**/v1/views', (route) => route.fulfill({ json: { views: [] } }));
    await page.route('**/v1/groups*', (route) => route.fulfill({ json: { groups } }));
    await page.goto(`${console.url}/?#/flow`);
    await expectSoon(() => page.locator('.box').count(), topics.length + groups.length);
    return page;
  };

  test.each<[string, number[]]>([
    ['twelve boxes of one topic', [11]],
    ['twelve boxes in four parts', [2, 2, 2, 2]],
    ['sixty boxes of one topic', [59]],
    ['sixty boxes in six parts', [20, 14, 9, 5, 4, 2]],
  ])('is in sight among %s, which use the width of the window', async (_name, readers) => {
    const last = `t${readers.length - 1}-g${Math.min(5, readers.at(-1)! - 1)}`;
    const page = await openFlow(WIDE, readers, [last]);
    await expectSoon(() => isInSight(page.locator('.box.bad')), true);
    const rights = await page.locator('.box').evaluateAll((all) => all.map((it) => it.getBoundingClientRect().right));
    expect(Math.max(...rights)).toBeGreaterThan(0.9 * WIDE.width);
    expect(Math.max(...rights)).toBeLessThanOrEqual(WIDE.width);

    await openFlow(NARROW, readers, [last]);
    await expectSoon(() => isInSight(page.locator('.box.bad')), true);
    expect(await page.evaluate("document.querySelector('main').scrollWidth")).toBe(NARROW.width);
    await page.getByRole('button', { name: 'As a picture' }).click();
    await expectSoon(() => isInSight(page.locator('.picture .box.bad')), true);
  });

  test('that is not the first has a button which stays in sight and leads to it', async () => {
    const page = await openFlow(WIDE, [30, 20, 7], ['t0-g0', 't2-g6']);
    const [button, box] = [
      page.getByRole('button', { name: 'Show consumer group t2-g6' }),
      page.locator('.box.bad').last(),
    ];
    expect([await isInSight(button), await isInSight(box)]).toEqual([true, false]);
    await button.click();
    expect([await isInSight(button), await isInSight(box)]).toEqual([true, true]);
  });

  test('shows in Overview, its page and the command line, and gets its dead letters by the button and the command', async () => {
    const { nodes } = (await (await console.call('GET', '/v1/cluster')).json()) as Cluster;
    const client = await TidelineClient.connect({ addresses: [nodes[0].addresses['native']] });
    cleanups.push(() => client.close());
    const tideline = async (...words: string[]): Promise<string> =>
      (await runTideline([...words, '--address', nodes[0].addresses['native']])).stdout;
    await Promise.all(['mails', 'unsent'].map((name) => client.createTopic(name)));
    await client.append('mails', { key: '<i>ann</i>', type: 'welcome', value: 'Hello' });
    let calls = 0;
    const send = (): never => {
      calls++;
      throw new Error(ERROR);
    };
    await client
      .consume('mails', { group: 'mailer', retries: 2, backoffMs: 1, logger: SILENT }, send)
      .catch(() => undefined);

    const page = await console.open('#/');
    await page.setViewportSize(WIDE);
    await page.getByText(/group mailer is stuck in mails\/0/).waitFor();
    await page.getByRole('link', { name: 'mailer: stuck' }).click();
    const failure = page.getByRole('region', { name: 'Failure in mails, partition 0' });
    expect(await failure.getByLabel('Error').textContent()).toBe(ERROR);
    expect(await failure.textContent()).toMatch(
      /3 attempts.*stopped the consumer.*Key <i>ann<\/i>, type welcomeHello/s,
    );
    expect(await tideline('cluster', 'status')).toMatch(/group mailer is stuck .* failed 3 times .*no address/);
    const described = await tideline('group', 'describe', 'mailer');
    expect(described).toMatch(
      /attempts +3\n.*error +<b>no address<\/b> \\u001b\[31m\n.*key +<i>ann<\/i>\n.*value +Hello/s,
    );

    startConsumer(client, 'mails', { group: 'mailer', deadLetterTopic: 'unsent' }, send);
    await failure.waitFor({ state: 'detached' });
    await page.getByRole('button', { name: 'Replay dead letters' }).click();
    await page.getByRole('button', { name: 'Replay', exact: true }).click();
    await page.getByText('The group gets 1 dead letter again.').waitFor();
    const waiting = async (): Promise<unknown> =>
      ((await (await console.call('GET', '/v1/groups/mailer')).json()) as GroupProgress).deadLetters?.[0].waiting;
    await expectSoon(waiting, 0);
    expect(await tideline('group', 'replay', 'mailer')).toBe('group mailer gets 1 dead letter again\n');
    await expectSoon(waiting, 0);
    expect(calls).toBe(6);
  });

  test('Overview offers sample orders only while there are no data', async () => {
    const page = await console.open('#/');
    const [topic] = ((await (await console.call('GET', '/v1/topics')).json()) as TopicList).topics;
    const view = { view: 'default', topic: 'default', kind: 'map', entries: 0 };
    const offer = page.getByRole('button', { name: 'Load sample orders' });
    await page.getByRole('row', { name: /^orders/ }).waitFor();
    expect(await offer.count()).toBe(0);
    await page.route('**/v1/topics', (route) => route.fulfill({ json: { topics: [{ ...topic, name: 'default' }] } }));
    await page.route('**/v1/views', (route) => route.fulfill({ json: { views: [view] } }));
    await lookAgain(page);
    await offer.waitFor();
    view.entries = 1;
    await lookAgain(page);
    await offer.waitFor({ state: 'detached' });
  });
});
