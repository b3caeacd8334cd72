import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { separateMachines, type Machines } from '../support/separate-machines.js';
import { untilTrue } from '../support/until-true.js';
import { countsText } from '../support/views-file.js';

let machines: Machines | null = null;
afterEach(async () => {
  await machines?.close();
  machines = null;
});

interface Partition {
  readonly replicas: readonly number[];
  readonly learners: readonly number[];
}

const ask = async ({ url }: LaunchedProcess, method: string, path: string, body?: object): Promise<Response> =>
  fetch(`${url}${path}`, {
    method,
    ...(body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  });

/** Waits until a topic's first partition, written as `voters | learners`, matches the pattern. */
const untilCopies = (node: LaunchedProcess, topic: string, expected: RegExp): Promise<void> =>
  untilTrue(`copies of ${topic} on ${expected}`, async () => {
    const answer = await ask(node, 'GET', `/v1/topics/${topic}`);
    if (!answer.ok) return false;
    const { partitions } = (await answer.json()) as { partitions: readonly Partition[] };
    return expected.test(`${partitions[0].replicas.join(' ')} | ${partitions[0].learners.join(' ')}`);
  });

const ENTRY = '/v1/views/default/entries/greeting';

test('the home region moves without rejecting appends, and another region takes over a lost one during a split', async () => {
  const { agree, list, directory } = (machines = await separateMachines());
  const views = join(directory, 'views.ts');
  writeFileSync(views, countsText('default', 1));
  const start: Machines['start'] = (...given) => machines!.start(...given, '--views', views);
  const eu = [start('one', 0, '--region', 'eu')];
  await agree(eu[0], 0);
  eu.push(start('two', 1, '--region', 'eu', '--join', list(0)));
  await agree(eu[0], 0, 1);
  eu.push(start('three', 2, '--region', 'eu', '--join', list(0)));
  await agree(eu[0], 0, 1, 2);
  // The far host is the first with version 2, so it appends the start record.
  expect((await ask(eu[0], 'PUT', ENTRY, {})).ok).toBe(true);
  writeFileSync(views, countsText('default', 2));
  const au = start('four', 3, '--region', 'au', '--join', list(0));
  await agree(au, 0, 1, 2, 3);
  await untilCopies(au, 'default', /^1 2 3 \| 4$/);
  const countInAu = async (): Promise<unknown> =>
    (await ask(au, 'GET', '/v1/views/counts/entries/greeting?consistency=stale')).json();
  await untilTrue('the migration in au', async () => (await countInAu()) === 1001);

  await untilTrue('a compacted topic', async () => {
    return (await ask(eu[0], 'POST', '/v1/topics', { name: 'prices', compact: true, retention: { ms: 1000 } })).ok;
  });
  const prices = [
    { key: 'a', value: 1 },
    { key: 'b', value: 2, headers: { h: 'v' } },
    { key: 'a', value: null },
  ];
  expect((await ask(eu[0], 'POST', '/v1/topics/prices/records', { records: prices })).ok).toBe(true);
  /** Waits until the first price is beyond the history, so that the view stands in for the log. */
  const untilCompactedInAu = (): Promise<void> =>
    untilTrue('the compacted records in au', async () => {
      const answer = await ask(au, 'GET', '/v1/topics/prices/records?from=earliest');
      const { records = [] } = (await answer.json()) as { records?: object[] };
      if (records.length === 2) expect(records).toMatchObject([{ key: 'b', headers: { h: 'v' } }, { key: 'a' }]);
      return records.length === 2;
    });
  await untilCompactedInAu();

  await ask(eu[0], 'POST', '/v1/topics', { name: 'orders', copies: 1, regions: ['eu', 'au'] });
  await untilCopies(au, 'orders', /^[123] \| 4$/);
  const refused: string[] = [];
  let appended = 0;
  let isMoving = true;
  const appending = (async () => {
    while (isMoving) {
      const answer = await ask(eu[1], 'POST', '/v1/topics/orders/records', { records: [{ value: appended }] });
      if (answer.ok) appended++;
      else refused.push(await answer.text());
    }
  })();
  await ask(eu[0], 'PATCH', '/v1/topics/orders', { regions: ['au', 'eu'] });
  await untilCopies(au, 'orders', /^4 \| [123]$/).finally(() => {
    isMoving = false;
  });
  await appending;
  expect(refused).toEqual([]);
  expect(appended).toBeGreaterThan(0);

  expect((await ask(au, 'PATCH', '/v1/topics/orders', { partitions: 2 })).ok).toBe(true);
  await untilTrue('a child beside its parent', async () => {
    const { partitions } = (await (await ask(eu[0], 'GET', '/v1/topics/orders')).json()) as { partitions: Partition[] };
    return partitions.length === 2 && String(partitions[1].learners) === String(partitions[0].learners);
  });

  expect((await ask(eu[0], 'PUT', ENTRY, { from: 'eu' })).ok).toBe(true);
  await untilTrue('the entry in au', async () => (await ask(au, 'GET', `${ENTRY}?consistency=stale`)).ok);
  await untilTrue(
    'the prices in au',
    async () => (await ask(au, 'GET', '/v1/views/prices/entries/b?consistency=stale')).ok,
  );
  const { id } = (await (await ask(au, 'GET', '/v1/cluster')).json()) as { id: string };
  // The request stays open until the split is done, and home is lost before that.
  void ask(eu[0], 'PATCH', '/v1/topics/default', { partitions: 4 }).catch(() => undefined);
  const defaultInAu = async (): Promise<{ partitions: Partition[]; nextPartitions?: number }> =>
    (await ask(au, 'GET', '/v1/topics/default')).json() as never;
  await untilTrue('the split in au', async () => {
    const { partitions, nextPartitions = partitions.length } = await defaultInAu();
    return nextPartitions === 4;
  });
  for (const node of eu) node.kill('SIGKILL');
  await untilTrue('the loss to be noticed', async () => {
    const answer = await ask(au, 'POST', '/v1/cluster/recover', { lost: 'eu', id });
    return answer.ok;
  });
  await untilTrue('the split to go on', async () => (await defaultInAu()).partitions?.length === 4);
  for (const key of 'abcdefgh')
    await untilTrue('writes in au', async () => (await ask(au, 'PUT', `/v1/views/default/entries/${key}`, {})).ok);
  expect(await (await ask(au, 'GET', ENTRY)).json()).toEqual({ from: 'eu' });
  expect(await countInAu()).toBe(1002);
  await untilCompactedInAu();

  for (const node of eu) node.start();
  await untilTrue('the old home to end', async () => eu.every(({ running }) => !running));
  expect(eu.map(({ child }) => child?.exitCode)).toEqual([0, 0, 0]);
});
