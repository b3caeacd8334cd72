import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, test } from '@jest/globals';
import { PageReader, blocksOf } from '../packages/page-steps.js';
import { TIDELINE } from '../support/command-line.js';
import { startNodeProcess } from '../support/test-process.js';
import { POSIX, runsOn } from '../../libs/kernel/src/testing/index.js';

const withShell = runsOn(POSIX, 'the page on import') ? test : test.skip;

withShell('the commands of docs/import.md print what the page says', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-import-page-'));
  const node = await startNodeProcess([resolve(TIDELINE), 'start', '--data-dir', 'data'], { cwd: folder });
  try {
    const reader = new PageReader(folder, node.basePort);
    const [file, ...commands] = blocksOf('docs/import.md').filter(({ language }) => language !== 'text');
    expect(commands.map(({ language }) => language)).toEqual(['console', 'console']);
    reader.save(file);
    // The checkout's command stands in for that of an installed package.
    const tideline = `TIDELINE_ADDRESS=127.0.0.1:${node.basePort + 1} node "${resolve(TIDELINE)}"`;
    for (const block of commands)
      await reader.type({ ...block, code: block.code.replaceAll('npx tideline', tideline) });
  } finally {
    await node.stop();
    rmSync(folder, { recursive: true, force: true });
  }
});
