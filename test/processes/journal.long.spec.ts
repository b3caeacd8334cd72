import { cpSync, existsSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from '@jest/globals';
import { TidelineClient } from '#client';
import { SERVERS, type LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { runTideline } from '../support/command-line.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

const RELEASE = process.env['TIDELINE_TEST_RELEASE_050'];

const TOPICS = ['a', 'b', 'c', 'd'];
let cluster: RealCluster;
let written = 0;

afterEach(async () => {
  written = 0;
  await cluster.stop();
});

const folderOf = ({ name }: LaunchedProcess) => join(cluster.directory, name);
const journalOf = (node: LaunchedProcess) => join(folderOf(node), 'journal');

const withClient = async <T>(work: (client: TidelineClient) => Promise<T>) => {
  const client = await TidelineClient.connect({ addresses: cluster.addresses });
  return work(client).finally(() => client.close());
};

/** Writes 30 more keys to each topic. */
const write = () =>
  withClient(async (client) => {
    for (const end = written + 30; written < end; written++)
      await Promise.all(TOPICS.map((topic) => client.set(topic, `key-${written}`, 'value')));
  });

/** Returns how many of the written keys each topic has. */
const counts = () =>
  withClient((client) =>
    Promise.all(
      TOPICS.map(async (topic) => {
        const entries = await Promise.all(Array.from({ length: written }, (_, n) => client.get(topic, `key-${n}`)));
        return entries.filter(Boolean).length;
      }),
    ),
  );

const restart = async (node: LaunchedProcess, dist: string) => {
  await node.stop('SIGKILL');
  node.dist = dist;
  node.start();
  await cluster.launcher.ready();
};

(RELEASE === undefined ? test.skip : test)(
  '[versions] nodes begin their journals only when none can go back to 0.5.0 (built in TIDELINE_TEST_RELEASE_050)',
  async () => {
    const released = join(RELEASE!, 'dist/image');
    cluster = await startRealCluster({ killable: 'all', topics: TOPICS.join(), releaseOfLast: released });
    const nodes = cluster.launcher.processes;
    await write();
    expect(nodes.map(journalOf).filter(existsSync)).toEqual([]);
    await restart(nodes[0], released);
    await restart(nodes[0], SERVERS);
    await restart(nodes[2], SERVERS);
    await untilTrue('a journal on each node', () => write().then(() => nodes.map(journalOf).every(existsSync)));

    await cluster.launcher.stop('SIGKILL');
    await expect(restart(nodes[0], released)).rejects.toThrow('is of a later version');
    nodes[0].dist = SERVERS;
    await cluster.launcher.start();
    expect(await counts()).toEqual(TOPICS.map(() => written));
  },
);

test("verify and salvage read a killed node's journal, and say so if it is missing", async () => {
  cluster = await startRealCluster({ killable: 'all', nodes: 1, topics: TOPICS.join() });
  const [node] = cluster.launcher.processes;
  await write();
  await node.stop('SIGKILL');
  expect(readdirSync(journalOf(node))).not.toEqual([]);
  const without = join(cluster.directory, 'without');
  cpSync(folderOf(node), without, { recursive: true });
  rmSync(join(without, 'journal'), { recursive: true });

  const missing = expect.stringMatching(/journal.* is missing or damaged/);
  expect(await runTideline(['verify', without])).toMatchObject({ code: 1, stdout: missing });
  expect(await runTideline(['salvage', '--data-dir', without, '--yes'])).toMatchObject({ code: 0, stdout: missing });
  expect(await runTideline(['verify', without])).toMatchObject({ code: 0 });

  expect(await runTideline(['verify', folderOf(node)])).toMatchObject({ code: 0 });
  expect(await runTideline(['salvage', '--data-dir', folderOf(node), '--yes'])).toMatchObject({ code: 0 });
  await cluster.launcher.start();
  expect(await counts()).toEqual([30, 30, 30, 30]);
  await write();
  await node.stop();
  expect(readdirSync(journalOf(node))).toEqual([]);
});
