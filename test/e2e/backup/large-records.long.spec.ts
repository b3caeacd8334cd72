import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { restoreBackup } from '#backup';
import { RECORD_BYTES_MAX } from '#kernel';
import { startTestNode, type TestNode } from '../../support/test-node.js';
import { callRest } from '../repartition/split-node.js';
import { backUpNode, offlineSite } from './test-backups.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-large-'));
const [live, root, restored] = ['live', 'backup', 'restored'].map((name) => join(folder, name));
const value = randomBytes(RECORD_BYTES_MAX - 1);

let node: TestNode;
afterAll(async () => {
  await node.stop();
  rmSync(folder, { recursive: true });
});

const isValue = (given: Buffer | null | undefined): boolean => given?.equals(value) === true;

test('a record of the largest default size passes a watch, a snapshot, a backup, its restore and a tail', async () => {
  node = await startTestNode({ options: { 'data-dir': live } });
  let isWatched = false;
  for await (const event of node.client.watch('default')) {
    if (event.type === 'live') await node.client.set('default', 'k', value);
    isWatched = event.type === 'put' && isValue(event.entry.value);
    if (event.type === 'put') break;
  }
  expect((await callRest(node, 'POST', '/views/default/snapshots', {})).status).toBeLessThan(300);
  await backUpNode(node, root);
  await node.stop();
  await restoreBackup({ ...offlineSite(restored), root, until: null });
  node = await startTestNode({ options: { 'data-dir': restored } });
  let isTailed = false;
  for await (const record of node.client.tail('default', { from: 'earliest' })) {
    isTailed = isValue(record.value);
    break;
  }
  expect([isWatched, isTailed, isValue((await node.client.get('default', 'k'))?.value)]).toEqual([true, true, true]);
});
