import { afterEach, expect, test } from '@jest/globals';
import type { LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { tcpTransport } from '#net';
import { separateMachines, type Machines } from '../support/separate-machines.js';
import { untilTrue } from '../support/until-true.js';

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

test('nodes with one --join list wait for all, form one cluster, and rejoin at new addresses', async () => {
  const { start, agree, list } = (machines = await separateMachines());
  const together = ['--join', list(0, 1, 2)];
  const [third, second] = [start('three', 2, ...together), start('two', 1, ...together)];
  const hello = { nodeId: 0, clusterId: '', service: 'log', software: 'test', addresses: {} };
  for (const address of list(1, 2).split(',')) {
    await untilTrue('a node that has no cluster yet', async () => {
      const connection = await tcpTransport.connect(address, hello, null).catch(() => null);
      connection?.close();
      return connection?.remote.clusterId === '';
    });
  }
  const before = [start('one', 0, ...together), second, third];
  for (const node of before) await agree(node, 0, 1, 2);
  await greet(third);
  await Promise.all(before.map((node) => node.stop()));

  const elsewhere = ['--join', list(3, 4, 5)];
  const after = ['one', 'two', 'three'].map((name, i) => start(name, i + 3, ...elsewhere));
  for (const node of after) await agree(node, 3, 4, 5);
  expect(await greeting(after[0])).toBe('hello');
});
