import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, expect, test } from '@jest/globals';
import type { View } from '#api';
import { TidelineClient } from '#client';
import { THIS_PROGRAM } from '#kernel';
import { SERVERS, type LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { separateMachines, type Machines } from '../support/separate-machines.js';
import { sentTo } from '../support/timed-writes.js';
import { untilTrue } from '../support/until-true.js';
import { ROUND_MS, ready, statusOf, upgrade } from './rolling-upgrade.js';

const LAST_RELEASE = '0.6.0';
const variableOf = (release: string): string => `TIDELINE_TEST_RELEASE_${release.replaceAll('.', '')}`;

/** Defines a test for each release, which takes the place of `%s` in the name. */
const testWithReleases = (releases: string[], name: string, run: (release: string) => Promise<void>): void => {
  for (const release of releases) {
    const variable = variableOf(release);
    const tag = release === LAST_RELEASE ? '' : '[versions] ';
    const define = process.env[variable] === undefined ? test.skip : test;
    define(tag + name.replace('%s', `${release} (built in ${variable})`), () => run(release));
  }
};

const [MINUTE_MS, HOUR_MS] = [60_000, 3_600_000];
const USERS = ['ann', 'bob', 'cem'];
/** Each visit and each window has this many clicks of its user. */
const RUN = 7;

/**
 * No delay changes these results, even by the rule of 0.4.0. The states of a user stay open until a later click closes them. Those of a
 * click's id are closed by their timers, and the timer of `echoes` follows that of the join.
 */
const VIEWS = `
  import { count, events } from 'tideline/views';
  const to = (chain, name) => chain.to(name, { name, version: 1 });
  const at = (click) => click.at;
  const byUser = to(events('clicks').keyBy(({ user }) => user), 'by-user');
  const byId = to(events('clicks').keyBy(({ id }) => id), 'by-id');

  export const visits = to(byUser.sessions(${10 * MINUTE_MS}, { n: count() }, { at }).map(({ start, n }) => [start, n]), 'visits');
  export const hours = to(
    byUser.finalWindows({ sizeMs: ${HOUR_MS}, at }, { n: count() }).map(({ windowStart, n }) => [Date.parse(windowStart), n]),
    'hours',
  );
  export const pairs = to(
    byUser.filter(({ step }) => step === 0).joinWithin(byUser.filter(({ step }) => step === ${RUN - 1}), ${10 * MINUTE_MS}, (a, b) => [a.id, b.id], { at }),
    'pairs',
  );
  export const firsts = to(byUser.deduplicate(${HOUR_MS}).map(({ id }) => id), 'firsts');

  export const blinks = to(byId.sessions(300, { n: count() }).map(({ n }) => n), 'blinks');
  const alone = to(byId.joinWithin(byId.filter(() => false), 300, () => 0, { unmatched: () => 1 }), 'alone');
  export const echoes = to(alone.fold({ initial: 0, ttlMs: 300, on: (n) => n + 1, expired: (n, { emit }) => emit(n) }), 'echoes');`;
const STATEFUL = ['visits', 'hours', 'pairs', 'firsts', 'blinks', 'alone', 'echoes'];
const TOPICS = ['clicks', 'by-user', 'by-id', ...STATEFUL];

/** Writes rounds of one click for each user, and knows what the streams must send for them. */
class Site {
  rounds = 0;
  /** The clicks' own times are ahead of the clock, so that none is late. */
  private readonly epoch = (Math.floor(Date.now() / HOUR_MS) + 2) * HOUR_MS;

  constructor(readonly client: TidelineClient) {}

  async click(timestamp = Date.now()): Promise<void> {
    const step = this.rounds % RUN;
    const at = this.epoch + Math.floor(this.rounds / RUN) * HOUR_MS + step * MINUTE_MS;
    const records = USERS.map((user) => {
      const value = JSON.stringify({ user, id: `${user}-${this.rounds}`, step, at });
      return { key: `page of ${user}`, value, timestamp };
    });
    await this.client.append('clicks', records);
    this.rounds++;
  }

  private expected(): Record<string, string[]> {
    const each = (count: number, record: (user: string, n: number) => [string, unknown]): string[] =>
      USERS.flatMap((user) => Array.from({ length: count }, (_, n) => JSON.stringify(record(user, n)))).sort();
    const closed = each(Math.ceil(this.rounds / RUN) - 1, (user, n) => [user, [this.epoch + n * HOUR_MS, RUN]]);
    const once = each(this.rounds, (user, n) => [`${user}-${n}`, 1]);
    const pairs = each(Math.floor(this.rounds / RUN), (user, n) => [
      user,
      [`${user}-${n * RUN}`, `${user}-${(n + 1) * RUN - 1}`],
    ]);
    const firsts = each(1, (user) => [user, `${user}-0`]);
    return { visits: closed, hours: closed, pairs, firsts, blinks: once, alone: once, echoes: once };
  }

  async expectEachOnce(): Promise<void> {
    for (const [topic, expected] of Object.entries(this.expected())) {
      let sent: string[] = [];
      await untilTrue(`${expected.length} records in ${topic}`, async () => {
        sent = (await sentTo(this.client, topic)).map(({ key, value }) => JSON.stringify([key, value]));
        return sent.length >= expected.length;
      });
      expect({ [topic]: sent.sort() }).toEqual({ [topic]: expected });
    }
  }
}

let machines: Machines;
let site: Site;
afterEach(async () => {
  await site?.client.close();
  await machines?.close();
});

const startRelease = async (release: string, places: number[], ...options: string[]): Promise<LaunchedProcess[]> => {
  machines = await separateMachines();
  machines.dist = join(process.env[variableOf(release)]!, 'dist/image');
  const views = join(machines.directory, 'views.ts');
  writeFileSync(views, VIEWS);
  const args = ['--views', views, '--topics', TOPICS.map((name) => `${name}:2`).join(), ...options];
  const nodes = places.map((i) => machines.start(`node-${i}`, i, '--join', machines.list(...places), ...args));
  await ready(...nodes);
  site = new Site(await TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) }));
  return nodes;
};

const untilSwitched = async ({ url }: LaunchedProcess): Promise<void> => {
  for (const name of STATEFUL)
    await untilTrue(`stream ${name} to keep its own time`, async () => {
      const { stream } = (await (await fetch(`${url}/v1/views/stream.${name}`)).json()) as View;
      return stream?.clock !== undefined;
    });
};

testWithReleases(
  ['0.4.0', '0.5.0', LAST_RELEASE],
  'streams of %s go on through a rolling upgrade under load, with open states and timers, and send each record once',
  async (release) => {
    const nodes = await startRelease(release, [0, 1, 2], '--snapshot-interval-ms', '2s', '--digest-interval-ms', '1s');
    let isLoaded = true;
    const load = (async () => {
      while (isLoaded) {
        await site.click();
        // The read keeps the load from running ahead of the streams.
        await site.client.get('stream.visits', 'ann');
        await pause(ROUND_MS);
      }
    })();
    const oneMoreRun = (): Promise<void> => {
      const enough = site.rounds + RUN;
      return untilTrue('further clicks', async () => site.rounds >= enough);
    };
    const steps = async (): Promise<void> => {
      await upgrade(nodes, oneMoreRun);
      for (const node of nodes) await untilSwitched(node);
      await oneMoreRun();
    };
    await Promise.all([load, steps().finally(() => (isLoaded = false))]);
    await site.expectEachOnce();
    for (const node of nodes) {
      const metrics = await (await fetch(`${node.url}/metrics`)).text();
      expect(metrics).not.toMatch(/^tideline_view_(digest_mismatches_total|dead_letters)\S* [1-9]/m);
    }
  },
);

testWithReleases(
  ['0.4.0', '0.5.0'],
  'a node of %s that was killed without a snapshot is replayed by the old rule, and nothing is sent twice',
  async (release) => {
    const [node] = await startRelease(release, [0], '--catalog-url', 'sqlite::memory:');
    // By stream time, `firsts` would pass each of these clicks, since they are hours apart. 0.5.0 does so unless it is live.
    if (release === '0.5.0') await site.click();
    for (let hours = 48; hours > 0; hours -= 3) await site.click(Date.now() - hours * HOUR_MS);
    await site.expectEachOnce();
    await site.click();

    // The second start replays both rules, and the note between them.
    for (let start = 0; start < 2; start++) {
      await node.stop('SIGKILL');
      // A node takes its first snapshots at once, whatever their interval.
      rmSync(join(machines.directory, node.name, 'snapshots'), { recursive: true, force: true });
      node.dist = SERVERS;
      node.start();
      await ready(node);
      await site.click();
      await untilTrue('the level to rise', async () => (await statusOf(node)).level === THIS_PROGRAM.level);
      await untilSwitched(node);
      for (let i = 0; i < RUN; i++) await site.click();
    }
    await site.expectEachOnce();
  },
);
