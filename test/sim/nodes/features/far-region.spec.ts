import { expect, test } from '@jest/globals';
import type { Cluster, Topic } from '#api';
import { untilTrue } from '../../../support/until-true.js';
import { call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';

const ENTRY = '/v1/views/default/entries/greeting';

test(
  'a node of another region gets a replica without a vote, forwards writes, and answers stale reads without its home',
  onSeededNodes(async (cluster) => {
    const [eu] = await cluster.start({ nodes: 1, args: ['--region=eu'] });
    await call(eu, ENTRY, { method: 'PUT', body: 'hello' });
    const au = cluster.launch('far', 1, ['--region=au', cluster.join(0)]);
    await cluster.ready();
    const partition = async () => (await call<Topic>(au, '/v1/topics/default')).partitions[0];
    await untilTrue('the far replica', async () => (await partition()).learners.length > 0);
    expect(await partition()).toMatchObject({ replicas: [1], learners: [2] });
    const status = () => call<Cluster>(au, '/v1/cluster');
    await untilTrue('the view in au', async () =>
      (await status()).topics.find(({ name }) => name === 'default')!.partitions[0].hosts.includes(2),
    );
    expect(await status()).toMatchObject({
      home: 'eu',
      regions: [
        { region: 'eu', nodes: 1 },
        { region: 'au', nodes: 1 },
      ],
    });
    expect(await call(au, ENTRY)).toBe('hello');

    await call(au, ENTRY, { method: 'PUT', body: 'good day' });
    for (const node of [eu, au]) expect(await call(node, ENTRY)).toBe('good day');
    await eu.stop('SIGKILL');
    expect(await call(au, `${ENTRY}?consistency=stale`)).toBe('good day');
  }),
);
