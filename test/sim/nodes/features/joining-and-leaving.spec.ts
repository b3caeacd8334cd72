import { expect, test } from '@jest/globals';
import type { Cluster } from '#api';
import { untilTrue } from '../../../support/until-true.js';
import { call } from '../rest-calls.js';
import { onSeededNodes } from '../seeded-cluster.js';

const ENTRY = '/v1/views/default/entries/greeting';

test(
  'a node joins, and has the data and takes writes after the founder has left',
  onSeededNodes(async (cluster) => {
    const [founder] = await cluster.start({ nodes: 1 });
    await call(founder, '/v1/topics/default', { method: 'PATCH', body: { copies: 1 } });
    await call(founder, ENTRY, { method: 'PUT', body: 'hello' });

    const joiner = cluster.launch('joiner', 1, [cluster.join(0)]);
    await cluster.ready();
    const members = async () => (await call<Cluster>(joiner, '/v1/cluster')).nodes.map(({ id }) => id);
    expect(await members()).toEqual([1, 2]);

    const { code, stderr } = await cluster.tideline(joiner, 'cluster', 'remove', '1');
    expect(code === 0 || stderr).toBe(true);
    await untilTrue('the founder to end', async () => !founder.running);
    expect(founder.process!.end).toBe(0);
    expect(await members()).toEqual([2]);
    expect(await call(joiner, ENTRY)).toBe('hello');
    await call(joiner, ENTRY, { method: 'PUT', body: 'goodbye' });
    expect(await call(joiner, ENTRY)).toBe('goodbye');
  }),
);
