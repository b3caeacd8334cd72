import { expect, test } from '@jest/globals';
import { blocksOf } from '../../../packages/page-steps.js';
import { untilTrue } from '../../../support/until-true.js';
import { call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

const [{ code: VIEWS }] = blocksOf('docs/erasing.md');

test(
  'an erased key leaves the views at once and the disk after the retention, and other keys stay',
  onSeededNodes(async (cluster) => {
    const { node, client } = await startOneNode(cluster, { views: VIEWS });
    const [users, addresses] = [client.view('users'), client.view('addresses')];
    for (const [key, email] of Object.entries({ u17: 'ann@example.com', u18: 'bob@example.com' })) {
      await users.set(key, { email });
      await call(node, '/v1/topics/orders/records', {
        body: { records: [{ key, type: 'placed', value: { to: email } }] },
      });
    }
    const { disk } = node;
    const isOnDisk = (text: string) => disk.files().some((path) => disk.contents(path).includes(text));
    expect(isOnDisk('ann@')).toBe(true);

    const run = async (line: string) =>
      expect(await cluster.tideline(node, ...line.split(' '))).toMatchObject({ code: 0 });
    await run('erase u17 users orders --yes');
    expect([await users.get('u17'), await addresses.get('u17')]).toEqual([null, null]);

    await run('topic alter users --compact --retention 1s');
    await run('topic alter orders --retention 1s');
    await untilTrue('the value to leave the disk', async () => !isOnDisk('ann@'), 120_000);
    expect(isOnDisk('bob@')).toBe(true);
    expect([await users.get('u18'), await addresses.get('u18')]).toEqual([
      { email: 'bob@example.com' },
      'bob@example.com',
    ]);
  }),
);
