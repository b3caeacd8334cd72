import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { textOfFiles, unpack } from '../release-node.js';
import { LAST_TITLE } from './contents.js';
import { testHistory } from './history-tests.js';
import { ReopenedNode } from './reopened-node.js';

const STORED = 'test/releases/0.6.0/stored';

/** The folder was left by a node that was killed. */
describe('a data folder of release 0.6.0', () => {
  const node = new ReopenedNode();

  beforeAll(async () => {
    unpack(STORED, node.dataDir);
    await node.start();
  });
  afterAll(() => node.close());

  test('has a write that only its journal holds, and cache files of a derived view and of indexes', () => {
    const unopened = join(node.folder, 'unopened');
    unpack(STORED, unopened);
    expect(textOfFiles(unopened, '.journal').includes(LAST_TITLE)).toBe(true);
    for (const ending of ['.log', '.snap']) expect(textOfFiles(unopened, ending).includes(LAST_TITLE)).toBe(false);
    expect(readdirSync(join(unopened, 'cache'))).toEqual(
      expect.arrayContaining([/^workload.*\.view$/, /^issues.*\.indexes$/].map((name) => expect.stringMatching(name))),
    );
  });

  const starts = async (): Promise<string[]> => [
    (await node.shop.ask('GET', '/v1/views/workload'))['derived']['start'],
    (await node.shop.ask('GET', '/v1/views/issues'))['indexesStart'],
  ];

  test("builds what another version's cache files hold", async () => {
    for (const start of await starts()) expect(start).toMatch(/^built, because .*Tideline/);
  });

  testHistory(node, { postgresPosition: 22_200_848 });

  test("has resumed from this version's cache files after the restart", async () => {
    expect(await starts()).toEqual(['resumed from the cache', 'resumed from the cache']);
    expect(await node.shop.find('workload')).toEqual([['web', { project: 'web', issues: 3, priorities: [1, 2, 3] }]]);
  });
});
