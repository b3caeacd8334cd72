import { expect, test } from '@jest/globals';
import { countsText } from '../../../support/views-file.js';
import { ask, call } from '../rest-calls.js';
import { FOLDER, onSeededNodes } from '../seeded-cluster.js';
import { SeededSite } from '../seeded-site.js';

test(
  'a backup that is restored to an empty disk has the entries and states of its time, and takes new writes',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, views: countsText('default', 1) });
    const site = new SeededSite(cluster, []);
    const run = (...args: string[]) => site.tideline([...args, `${FOLDER}/backup`], [node.nativeAddress]);
    const put = (key: string, body: string) => call(node, `/v1/views/default/entries/${key}`, { method: 'PUT', body });
    await put('ann', 'tea');
    await put('ann', 'rice');
    expect(await run('backup')).toMatchObject({ code: 0, stderr: '' });
    expect(await run('verify')).toMatchObject({ code: 0, stderr: '' });
    await put('bob', 'too late');

    await node.stop('SIGKILL');
    node.emptyDisk();
    expect(await run('restore', '--data-dir', `${FOLDER}/${node.name}`)).toMatchObject({ code: 0, stderr: '' });
    node.start();
    await cluster.ready();
    expect(await call(node, '/v1/views/default/entries/ann')).toBe('rice');
    expect((await ask(node, '/v1/views/default/entries/bob')).status).toBe(404);
    await put('ann', 'salt');
    expect(await call(node, '/v1/views/counts/entries/ann')).toBe(3);
  }),
);
