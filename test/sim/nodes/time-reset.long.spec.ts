import { expect, test } from '@jest/globals';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from '#api';
import {
  SourceConnection,
  restoreBackup,
  takeBackup,
  verifyBackup,
  verifyNodeDirectory,
  type BackupSource,
} from '#backup';
import { TidelineClient } from '#client';
import { systemScheduler } from '#kernel';
import { SimulatedDisk } from '../../../libs/storage/src/testing/index.js';
import { untilTrue } from '../../support/until-true.js';
import { FOLLOW, SITE_VIEWS, Site } from './follow/site.js';
import { logOf } from './intake/final-checks.js';
import { POSTGRES } from './intake/shop.js';
import { ask, call } from './rest-calls.js';
import { FOLDER, onSeededNodes, type SeededCluster } from './seeded-cluster.js';
import type { SeededNode } from './seeded-node.js';

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;
const YEAR = 365 * DAY;
const LEAPS = { 'a year': YEAR, 'two hours': 2 * HOUR };
const ROOT = '/backup';

/** A cluster whose clocks were wrong once, with its backup. `Date.now` is always right. */
class Accident {
  nodes: SeededNode[] = [];
  private readonly backup: SimulatedDisk;
  private readonly rightMs: () => number;
  private restores = 0;

  constructor(
    private readonly cluster: SeededCluster,
    private readonly launch: { readonly args?: readonly string[]; readonly views?: string } = {},
  ) {
    this.backup = new SimulatedDisk(systemScheduler, cluster.simulation.rng.fork());
    this.rightMs = cluster.simulation.clock.wallMs;
  }

  get node(): SeededNode {
    return this.nodes[0];
  }

  async start(nodes = 1): Promise<TidelineClient> {
    this.nodes = await this.cluster.start({ nodes, ...this.launch });
    return this.connect();
  }

  connect(node = this.node): Promise<TidelineClient> {
    return TidelineClient.connect({ addresses: [node.nativeAddress] });
  }

  async restartWith(aheadMs: number): Promise<void> {
    await this.cluster.stop();
    Object.assign(this.cluster.simulation.clock, { wallMs: () => this.rightMs() + aheadMs });
    for (const node of this.nodes) node.start();
    await this.cluster.ready(this.nodes);
  }

  /** Runs the nodes for a while with clocks that are ahead, and then with right ones. */
  async leap(aheadMs: number, meanwhile = (): Promise<unknown> => pause(8_000)): Promise<void> {
    await this.restartWith(aheadMs);
    await meanwhile();
    await this.restartWith(0);
    await pause(15_000);
  }

  /** A program whose clock is as wrong as log time saves what every earlier release saves. */
  async backUp({ clockAheadMs = 0, root = ROOT, unsaved = [] as readonly string[], readMs = 0 } = {}) {
    const clock = { ...this.cluster.simulation.clock, wallMs: () => this.rightMs() + clockAheadMs };
    const time = { clock, scheduler: systemScheduler };
    const addresses = this.nodes.map(({ nativeAddress }) => nativeAddress);
    const connection = new SourceConnection({
      ...time,
      addresses,
      hasTls: false,
      credentials: null,
      patienceMs: 10_000,
    });
    const readSnapshot: BackupSource['readSnapshot'] = async (request) => {
      await pause(readMs);
      return connection.source.readSnapshot(request);
    };
    let offsets = 0;
    const progress = (label: string) => ({
      update: (done: number) => void (offsets = Math.max(offsets, label.endsWith('(offsets)') ? done : 0)),
      finish: () => undefined,
    });
    const source = { ...connection.source, readSnapshot };
    const result = await takeBackup({ ...time, fs: this.backup, root, source, progress });
    expect(result.unsaved.map(({ name }) => name)).toEqual(unsaved);
    connection.close();
    expect(await verifyBackup({ fs: this.backup, root })).toMatchObject({ ok: true });
    return { ...result, offsets };
  }

  /** Replaces the cluster with a restored one of as many nodes. */
  async restore({ until = null as number | null, resetsTime = true, root = ROOT } = {}) {
    const { cluster } = this;
    const { clock, rng } = cluster.simulation;
    await cluster.stop();
    const names = this.nodes.map((_, place) => `restored-${++this.restores}-${place}`);
    const { disk: fs, catalog } = cluster.node(names[0]);
    this.backup.crash();
    fs.putBack(this.backup.snapshot());
    for (const disk of [fs, this.backup]) disk.restart();
    const site = { fs, dataDir: `${FOLDER}/${names[0]}`, clock, rng, scheduler: systemScheduler };
    const result = await restoreBackup({ ...site, root, until, resetsTime, openCatalog: async () => catalog });
    expect(await verifyNodeDirectory({ ...site })).toMatchObject({ ok: true });
    const { args = [], views = '' } = this.launch;
    this.nodes = [];
    for (const [place, name] of names.entries()) {
      this.nodes.push(cluster.launch(name, place, place > 0 ? [cluster.join(0), ...args] : args, views));
      await cluster.ready(this.nodes);
    }
    await pause(names.length > 1 ? 20_000 : 10_000);
    return result;
  }

  async problems(): Promise<string[]> {
    return (await call<Cluster>(this.node, '/v1/cluster')).problems.map(({ code, detail }) => `${code}: ${detail}`);
  }

  async values<Value>(topic: string, partitions = 1): Promise<Value[]> {
    const client = await this.connect();
    const log = await logOf<Value>(client, topic, partitions);
    await client.close();
    return log.map(({ value }) => value);
  }

  async keys(view: string, node = this.node): Promise<string[]> {
    const { entries } = await call<{ entries: { key: string }[] }>(node, `/v1/views/${view}/entries?limit=1000`);
    return entries.map(({ key }) => key).sort();
  }

  /** Resolves with the time for which an entry still lives, by the right clock. */
  async leftMs(view: string, key: string): Promise<number> {
    const client = await this.connect();
    const entry = await client.get(view, key);
    await client.close();
    return entry!.expiresAt! - Date.now();
  }
}

const expectAbout = (ms: number, expectedMs: number, toleranceMs = 4 * MINUTE): void => {
  expect(ms).toBeGreaterThan(expectedMs - toleranceMs);
  expect(ms).toBeLessThanOrEqual(expectedMs + 10_000);
};

const putIfAbsent = async (node: SeededNode, view: string, key: string): Promise<number> => {
  const headers = { 'if-none-match': '*', 'content-type': 'application/json' };
  return (await fetch(`${node.url}/v1/views/${view}/entries/${key}`, { method: 'PUT', headers, body: '2' })).status;
};

/** Sends a write under an idempotency key, and resolves with the answer. */
const postOnce = async (node: SeededNode, path: string, body: object): Promise<string> => {
  const headers = { 'idempotency-key': 'once', 'content-type': 'application/json' };
  const response = await fetch(`${node.url}${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
  expect(response.ok).toBe(true);
  return response.text();
};

const setAt = (client: TidelineClient, view: string, key: string, expiresAt: number): Promise<unknown> =>
  client.append(view, [
    { key, value: '1' },
    { key, op: { name: 'pexpireat', args: [expiresAt] } },
  ]);

for (const [leap, aheadMs] of Object.entries(LEAPS))
  for (const nodes of leap === 'a year' ? [1, 3] : [1])
    test(
      `a reset after a leap of ${leap} keeps entries, outcomes, the archive and expiredTo as they were (nodes: ${nodes})`,
      onSeededNodes(async (cluster) => {
        const accident = new Accident(cluster);
        let client = await accident.start(nodes);
        await client.createTopic('gone', { partitions: 2 });
        await client.createTopic('locks', { partitions: 1, view: { kind: 'map', archive: true }, expiredTo: 'gone' });
        await client.createTopic('plain');
        const expiring = ['a', 'b', 'c', 'd', 'e', 'f'];
        for (const [at, key] of expiring.entries()) await client.set('locks', key, '1', { ttlMs: HOUR - at * MINUTE });
        await client.set('locks', 'lasting', '1', { ttlMs: 3 * YEAR });
        await client.set('plain', 'p', '1');
        expect(
          await cluster.tideline(accident.node, 'topic', 'alter', 'locks', '--partitions', '2', '--yes'),
        ).toMatchObject({ code: 0 });
        await pause(5_000);
        const beforeLeap = Date.now();
        await accident.leap(aheadMs);

        client = await accident.connect();
        expect(await putIfAbsent(accident.node, 'locks', 'a')).toBe(200);
        await client.set('locks', 'short', '1', { ttlMs: 10 * MINUTE });
        await setAt(client, 'locks', 'passed', Date.now() + HOUR);
        await setAt(client, 'locks', 'dated', Date.now() + 2 * YEAR);
        await client.set('plain', 'p', '2');
        const commands = ['locks', 'plain'].map((topic) => ({ topic, key: 'count', op: { name: 'incr' } }));
        const increment = () => postOnce(accident.node, '/v1/transactions', { commands });
        const answer = await increment();
        await pause(5_000);
        const forwarded = await accident.values('gone', 2);
        expectAbout((await accident.backUp()).aheadMs, aheadMs);

        const { timeReset } = await accident.restore();
        expect(timeReset).toMatchObject({ earlierBackMs: 0, recomputed: [], lacksStates: false });
        expect(timeReset!.snapshotTopics).toEqual(['locks']);
        const checkEntries = async (): Promise<void> => {
          for (const node of accident.nodes)
            expect(await accident.keys('locks', node)).toEqual(['a', 'count', 'dated', 'lasting', 'short']);
          expect(await accident.values('gone', 2)).toEqual(forwarded);
          expect(await accident.problems()).toEqual([]);
        };
        await checkEntries();
        expectAbout(await accident.leftMs('locks', 'short'), 10 * MINUTE);
        expectAbout(await accident.leftMs('locks', 'lasting'), 3 * YEAR);
        expectAbout(await accident.leftMs('locks', 'dated'), 2 * YEAR);
        expect(await call(accident.node, '/v1/views/locks/entries/a')).toBe(2);
        expect(await call(accident.node, `/v1/views/plain/entries/p?at=${new Date(beforeLeap).toISOString()}`)).toBe(1);
        const { entries } = await call<{ entries: { key: string; expiresAt: string }[] }>(
          accident.node,
          '/v1/views/locks/archive',
        );
        expect(entries.map(({ key }) => key)).toEqual(expect.arrayContaining(expiring));
        for (const { expiresAt } of entries) expect(new Date(expiresAt).getTime()).toBeLessThan(Date.now());
        expect(await increment()).toBe(answer);
        expect(await call(accident.node, '/v1/views/locks/entries/count')).toBe(1);

        const later = await accident.backUp({ root: '/later' });
        expect(later.aheadMs).toBe(0);
        // The progress leaves out the offsets that the restore has skipped.
        expect(later.offsets).toBeLessThan(10_000);
        expect(await accident.restore({ root: '/later' })).toMatchObject({ timeReset: null, notes: [] });
        await checkEntries();
        client = await accident.connect();
        await setAt(client, 'locks', 'soon', Date.now() + 5_000);
        expect(await accident.keys('locks')).toContain('soon');
        await pause(10_000);
        expect(await accident.values('gone', 2)).toHaveLength(forwarded.length + 1);
      }),
    );

const STREAMS = `
  import { z } from 'zod';
  import { count, events, expiring, fold, topic } from 'tideline/views';
  const log = (name, more) => topic(name, { events: { event: z.any() }, view: { kind: 'none' }, ...more });
  const into = (chain, name, more) => chain.to(log(name), { name, version: 1, ...more });
  const taps = log('taps', { partitions: 2, delayMs: 3000 });
  const beats = log('beats');
  export const visits = into(events(taps).sessions(2000, { n: count() }), 'visits', { lateTo: log('late') });
  const all = into(events(taps).keyBy(() => 'all'), 'all');
  export const sums = into(all.finalWindows({ sizeMs: 2000 }, { n: count() }), 'sums');
  export const firsts = into(events(beats).deduplicate(70_000).map((_, { key }) => key), 'firsts');
  export const silent = into(events(beats).fold({
    initial: 0,
    on: (n, ms) => expiring(n + 1, ms),
    expired: (n, { key, emit }) => (emit(key), null),
  }), 'silent');
  export const online = fold(beats, { name: 'online', version: 1, initial: 0, on: { event: (n, ms) => expiring(n + 1, ms) } });
  export const perMinute = events(taps).window({ sizeMs: 60_000, keepMs: 3_600_000 }).aggregate({ n: count() })
    .view({ name: 'per-minute', version: 1 });`;
const TAPS = 20;

const tap = async (accident: Accident, ...keys: readonly string[]): Promise<void> => {
  const client = await accident.connect();
  for (let left = TAPS; left > 0; left--) {
    await client.append(
      'taps',
      keys.map((key) => ({ key, type: 'event', value: '{}', timestamp: Date.now() })),
    );
    await pause(200);
  }
  await client.close();
  await pause(15_000);
};

const beat = async (accident: Accident, timers: Readonly<Record<string, number>>): Promise<void> => {
  const client = await accident.connect();
  for (const [key, ms] of Object.entries(timers))
    await client.append('beats', [{ key, type: 'event', value: `${ms}` }]);
  await client.close();
};

const resultsOf = async (accident: Accident): Promise<Record<string, unknown[]>> => {
  const results: Record<string, unknown[]> = {};
  for (const topic of ['visits', 'late', 'all', 'sums', 'firsts', 'silent'])
    results[topic] = await accident.values(topic);
  return results;
};

const total = (rows: readonly unknown[]): number =>
  rows.reduce((sum: number, row) => sum + (row as { n: number }).n, 0);

/** Starts the streams, and gives them a visit and two timers. */
const startStreams = async (cluster: SeededCluster, nodes: number): Promise<Accident> => {
  const accident = new Accident(cluster, { views: STREAMS });
  await accident.start(nodes);
  await pause(15_000);
  await beat(accident, { early: 5 * MINUTE, lasting: 3 * YEAR });
  await tap(accident, 'before');
  return accident;
};

for (const [leap, aheadMs] of Object.entries(LEAPS))
  for (const nodes of leap === 'a year' ? [1, 3] : [1])
    test(
      `after a reset from ${leap} ahead, streams count punctual events, and repeat and lose no result (nodes: ${nodes})`,
      onSeededNodes(async (cluster) => {
        const accident = await startStreams(cluster, nodes);
        await accident.leap(aheadMs);
        // The second key is in the other partition, which has had no events, so its stream does not go by the clock yet.
        await tap(accident, 'before', 'meanwhile');
        await beat(accident, { waiting: MINUTE });
        await pause(5_000);
        const before = await resultsOf(accident);
        expect(before).toMatchObject({ silent: ['early'], late: { length: TAPS } });
        await accident.backUp();

        expect((await accident.restore()).timeReset).toMatchObject({ recomputed: [], lacksStates: false });
        expect(await resultsOf(accident)).toEqual(before);
        expect(await accident.keys('online')).toEqual(['lasting', 'waiting']);
        expectAbout(await accident.leftMs('stream.silent', 'lasting'), 3 * YEAR, 6 * MINUTE);
        if (nodes > 1) await accident.nodes.shift()!.stop();
        await pause(15_000);
        await tap(accident, 'before', 'meanwhile');
        await pause(20_000);
        await beat(accident, { waiting: HOUR });
        await pause(5_000);
        const after = await resultsOf(accident);
        const added = (topic: string): unknown[] => after[topic].slice(before[topic].length);
        expect(added('visits')).toMatchObject([{ n: TAPS }, { n: TAPS }]);
        expect(total(added('sums'))).toBe(2 * TAPS);
        expect(['late', 'silent', 'firsts'].map(added)).toEqual([[], ['waiting'], ['waiting']]);
        const { entries } = await call<{ entries: { value: unknown }[] }>(
          accident.node,
          '/v1/views/per-minute/entries?values=true',
        );
        expect(total(entries.map(({ value }) => value))).toBe(5 * TAPS);
        if (nodes === 1) expect(await accident.problems()).toEqual([]);
      }),
    );

test(
  'a reset from a backup without the last states names the streams that may repeat results, and they count punctual events',
  onSeededNodes(async (cluster) => {
    const accident = await startStreams(cluster, 1);
    await accident.leap(YEAR);
    await accident.backUp({ clockAheadMs: 2 * YEAR });
    const { timeReset, notes } = await accident.restore();
    expect(timeReset!.recomputed).toEqual(expect.arrayContaining(['stream.silent', 'stream.visits']));
    expect(notes.join('\n')).toMatch(/stream\.silent.*may then repeat results.*back the old cluster up again/);
    await tap(accident, 'after');
    const { visits, sums, all } = await resultsOf(accident);
    expect(visits).toMatchObject(['before', 'after'].map((key) => ({ key, n: TAPS })));
    expect([total(sums), all.length]).toEqual([2 * TAPS, 2 * TAPS]);
    expect(await accident.problems()).toEqual([]);
  }),
);

test(
  'a restore of a time before the leap brings back what the leap has expired and fired',
  onSeededNodes(async (cluster) => {
    const accident = await startStreams(cluster, 1);
    const until = Date.now();
    await pause(3_000);
    await accident.leap(YEAR);
    await tap(accident, 'meanwhile');
    await accident.backUp();
    const wrongDay = new Date(until + YEAR).toISOString().slice(0, 10);
    const leftOut = new RegExp(`--until takes a log time.*from the leap on.*${wrongDay}.* to ${wrongDay}.*left out`);
    // A time after the wrong start, by the right clock, has the same state as one before it.
    expect((await accident.restore({ until: Date.now() })).notes).toEqual([expect.stringMatching(leftOut)]);
    expect(await accident.values('visits')).toMatchObject([{ key: 'before' }]);
    expect(await accident.restore({ until })).toMatchObject({ deviations: [] });
    expect(await accident.keys('online')).toEqual(['early', 'lasting']);
    await tap(accident, 'after');
    const visits = ['before', 'after'].map((key) => ({ key, n: TAPS }));
    expect(await resultsOf(accident)).toMatchObject({ visits, late: [], silent: [] });
    expectAbout(await accident.leftMs('stream.silent', 'early'), 5 * MINUTE);
    expect(await accident.problems()).toEqual([]);
  }),
);

for (const [leap, aheadMs] of Object.entries({
  'a year': YEAR,
  'a minute, which the clocks have passed since': MINUTE,
}))
  test(
    `topics that were created after a leap of ${leap} keep their times, and streams between old and new ones repeat nothing`,
    onSeededNodes(async (cluster) => {
      const views = `
        import { z } from 'zod';
        import { count, events, topic } from 'tideline/views';
        const log = (name) => topic(name, { events: { event: z.any() }, view: { kind: 'none' } });
        export const [taps, copies] = [log('taps'), log('copies')];`;
      const launch = { views };
      const accident = new Accident(cluster, launch);
      await accident.start();
      await pause(5_000);
      await accident.leap(aheadMs);
      launch.views += `
        export const fresh = events(taps).map((value) => value).to(log('fresh'), { name: 'fresh', version: 1 });
        export const back = fresh.map((value) => value).to(copies, { name: 'back', version: 1 });
        export const visits = fresh.sessions(2000, { n: count() }).to(log('visits'), { name: 'visits', version: 1 });`;
      await accident.node.stop();
      await cluster.ready([cluster.launch(accident.node.name, 0, [], launch.views)]);
      await pause(MINUTE);
      const client = await accident.connect();
      await client.createTopic('locks');
      await client.set('locks', 'a', '1', { ttlMs: HOUR });
      const { logTime, expiresAt } = (await client.get('locks', 'a'))!;
      await tap(accident, 'meanwhile');
      const visits = await accident.values('visits');
      await accident.backUp();

      expect((await accident.restore()).timeReset).toMatchObject({ earlierBackMs: 0, recomputed: [] });
      expect(await (await accident.connect()).get('locks', 'a')).toMatchObject({ logTime, expiresAt });
      await tap(accident, 'after');
      for (const topic of ['fresh', 'copies']) expect(await accident.values(topic)).toHaveLength(2 * TAPS);
      expect(await accident.values('visits')).toMatchObject([...visits, { key: 'after', n: TAPS }]);
      expect(await accident.problems()).toEqual([]);
    }),
  );

const LOGS = `
  import { z } from 'zod';
  import { count, events, expiring, topic } from 'tideline/views';
  const log = (name) => topic(name, { events: { event: z.any() }, view: { kind: 'none' } });
  export const beats = log('beats');`;
const TIMERS = `
  export const silent = events(beats)
    .fold({ initial: 0, on: (n, ms) => expiring(n + 1, ms), expired: (n, { key, emit }) => (emit(key), null) })
    .to(log('silent'), { name: 'silent', version: 1 });`;

const timersOf = (count: number, firstMs: number, everyMs: number): Record<string, number> =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`timer-${at}`, firstMs + at * everyMs]));

test(
  'a stream whose time follows the leap only during the backup repeats no result',
  onSeededNodes(async (cluster) => {
    const accident = new Accident(cluster, { views: LOGS + TIMERS });
    await accident.start();
    await pause(5_000);
    await accident.leap(YEAR);
    // The timestamps are right, so the stream takes the events for a history until the topic has been quiet for a while.
    const timers = timersOf(10, 20_000, 7_000);
    await beat(accident, timers);
    await accident.backUp({ readMs: 15_000 });
    expect(await accident.values('silent')).toEqual(Object.keys(timers));
    await accident.restore();
    await pause(MINUTE);
    expect(await accident.values('silent')).toEqual(Object.keys(timers));
  }),
);

test(
  "timers that fire during the backup send their records once, although their target's log time is behind their source's",
  onSeededNodes(async (cluster) => {
    const launch = { views: LOGS };
    const accident = new Accident(cluster, launch);
    await accident.start();
    await pause(5_000);
    await accident.leap(YEAR);
    launch.views += TIMERS;
    await accident.node.stop();
    await cluster.ready([cluster.launch(accident.node.name, 0, [], launch.views)]);
    await beat(accident, { first: 1 });
    await untilTrue('the first timer', async () => (await accident.values('silent')).length > 0, MINUTE);
    const timers = timersOf(40, 1_000, 700);
    await beat(accident, timers);
    await accident.backUp();
    for (const resetsTime of [true, false]) {
      await accident.restore({ resetsTime });
      await pause(20_000);
      expect(await accident.values('silent')).toEqual(['first', ...Object.keys(timers)]);
    }
  }),
);

test(
  'sessions and windows that events of the wrong date have opened close in their usual time, and count later events rightly',
  onSeededNodes(async (cluster) => {
    const views = `${LOGS}
      const into = (chain, name) => chain.to(log(name), { name, version: 1 });
      export const visits = into(events(beats).sessions(60_000, { n: count() }), 'visits');
      export const sums = into(events(beats).finalWindows({ sizeMs: 60_000 }, { n: count() }), 'sums');`;
    const accident = new Accident(cluster, { views });
    const send = async (keys: readonly string[], timestamp: number): Promise<void> => {
      const client = await accident.connect();
      await client.append(
        'beats',
        keys.map((key) => ({ key, type: 'event', value: '1', timestamp })),
      );
      await client.close();
    };
    await accident.start();
    await pause(5_000);
    await accident.restartWith(YEAR);
    await pause(MINUTE - (Date.now() % MINUTE));
    const wrongMs = Date.now() + YEAR;
    await send(['ann', 'bob'], wrongMs);
    await pause(12_000);
    await accident.restartWith(0);
    await accident.backUp();

    await accident.restore();
    const rightMs = Date.now();
    await send(['bob'], rightMs);
    await pause(80_000);
    const visits = await accident.values<{ start: number }>('visits');
    expect(visits).toMatchObject([
      { key: 'ann', n: 1 },
      { key: 'bob', n: 2, end: rightMs },
    ]);
    for (const { start } of visits) expectAbout(start, wrongMs - YEAR + 10_000, 20_000);
    const sums = await accident.values<{ key: string; n: number; windowStart: string }>('sums');
    const minuteOf = (ms: number): number => Math.floor(ms / MINUTE);
    expect(sums.map(({ key, n, windowStart }) => [key, minuteOf(Date.parse(windowStart)), n]).sort()).toEqual([
      ['ann', minuteOf(wrongMs), 1],
      ['bob', minuteOf(rightMs), 1],
      ['bob', minuteOf(wrongMs), 1],
    ]);
    expect(await accident.problems()).toEqual([]);
  }),
);

test(
  'an open window that is longer than the leap still ends on its date',
  onSeededNodes(async (cluster) => {
    const views = `${LOGS}
      export const sums = events(beats).finalWindows({ sizeMs: ${DAY} }, { n: count() }).to(log('sums'), { name: 'sums', version: 1 });`;
    const accident = new Accident(cluster, { views });
    await accident.start();
    await accident.leap(2 * HOUR, async () => {
      await (
        await accident.connect()
      ).append('beats', [{ key: 'k', type: 'event', value: '1', timestamp: Date.now() + 2 * HOUR }]);
      await pause(12_000);
    });
    await accident.backUp();
    await accident.restore();
    expectAbout(await accident.leftMs('stream.sums', 'k'), DAY - (Date.now() % DAY));
  }),
);

test(
  'a reset keeps waiting events, large states, open windows and the states of a source that was split',
  onSeededNodes(async (cluster) => {
    const views = `
      import { z } from 'zod';
      import { count, events, topic } from 'tideline/views';
      const log = (name, more) => topic(name, { events: { event: z.any() }, view: { kind: 'none' }, ...more });
      const into = (chain, name) => chain.to(log(name), { name, version: 1 });
      const [taps, beats] = [log('taps', { delayMs: 40_000 }), log('beats')];
      export const copies = into(events(taps).fold({ initial: 0, on: (n, _, { emit }) => (emit(n), n + 1) }), 'copies');
      export const firsts = into(events(beats).deduplicate(60_000, (id) => id), 'firsts');
      export const windows = into(events(beats).finalWindows({ sizeMs: 2000 }, { n: count() }), 'windows');`;
    const accident = new Accident(cluster, { views });
    const send = async (topic: string, values: readonly number[], timestamp = Date.now()): Promise<void> => {
      const client = await accident.connect();
      await client.append(
        topic,
        values.map((value) => ({ key: 'k', type: 'event', value: `${value}`, timestamp })),
      );
      await client.close();
    };
    const ids = Array.from({ length: 300 }, (_, id) => id + 1);
    await accident.start();
    await pause(15_000);
    for (const topic of ['taps', 'beats']) await send(topic, [0]);
    await pause(MINUTE);
    await cluster.tideline(accident.node, 'topic', 'alter', 'beats', '--partitions', '2', '--yes');
    await accident.leap(YEAR, async () => {
      await pause(10_000);
      await send('beats', [0], Date.now() + YEAR);
      await pause(5_000);
    });
    await send('beats', ids, Date.now() + YEAR);
    await send('taps', [0, 0], Date.now() + YEAR);
    await pause(5_000);
    const firsts = await accident.values('firsts');
    expect([firsts.length, await accident.values('copies')]).toEqual([ids.length + 2, [0]]);
    await accident.backUp();

    await accident.restore();
    await send('beats', ids);
    await pause(MINUTE);
    expect(await accident.values('firsts')).toEqual(firsts);
    expect(await accident.values('copies')).toEqual([0, 1, 2]);
    expect(await accident.values('windows')).toMatchObject([1, 1, ids.length, ids.length].map((n) => ({ n })));
    await send('beats', ids);
    await pause(5_000);
    expect(await accident.values('firsts')).toEqual([...firsts, ...ids]);
    // The events that waited have kept the timestamps of the wrong clock.
    expect(await accident.problems()).toEqual([expect.stringMatching(/^view-late-events.*stream\.copies.*ahead/)]);
  }),
);

test(
  'an incomplete backup is reset too, with the partition that an earlier run has saved before the leap',
  onSeededNodes(async (cluster) => {
    const accident = new Accident(cluster);
    let client = await accident.start(3);
    await client.createTopic('single', { copies: 1 });
    await client.createTopic('compacted', { compact: true });
    for (const topic of ['single', 'compacted']) await client.set(topic, 'lock', '1', { ttlMs: DAY });
    await accident.backUp();
    await accident.leap(YEAR);
    client = await accident.connect();
    for (const key of ['kept', 'deleted']) await client.set('compacted', key, '1');
    await client.append('compacted', [{ key: 'deleted', value: null }]);
    const holder = await cluster.leader('single');
    await holder.stop();
    accident.nodes = [accident.nodes.find((node) => node !== holder)!];
    await accident.backUp({ unsaved: ['single/0'] });

    const { deviations, timeReset } = await accident.restore();
    expect(deviations).toMatchObject([{ name: 'single/0' }]);
    expect(timeReset).toMatchObject({ earlierBackMs: 0, snapshotTopics: ['compacted'] });
    expect([await accident.keys('single'), await accident.keys('compacted')]).toEqual([['lock'], ['kept']]);
    expect((await accident.problems()).filter((problem) => /^(wrong-clock|view-)/.test(problem))).toEqual([]);
  }),
);

const consume = async (accident: Accident, topic: string): Promise<string[]> => {
  const client = await accident.connect();
  const keys: string[] = [];
  const done = new AbortController();
  setTimeout(() => done.abort(), 15_000);
  await client.consume(topic, { group: 'billing', signal: done.signal }, ({ key }) => void keys.push(String(key)));
  await client.close();
  return keys;
};

for (const resetsTime of [true, false])
  test(
    `groups that the backup has only from after --until keep no offset of a record that is not restored (reset: ${resetsTime})`,
    onSeededNodes(async (cluster) => {
      const accident = new Accident(cluster, { args: ['--snapshot-interval-ms=1000'] });
      let client = await accident.start();
      await client.createTopic('payments');
      await client.set('payments', 'first', '1');
      expect(await consume(accident, 'payments')).toEqual(['first']);
      const until = Date.now();
      await pause(3_000);
      await accident.leap(YEAR);
      client = await accident.connect();
      await client.createTopic('refunds');
      for (const topic of ['payments', 'refunds']) {
        for (const key of ['x', 'y', 'z']) await client.set(topic, key, '1');
        await consume(accident, topic);
      }
      await pause(MINUTE);
      await accident.backUp();

      const { deviations, notes } = await accident.restore({ until, resetsTime });
      expect(deviations.map(({ name }) => name)).toContain('__groups/0');
      expect(notes.join('\n')).toMatch(/lacks the offsets that these groups had at .*: billing\./);
      expect(notes.some((note) => /365d ahead.*--reset-time/.test(note))).toBe(!resetsTime);
      expect((await accident.problems()).some((problem) => problem.startsWith('wrong-clock'))).toBe(!resetsTime);
      client = await accident.connect();
      await client.createTopic('refunds');
      for (const topic of ['payments', 'refunds']) {
        for (const key of ['a', 'b', 'c', 'd']) await client.set(topic, key, '1');
        expect(await consume(accident, topic)).toEqual(['a', 'b', 'c', 'd']);
      }
    }),
  );

test(
  'a reset keeps the idempotency keys, the offsets and the entries of logs that are trimmed',
  onSeededNodes(async (cluster) => {
    const accident = new Accident(cluster, { args: ['--snapshot-interval-ms=1000'] });
    let client = await accident.start();
    await client.createTopic('counts', { retention: { ms: 30_000 }, view: { kind: 'map', maxIdleMs: HOUR } });
    await client.set('counts', 'idle', '1');
    await accident.leap(YEAR);
    const once = () => postOnce(accident.node, '/v1/topics/counts/records', { records: [{ key: 'once', value: 1 }] });
    const answer = await once();
    expect(await consume(accident, 'counts')).toContain('once');
    client = await accident.connect();
    const isTrimmed = async (): Promise<boolean> => {
      await client.set('counts', 'busy', '1');
      await pause(1_000);
      return (await client.extent('counts', 0)).firstOffset > (JSON.parse(answer) as { lastOffset: number }).lastOffset;
    };
    await untilTrue('a trimmed log', isTrimmed, 3 * MINUTE);
    await accident.backUp();

    await accident.restore();
    expect(await once()).toBe(answer);
    expect(await accident.keys('counts')).toEqual(['busy', 'once']);
    expectAbout(await accident.leftMs('counts', 'busy'), HOUR);
    expect(await consume(accident, 'counts')).not.toContain('once');
    expect(await accident.problems()).toEqual([]);
  }),
);

test(
  'after a reset, a new version of a projection reads all events, and the next split waits no longer than usual',
  onSeededNodes(async (cluster) => {
    const counts = (version: number): string => `${STREAMS}
      export const counts = fold(beats, { name: 'counts', version: ${version}, initial: 0, on: { event: (n) => n + ${version} } });`;
    const accident = new Accident(cluster, { views: counts(1) });
    const client = await accident.start();
    await client.createTopic('orders');
    await pause(15_000);
    await beat(accident, { a: HOUR });
    const split = (partitions: string) =>
      cluster.tideline(accident.node, 'topic', 'alter', 'orders', '--partitions', partitions, '--yes');
    await accident.leap(YEAR, async () => expect(await split('2')).toMatchObject({ code: 0 }));
    await beat(accident, { a: HOUR });
    await accident.backUp();
    expect((await accident.restore()).timeReset!.snapshotTopics).toContain('beats');
    expect((await split('4')).stderr).toMatch(/try again in \d{1,3}[ms]\b/);
    await accident.node.stop();
    await cluster.ready([cluster.launch(accident.node.name, 0, [], counts(2))]);
    await untilTrue(
      'the new version',
      async () => (await ask(accident.node, '/v1/views/counts/entries/a')).text === '4',
    );
    expect(await accident.problems()).toEqual([]);
  }),
);

test(
  "the streams on a topic that follows Kafka go on after a reset, although the intake's watermark was a year ahead",
  onSeededNodes(async (cluster) => {
    const site = new Site(cluster);
    const accident = new Accident(cluster, { args: FOLLOW, views: SITE_VIEWS });
    await accident.start();
    await site.untilFollowed();
    await site.work(100, 300);
    await site.compare();
    await accident.leap(YEAR, async () => {
      await pause(15_000);
      await site.untilFollowed();
    });
    await accident.backUp();
    await accident.restore();
    await site.work(100, 300);
    await site.compare();
    expect(await accident.problems()).toEqual([]);
  }),
);

test(
  'a stream on a topic that follows PostgreSQL counts each message once, from before the leap until after the reset',
  onSeededNodes(async (cluster) => {
    const views = `${LOGS}
      const readings = topic('readings', { events: { reading: z.number() }, postgres: { messages: 'readings' } });
      export const sums = events(readings).finalWindows({ sizeMs: 5000 }, { n: count() }).to(log('sums'), { name: 'sums', version: 1 });`;
    const { database } = cluster.simulation;
    const accident = new Accident(cluster, { args: [POSTGRES], views });
    let sent = 0;
    /** Resolves with the windows of the messages, by their commit times. */
    const emit = async (): Promise<[start: number, n: number][]> => {
      const windows = new Map<number, number>();
      for (let left = 5; left > 0; left--) {
        const event = { key: 'k', type: 'reading', value: sent++ };
        const { time } = database.commit((each) => each.emitMessage('readings', event));
        const start = time - (time % 5_000);
        windows.set(start, (windows.get(start) ?? 0) + 1);
        await pause(2_000);
      }
      return [...windows];
    };
    await accident.start();
    await untilTrue(
      'the intake',
      async () => (await ask(accident.node, '/v1/views/readings/entries/k')).json.code === 'unknown-entry',
    );
    const before = await emit();
    // The database's clock stays right.
    for (const aheadMs of [YEAR, 0]) {
      await accident.node.stop();
      accident.node.clockAheadMs = aheadMs;
      accident.node.start();
      await cluster.ready(accident.nodes);
      await emit();
    }
    await accident.backUp();
    expect((await accident.restore()).timeReset).toMatchObject({ earlierBackMs: 0, recomputed: [] });
    const after = await emit();
    await pause(10_000);
    expect(await accident.values('readings')).toEqual(Array.from({ length: sent }, (_, value) => value));
    const sums = await accident.values<{ windowStart: string; n: number }>('sums');
    expect(total(sums)).toBe(sent);
    // The messages between the wrong start and the reset get timestamps of the wrong date, once the intake has passed that date.
    const windows = sums.map(({ windowStart, n }) => [Date.parse(windowStart), n]);
    const isOfRightClock = ([start]: number[]) =>
      start <= before.at(-1)![0] || (start >= after[0][0] && start < Date.now());
    expect(windows.filter(isOfRightClock)).toEqual([...before, ...after]);
    // Every restore makes the intake report that it may lack messages.
    expect(await accident.problems()).toEqual([expect.stringMatching(/^intake-gap/)]);
  }),
);
