import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster, LateEvent, View } from '#api';
import { TidelineClient } from '#client';
import { untilTrue } from '../../support/until-true.js';
import { ask, call } from './rest-calls.js';
import { FOLDER, onSeededNodes } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';
import { SeededSite } from './seeded-site.js';

const KEYS = ['ann', 'bob', 'cy', 'di', 'ed', 'flo'];
const append = (node: SeededNode, value: number, agoMs: number) =>
  call(node, '/v1/topics/in/records', {
    body: { records: KEYS.map((key) => ({ key, value, timestamp: Date.now() - agoMs })) },
  });
const listOf = async (node: SeededNode, token?: string): Promise<LateEvent[]> =>
  (await call<{ events: LateEvent[] }>(node, '/v1/views/stream.firsts/late-events', token ? { token } : {})).events;
const problemsOf = async (node: SeededNode) => (await call<Cluster>(node, '/v1/cluster')).problems;

const ANY = `{ '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } }`;
const TAKING = `
  import { count, events, topic } from 'tideline/views';
  const lateTo = topic('late', { value: ${ANY} });
  export const firsts = events('in').deduplicate(1000).to('out', { name: 'firsts', version: 1, lateTo });
  export const passed = firsts.aggregate({ n: count() }).view({ name: 'passed', version: 1 });
  export const taken = events('late').fold({ initial: 0, on: (_, n, { emit }) => emit(n) }).to('copy', { name: 'copy', version: 1 })
    .aggregate({ n: count() }).view({ name: 'taken', version: 1 });`;

test(
  'late events are listed and sent once through a kill, splits and a restore, and only readers of the source see them',
  onSeededNodes(async (cluster) => {
    const nodes = await cluster.start({ args: ['--topics=in,out,copy'], views: TAKING });
    const [node] = nodes;
    const run = async (line: string): Promise<string> => {
      const { code, stdout, stderr } = await cluster.tideline(node, ...line.split(' '));
      expect([code, stderr]).toEqual([0, expect.any(String)]);
      return stdout;
    };
    const site = new SeededSite(cluster, []);
    const withBackup = async (...args: string[]): Promise<void> =>
      expect(await site.tideline([...args, `${FOLDER}/backup`], [node.nativeAddress])).toMatchObject({ code: 0 });
    const restart = async (meanwhile?: () => Promise<void>): Promise<void> => {
      await cluster.stop('SIGKILL');
      await meanwhile?.();
      for (const each of nodes) each.start();
      await cluster.ready();
      await pause(15_000);
    };
    const steps = [
      () => Promise.resolve(),
      restart,
      () => run('topic alter in --partitions 2 --yes'),
      () => run('topic alter late --partitions 2 --yes'),
      async () => {
        await withBackup('backup');
        await restart(() => {
          for (const each of nodes) each.emptyDisk();
          return withBackup('restore', '--data-dir', `${FOLDER}/${node.name}`);
        });
      },
    ];
    await append(node, 0, 0);
    await pause(15_000);
    for (const [round, step] of steps.entries()) {
      await append(node, round, 600_000);
      await step();
      const n = (round + 1) * KEYS.length;
      expect(await call(node, '/v1/views/taken/entries/all')).toEqual({ n });
      expect(await listOf(node)).toHaveLength(n);
    }
    expect(await call(node, '/v1/views/passed/entries/all')).toEqual({ n: KEYS.length });
    expect((await problemsOf(node)).filter(({ detail }) => detail.includes('stream.firsts'))).toEqual([]);
    expect(await run('view describe stream.firsts')).toMatch(/^lateTo +late$/m);
    expect(await run('view late-events stream.firsts')).toMatch(/^\d:\d+ .* ann .* 600\d\d\d$/m);
    expect((await ask(node, '/v1/views/copy/late-events')).json).toMatchObject({
      code: 'bad-request',
      detail: expect.stringContaining('ask for stream.copy'),
    });

    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    expect(await client.lateEvents('stream.firsts', { limit: 29 })).toMatchObject(
      (await listOf(node)).slice(0, 29).map(({ offset, timestamp, lateMs }) => ({ offset, timestamp, lateMs })),
    );

    await run('erase bob in --yes');
    expect(new Set((await listOf(node)).map(({ key }) => key))).toEqual(new Set(KEYS.filter((key) => key !== 'bob')));
    const add = async (name: string, allow: string[], token?: string): Promise<string> =>
      (
        await call<{ token: string }>(node, '/v1/users', {
          body: { name, allow, token: true },
          ...(token && { token }),
        })
      ).token;
    const root = await add('root', ['admin']);
    expect((await listOf(node, root))[0]).toMatchObject({ value: 0, timestamp: expect.any(Number) });
    const [withheld] = await listOf(node, await add('narrow', ['read stream.firsts'], root));
    expect(withheld).toMatchObject({ key: null, value: null, isWithheld: true });
  }),
);

const DELAYED = `
  import { events, topic } from 'tideline/views';
  const source = topic('in', { value: ${ANY}, delayMs: 90_000 });
  export const direct = events(source).deduplicate(1000).to('out', { name: 'direct', version: 1 });
  export const firsts = events(source).to('copy', { name: 'copy', version: 1 }).deduplicate(1000).to('out', { name: 'firsts', version: 1 });`;

test(
  'events that wait for delayMs are no trouble, and a later one gets advice for the first topic',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ['--topics=copy,out'], views: DELAYED });
    for (let round = 0; round < 22; round++) {
      await append(node, round, 0);
      await pause(10_000);
      const { stream } = await call<View>(node, '/v1/views/stream.firsts');
      expect([round, stream!.delayMs, stream!.waitsFor, await problemsOf(node)]).toEqual([
        round,
        90_000,
        undefined,
        [],
      ]);
      expect((await ask(node, '/metrics')).text).not.toMatch(/^tideline_view_lag_seconds{.*} [1-9]/m);
    }
    await append(node, -1, 200_000);
    await untilTrue('the late events', async () => (await problemsOf(node)).length === 2);
    for (const { detail } of await problemsOf(node))
      expect(detail).toMatch(/delay was 200\d\d\d ms.* delayMs: 300000 on topic in;/);
    expect((await cluster.tideline(node, 'view', 'describe', 'stream.firsts')).stdout).toMatch(
      /^delayMs +90000$[^]*^lateDelay +up to 200\d\d\d ms; delayMs: 300000 on in would/m,
    );
  }),
);

test(
  'an event of a fast clock is listed as ahead by REST, the client and the command line',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ['--topics=copy,out'], views: DELAYED });
    await append(node, 0, -3_600_000);
    await pause(120_000);
    const ahead = { lateMs: 0, aheadMs: expect.closeTo(3_600_000, -4) };
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    expect([(await listOf(node))[0], (await client.lateEvents('stream.direct'))[0]]).toMatchObject([ahead, ahead]);
    expect((await cluster.tideline(node, 'view', 'late-events', 'stream.firsts')).stdout).toMatch(/ 0 +3\d{6}$/m);
    expect((await cluster.tideline(node, 'view', 'describe', 'stream.firsts')).stdout).toMatch(
      /^lateAhead +timestamps up to 3/m,
    );
  }),
);

const KEEPING = `
  import { count, events } from 'tideline/views';
  export const kept = events('in').window({ sizeMs: 5000, keepMs: 60_000 }).aggregate({ n: count() }).view({ name: 'kept', version: 1 });`;

test(
  'the command line counts the events that the windows of a derived view have dropped',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ['--topics=in'], views: KEEPING });
    for (const agoMs of [0, 3_600_000]) await append(node, 0, agoMs);
    await pause(5000);
    expect((await cluster.tideline(node, 'view', 'describe', 'kept')).stdout).toMatch(/^lateEvents +6, dropped/m);
    const { stderr } = await cluster.tideline(node, 'view', 'late-events', 'kept');
    expect(stderr).toContain('tideline view describe kept');
    expect(stderr).not.toContain('stream.kept');
  }),
);

const PAUSED = `
  import { events } from 'tideline/views';
  export const firsts = events('in').deduplicate(1000).to('out', { name: 'firsts', version: 1, lateTo: 'missing' });`;

test(
  'the lists of a paused stream fail with its reason in the client and on the command line',
  onSeededNodes(async (cluster) => {
    const [node] = await cluster.start({ nodes: 1, args: ['--topics=in,out'], views: PAUSED });
    await append(node, 0, 0);
    await pause(15_000);
    await append(node, 1, 600_000);
    await pause(2000);
    const client = await TidelineClient.connect({ addresses: [node.nativeAddress] });
    await expect(client.lateEvents('stream.firsts')).rejects.toThrow('there is no topic missing');
    for (const list of ['late-events', 'dead-letters'])
      expect((await cluster.tideline(node, 'view', list, 'stream.firsts', '--timeout', '3s')).stderr).toContain(
        'there is no topic missing',
      );
  }),
);
