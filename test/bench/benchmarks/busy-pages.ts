import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { TidelineClient, json } from '#client';
import { assert } from '#kernel';
import type { Benchmark, Sample } from '../bench.js';
import { runInFlight } from '../in-flight.js';
import { leadingNumber } from '../looping.js';
import type { ViewerAnswer } from '../page-viewers.js';
import { RELEASE } from '../release.js';
import { TIDELINE_DESCRIPTION, startTideline } from '../tideline-cluster.js';

/** The pages' own tenant changes both of their lists this often. */
const CHANGE_EVERY_MS = 20;
const SLOW_MS = 200;
const READ = ['lots', 'bids'];
const UNREAD = ['unread-lots', 'unread-bids'];
const VIEWERS = fileURLToPath(new URL('../page-viewers.js', import.meta.url));

export const busyPages: Benchmark = {
  name: 'busy-pages',
  unit: 'of the rate',
  higherIsBetter: true,
  summary:
    "a sequential writer's transactions in topics that busy live pages read, divided by those of a writer whose topics nobody reads",
  cases: ['100 pages', '100 slow pages', '1 page', '0 pages'],
  peers: [RELEASE.version],
  ours: async ({ directory, release }, which) => {
    const topics = ['default', ...[...READ, ...UNREAD].map((name) => `${name}:2`)].join();
    const cluster = await startTideline(directory, { release, topics });
    const client = await TidelineClient.connect({ addresses: [...cluster.addresses] });
    const write = (names: readonly string[], key: string, n: number): Promise<void> =>
      client.transaction((tx) => names.forEach((name) => tx.set(name, key, json({ n }))));
    const pages = leadingNumber(which);
    const module =
      release === undefined
        ? import.meta.resolve('#client')
        : pathToFileURL(join(release, 'dist/libs/client/src/index.js')).href;
    const viewers = fork(VIEWERS, [
      module,
      `${pages}`,
      `${which.includes('slow') ? SLOW_MS : 0}`,
      ...cluster.addresses,
    ]);
    await once(viewers, 'message');
    const takeResults = async (): Promise<ViewerAnswer> => {
      viewers.send('results');
      return (await once(viewers, 'message'))[0] as ViewerAnswer;
    };
    const heldSeconds = async (): Promise<number> => {
      const texts = await Promise.all(
        cluster.launcher.gateways.map(async ({ httpAddress }) => (await fetch(`http://${httpAddress}/metrics`)).text()),
      );
      const lines = texts.join('\n').matchAll(/^tideline_writes_held_seconds_total\{.*topic="lots".*\} (\S+)/gm);
      return [...lines].reduce((sum, [, seconds]) => sum + Number(seconds), 0);
    };
    let changes = 0;
    // The unread topics get the same changes, so that the two writers differ only in their readers.
    const changing = setInterval(() => {
      changes++;
      for (const names of [READ, UNREAD]) write(names, `acme/${changes % 8}`, changes).catch(() => undefined);
    }, CHANGE_EVERY_MS);
    /** Runs both writers at the same time, so that the machine's noise hits both. */
    const shareOf = async (
      seconds: number,
      each: (names: readonly string[], n: number) => Promise<unknown>,
    ): Promise<number> => {
      const [read, unread] = await Promise.all(
        [READ, UNREAD].map((names) => runInFlight({ inFlight: 1, seconds }, (n) => each(names, n))),
      );
      return read.value / unread.value;
    };
    const run = async (seconds: number): Promise<Sample> => {
      const [heldBefore] = await Promise.all([heldSeconds(), takeResults()]);
      const beganMs = performance.now();
      const value = await shareOf(seconds, (names, n) => write(names, `bolt/${n % 8}`, n));
      const puts = await shareOf(seconds, ([name], n) => client.set(name, `bolt/${n % 8}`, json({ n })));
      const [heldAfter, { results, wrong }] = await Promise.all([heldSeconds(), takeResults()]);
      const tookSeconds = (performance.now() - beganMs) / 1000;
      assert(wrong === 0, 'a page has mixed two moments');
      const also = { 'of the puts': puts, "a page's results/s": results / Math.max(1, pages) / tookSeconds };
      return {
        value,
        also: release === undefined ? { ...also, 'held %': (100 * (heldAfter - heldBefore)) / tookSeconds } : also,
      };
    };
    return {
      description: TIDELINE_DESCRIPTION,
      run,
      stop: async () => {
        clearInterval(changing);
        viewers.disconnect();
        await client.close();
        await cluster.stop();
      },
    };
  },
};
