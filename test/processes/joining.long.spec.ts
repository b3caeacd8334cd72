import { afterEach, expect, test } from '@jest/globals';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { separateMachines, type Machines } from '../support/separate-machines.js';

let machines: Machines | null = null;
afterEach(async () => {
  await machines?.close();
  machines = null;
});

const ENTRY = '/v1/views/default/entries/greeting';
const greet = async ({ httpAddress }: LaunchedProcess): Promise<void> => {
  const put = await fetch(`http://${httpAddress}${ENTRY}`, { method: 'PUT', body: 'hello' });
  expect(put.status).toBeLessThan(300);
};
const greeting = async ({ httpAddress }: LaunchedProcess): Promise<string> =>
  (await fetch(`http://${httpAddress}${ENTRY}`)).text();

test('nodes join a single node, and after all addresses change they rejoin through the first', async () => {
  const { start, agree, list } = (machines = await separateMachines());
  const before = [start('one', 0)];
  for (const [i, name] of ['two', 'three'].entries()) {
    before.push(start(name, i + 1, '--join', list(0)));
    await agree(before[i + 1], ...before.keys());
  }
  await greet(before[1]);
  await Promise.all(before.map((node) => node.stop()));

  const first = ['--join', list(3)];
  const after = [start('one', 3), start('two', 4, ...first), start('three', 5, ...first)];
  for (const node of after) await agree(node, 3, 4, 5);
  expect(await greeting(after[1])).toBe('hello');
});
