import { expect, test } from '@jest/globals';
import { existsSync, readFileSync } from 'node:fs';
import { startRealCluster } from '../support/real-cluster.js';
import { untilTrue } from '../support/until-true.js';

/** The copies of SQLite that a process has loaded. */
const driversOf = (pid: number): ReadonlySet<string> =>
  new Set(readFileSync(`/proc/${pid}/maps`, 'utf8').match(/\/\S*sqlite\S*\.node/g));

const onLinux = existsSync('/proc/self/maps') ? test : test.skip;

// Two copies in one process do not see each other's locks, and what one of them writes can be lost.
onLinux('the archive’s writer thread uses the same copy of SQLite as the rest of its process', async () => {
  const cluster = await startRealCluster({ killable: 'all', nodes: 1, topics: 'sessions+archive' });
  try {
    const [node] = cluster.launcher.logNodes;
    const view = `http://${node.httpAddress}/v1/views/sessions`;
    const written = await fetch(`${view}/entries/a?ttl=1ms`, { method: 'PUT', body: 'gone soon' });
    expect(written.status).toBe(200);
    await untilTrue('the entry to be in the archive', async () => {
      const { entries } = (await (await fetch(`${view}/archive`)).json()) as { entries: readonly unknown[] };
      return entries.length === 1;
    });
    expect(driversOf(node.pid!).size).toBe(1);
  } finally {
    await cluster.stop();
  }
});
