import { AsyncResource } from 'node:async_hooks';
import { expect, test } from '@jest/globals';
import type { FindOptions } from '#client';
import { firstValueFrom } from 'rxjs';
import { untilTrue } from '../../../support/until-true.js';
import { onSeededNodes } from '../seeded-cluster.js';
import { startOneNode } from './one-node.js';

const VIEWS = `
  import { z } from 'zod';
  import { topic } from 'tideline/views';
  export const posts = topic('posts', { value: z.object({ author: z.string(), at: z.int() }), partitions: 2, by: [['author', 'at']] });`;
const NEWEST: FindOptions = { where: { author: 'ann' }, orderBy: 'at', order: 'desc', limit: 2 };

test(
  'find gives ordered pages of the matches in all partitions, and live gives a page again when it changes, and only as one moment had it',
  onSeededNodes(async (cluster) => {
    const { client } = await startOneNode(cluster, { views: VIEWS });
    const posts = client.view('posts');
    const keysOf = async (options: FindOptions) =>
      (await client.find('posts', options)).entries.map(({ key }) => String(key));
    await posts.set('a', { author: 'ann', at: 3 });
    await posts.set('b', { author: 'bob', at: 4 });
    await posts.set('c', { author: 'ann', at: 1 });
    await posts.set('d', { author: 'ann', at: 2 });
    const { total, cursor } = await client.find('posts', NEWEST);
    expect(total).toBe(3);
    expect(await keysOf(NEWEST)).toEqual(['a', 'd']);
    expect(await keysOf({ ...NEWEST, cursor: cursor! })).toEqual(['c']);

    const pages: string[] = [];
    client.live(() => keysOf(NEWEST)).subscribe((keys) => pages.push(keys.join(' ')));
    const untilPages = (count: number) => untilTrue(`${count} pages`, async () => pages.length >= count);
    await untilPages(1);
    await posts.set('e', { author: 'bob', at: 5 });
    await posts.set('b', { author: 'ann', at: 4 });
    await untilPages(2);
    await client.del('posts', 'a');
    await untilPages(3);
    expect(pages).toEqual(['a d', 'b a', 'b d']);

    // A deletion falls between the two reads of the first run, whose error must not count.
    let deletion: Promise<unknown> | undefined;
    const deleteOnce = AsyncResource.bind(() => (deletion ??= client.del('posts', 'b')));
    const newestAt = async () => {
      const [key] = await keysOf(NEWEST);
      await deleteOnce();
      return (await client.view<{ at: number }>('posts').get(key))!.at;
    };
    expect(await firstValueFrom(client.live(newestAt))).toBe(2);
  }),
);
