import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import { KafkajsProducers } from '../transactions/kafkajs-producers.js';
import {
  expectSoon,
  lookAgain,
  startConsole,
  withBrowser,
  withoutMachineProblems,
  type Console,
} from './console-page.js';

const FREE = { free: 2 ** 30, size: 2 ** 34 };
const CLUSTER = {
  id: 'tideline-test',
  node: 1,
  nodes: [
    { id: 1, state: 'up', copies: 6, fullInDays: 12 },
    { id: 2, state: 'up', copies: 7, fullInDays: null },
    { id: 3, state: 'away', copies: 7, fullInDays: null },
  ].map((node) => ({
    ...node,
    since: null,
    region: 'eu',
    zone: '',
    addresses: {},
    leads: 2,
    viewBytes: 0,
    memory: FREE,
    disk: FREE,
  })),
  topics: [],
  moves: [],
  problems: [{ code: 'node-away', detail: 'node 3 does not answer: start it again' }],
  events: [{ at: '2026-03-01T09:30:00.000Z', code: 'node-away', detail: 'node 3 does not answer any more' }],
};

withBrowser('the console for operators', () => {
  let console: Console;
  beforeAll(async () => {
    console = await startConsole();
  });
  afterAll(async () => {
    await console?.stop();
  });
  afterEach(() => {
    expect(console.complaints()).toEqual([]);
  });

  test('names a transaction that holds reads, and shows the command that aborts it as text', async () => {
    const id = '<img src=x onerror=alert(1)>  tideline transaction abort "x"';
    const producers = new KafkajsProducers(Number(new URL(console.url).port) + 5);
    try {
      await console.call('POST', '/v1/topics', { name: 'held' });
      await producers.open(id, 'open', ['held']);
      await console.call('POST', '/v1/topics/held/records', { records: [{ key: 'behind', value: 1 }] });
      const page = await console.open('#/cluster');
      const command = page.getByLabel('Command that aborts the transaction');
      expect(await command.innerText()).toBe(`tideline transaction abort '${id}'`);
      await page.getByText('reads of held/0 wait for a transaction').waitFor();
      await console.call('POST', '/v1/transactions/abort', { transactionalId: id });
      await page.getByText('No problems').waitFor();
    } finally {
      await producers.close();
      await console.call('DELETE', '/v1/topics/held');
    }
  });

  test('says how to turn deploys on, on a node that takes no releases', async () => {
    const page = await console.open('#/releases');
    expect(await page.getByLabel('Command that starts a node').innerText()).toBe('npx tideline start --deploys');
    expect(await page.getByRole('alert').count()).toBe(0);
  });

  test('asks before it drains, removes or replaces a node, and shows progress and problems', async () => {
    let cluster: object = CLUSTER;
    const requests: string[] = [];
    const page = await console.open('');
    await page.route('**/v1/cluster', (route) => route.fulfill({ json: cluster }));
    await page.route('**/v1/cluster/members/**', (route) => {
      const request = route.request();
      requests.push(`${request.method()} ${new URL(request.url()).pathname} ${request.postData()}`);
      if (request.method() === 'DELETE')
        return route.fulfill({ status: 409, json: { code: 'no-room', outcome: 'rejected', detail: 'start another' } });
      cluster = { ...CLUSTER, moves: [{ topic: 'orders', partition: 3, from: 2, to: 1, percent: 40 }] };
      return route.fulfill({ status: 202, json: {} });
    });
    await page.getByRole('link', { name: 'Cluster', exact: true }).click();
    await lookAgain(page);
    await page.getByText('node 3 does not answer: start it again').waitFor();
    await page.getByText('full in about 12 days').waitFor();
    await page.getByRole('listitem').getByText('2026-03-01 09:30:00 node 3 does not answer any more').waitFor();
    const second = page.getByRole('row', { name: /^2 up/ });
    await second.getByRole('button', { name: 'Drain' }).click();
    await page.getByRole('dialog').getByText('Its 7 replicas move to other nodes').waitFor();
    expect(requests).toEqual([]);
    await page.getByRole('button', { name: 'Drain node 2' }).click();
    await page.getByText('Moving a replica of orders/3 from node 2 to node 1, 40 %').waitFor();
    expect(requests).toEqual(['PUT /v1/cluster/members/2 {"state":"draining"}']);
    await second.getByRole('button', { name: 'Remove' }).click();
    await page.getByRole('button', { name: 'Remove node 2' }).click();
    await page.getByText('start another').waitFor();
    await page.getByText('Rejected: nothing was changed').waitFor();
    await page
      .getByRole('row', { name: /^3 away/ })
      .getByRole('button', { name: 'Replace' })
      .click();
    await page.getByText('Only if the disk of node 3 is lost').waitFor();
    await page.getByRole('button', { name: 'Cancel' }).click();
    expect(requests).toHaveLength(2);
  });

  test('turns its header when a check fails', async () => {
    const page = await console.open('#/topics');
    await withoutMachineProblems(page);
    await page.getByRole('banner').getByText('1 of 1 node up').waitFor();
    const checks = [{ name: 'catalog', ok: false, detail: 'the database does not answer' }];
    await page.route('**/readyz?verbose', (route) => route.fulfill({ status: 503, json: { checks } }));
    await lookAgain(page);
    await page.getByRole('banner').getByRole('link', { name: 'One check fails' }).click();
    await page.getByText('catalog: the database does not answer').waitFor();
  });

  test('counts the problems that it lists, says each once, and puts the code before the text, as a link to its remedy', async () => {
    const page = await console.open('');
    const detail = 'view stats is not hosted; give it a migration';
    const problems = [
      { code: 'view-rejected', detail: `node 1: ${detail}` },
      { code: 'topic-differs', detail: 'run tideline apply FILE', help: '/troubleshooting#topic-differs' },
    ];
    const status = (await (await console.call('GET', '/v1/cluster')).json()) as object;
    const checks = [{ name: 'projections', ok: false, detail }];
    await page.route('**/readyz?verbose', (route) => route.fulfill({ status: 503, json: { checks } }));
    await page.route('**/v1/cluster', (route) => route.fulfill({ json: { ...status, problems } }));
    await lookAgain(page);
    await page.getByText('projections: fails for a problem below').waitFor();
    expect(await page.getByText('2 cluster problems').count()).toBe(2);
    expect(await page.getByText(detail).count()).toBe(1);
    await page.getByText('Problem topic-differs: run tideline apply FILE', { exact: true }).waitFor();
    await page.getByRole('link', { name: 'topic-differs' }).click();
    expect(await page.locator('h3:target').textContent()).toBe('topic-differs');
  });

  test('does not break a line inside an option of a command', async () => {
    const page = await console.open('#/archive?view=default');
    const option = page.locator('.command').getByText('--archive', { exact: true });
    for (let width = 300; width <= 420; width += 12) {
      await page.setViewportSize({ width, height: 800 });
      expect(await option.evaluate((it) => it.getClientRects().length)).toBe(1);
    }
  });

  test("shows a topic's size on disk, and changes only the settings that were edited", async () => {
    await console.call('POST', '/v1/topics', { name: 'altered' });
    await console.call('PUT', '/v1/views/altered/entries/large', 'x'.repeat(300_000));
    const page = await console.open('#/topics/altered/settings');
    await page.getByText(/^29\d KiB$/).waitFor();
    const save = async (retention: string): Promise<void> => {
      await page.getByLabel(/^Retention/).fill(retention);
      await page.getByRole('button', { name: 'See changes' }).click();
      await page.getByRole('dialog').getByText('deleted for good').waitFor();
      await page.getByRole('button', { name: 'Save' }).click();
    };
    await page.getByLabel(/^Reads/).fill('bounded=2s');
    await save('7');
    await page.getByText('The retention "7" is not').waitFor();
    await console.call('PATCH', '/v1/topics/altered', { copies: 1 });
    await save('7d, 1GiB');
    await page.getByText('Committed').waitFor();
    expect(await (await console.call('GET', '/v1/topics/altered')).json()).toMatchObject({
      copies: 1,
      retention: { ms: 7 * 86_400_000, bytes: 2 ** 30 },
      reads: { consistency: 'bounded', maxLagMs: 2000 },
    });
    await console.call('DELETE', '/v1/topics/altered');
  });

  test.each([
    ['grown', 'partitions', '2', { partitions: [{ partition: 0 }, { partition: 1 }] }],
    ['compacted', 'compact', 'yes', { compact: true }],
  ])('leaves a topic %s by its settings', async (name, member, text, expected) => {
    await console.call('POST', '/v1/topics', { name, view: { kind: member === 'compact' ? 'map' : 'none' } });
    const page = await console.open(`#/topics/${name}/settings`);
    const field = page.locator(`[name=${member}]`);
    await (member === 'compact' ? field.selectOption(text) : field.fill(text));
    await page.getByRole('button', { name: 'See changes' }).click();
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByText('Committed').waitFor();
    await page.getByText('Growing').waitFor({ state: 'detached' });
    expect(await (await console.call('GET', `/v1/topics/${name}`)).json()).toMatchObject(expected);
    await console.call('DELETE', `/v1/topics/${name}`);
  });

  test("skips one record of a group, and sets the group's offset", async () => {
    const records = ['poison', 'good'].map((value) => ({ value }));
    const appended = await console.call('POST', '/v1/topics/default/records', { records });
    const { firstOffset } = (await appended.json()) as { firstOffset: number };
    await console.call('PUT', '/v1/groups/stuck/offsets', { topic: 'default', to: 'earliest' });
    const page = await console.open('#/groups/stuck');
    const dialog = page.getByRole('dialog');
    const expectNext = async (value: string, committedOffset: number): Promise<void> => {
      await dialog.waitFor({ state: 'detached' });
      const group = await (await console.call('GET', '/v1/groups/stuck')).json();
      expect(group).toMatchObject({ partitions: [{ committedOffset }] });
      await page.getByRole('button', { name: 'Set offset in default, partition 0' }).click();
      await dialog.getByLabel('Value').getByText(value).waitFor();
    };
    await page.getByRole('button', { name: 'Set offset in default, partition 0' }).click();
    await dialog.getByLabel('Value').getByText('poison').waitFor();
    await dialog.getByRole('button', { name: 'Skip this record' }).click();
    await expectNext('good', firstOffset + 1);
    await dialog.getByLabel('an offset or a time').fill('999999');
    await page.keyboard.press('Enter');
    await dialog.getByText('The partition ends at offset').waitFor();
    await dialog.getByLabel('an offset or a time').fill(String(firstOffset));
    await page.keyboard.press('Enter');
    await expectNext('poison', firstOffset);
  });

  test('adds users and a token, and shows a user only what is allowed until the login ends', async () => {
    const page = await console.open('#/users');
    const add = async (name: string, rules: string): Promise<void> => {
      await page.getByRole('button', { name: 'Add a user' }).click();
      await page.getByLabel('Name').fill(name);
      await page.getByLabel('Password').fill(`${name}'s secret`);
      await page.getByLabel('May').fill(rules);
      await page.getByRole('button', { name: 'Add', exact: true }).click();
      await page.getByRole('dialog').waitFor({ state: 'detached' });
    };
    await add('root', 'admin');
    await page.getByText('You are root').waitFor();
    await add('ada', 'read orders');
    await page.getByRole('row', { name: /^ada/ }).getByRole('button', { name: 'New token' }).click();
    const token = (await page.getByLabel('Token', { exact: true }).textContent())!;
    const asAda = { authorization: `Bearer ${token}` };
    expect(await (await console.call('GET', '/v1/login', undefined, asAda)).json()).toEqual({ user: 'ada' });
    await page.keyboard.press('Escape');
    await page.getByText(token).waitFor({ state: 'detached' });

    await page.getByRole('button', { name: 'Log out' }).click();
    await page.getByLabel('Name').fill('ada');
    await page.getByLabel('Password or token').fill("ada's secret");
    await page.keyboard.press('Enter');
    await page.getByText('Only administrators see who else there is').waitFor();
    await page.getByRole('link', { name: 'Topics', exact: true }).click();
    const topics = page.getByRole('region', { name: 'Topics' }).getByRole('rowheader');
    await expectSoon(() => topics.allTextContents(), ['orders']);
    await page.getByRole('link', { name: 'Cluster', exact: true }).click();
    await page.getByText('Not allowed').waitFor();
    await page.getByRole('link', { name: 'Topics', exact: true }).click();

    const password = Buffer.from("root:root's secret").toString('base64');
    await console.call('DELETE', '/v1/users/ada', undefined, { authorization: `Basic ${password}` });
    await lookAgain(page);
    await page.getByRole('dialog', { name: 'Log in' }).waitFor();
    expect(await topics.allTextContents()).toEqual(['orders']);
  });
});
