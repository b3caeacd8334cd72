import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { THIS_PROGRAM } from '#kernel';
import { SERVERS } from '../../apps/cli/src/cluster-launcher.js';
import type { ChaosCluster, ChaosNode } from './chaos-cluster.js';
import { Countdown } from './countdown.js';
import type { Findings } from './final-checks.js';

/** The name under which the statistics count the pauses of an upgrade. */
export const UPGRADE = 'a node is exchanged for the next version';
/** Time in which the level must rise after the last node was upgraded. */
const LEVEL_MS_MAX = 20_000;

const run = (program: string, args: readonly string[], directory: string, input?: Buffer): Buffer => {
  const { status, stdout, stderr, error } = spawnSync(program, args, {
    cwd: directory,
    input,
    maxBuffer: 2 ** 30,
  });
  if (status !== 0) throw new Error(`${program} ${args.join(' ')}: ${error?.message ?? stderr.toString().trim()}`);
  return stdout;
};

/**
 * Returns the folder of a release's compiled apps. `revision` is a built checkout, or a commit of this repository, which is then compiled in
 * a new folder with the packages of its own lock file.
 */
export const buildRelease = (revision: string, directory: string): string => {
  if (existsSync(join(revision, 'dist'))) return resolve(revision, 'dist');
  const root = process.cwd();
  mkdirSync(directory);
  run('tar', ['-x'], directory, run('git', ['archive', '--end-of-options', revision], root));
  run('npm', ['ci'], directory);
  run('npm', ['run', 'build'], directory);
  return join(directory, 'dist');
};

/** Stops the node as an operator does, and starts today's version with the same data directory. */
export const upgradeNode = async ({ process: server }: ChaosNode): Promise<void> => {
  await server.stop();
  server.dist = SERVERS;
  server.start();
};

interface Described {
  readonly level: number;
  readonly nodes: readonly { readonly id: number; readonly version: string }[];
}

/** Checks that every node reports this version for all nodes, and this version's level for the cluster. */
export const checkPrograms = async (cluster: ChaosCluster): Promise<Findings> => {
  const countdown = new Countdown(LEVEL_MS_MAX);
  for (;;) {
    const findings: string[] = [];
    for (const node of cluster.nodes) {
      const { level, nodes } = await node.getJson<Described>('/v1/cluster');
      if (level !== THIS_PROGRAM.level) findings.push(`${node.name} says that the cluster has level ${level}`);
      for (const { id, version } of nodes)
        if (version !== THIS_PROGRAM.version) findings.push(`${node.name} says that node ${id} runs ${version}`);
    }
    if (findings.length === 0 || countdown.isOver) return findings;
    await new Promise((resolve) => setTimeout(resolve, 500));
  }
};
