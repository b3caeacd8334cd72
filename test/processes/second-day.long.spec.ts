import { afterEach, expect, test } from '@jest/globals';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { TidelineClient } from '#client';
import { THIS_PROGRAM } from '#kernel';
import { SERVERS, isReadyAt, type LaunchedProcess } from '../../apps/cli/src/cluster-launcher.js';
import { during } from '../e2e/repartition/split-node.js';
import { askTideline, runTideline } from '../support/command-line.js';
import { separateMachines, type Machines } from '../support/separate-machines.js';
import { sentTo } from '../support/timed-writes.js';
import { untilTrue } from '../support/until-true.js';
import { countsText } from '../support/views-file.js';
import { ROUND_MS, ready, statusOf, untilAllRun, upgrade } from './rolling-upgrade.js';

/** A folder in which release 0.3.0 is built. */
const RELEASE = process.env['TIDELINE_TEST_RELEASE_030'];

let machines: Machines;
const clients: TidelineClient[] = [];
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  await machines?.close();
});

const ask = (node: LaunchedProcess, path: string, method = 'GET', body?: unknown): Promise<Response> =>
  fetch(`${node.url}${path}`, {
    method,
    ...(body !== undefined && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  });
const jsonOf = async <T>(...request: Parameters<typeof ask>): Promise<T> => (await ask(...request)).json() as T;
const tideline = (node: LaunchedProcess, ...args: string[]) => runTideline(['-a', node.nativeAddress, ...args]);
const areReady = (nodes: readonly LaunchedProcess[]) => Promise.all(nodes.map(({ url }) => isReadyAt(url)));
const problem = async (node: LaunchedProcess, code: string): Promise<string> => {
  const find = async () => (await statusOf(node)).problems.find((each) => each.code === code)?.detail;
  await untilTrue(`the problem ${code}`, async () => (await find()) !== undefined);
  return (await find())!;
};
const connect = async (...nodes: LaunchedProcess[]): Promise<TidelineClient> => {
  clients.push(await TidelineClient.connect({ addresses: nodes.map((node) => node.nativeAddress) }));
  return clients.at(-1)!;
};
const viewsFile = (text: string): string[] => {
  const path = join(machines.directory, 'views.ts');
  writeFileSync(path, `import { Apply, View } from 'tideline/views';\n${text}`);
  return ['--views', path];
};
const startThree = async (...options: string[]): Promise<LaunchedProcess[]> => {
  const nodes = [0, 1, 2].map((i) => machines.start(`node-${i}`, i, '--join', machines.list(0, 1, 2), ...options));
  await ready(...nodes);
  return nodes;
};
const records = (count: number, value: unknown) => ({
  records: Array.from({ length: count }, (_, i) => ({ key: `k${i}`, value })),
});

test('nodes stay ready, also after a restart, beside a halted view, a rejected one, a database that is down and a lost partition', async () => {
  machines = await separateMachines();
  const views = viewsFile(`
      @View({ topic: 'default', name: 'strict', version: 1, onError: 'halt' })
      export class Strict { @Apply() any() { throw new Error('no price'); } }
      @View({ topic: 'absent', name: 'early', version: 1 })
      export class Early { @Apply() any() { return 1; } }`);
  const closedPort = machines.list(5);
  const nodes = await startThree(...views, '--catalog-url', `postgres://user@${closedPort}/tideline`);
  const [first] = nodes;
  await ask(first, '/v1/topics/default/records', 'POST', records(1, {}));
  await ask(first, '/v1/topics', 'POST', { name: 'lone', copies: 1 });
  expect(await problem(first, 'view-halted')).toMatch(/view strict halted at 0:\d+: .*no price/);
  expect(await problem(first, 'view-rejected')).toContain('view early is not hosted: there is no topic absent');
  expect(await problem(first, 'catalog-down')).toContain('nodes 1, 2, 3: the database does not answer');
  expect(await areReady(nodes)).toEqual([true, true, true]);
  expect(await jsonOf(first, '/v1/views/strict/entries/k0')).toMatchObject({ code: 'view-halted' });

  const [holder] = (await statusOf(first)).topics.find(({ name }) => name === 'lone')!.partitions[0].replicas;
  const verdict = await tideline(first, 'cluster', 'may-stop', String(holder));
  expect(verdict).toMatchObject({ code: 0, stdout: expect.stringContaining('unavailable meanwhile: lone/0') });
  const others = nodes.filter((_, i) => i + 1 !== holder);
  await Promise.all(nodes.map((node) => node.stop()));
  for (const node of others) node.start();
  await ready(...others);
  expect(await problem(others[0], 'no-leader')).toContain('lone/0');
  expect((await ask(others[0], '/v1/views/default/entries/k', 'PUT', 1)).status).toBe(200);

  await others[1].stop();
  await untilTrue('the node without a majority to be unready', async () => !(await isReadyAt(others[0].url)));
});

test('a materializer of a trimmed topic leaves only when its successor has the entries, the projections, the archive and the dead letters', async () => {
  machines = await separateMachines();
  const { startApp, list } = machines;
  const sessions = `
      @View({ topic: 'visits', name: 'sessions', version: 1, ttlMs: 500, archive: true })
      export class Sessions { @Apply() any(count) { return (count ?? 0) + 1; } }`;
  const views = viewsFile(sessions + countsText('visits', 1));
  const joining = ['--join', list(0), '--snapshot-interval-ms', '1s'];
  startApp('raft-log', 'log', 0);
  const old = startApp('materializer', 'old', 1, ...joining, ...views);
  const gateway = startApp('gateway', 'gateway', 2, ...joining);
  await ready(old, gateway);
  await ask(gateway, '/v1/topics', 'POST', { name: 'visits', copies: 1, retention: { ms: 1000 } });
  const client = await connect(gateway);
  await client.append('visits', [{ key: 'other', type: 'bad', value: '{}' }]);
  await ask(gateway, '/v1/topics/visits/records', 'POST', records(200, {}));
  await untilTrue('the log to be trimmed', async () => {
    await client.set('visits', 'other', '{}');
    return (await client.extent('visits', 0)).firstOffset > 200;
  });
  const counts = () =>
    Promise.all(
      ['visits/entries', 'sessions/archive'].map(async (path) => {
        const { entries } = await jsonOf<{ entries: { key: string }[] }>(gateway, `/v1/views/${path}?limit=1000`);
        return entries.filter(({ key }) => key !== 'other').length;
      }),
    );
  await untilTrue('the archive', async () => String(await counts()) === '200,200');
  expect(await tideline(gateway, 'cluster', 'remove', '2')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('no other materializer'),
  });

  const unprepared = startApp('materializer', 'new', 3, ...joining);
  await untilTrue('the new host', async () => (await statusOf(gateway)).nodes[2]?.memory != null);
  expect((await ask(gateway, '/v1/cluster/members/2', 'DELETE')).status).toBe(202);
  expect(await problem(gateway, 'move-held')).toContain('for view sessions: start node 3 with the same');
  await unprepared.stop();
  const fresh = startApp('materializer', 'new', 3, ...joining, ...views);
  expect(await tideline(gateway, 'cluster', 'remove', '2')).toMatchObject({ code: 0 });
  await untilTrue('the removed node to end', async () => !old.running);
  expect(old.child!.exitCode).toBe(0);
  expect([await counts(), (await statusOf(gateway)).problems]).toMatchObject([
    [200, 200],
    [{ code: 'view-dead-letters', detail: expect.stringContaining('node 3') }],
  ]);

  await fresh.stop();
  viewsFile(sessions + countsText('visits', 2));
  fresh.start();
  await untilTrue('the migration', async () => (await jsonOf(gateway, '/v1/views/counts/entries/k0')) === 1001);
  expect(await jsonOf(gateway, '/v1/views/counts/dead-letters')).toMatchObject({ events: [{ type: 'bad' }] });
  expect(await tideline(gateway, 'view', 'discard', 'counts', '--all')).toMatchObject({ code: 0 });
  await untilTrue('a status without problems', async () => (await statusOf(gateway)).problems.length === 0);

  await fresh.stop('SIGKILL');
  rmSync(join(machines.directory, 'new'), { recursive: true });
  fresh.start();
  expect(await problem(gateway, 'view-unbuildable')).toContain('cannot be built: its log begins at offset');
  expect(await problem(gateway, 'move-held')).toContain('start it again with its data directory');
  await ready(fresh, gateway);
  expect((await jsonOf<{ detail: string }>(gateway, '/v1/views/visits/entries/k0')).detail).toContain(
    'cannot be built',
  );
});

test('beside nodes without a view or with code that halts it, reads and backups get the view, and its last host may not stop', async () => {
  machines = await separateMachines();
  const counting = (body: string) =>
    viewsFile(`
        @View({ topic: 'default', name: 'pings', version: 1, onError: 'halt' })
        export class Pings { @Apply() any(count, { key }) { ${body}; return (count ?? 0) + 1; } }`);
  const options = ['--join', machines.list(0, 1, 2), '--snapshot-interval-ms', '1s'];
  const [good, ...others] = [0, 1, 2].map((i) => machines.start(`node-${i}`, i, ...options, ...counting('')));
  await ready(good, ...others);
  const restart = async (i: number, ...views: string[]): Promise<void> => {
    await others[i - 1].stop();
    others[i - 1] = machines.start(`node-${i}`, i, ...options, ...views);
    await ready(others[i - 1]);
  };
  const client = await connect(good);
  await client.set('default', 'k', '1');
  await ask(good, '/v1/topics/default', 'PATCH', { retention: { ms: 1000 } });
  await untilTrue('the logs to be trimmed', async () => {
    await client.set('default', 'other', '1');
    return (await client.extent('default', 0)).firstOffset > 5;
  });

  for (const i of [1, 2]) await restart(i, ...counting("if (key === 'bad') throw new Error('a bug')"));
  await client.set('default', 'bad', '1');
  await untilTrue('both to halt', async () => (await problem(good, 'view-halted')).startsWith('nodes 2, 3'));
  for (const node of others) expect(await jsonOf(node, '/v1/views/pings/entries/bad')).toBe(1);
  expect(await tideline(good, 'cluster', 'may-stop')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('view pings has halted on the other hosts'),
  });

  await restart(1);
  const differences = async (): Promise<string> =>
    (await statusOf(good)).problems.flatMap(({ code, detail }) => (code === 'views-differ' ? detail : [])).join('\n');
  const bothKinds =
    /node 2 was started without views that other nodes have: pings.*different code runs on node 1 and on node 3, for view pings/s;
  await untilTrue('the status to name both differences', async () => bothKinds.test(await differences()));
  const backup = join(machines.directory, 'backup');
  expect(await tideline(others[0], 'backup', backup)).toMatchObject({ code: 0 });
  expect(await runTideline(['restore', backup, '--data-dir', join(machines.directory, 'beside')])).toMatchObject({
    code: 0,
  });
  const beside = machines.start('beside', 3, ...counting(''));
  await ready(beside);
  for (const key of ['k', 'bad']) expect(await jsonOf(beside, `/v1/views/pings/entries/${key}`)).toBe(1);
});

const testWithRelease = RELEASE === undefined ? test.skip : test;

const WRITES = `
  @View({ topic: 'beats', name: 'writes', version: 1 })
  export class Writes { @Apply() any(count) { return (count ?? 0) + 1; } }`;

/** Starts three nodes of the release that is built in `folder`, with the projection that `upgradeWhileCounting` reads. */
const startRelease = async (version: string, folder: string, views = '', ...options: string[]) => {
  machines = await separateMachines();
  machines.dist = join(folder, 'dist/image');
  const nodes = await startThree(...viewsFile(WRITES + views), '--topics', 'default,beats', ...options);
  await untilAllRun(nodes[0], version);
  return nodes;
};

/** A load pauses between its rounds, except while a node stops, so that requests are in flight when that node hands its work over. */
const pace = (nodes: readonly LaunchedProcess[]): Promise<void> =>
  pause(nodes.some(({ child }) => child!.killed) ? 0 : ROUND_MS);

/** Follows the manual's rolling upgrade, and fails if a write or a read of a projection is refused or wrong meanwhile. */
const upgradeWhileCounting: typeof upgrade = async (nodes, beforeStop) => {
  const client = await connect(...nodes);
  await during(
    () => upgrade(nodes, beforeStop),
    async (count) => {
      await client.set('beats', 'k', '1');
      expect(await client.view('writes').get('k')).toBe(count);
      await pace(nodes);
    },
  );
  expect(await askTideline(['-a', nodes[0].nativeAddress, 'cluster', 'may-stop'])).toMatchObject({ mayStop: true });
};

/**
 * Lets this release trim the only replica of a topic, kills that node, and starts the earlier release on its directory. Returns a check
 * that the topic has its entry and its archive.
 */
const upgradeAndGoBack = async (nodes: readonly LaunchedProcess[]): Promise<() => Promise<void>> => {
  const settings = { name: 'lone', copies: 1, retention: { ms: 1000 }, view: { archive: true } };
  await ask(nodes[0], '/v1/topics', 'POST', settings);
  const [holder] = (await statusOf(nodes[0])).topics.find(({ name }) => name === 'lone')!.partitions[0].replicas;
  const node = nodes[holder - 1];
  const restartWith = async (dist: string, signal: NodeJS.Signals): Promise<void> => {
    await node.stop(signal);
    node.dist = dist;
    node.start();
    await ready(node);
  };
  const client = await connect(node);
  await client.set('lone', 'gone', '1', { ttlMs: 1 });
  await restartWith(SERVERS, 'SIGTERM');
  await client.set('lone', 'kept', '2');
  const { lastOffset } = await client.extent('lone', 0);
  await untilTrue('the log to be trimmed', async () => {
    await client.set('lone', 'other', '3');
    await pause(500);
    return (await client.extent('lone', 0)).firstOffset > lastOffset;
  });
  await restartWith(machines.dist, 'SIGKILL');
  const expectWhole = async (): Promise<void> => {
    expect((await client.get('lone', 'kept'))?.text()).toBe('2');
    expect(await jsonOf(node, '/v1/views/lone/archive')).toMatchObject({ entries: [{ key: 'gone' }] });
  };
  await expectWhole();
  return expectWhole;
};

for (const [tag, version, variable] of [
  ['', '0.6.0', 'TIDELINE_TEST_RELEASE_060'],
  ['[versions] ', '0.5.0', 'TIDELINE_TEST_RELEASE_050'],
]) {
  const folder = process.env[variable];
  (folder === undefined ? test.skip : test)(
    `${tag}the manual's rolling upgrade from ${version} (built in ${variable}) can be taken back, and refuses no write and no read of a projection`,
    async () => {
      const nodes = await startRelease(version, folder!, '', '--snapshot-interval-ms', '1s');
      const expectWhole = await upgradeAndGoBack(nodes);
      await upgradeWhileCounting(nodes);
      await expectWhole();
      expect((await statusOf(nodes[0])).problems).toEqual([]);
    },
  );
}

/** Connects the client of the release that is built in `folder`. */
const connectReleased = async (folder: string, nodes: readonly LaunchedProcess[]): Promise<TidelineClient> => {
  const released = (await import(pathToFileURL(join(folder, 'dist/libs/client/src/index.js')).href)) as {
    readonly TidelineClient: typeof TidelineClient;
  };
  return released.TidelineClient.connect({ addresses: nodes.map(({ nativeAddress }) => nativeAddress) });
};

const RELEASE_010 = process.env['TIDELINE_TEST_RELEASE_010'];

(RELEASE_010 === undefined ? test.skip : test)(
  "[versions] in the manual's rolling upgrade from 0.1.0 (built in TIDELINE_TEST_RELEASE_010), each write of its client and of this one takes effect once",
  async () => {
    machines = await separateMachines();
    // That release has no bundled servers, and takes no file of views.
    machines.dist = join(RELEASE_010!, 'dist');
    const nodes = await startThree('--topics', 'default,beats:3');
    clients.push(await connectReleased(RELEASE_010!, nodes));
    await connect(...nodes);
    const written = clients.map((): string[] => []);
    const loads = clients.map((client, i) => async () => {
      const key = `client-${i}-${written[i].length}`;
      await client.set('beats', key, String(written[i].length));
      expect((await client.get('beats', key))?.text()).toBe(String(written[i].length));
      written[i].push(key);
      await pace(nodes);
    });
    const furtherWrites = (): Promise<void> => {
      const before = written.map((keys) => keys.length);
      return untilTrue('further writes', async () => written.every((keys, i) => keys.length >= before[i] + 5));
    };
    await during(() => upgrade(nodes, furtherWrites).then(furtherWrites), ...loads);

    const keys = written.flat().sort();
    expect((await sentTo(clients[1], 'beats')).map(({ key }) => key).sort()).toEqual(keys);
    for (const node of nodes) {
      await untilTrue(`all entries on ${node.name}`, async () => {
        const page = await jsonOf<{ total: number }>(node, '/v1/views/beats/find?consistency=stale', 'POST', {});
        return page.total === keys.length;
      });
    }
    await untilTrue('a status without problems', async () => (await statusOf(nodes[0])).problems.length === 0);
  },
);

const RELEASE_040 = process.env['TIDELINE_TEST_RELEASE_040'];

(RELEASE_040 === undefined ? test.skip : test)(
  "[versions] in a rolling upgrade from 0.4.0 (built in TIDELINE_TEST_RELEASE_040) transactions with commands take effect once, and a failing command then rejects this client's",
  async () => {
    const nodes = await startRelease('0.4.0', RELEASE_040!);
    const clients = [await connect(...nodes), await connectReleased(RELEASE_040!, nodes)];
    const transfer = (client: TidelineClient, from: string, to: string) =>
      client.transaction((tx) => [tx.command('default', from, 'decr'), tx.command('default', to, 'incr')]);
    const failures = () =>
      Promise.all(clients.map((client) => transfer(client, 'lost', 'text').catch(({ outcome }) => outcome as string)));
    const numberOf = async (key: string) => Number((await clients[0].get('default', key))?.text());
    try {
      await clients[0].set('default', 'text', 'a');
      expect(await failures()).toEqual(['unknown', 'unknown']);
      const found = () => clients[0].transaction(async (tx) => (await tx.find('default', { prefix: 'text' })).total);
      await expect(found()).rejects.toMatchObject({ code: 'unsupported-version', outcome: 'rejected' });
      let [transfers, isUpgrading] = [0, true];
      const loads = clients.map(async (client) => {
        for (; isUpgrading; transfers++) await transfer(client, 'ann', 'bob').then(() => pace(nodes));
      });
      await Promise.all([...loads, upgradeWhileCounting(nodes).finally(() => (isUpgrading = false))]);
      expect((await statusOf(nodes[0])).problems).toEqual([]);
      expect(await failures()).toEqual(['rejected', 'unknown']);
      expect(await Promise.all(['ann', 'bob', 'lost'].map(numberOf))).toEqual([-transfers, transfers, -3]);
      expect(await found()).toBe(1);
    } finally {
      await clients[1].close();
    }
  },
);

const VISITS = `
  import { count, countDistinct, events, sum } from 'tideline/views';
  export const visits = events('default')
    .groupBy(({ page }) => ({ page }))
    .aggregate({ visits: count(), users: countDistinct(({ user }) => user), cents: sum(({ cents }) => cents) })
    .view({ name: 'visits', version: 1 });`;

testWithRelease(
  '[versions] in a rolling upgrade from 0.3.0 (built in TIDELINE_TEST_RELEASE_030) the hosts of an aggregate of events never differ, migrate and discards wait for the level, and a replay counts the events with null',
  async () => {
    const nodes = await startRelease(
      '0.3.0',
      RELEASE!,
      VISITS + countsText('default', 1),
      '--digest-interval-ms',
      '200ms',
      '--snapshot-interval-ms',
      '1s',
    );
    const client = await connect(...nodes);
    const rows = [0, 1].map(() => ({ visits: 0, users: new Set<string>(), cents: 0 }));
    let [written, isUpgrading] = [0, true];
    const write = async (n: number): Promise<void> => {
      const row = rows[n % 2];
      // 0.3.0 makes dead letters of null cents, and has room for a thousand.
      const visit = { page: `p${n % 2}`, user: n % 7 === 0 ? null : `u${n % 501}`, cents: n % 101 === 0 ? null : n };
      await client.set('default', `k${n % 10}`, JSON.stringify(visit));
      row.visits++;
      row.cents += visit.cents ?? 0;
      if (visit.user !== null) row.users.add(visit.user);
      await client.view('visits').get(visit.page);
    };
    // Ten writes at once share a round of replication, and so cost little more than one.
    const load = (async () => {
      for (; isUpgrading; written += 10)
        await Promise.all([pause(ROUND_MS), ...Array.from({ length: 10 }, (_, i) => write(written + i))]);
    })();
    const expectAgreement = async (node: LaunchedProcess): Promise<void> => {
      const enough = written + 300;
      await untilTrue('more events', async () => written >= enough, 60_000);
      const metrics = await (await ask(node, '/metrics')).text();
      expect(metrics).toContain('tideline_view_');
      expect(metrics).not.toMatch(/^tideline_view_digest_mismatches_total\S* [1-9]/m);
    };
    const countsOn = (node: LaunchedProcess) => jsonOf<{ version: number }>(node, '/v1/views/counts');
    const beforeStop = async (node: LaunchedProcess): Promise<void> => {
      await expectAgreement(node);
      if (node !== nodes[2]) return;
      const reason = 'node 3 (0.3.0)';
      expect((await tideline(nodes[0], 'view', 'describe', 'counts')).stdout).toContain(reason);
      expect(await countsOn(nodes[0])).toMatchObject({ version: 1, state: 'live' });
      expect((await tideline(nodes[0], 'view', 'list')).stdout).toMatch(/counts .* live .*version 2: waits/);
      expect((await tideline(nodes[0], 'view', 'discard', 'visits', '--all')).stderr).toContain(reason);
    };
    const steps = async (): Promise<void> => {
      viewsFile(WRITES + VISITS + countsText('default', 2));
      await upgradeWhileCounting(nodes, beforeStop);
      // These two views still need their replay and their migration. The upgrade itself must leave no problem.
      expect((await statusOf(nodes[0])).problems.filter(({ detail }) => !/\b(visits|counts)\b/.test(detail))).toEqual(
        [],
      );
      for (const node of nodes) await expectAgreement(node);
    };
    await Promise.all([load, steps().finally(() => (isUpgrading = false))]);

    expect((await jsonOf<{ deadLetters: number }>(nodes[0], '/v1/views/visits')).deadLetters).toBeGreaterThan(0);
    expect(await tideline(nodes[0], 'view', 'replay', 'visits', '--all')).toMatchObject({ code: 0 });
    for (const node of nodes) {
      for (const [i, { users, ...sums }] of rows.entries()) {
        const row = await jsonOf(node, `/v1/views/visits/entries/p${i}`);
        expect(row).toEqual({ page: `p${i}`, users: users.size, ...sums });
      }
      await untilTrue('the migration', async () => (await countsOn(node)).version === 2);
      expect(await jsonOf(node, '/v1/views/counts/entries/k0')).toBe(1000 + Math.ceil(written / 10));
      expect(readFileSync(node.logFile, 'utf8')).not.toMatch(/Digests|rule of 0\.3\.0/);
    }
    // The status has what the nodes' last beats reported.
    await untilTrue('a status without problems', async () => (await statusOf(nodes[0])).problems.length === 0);
  },
);

testWithRelease(
  '[versions] distinct values that 0.3.0 (built in TIDELINE_TEST_RELEASE_030) has counted from a trimmed log stay counted, each once, also after a split',
  async () => {
    machines = await separateMachines();
    machines.dist = join(RELEASE!, 'dist/image');
    const node = machines.start('node', 0, ...viewsFile(VISITS), '--snapshot-interval-ms', '1s');
    await ready(node);
    const visit = async (from: number, cents: number | null): Promise<void> => {
      const users = [null, ...Array.from({ length: 200 }, (_, i) => `u${from + i}`)];
      const visits = users.map((user, i) => ({ key: `k${i}`, value: { page: 'home', user, cents } }));
      expect((await ask(node, '/v1/topics/default/records', 'POST', { records: visits })).ok).toBe(true);
    };
    const home = () => jsonOf(node, '/v1/views/visits/entries/home');
    await visit(0, 1);
    await ask(node, '/v1/topics/default', 'PATCH', { retention: { ms: 1000 } });
    const client = await connect(node);
    await untilTrue('the log to be trimmed', async () => {
      await ask(node, '/v1/views/default/entries/k', 'DELETE');
      return (await client.extent('default', 0)).firstOffset > 201;
    });
    expect(await home()).toEqual({ page: 'home', visits: 201, users: 201, cents: 201 });

    await node.stop();
    node.dist = SERVERS;
    node.start();
    await ready(node);
    expect(await home()).toEqual({ page: 'home', visits: 201, users: 200, cents: 201 });
    await untilTrue('the level to rise', async () => (await statusOf(node)).level === THIS_PROGRAM.level);
    await visit(100, null);
    await untilTrue('the events with null to count', async () => {
      await tideline(node, 'view', 'replay', 'visits', '--all');
      return (await jsonOf<{ deadLetters: number }>(node, '/v1/views/visits')).deadLetters === 0;
    });
    expect(await home()).toEqual({ page: 'home', visits: 402, users: 300, cents: 201 });

    expect(await tideline(node, 'topic', 'alter', 'default', '-p', '2', '--yes')).toMatchObject({ code: 0 });
    await visit(200, null);
    expect(await home()).toEqual({ page: 'home', visits: 603, users: 400, cents: 201 });
  },
);
