import { randomUUID } from 'node:crypto';
import { symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { afterAll, expect, test } from '@jest/globals';
import { HttpException, Module, type INestApplicationContext } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type { Cluster } from '#api';
import { TidelineClient } from '#client';
import { TidelineModule } from '#client/nest';
import { isReadyAt, type LaunchedProcess } from '../../../apps/cli/src/cluster-launcher.js';
import { runTideline } from '../../support/command-line.js';
import { separateMachines, type Machines } from '../../support/separate-machines.js';
import { untilTrue } from '../../support/until-true.js';
import { copyViewsFile } from '../../support/views-file.js';
import { CENTS, MeterService, QUOTA } from './meter.service.js';
import { balances, leaders, mails, monthOf, tenants } from './views.js';

const WAIT_MS = 90_000;
const PAYING = ['p1', 'p2', 'p3', 'p4', 'p5', 'p6', 'p7', 'p8'];

let machines: Machines;
const apps: INestApplicationContext[] = [];
afterAll(async () => {
  await Promise.all(apps.map((app) => app.close()));
  await machines?.close();
});

const startNode = (i: number, file: string): LaunchedProcess => {
  const views = join(machines.directory, file);
  return machines.start(`node-${i}`, i, '--join', machines.list(0, 1, 2), '--views', views);
};
const ready = (node: LaunchedProcess) => untilTrue(`${node.name} to be ready`, () => isReadyAt(node.url), WAIT_MS);
const jsonOf = async (node: LaunchedProcess, path: string): Promise<any> => (await fetch(node.url + path)).json();

const startApp = async (addresses: string[]): Promise<MeterService> => {
  @Module({ imports: [TidelineModule.forRoot({ addresses })], providers: [MeterService] })
  class AppModule {}
  apps.push(await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false }));
  return apps.at(-1)!.get(MeterService);
};

test('a metering application keeps its totals and its quota while version 2 is released on a trimmed topic', async () => {
  machines = await separateMachines();
  symlinkSync(resolve('node_modules'), join(machines.directory, 'node_modules'), 'junction');
  for (const file of ['views.js', 'views-2.js'])
    copyViewsFile(pathToFileURL(join('dist/test/processes/metering', file)), machines.directory, file);
  const nodes = [0, 1, 2].map((i) => startNode(i, 'views.js'));
  for (const node of nodes) await ready(node);
  const addresses = nodes.map((node) => node.nativeAddress);
  const meters = [await startApp(addresses), await startApp(addresses)];
  const client = apps[0].get(TidelineClient);
  await client.topic(tenants).set('free', { email: 'free@example.com' });
  for (const id of PAYING) await client.topic(tenants).set(id, { email: `${id}@example.com`, plan: 'pro' });

  // Both instances get every request, as after a load balancer's retry.
  const used = new Map<string, number>();
  const record = async (id: string): Promise<void> => {
    const request = randomUUID();
    const answers = await Promise.allSettled(meters.map((meter) => meter.record(id, 1, request)));
    for (const answer of answers)
      if ('reason' in answer && !(answer.reason instanceof HttpException)) throw answer.reason;
    const outcomes = answers.map((one) => ('reason' in one ? 'refused' : one.value.repeated ? 'repeated' : 'stored'));
    expect(['repeated,stored', 'refused,refused']).toContain(outcomes.sort().join());
    if (outcomes.includes('stored')) used.set(id, (used.get(id) ?? 0) + 1);
  };
  await Promise.all(Array.from({ length: 90 }, () => record('free')));
  let isWriting = true;
  const writers = Promise.all(
    PAYING.map(async (id) => {
      for (; isWriting; await pause(100)) await record(id);
    }),
  );

  const release = async (): Promise<void> => {
    for (const partition of [0, 1, 2, 3]) {
      const isTrimmed = async () => (await client.extent('usage', partition)).firstOffset > 10;
      await untilTrue(`usage/${partition} to be trimmed`, isTrimmed, WAIT_MS);
    }
    for (const [i, node] of nodes.entries()) {
      const verdict = await runTideline(['-a', node.nativeAddress, 'cluster', 'may-stop', '--wait', '1m']);
      expect(verdict).toMatchObject({ code: 0 });
      await node.stop(i === 1 ? 'SIGKILL' : 'SIGTERM');
      await ready((nodes[i] = startNode(i, 'views-2.js')));
      await Promise.all(Array.from({ length: 5 }, () => record('free')));
    }
    for (const node of nodes)
      for (const id of PAYING) {
        const hasSwitched = async () => 'ever' in (await jsonOf(node, `/v1/views/balances/entries/${id}`));
        await untilTrue(`${node.name} to serve version 2`, hasSwitched, WAIT_MS);
      }
  };
  await Promise.all([writers, release().finally(() => (isWriting = false))]);

  const month = monthOf(Date.now());
  expect(used.get('free')).toBe(QUOTA.free);
  for (const node of nodes)
    for (const [id, units] of used)
      expect(await jsonOf(node, `/v1/views/balances/entries/${id}`)).toEqual({ [month]: units, ever: units });
  expect(await client.view(balances).get('free')).toEqual({ [month]: 100, ever: 100 });
  expect((await client.view(leaders).get(month))!.best[0].units).toBe(Math.max(...used.values()));

  await Promise.all(meters.map((meter) => meter.closeMonth(month)));
  expect(await meters[1].invoices('p1')).toMatchObject({
    entries: [{ key: `p1/${month}`, value: { cents: used.get('p1')! * CENTS.pro } }],
    cursor: null,
  });
  const queued: (string | null)[] = [];
  for await (const { key } of client.topic(mails).tail({ from: 'earliest' })) if (queued.push(key) === used.size) break;
  expect(queued.sort()).toEqual(['free', ...PAYING].map((id) => `${id}@example.com`));
  expect((await client.fetch('invoices', { from: 0 })).records).toHaveLength(used.size);
  const problems = async () => ((await jsonOf(nodes[0], '/v1/cluster')) as Cluster).problems;
  await untilTrue('a status without problems', async () => (await problems()).length === 0, WAIT_MS);
});
