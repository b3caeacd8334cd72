import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from '@jest/globals';
import { memoryForViews } from '#platform';
import { ClusterLauncher } from './cluster-launcher.js';
import { SERVER_NODE_FLAGS } from './node-flags.js';

const root = join(dirname(fileURLToPath(import.meta.url)), '../../..');
const read = (path: string): string => readFileSync(join(root, path), 'utf8');

test('every way to start a server gives Node the same flags', () => {
  const { scripts } = JSON.parse(read('package.json')) as { scripts: Record<string, string> };
  expect(scripts['start']).toContain(`node ${SERVER_NODE_FLAGS.join(' ')} apps/cli/bin/tideline.cjs`);
  for (const flag of SERVER_NODE_FLAGS) expect(read('apps/cli/bin/tideline.cjs')).toContain(`'${flag}'`);
  expect(read('Dockerfile')).toContain(
    `ENTRYPOINT [${['sh', 'apps/cli/bin/process-1.sh', 'node', ...SERVER_NODE_FLAGS].map((flag) => JSON.stringify(flag)).join(', ')}]`,
  );
});

test("the command's first line names Node alone, as BusyBox and npm on Windows need", () => {
  expect(read('apps/cli/bin/tideline.cjs')).toMatch(/^#!\/usr\/bin\/env node\n/);
});

test.each([
  ['nodes', false, 'standalone'],
  ['materializers', true, 'materializer'],
])('%s on one machine split the memory for views among them', (_what, split, app) => {
  const { processes } = new ClusterLauncher({ nodes: 3, dataDir: 'data', basePort: 7400, split });
  const hosts = processes.filter((process) => process.app === app);
  const shares = hosts.map(({ args }) => Number(args.find((arg) => arg.startsWith('--memory='))!.split('=')[1]));
  const left = memoryForViews() - shares.reduce((sum, share) => sum + share, 0);
  expect(left).toBeGreaterThanOrEqual(0);
  expect(left).toBeLessThan(hosts.length);
});
