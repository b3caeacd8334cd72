import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { isReadyAt } from '../../apps/cli/src/cluster-launcher.js';
import { keysApart } from '../e2e/transactions/doors.js';
import { reservePorts } from '../support/free-ports.js';
import { SHORT_LIVED_NODE } from '../support/short-life-flags.js';
import { TestProcess } from '../support/test-process.js';

test('transactions go on while any node takes its last snapshots', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-stopping-'));
  const ports = await reservePorts(3);
  const bases = [0, 100, 200].map((step) => ports.basePort + step);
  const addresses = (port: number): string[] => bases.map((base) => `127.0.0.1:${base + port}`);
  const start = (i: number): TestProcess =>
    new TestProcess([
      process.execPath,
      ...SHORT_LIVED_NODE,
      'dist/test/processes/slowly-stopping-node.js',
      `--base-port=${bases[i]}`,
      `--data-dir=${join(folder, String(i))}`,
      `--join=${addresses(10).join()}`,
      '--topics=accounts:2',
      '--shutdown-timeout-ms=120000',
    ]);
  const nodes = [0, 1, 2].map(start);
  const untilReady = (): Promise<unknown> =>
    Promise.all(nodes.map((node, i) => node.until(() => isReadyAt(`http://${addresses(0)[i]}`))));
  let client: TidelineClient | undefined;
  try {
    await untilReady();
    client = await TidelineClient.connect({ addresses: addresses(1) });
    const keys = keysApart(2);
    const count = (): Promise<void> =>
      client!.transaction((tx) => keys.forEach((key) => void tx.command('accounts', key, 'incrby', [1])));
    await count();
    for (const [i, node] of nodes.entries()) {
      node.child.kill('SIGTERM');
      await node.until(async () => node.output.includes('last snapshots'));
      await count();
      await node.stop('SIGKILL');
      nodes[i] = start(i);
      await untilReady();
    }
    for (const key of keys) expect((await client.get('accounts', key))?.text()).toBe('4');
  } finally {
    await client?.close();
    await Promise.all(nodes.map((node) => node.stop('SIGKILL')));
    ports.release();
    rmSync(folder, { recursive: true });
  }
});
