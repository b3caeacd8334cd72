import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClusterLauncher, type LaunchedProcess } from '../../../apps/cli/src/cluster-launcher.js';
import { SmallDisk } from '../../chaos/small-disk.js';
import { reservePorts } from '../../support/free-ports.js';
import { RunningStopwatch } from '../../support/running-stopwatch.js';
import { runsOn } from '../../../libs/kernel/src/testing/index.js';

const MIB = 1024 * 1024;
const DISK_BYTES = 512 * MIB;
const VALUE = 'x'.repeat(MIB / 4);
const POLL_MS = 50;
const KEYS = 8;
/** Each request has 4 MiB. Trimming that much frees enough space for writes to resume. */
const REQUESTS = 35;

const json = (method: string, body: object): RequestInit => ({
  method,
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(body),
});

const hasReserve = ({ path }: SmallDisk): boolean => existsSync(join(path, 'reserve'));

const mayMount = runsOn(['linux'], 'a full disk') && process.getuid?.() === 0;

/** Defines a suite in which each of the first `full` nodes has its data on its own tmpfs, which is then filled. */
const describeFullDisk = (name: string, { nodes, full }: { readonly nodes: number; readonly full: number }): void => {
  (mayMount ? describe : describe.skip)(name, () => {
    const directory = mkdtempSync(join(tmpdir(), 'tideline-full-disk-'));
    const disks: SmallDisk[] = [];
    let cluster: ClusterLauncher;
    let release: () => void;

    beforeAll(async () => {
      for (let id = 1; id <= full; id++) {
        const disk = SmallDisk.mount(join(directory, `node-${id}`), DISK_BYTES);
        if (!(disk instanceof SmallDisk)) throw new Error(disk);
        disks.push(disk);
      }
      const ports = await reservePorts(nodes);
      ({ release } = ports);
      cluster = new ClusterLauncher({ nodes, dataDir: directory, basePort: ports.basePort, split: false });
      await cluster.start();
    });

    afterAll(async () => {
      await cluster?.stop();
      release?.();
      for (const disk of disks) disk.unmount();
      rmSync(directory, { recursive: true, force: true });
    });

    const gateway = (): LaunchedProcess => cluster.gateways.at(-1)!;
    const call = async (path: string, init: RequestInit = {}): Promise<{ status: number; body: string }> => {
      const response = await fetch(`http://${gateway().httpAddress}/v1/${path}`, init);
      return { status: response.status, body: await response.text() };
    };
    const put = (n: number) => call(`views/default/entries/key-${n % KEYS}`, { method: 'PUT', body: VALUE });
    const until = async (what: string, seconds: number, holds: () => Promise<boolean>): Promise<void> => {
      const watch = new RunningStopwatch();
      try {
        while (!(await holds())) {
          if (watch.ms > seconds * 1000) throw new Error(`not within ${seconds} s: ${what}`);
          await sleep(POLL_MS);
        }
      } finally {
        watch.close();
      }
    };

    test('rejects writes, names the command that frees the most space, and recovers after it', async () => {
      for (let n = 0; n < REQUESTS; n++) {
        const records = Array.from({ length: 16 }, (_, i) => ({ key: `key-${i % KEYS}`, value: VALUE }));
        expect(await call('topics/default/records', json('POST', { records }))).toMatchObject({ status: 200 });
      }
      await until('a reserve', 10, async () => (await put(0)) && disks.every(hasReserve));
      for (const disk of disks) disk.fill(0);
      let answer = { status: 0, body: '' };
      await until('writes are rejected', 30, async () => {
        answer = await put(0);
        return answer.status !== 200;
      });
      expect(answer.status).toBe(503);
      expect(JSON.parse(answer.body)).toMatchObject({ code: 'storage-full', outcome: 'rejected' });
      expect(answer.body).toContain('tideline topic alter default --retention state');
      expect((await call('views/default/entries/key-1')).status).toBe(200);
      const readiness = async () => (await fetch(`${cluster.gateways[0].url}/readyz`)).json();
      // No other node would serve better, and the remedy needs a node that can be reached.
      const shared = { status: 'ready', checks: [expect.objectContaining({ name: 'storage', shared: true })] };
      await until(
        'the fault counts as shared',
        10,
        async () => ((await readiness()) as typeof shared).status === 'ready',
      );
      expect(await readiness()).toEqual(shared);
      expect(await call('topics/default', json('PATCH', { retention: 'state' }))).toMatchObject({ status: 200 });
      await until('writes go on', 30, async () => (await put(0)).status === 200);
      await until('every check passes', 30, async () => !('checks' in ((await readiness()) as object)));
      expect(cluster.gateways.every(({ running }) => running)).toBe(true);
    });
  });
};

describeFullDisk('the only node of a cluster with a full disk', { nodes: 1, full: 1 });
describeFullDisk('a majority of nodes with full disks', { nodes: 3, full: 2 });
