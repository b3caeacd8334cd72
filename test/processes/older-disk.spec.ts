import { afterEach, expect, test } from '@jest/globals';
import { cpSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

let cluster: RealCluster | null = null;

afterEach(async () => {
  await cluster?.stop();
  cluster = null;
});

const entry = (node: LaunchedProcess, key: string): string =>
  `http://${node.httpAddress}/v1/views/default/entries/${key}`;

const put = async (node: LaunchedProcess, key: string): Promise<void> => {
  const response = await fetch(entry(node, key), { method: 'PUT', body: `value of ${key}` });
  expect(response.status).toBe(200);
};

test('a node restarted on an older copy of its disk exits and is reported, and no write is lost', async () => {
  cluster = await startRealCluster({ nodes: 3 });
  const { launcher, directory } = cluster;
  const [first, second, third] = launcher.logNodes;
  const disk = join(directory, third.name);
  const copy = join(directory, 'copy');
  await put(first, 'before');
  await third.stop();
  cpSync(disk, copy, { recursive: true });
  third.start();
  await launcher.ready();

  // These keys are written to the first and the third node only.
  await second.stop('SIGKILL');
  const keys = Array.from({ length: 10 }, (_, n) => `key-${n}`);
  for (const key of keys) await put(first, key);
  await third.stop();
  rmSync(disk, { recursive: true });
  cpSync(copy, disk, { recursive: true });

  // With the first node down, the other two are a majority that has none of these keys.
  await first.stop('SIGKILL');
  second.start();
  third.start();
  await untilTrue('the third node to end', () => Promise.resolve(!third.running));
  expect(readFileSync(third.logFile, 'utf8')).toContain('an older copy of itself');

  first.start();
  await launcher.ready(undefined, [first, second]);
  for (const key of keys) expect(await (await fetch(entry(second, key))).text()).toBe(`value of ${key}`);
  const status = (await (await fetch(`http://${second.httpAddress}/v1/cluster`)).json()) as {
    problems: { code: string; detail: string }[];
  };
  expect(status.problems).toContainEqual({
    code: 'directory-outdated',
    detail: expect.stringMatching(/^node 3 came back with an older copy .*tideline cluster replace 3$/),
  });
});
