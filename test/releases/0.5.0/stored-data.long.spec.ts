import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { unpack } from '../release-node.js';
import { testHistory } from './history-tests.js';
import { ReopenedNode } from './reopened-node.js';

/** The folder was left by a node that was killed. */
describe('a data folder of release 0.5.0', () => {
  const node = new ReopenedNode();

  beforeAll(async () => {
    unpack('test/releases/0.5.0/stored', node.dataDir);
    await node.start();
  });
  afterAll(() => node.close());

  testHistory(node, { postgresPosition: 22_225_232 });

  test("goes on after a restart from this version's snapshots", async () => {
    for (const view of ['totals', 'stream.numbered']) await node.shop.ask('POST', `/v1/views/${view}/snapshots`, {});
    await node.restart();
    const { shop } = node;
    await shop.pay('kim', 7);
    expect(await shop.find('totals', { orderBy: 'cents' })).toEqual([
      ['kim', { cents: 7 }],
      ['bob', { cents: 200 }],
      ['ann', { cents: 250 }],
    ]);
    await shop.appendText('calls', 'thanks');
    expect((await shop.awaitValues('steps', 'ann', 6)).slice(4)).toEqual(['5 checkout', '6 thanks']);
  });
});
