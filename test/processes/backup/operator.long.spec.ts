/** What an operator sees of backups and restores: exit codes, messages, the status and the metrics. */
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { isReadyAt } from '../../../apps/cli/src/cluster-launcher.js';
import { TIDELINE, askTideline, runTideline } from '../../support/command-line.js';
import { reservePorts } from '../../support/free-ports.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { startNodeProcess, startProcess, type NodeProcess, type TestProcess } from '../../support/test-process.js';
import { untilTrue } from '../../support/until-true.js';
import { range, recordsOf, rest, untilCopies, type Json } from './shop.js';

/** A folder in which release 0.2.0 is built. */
const RELEASE_020 = process.env['TIDELINE_TEST_RELEASE_020'];
const folder = mkdtempSync(join(tmpdir(), 'tideline-backup-'));
const cleanUps: (() => unknown)[] = [];
let names = 0;
const newPath = (): string => join(folder, `path-${++names}`);

const start = async (dataDir: string, program = TIDELINE): Promise<NodeProcess> => {
  const node = await startNodeProcess([program, 'start', '--data-dir', dataDir]);
  cleanUps.push(() => node.stop());
  return node;
};
const through = (basePort: number): string[] => ['-a', `127.0.0.1:${basePort + 1}`];

afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});
afterAll(() => rmSync(folder, { recursive: true }));

test('a backup without a partition exits with 4 and is no success, and the last success outlives its leader and a restart', async () => {
  const cluster = await startRealCluster({ killable: 'all' });
  cleanUps.push(() => cluster.stop());
  const { processes } = cluster.launcher;
  const root = newPath();
  const secondsAt = async ({ url }: { readonly url: string }): Promise<number> =>
    Number(
      /^tideline_backup_last_success_timestamp_seconds\S* (\S+)$/m.exec(
        await (await fetch(`${url}/metrics`)).text(),
      )?.[1],
    );
  const untilAllExport = (seconds: number): Promise<void> =>
    untilTrue(`all nodes to export ${seconds}`, async () =>
      (await Promise.all(processes.map(secondsAt))).every((each) => each === seconds),
    );
  await untilAllExport(0);
  await untilCopies(processes[0].basePort, 3);
  await rest(processes[0].basePort, 'POST', '/topics', { name: 'scratch', copies: 1 });
  const { time } = await askTideline<Json>(['backup', root, ...through(processes[0].basePort)]);
  await untilAllExport(Date.parse(time) / 1000);

  const [{ leader }] = (await rest(processes[0].basePort, 'GET', '/topics/scratch')).partitions;
  const ids = await Promise.all(processes.map(async ({ basePort }) => (await rest(basePort, 'GET', '/cluster')).node));
  const down = processes[ids.indexOf(leader)];
  const { basePort } = processes.find((each) => each !== down)!;
  await down.stop('SIGKILL');
  const partial = await runTideline(['backup', root, '--timeout', '1s', ...through(basePort)]);
  expect(partial).toMatchObject({ code: 4, stdout: expect.stringContaining('INCOMPLETE: 1 partition not saved') });
  expect(partial.stderr).toMatch(
    new RegExp(`scratch/0: not saved, because no leader answers .*; the backup has it as of ${time}`),
  );
  expect(await runTideline(['verify', root])).toMatchObject({
    code: 4,
    stdout: expect.stringContaining('scratch/0: not saved'),
  });
  expect(await runTideline(['restore', root, '--data-dir', newPath()])).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('EXCEPT 1 partition'),
    stderr: expect.stringContaining(`scratch/0: restored as of ${time}`),
  });

  await Promise.all(processes.map((each) => each.stop('SIGKILL')));
  for (const each of processes) each.start();
  await cluster.launcher.ready(120_000);
  await untilAllExport(Date.parse(time) / 1000);
  expect((await runTideline(['cluster', 'status', ...through(basePort)])).stdout).toContain(
    `last complete backup: ${time}`,
  );
  await askTideline(['backup', root, ...through(basePort)]);
  expect(await runTideline(['verify', root])).toMatchObject({ code: 0 });
});

test("the manual's commands get topics back, while the others keep their state", async () => {
  const { basePort: port } = await start(newPath());
  const [root, work] = [newPath(), newPath()];
  mkdirSync(work);
  const append = (topic: string, records: object[]): Promise<unknown> =>
    rest(port, 'POST', `/topics/${topic}/records`, { records });
  const clicks = { name: 'clicks', view: { kind: 'none' } };
  for (const topic of [{ name: 'orders', partitions: 2 }, clicks]) await rest(port, 'POST', '/topics', topic);
  for (const topic of ['orders', 'clicks', 'default'])
    await append(
      topic,
      range(3).map((n) => ({ key: `k${n}`, value: n })),
    );
  const { time } = await askTideline<Json>(['backup', root, ...through(port)]);
  await append('orders', [
    { key: 'k0', value: null },
    { key: 'k1', value: 'wrong' },
    { key: 'new', value: 3 },
  ]);
  await append('default', [{ key: 'k0', value: 'later' }]);
  await rest(port, 'DELETE', '/topics/clicks');
  await askTideline(['backup', root, ...through(port)]);

  await rest(port, 'POST', '/topics', clicks);
  const [, recipe] = /## One topic\n.*?```sh\n([^`]*)\n```/s.exec(readFileSync('docs/backup.md', 'utf8'))!;
  let beside = 0;
  for (const line of recipe.split('\n')) {
    const replaced: Record<string, string> = {
      '/mnt/backups/shop': root,
      '2026-03-01T09:00Z': time,
      '127.0.0.1:8401': `127.0.0.1:${beside + 1}`,
    };
    const words = line
      .split('#')[0]
      .trim()
      .split(' ')
      .slice(1)
      .map((word) => replaced[word] ?? (word.includes('.') ? join(work, word) : word));
    if (words[0] === 'start') ({ basePort: beside } = await start(words[2]));
    else expect(await runTideline(words, { TIDELINE_ADDRESS: `127.0.0.1:${port + 1}` })).toMatchObject({ code: 0 });
  }
  const valuesOf = async (view: string): Promise<unknown> =>
    Object.fromEntries(
      (await rest(port, 'GET', `/views/${view}/entries?values=true`)).entries.map(({ key, value }: Json) => [
        key,
        value,
      ]),
    );
  expect(await valuesOf('orders')).toEqual({ k0: 0, k1: 1, k2: 2, new: 3 });
  expect((await recordsOf(port, 'clicks')).map(({ value }) => value)).toEqual(['0', '1', '2']);
  expect(await valuesOf('default')).toEqual({ k0: 'later', k1: 1, k2: 2 });
});

(RELEASE_020 === undefined ? test.skip : test)(
  '[versions] a backup through a node of 0.2.0 (built in TIDELINE_TEST_RELEASE_020) asks for an upgrade',
  async () => {
    const { basePort } = await start(newPath(), join(RELEASE_020!, TIDELINE));
    expect(await runTideline(['backup', newPath(), ...through(basePort)])).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('runs Tideline 0.2.0, which has no backups'),
    });
  },
);

describe('one backup', () => {
  const root = newPath();

  beforeAll(async () => {
    const old = await start(newPath());
    await rest(old.basePort, 'POST', '/topics/default/records', {
      records: range(3).map((n) => ({ key: `k${n}`, value: 'x'.repeat(400_000) })),
    });
    await askTideline(['backup', root, ...through(old.basePort)]);
    await old.stop();
  });

  test('is restored with a warning if its views may not fit', async () => {
    const warningAt = async (limit: string): Promise<boolean> =>
      (await runTideline(['restore', root, '--data-dir', newPath()], { TIDELINE_MEMORY_MAX: limit })).stderr.includes(
        'may not fit into --memory-max',
      );
    expect([await warningAt('1MiB'), await warningAt('2MiB')]).toEqual([true, false]);
  });

  /** Restores it twice, and starts both nodes. `joins` has for each node the indexes of those that its --join names. */
  const restoreTwice = async (joins: readonly number[][], { hasSecrets = false } = {}) => {
    const { basePort, release } = await reservePorts(2);
    cleanUps.push(release);
    const nodes: { port: number; process: TestProcess }[] = [];
    for (const [i, named] of joins.entries()) {
      const [dataDir, port] = [newPath(), basePort + 100 * i];
      await askTideline(['restore', root, '--data-dir', dataDir]);
      if (hasSecrets) writeFileSync(join(dataDir, 'join-secret'), String(i).repeat(64));
      const joining =
        named.length === 0 ? [] : ['--join', named.map((other) => `127.0.0.1:${basePort + 100 * other + 10}`).join()];
      const options = ['--data-dir', dataDir, '--base-port', String(port), '--log-format', 'json', ...joining];
      const started = await startProcess([process.execPath, TIDELINE, 'start', ...options], port);
      cleanUps.push(() => started.stop());
      nodes.push({ port, process: started });
    }
    return nodes;
  };
  const problemsAt = async (port: number): Promise<string[]> =>
    (await rest(port, 'GET', '/cluster')).problems.flatMap(({ code, detail }: Json) =>
      code === 'other-cluster' ? [detail] : [],
    );
  const untilReadiness = (nodes: readonly { readonly port: number }[], wanted: readonly boolean[]): Promise<void> =>
    untilTrue(
      `the readiness ${wanted.join()}`,
      async () =>
        (await Promise.all(nodes.map(({ port }) => isReadyAt(`http://127.0.0.1:${port}`)))).join() === wanted.join(),
    );

  test.each([
    [
      'name each other',
      [
        [0, 1],
        [0, 1],
      ],
      false,
      'Restore on one node only',
      [true, false],
    ],
    ['are connected by one --join', [[], [0, 1]], false, 'Restore on one node only', [true, false]],
    [
      'have different join secrets',
      [
        [0, 1],
        [0, 1],
      ],
      true,
      'has another join secret',
      [true, true],
    ],
  ])(
    'that is restored on two nodes is reported by both, if they %s',
    async (_name, joins, hasSecrets, words, readiness) => {
      const nodes = await restoreTwice(joins, { hasSecrets });
      for (const { port } of nodes) await untilTrue('the problem', async () => (await problemsAt(port)).length > 0);
      for (const { port, process: started } of nodes) {
        expect(await problemsAt(port)).toEqual([expect.stringContaining(words)]);
        expect(started.output.split('\n').filter((line) => line.includes(words))).toEqual([
          expect.stringContaining('"error"'),
        ]);
      }
      await untilReadiness(nodes, readiness);
      if (joins[0].length === 0) return;
      await nodes[0].process.stop();
      await untilReadiness(nodes.slice(1), [true]);
      await untilTrue('the problem to end', async () => (await problemsAt(nodes[1].port)).length === 0);
    },
  );
});
