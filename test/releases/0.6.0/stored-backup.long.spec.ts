import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe } from '@jest/globals';
import { unpack } from '../release-node.js';
import { testHistory } from './history-tests.js';
import { ReopenedNode } from './reopened-node.js';

describe('a backup of release 0.6.0', () => {
  const node = new ReopenedNode();

  beforeAll(async () => {
    const root = join(node.folder, 'backup');
    unpack('test/releases/0.6.0/backup', root);
    await promisify(execFile)(process.execPath, [...node.program, 'restore', root, '--data-dir', node.dataDir]);
    await node.start();
  });
  afterAll(() => node.close());

  testHistory(node, { postgresPosition: 22_200_736 });
});
