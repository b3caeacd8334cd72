import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { TIDELINE } from '../../support/command-line.js';
import { startReleaseNode, unpack, type ReleaseNode } from '../release-node.js';

test('a bundle of views of release 0.6.0 runs, and tells enough of its code that its view is resumed from the cache', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-0.6.0-'));
  const bundle = join(folder, 'bundle');
  let node: ReleaseNode | undefined;
  cleanups.push(async () => {
    await node?.stop();
    rmSync(folder, { recursive: true, force: true });
  });
  unpack('test/releases/0.6.0/bundle', bundle);

  for (const [key, total, start] of [
    ['tea', 0.1, /^built/],
    ['mug', 0.2, /^resumed/],
  ] as const) {
    await node?.stop();
    node = await startReleaseNode([TIDELINE, 'start', '--data-dir', join(folder, 'data'), '--views', bundle]);
    await node.ask('PUT', `/v1/views/default/entries/${key}`, { price: 0.5 });
    expect(await node.ask('GET', '/v1/views/taxes/entries/all')).toEqual({ total });
    expect(await node.ask('GET', '/v1/views/taxes')).toMatchObject({
      derived: { start: expect.stringMatching(start) },
    });
  }
});
