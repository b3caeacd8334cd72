import { expect, test } from '@jest/globals';
import { forumViews } from '../constrained-app.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

test(
  'unique refuses a value that is taken, and belongsTo refuses an orphan and deletes children with their parent',
  onSeededNodes(async (cluster) => {
    const { client } = await startOneNode(cluster, { views: forumViews({ hasPartitions: false }) });
    const [users, articles] = [client.view('users'), client.view('articles')];
    const keysOf = async (topic: string) => (await client.find(topic)).entries.map(({ key }) => String(key));
    await users.set('ann', { email: 'a@x' });
    await expect(users.set('bob', { email: 'a@x' })).rejects.toMatchObject({
      code: 'not-unique',
      details: { field: 'email', otherKey: 'ann' },
    });
    await expect(articles.set('orphan', { author: 'bob' })).rejects.toMatchObject({ code: 'missing-parent' });
    await users.set('bob', { email: 'b@x' });
    for (const author of ['ann', 'bob']) await articles.set(`by-${author}`, { author });

    await client.del('users', 'ann');
    expect(await keysOf('articles')).toEqual(['by-bob']);
    await users.set('cy', { email: 'a@x' });
    expect(await keysOf('users')).toEqual(['bob', 'cy']);
  }),
);
