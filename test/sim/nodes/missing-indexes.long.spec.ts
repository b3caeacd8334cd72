import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { onSeededNodes } from './seeded-cluster.js';

const viewsWith = (by: string) => `
  import { z } from 'zod';
  import { topic } from 'tideline/views';
  export const issues = topic('issues', { value: z.object({ team: z.int(), at: z.int() }), by: ${by} });`;

test(
  'the status names a missing index before its query is refused and afterwards, only to readers, and no longer once it is added',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, views: viewsWith('[]') });
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    const add = (from: number) =>
      client.append(
        'issues',
        Array.from({ length: 5_100 }, (_, n) => ({ key: `i${from + n}`, value: `{"team":${n},"at":1}` })),
      );
    const list = () => client.find('issues', { where: { team: 1 }, orderBy: 'at' });
    const problems = async (token?: string) =>
      (await call<Cluster>(node, '/v1/cluster', token ? { token } : {})).problems;
    const untilNamed = (text: string) =>
      untilTrue(text, async () => (await problems()).some(({ detail }) => detail.includes(text)));

    await add(0);
    await call(node, '/v1/views/issues/find?adHoc=true', { body: { where: { at: 1 } } });
    await list();
    await untilNamed('more than half');
    const detail = expect.stringContaining("Add ['team', 'at'] to the option by of issues");
    expect(await problems()).toEqual([
      { code: 'index-missing', detail, isWarning: true, help: '/troubleshooting#index-missing' },
    ]);

    await add(5_100);
    await expect(list()).rejects.toMatchObject({ code: 'no-index' });
    await untilNamed('has been refused');
    expect([(await problems()).length, (await ask(node, '/readyz')).status]).toEqual([1, 200]);

    const addUser = async (name: string, rule: string, token?: string) =>
      (
        await call<{ token: string }>(node, '/v1/users', {
          body: { name, allow: [rule], token: true },
          ...(token && { token }),
        })
      ).token;
    const root = await addUser('root', 'admin');
    const [shown] = await problems(await addUser('watcher', 'monitor', root));
    expect(shown.detail).toContain('Add [only for readers of issues] to');

    await node.stop();
    await cluster.ready([cluster.launch(node.name, 0, [], viewsWith("[['team', 'at']]"))]);
    await call(node, '/v1/views/issues/find', { body: { where: { team: 1 }, orderBy: 'at' }, token: root });
    await untilTrue('no problem', async () => (await problems(root)).length === 0);
  }),
);
