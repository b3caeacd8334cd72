import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, afterEach, describe, expect, test } from '@jest/globals';
import { THIS_PROGRAM } from '#kernel';
import { POSIX, runsOn } from '../../libs/kernel/src/testing/index.js';
import { runTideline } from '../support/command-line.js';
import { startRealCluster } from '../support/real-cluster.js';
import { startNodeProcess, type NodeProcess } from '../support/test-process.js';
import { untilTrue } from '../support/until-true.js';
import { ENDLESS_SHAPES } from './endless-shapes.js';

const folder = mkdtempSync(join(tmpdir(), 'tideline-mistakes-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const stops: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const stop of stops.splice(0)) await stop();
});

const TITLE = 'Everything that somebody should understand about training dragons properly?';
const HEAD = `import { randomUUID } from 'node:crypto';
import { fold, table, topic } from 'tideline/views';
const schema = (check = (value) => value) => ({ '~standard': { version: 1, vendor: 'own', validate: (value) => ({ value: check(value) }) } });
const counting = (name, mistake) => fold(topic(name + '-log', { events: { e: schema() } }), { name, version: 1, initial: 0, on: (n, bad) => (bad && mistake(), n + 1) });
`;
const FIRST_LINE = HEAD.split('\n').length;

let made = 0;
/** Writes a file of views, one declaration on each line. */
const declare = (lines: string[], file = join(folder, `views-${made++}.ts`)): string => {
  writeFileSync(file, HEAD + lines.map((line, i) => `export const view${i} = ${line};`).join('\n'));
  return file;
};

const restOf = (url: string) => {
  const ask = async (method: string, path: string, body?: unknown): Promise<any> => {
    const sent =
      body === undefined ? {} : { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    const response = await fetch(`${url}/v1/${path}`, { method, ...sent });
    return response.status === 204 ? null : response.json();
  };
  const details = async (): Promise<string[]> =>
    (await ask('GET', 'cluster')).problems.map(({ detail }: any) => detail.replace(/^nodes? [\d, and]+: /, ''));
  return {
    ask,
    details,
    append: (view: string, key: string, value: unknown) =>
      ask('POST', `topics/${view}-log/records`, { records: [{ key, type: 'e', value }] }),
    problem: async (pattern: RegExp): Promise<string> => {
      await untilTrue(String(pattern), async () => (await details()).some((detail) => pattern.test(detail)));
      return (await details()).find((detail) => pattern.test(detail))!;
    },
  };
};

const start = async (file: string, { data = join(folder, `data-${made++}`), flags = [] as string[] } = {}) => {
  const program = ['apps/cli/bin/tideline.cjs', 'start', '--data-dir', data, '--views', file, '--view-time-max', '1s'];
  const started: NodeProcess = await startNodeProcess([...flags, ...program]);
  stops.push(() => started.stop('SIGKILL'));
  const cli = (...words: string[]) => runTideline(['--address', `127.0.0.1:${started.basePort + 1}`, ...words]);
  return { ...started, ...restOf(started.url), data, cli };
};

const ALL_SHAPES = [...Object.keys(ENDLESS_SHAPES), 'expression+empty'];
/** One shape for each way in which a stop goes. */
const MAIN_SHAPES = ['empty', 'recursion', 'expression', 'wait', 'condition', 'retry', 'iteration'];

const expectStops = async (command: readonly string[], where: 'main' | 'thread', shapes: readonly string[]) => {
  const [node, ...flags] = command;
  const { stdout } = await promisify(execFile)(node, [
    ...flags,
    'dist/test/processes/endless-calls.js',
    where,
    ...shapes,
  ]);
  expect(stdout).toBe(shapes.map((shape) => `${shape} was stopped and other work went on\n`).join(''));
};

test('calls of every shape are stopped, also in a worker thread', async () => {
  await expectStops([process.execPath], 'main', ALL_SHAPES);
  // On Windows, a node runs in a worker thread.
  await expectStops([process.execPath], 'thread', MAIN_SHAPES);
});

const SENTRY = process.env['TIDELINE_TEST_SENTRY'];

// Sentry opens the inspector's port on loopback, pauses at every exception, and resumes every pause from a thread of its own.
(SENTRY === undefined ? describe.skip : describe)('beside Sentry (TIDELINE_TEST_SENTRY) with local variables', () => {
  /** Returns the flags of Node that load Sentry. The process goes on only when the agent has put variables on an error. */
  const withSentry = (): string[] => {
    const file = join(folder, 'sentry.mjs');
    writeFileSync(
      file,
      `import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread } from 'node:worker_threads';
const isWatched = () => { try { throw new Error('probe'); } catch (error) { return '__SENTRY_ERROR_LOCAL_VARIABLES__' in error; } };
if (isMainThread) {
  const transport = () => ({ send: async () => ({}), flush: async () => true });
  createRequire(${JSON.stringify(join(SENTRY!, 'index.js'))})('@sentry/node').init({ dsn: 'http://key@127.0.0.1/1', transport, includeLocalVariables: true });
  while (!isWatched()) await sleep(20);
}`,
    );
    return ['--import', pathToFileURL(file).href];
  };

  test('a node halts only the view whose function does not return', async () => {
    const file = declare(["counting('waits', () => { const seen = []; while (!seen.includes('id')); })"]);
    const node = await start(file, { flags: withSentry() });
    await node.append('waits', 'bad', true);
    await node.problem(/^view waits halted.*did not return.*for key "bad"/);
    await node.ask('PUT', 'views/default/entries/a', 'Dragons');
    expect(await node.ask('GET', 'views/default/entries/a')).toBe('Dragons');
  });

  test('calls are stopped', () => expectStops([process.execPath, ...withSentry()], 'main', ALL_SHAPES));
});

test("in a node, code that has kept Date since it was loaded recognizes dates, and every clock has the record's time", async () => {
  const kept = 'Kept = Date, kinds = new Map([[Date, true]]), Day = class extends Date {}, now = Date.now';
  const zoned = "Temporal.Now.zonedDateTimeISO('UTC').epochMilliseconds";
  const dates = 'new Date().constructor === Date, new Date(5).constructor === Kept, kinds.has(new Date().constructor)';
  const times = `Date.now(), +new Kept(), +new Day(), now(), Temporal.Now.instant().epochMilliseconds, ${zoned}`;
  const file = declare([
    `0, ${kept}`,
    `fold(topic('clocks-log', { events: { e: schema() } }), { name: 'clocks', version: 1, initial: null, on: (_state, _value, { logTime }) => [${dates}, ...[${times}].map((time) => time === logTime)] })`,
  ]);
  const node = await start(file, { flags: 'Temporal' in globalThis ? [] : ['--harmony-temporal'] });
  await node.append('clocks', 'k', true);
  expect(await node.ask('GET', 'views/clocks/entries/k')).toEqual(Array.from({ length: 9 }, () => true));
});

describe('a function that does not return', () => {
  const HANGS = [
    "counting('loop', () => { for (;;) try { for (;;); } catch {} })",
    `counting('regex', () => /^(\\w+\\s?)*$/.test('${TITLE}'))`,
    "counting('greedy', () => { for (const all = []; ; ) all.push(1.5); })",
    "topic('titles', { value: schema((title) => (/^(\\w+\\s?)*$/.test(title), title)) })",
    "table('default').filter((title) => /^(\\w+\\s?)*$/.test(title)).view({ name: 'plain', version: 1 })",
  ];

  test('harms only its view or its write', async () => {
    const node = await start(declare(HANGS));
    for (const [i, view] of ['loop', 'regex', 'greedy'].entries()) {
      await node.append(view, 'good', false);
      await node.append(view, 'bad', true);
      const at = `views-\\d+\\.ts:${FIRST_LINE + i}`;
      expect(await node.problem(new RegExp(`^view ${view} halted`))).toMatch(
        new RegExp(
          `a function (did not return within 1000 ms|took more than \\d+ MiB).*, for key "bad", at .*${at}\\. .*tideline view skip ${view}$`,
        ),
      );
    }
    expect((await node.ask('PUT', 'views/titles/entries/a', TITLE)).detail).toMatch(
      new RegExp(
        `^topic titles, key "a": in its schema, a function did not return within 1000 ms.*:${FIRST_LINE + 3}$`,
      ),
    );
    expect(await node.ask('PUT', 'views/titles/entries/a', 'Dragons')).toHaveProperty('offset');
    await node.problem(/^topic titles: a function did not return/);

    await node.ask('PUT', 'views/default/entries/a', TITLE);
    expect(await node.problem(/^view plain has halted/)).toMatch(
      new RegExp(`filter, row "a": .*:${FIRST_LINE + 4}\\. Correct or delete that row`),
    );
    await node.ask('PUT', 'views/default/entries/a', 'Dragons');
    expect(await node.ask('GET', 'views/plain/entries/a')).toBe('Dragons');

    await node.append('regex', 'good', false);
    expect(await node.cli('view', 'skip', 'regex')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('regex-log'),
    });
    expect(await node.ask('GET', 'views/regex/entries/good')).toBe(2);
    expect(await node.cli('view', 'skip', 'regex')).toMatchObject({
      stderr: expect.stringContaining('has not halted'),
    });
  });

  test.each([
    ['a generator', '[...(function* () { for (;;); })()]'],
    ['an async function', `void (async () => /^(\\w+\\s?)*$/.test('${TITLE}'))()`],
    ['what follows an await', 'void (async () => { await null; await null; for (;;); })()'],
  ])('ends the node once if it is in %s, and is remembered until the code changes', async (_where, hang) => {
    const file = declare([`counting('lazy', () => ${hang})`]);
    const first = await start(file);
    // The node may end before it answers.
    await Promise.allSettled([first.append('lazy', 'bad', true)]);
    expect(await first.process.ended).not.toBe(0);
    expect(first.process.lastLines()).toMatch(/fatal: view lazy: a function did not return.*cannot be stopped/);
    const memory = join(first.data, 'stopped-calls.json');
    expect(readFileSync(memory, 'utf8')).not.toContain('"bad"');

    const second = await start(file, { data: first.data });
    await second.problem(/^view lazy halted.*for key "bad"/);
    await second.stop();
    if (!hang.includes('function*')) return;
    const third = await start(declare(["counting('lazy', () => undefined)"], file), { data: first.data });
    expect([await third.ask('GET', 'views/lazy/entries/bad'), existsSync(memory)]).toEqual([1, false]);
  });

  const PERMISSION = process.allowedNodeEnvironmentFlags.has('--permission')
    ? '--permission'
    : '--experimental-permission';
  const WITHOUT_INSPECTOR = [PERMISSION, '--allow-worker', '--allow-fs-read=*', '--allow-fs-write=*'];

  test('ends the node once if V8 does not answer, and the next start halts at that very row', async () => {
    // V8 takes no interruption during this search, as it takes hardly any in a loop around a large JSON.parse.
    const blocks = 'Array.prototype.indexOf.call({ length: 2 ** 53 - 1 }, 1)';
    const file = declare([
      `table('default').filter((isBad) => (isBad && ${blocks}, true)).view({ name: 'deaf', version: 1 })`,
    ]);
    const first = await start(file);
    const records = ['a', 'b', 'c'].map((key) => ({ key, value: key === 'b' }));
    await Promise.allSettled([first.ask('POST', 'topics/default/records', { records })]);
    expect(await first.process.ended).not.toBe(0);
    expect(first.process.lastLines()).toMatch(
      /fatal: view deaf: a function did not return.*V8 has not stopped it in time/,
    );

    const second = await start(file, { data: first.data });
    await second.problem(/^view deaf has halted.*row "b"/);
    await second.ask('PUT', 'views/default/entries/b', false);
    expect((await second.ask('GET', 'views/deaf/entries')).entries).toHaveLength(3);
  });

  test('ends the process with its name, and does not abort it, if Node forbids the inspector', async () => {
    const command = [...WITHOUT_INSPECTOR, 'dist/test/processes/endless-calls.js', 'main', 'wait'];
    await expect(promisify(execFile)(process.execPath, command)).rejects.toMatchObject({
      signal: 'SIGKILL',
      stdout: expect.stringContaining('will end the process'),
      stderr: expect.stringMatching(/fatal: topic shapes: .*inspector is not available/),
    });
  });

  test('ends the process with its name if the stop has left an asynchronous context open', async () => {
    const command = ['dist/test/processes/endless-calls.js', 'main', 'scope'];
    await expect(promisify(execFile)(process.execPath, command)).rejects.toMatchObject({
      signal: 'SIGKILL',
      stdout: '',
      stderr: expect.stringMatching(/fatal: topic shapes: .*similar scope/),
    });
  });

  test('holds up a node for few rows of a table, however many have the fault', async () => {
    const node = await start(declare([HANGS[4]]));
    const records = Array.from({ length: 500 }, (_, i) => ({ key: `a${i}`, value: [TITLE] }));
    await node.ask('POST', 'topics/default/records', { records });
    await node.problem(/^view plain has halted.*as for 10 rows before/);
  });

  (runsOn(POSIX, 'a stopped process') ? test : test.skip)(
    'is not one whose process was stopped for longer than the limit',
    async () => {
      const marker = JSON.stringify(join(folder, 'inside'));
      const waits = `() => { require('node:fs').writeFileSync(${marker}, ''); while (require('node:fs').existsSync(${marker})); }`;
      const node = await start(declare([`counting('patient', ${waits})`]));
      const appended = node.append('patient', 'a', true);
      await untilTrue('the call', async () => existsSync(JSON.parse(marker)));
      node.process.child.kill('SIGSTOP');
      const untilMs = Date.now() + 2000;
      await untilTrue('twice the limit', async () => Date.now() > untilMs);
      rmSync(JSON.parse(marker));
      node.process.child.kill('SIGCONT');
      await appended;
      expect([
        await node.ask('GET', 'views/patient/entries/a'),
        (await node.details()).filter((detail) => detail.includes('patient')),
      ]).toEqual([1, []]);
    },
  );
});

test('what a function leaves behind is reported with its view and key, and the node stays up', async () => {
  const strays = {
    rejects: 'void (async () => undefined.coupon)()',
    text: "void Promise.reject('no')",
    later: "void (async () => { await new Promise((done) => setTimeout(done, 1)); throw new Error('late'); })()",
    timer: "void setTimeout(() => setImmediate(() => { throw new Error('tick'); }))",
    spins: 'void setTimeout(() => { for (;;); })',
    // The error has no frame of the file.
    reads: "void require('node:fs/promises').readFile(__dirname + '/missing')",
  };
  const lines = Object.entries(strays).map(([view, stray]) => `counting('${view}', () => ${stray})`);
  const node = await start(declare(lines));
  for (const [i, view] of Object.keys(strays).entries()) {
    await node.append(view, 'bob', true);
    const line = view === 'text' || view === 'reads' ? FIRST_LINE - 1 : FIRST_LINE + i;
    expect(await node.problem(new RegExp(`^view ${view}: `))).toMatch(
      new RegExp(`, for key "bob", at .*views-\\d+\\.ts:${line}\\. Nobody has awaited`),
    );
    expect(await node.ask('GET', `views/${view}/entries/bob`)).toBe(1);
  }
});

test('an error that no call can be blamed for leaves the node up too', async () => {
  const node = await start(
    declare(["counting('reads', () => void require('node:fs').createReadStream(__dirname + '/missing'))"]),
  );
  await node.append('reads', 'bob', true);
  await node.problem(/^the code of --views: Error: ENOENT/);
  expect(await node.ask('GET', 'views/reads/entries/bob')).toBe(1);
});

test('a changed type stays in the status through a restart, a dry run prints it, and a skipped event has its line', async () => {
  const dated =
    "fold(topic('dated-log', { events: { e: schema() } }), { name: 'dated', version: 1, initial: null, on: () => ({ at: new Date() }) })";
  const file = declare([dated, "counting('throws', () => undefined.name)"]);
  const first = await start(file);
  await first.append('dated', 'vase', true);
  await first.append('throws', 'ann', true);
  const changed = `view dated: field at of the state is a Date, which JSON stores as a text, for key "vase", at \\S+:${FIRST_LINE}\\.`;
  await first.problem(new RegExp(changed));
  await first.problem(new RegExp(`^view throws leaves out .*TypeError.*, for key "ann", at \\S+:${FIRST_LINE + 1}\\)`));
  expect((await first.cli('view', 'dead-letters', 'throws')).stdout).toContain(`.ts:${FIRST_LINE + 1}`);
  expect(await first.cli('apply', file, '--dry-run')).toMatchObject({
    code: 0,
    stdout: expect.stringMatching(changed),
  });
  expect(await first.cli('apply', declare(["counting('throws', () => { for (;;); })"]), '--dry-run')).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/view throws: a function did not return .*for key "ann"/),
  });
  expect((await first.cli('snapshot', 'create', '--view', 'dated')).code).toBe(0);
  await first.stop();
  await (await start(file, { data: first.data })).problem(/^view dated: field at of the state is a Date/);
});

test('three nodes agree on the clock and on random numbers, say where they differ, and skip a record together', async () => {
  const stamped = (name: string, id: string) =>
    `fold(topic('${name}-log', { events: { e: schema() } }), { name: '${name}', version: 1, initial: null, on: () => [Date.now(), ${id}] })`;
  const views = declare([
    stamped('pins', 'Math.random()'),
    stamped('ids', 'randomUUID()'),
    "table('pins').map(() => randomUUID()).view({ name: 'rows', version: 1 })",
    "counting('loop', () => { for (;;); })",
  ]);
  const cluster = await startRealCluster({
    killable: 'all',
    given: { views, 'view-time-max': '1s', 'digest-interval-ms': '200' },
  });
  stops.push(() => cluster.stop());
  const nodes = cluster.launcher.processes.map(({ url }) => restOf(url));
  const onAll = (path: string) => Promise.all(nodes.map(({ ask }) => ask('GET', `views/${path}`)));
  for (const view of ['pins', 'ids']) await nodes[0].append(view, 'k', true);
  for (const view of ['ids', 'rows']) await nodes[0].problem(new RegExp(`^view ${view} differs between nodes`));
  expect(new Set((await onAll('pins/entries/k')).map(String)).size).toBe(1);
  expect((await nodes[0].details()).filter((detail) => detail.includes('pins'))).toEqual([]);

  for (const isBad of [false, true, false]) await nodes[0].append('loop', 'k', isBad);
  await nodes[0].problem(/^view loop halted/);
  await untilTrue('the skip', async () => (await nodes[0].ask('POST', 'views/loop/skip')).skipped?.length === 1);
  await untilTrue('both good events', async () => (await onAll('loop/entries/k')).every((count) => count === 2));
});

test('with separate programs, a split waits for the skip of a halted view, and only readers of the source learn the key', async () => {
  const views = declare([
    "counting('loop', () => { for (;;); })",
    "topic('titles', { value: schema((title) => { while (title === 'bad'); }) })",
  ]);
  const cluster = await startRealCluster({ nodes: 1, split: true, given: { views, 'view-time-max': '1s' } });
  stops.push(() => cluster.stop());
  const [{ url }] = cluster.launcher.gateways;
  const gateway = restOf(url);
  expect((await gateway.ask('PUT', 'views/titles/entries/a', 'bad')).detail).toContain(
    'in its schema, a function did not return',
  );
  const keys = [...'abcdefgh'];
  for (const key of keys) await gateway.append('loop', key, key === 'd');
  await gateway.problem(/^view loop halted.*for key "d"/);
  const splitting = runTideline([
    '--address',
    cluster.addresses[0],
    'topic',
    'alter',
    'loop-log',
    '--partitions',
    '2',
    '--yes',
  ]);
  await untilTrue('the split', async () => (await gateway.ask('GET', 'topics/loop-log')).nextPartitions === 2);
  expect((await gateway.ask('POST', 'views/loop/skip')).skipped).toMatchObject([{ topic: 'loop-log', partition: 0 }]);
  expect((await splitting).code).toBe(0);
  const counted = async (): Promise<string> =>
    (await gateway.ask('GET', 'views/loop/entries')).entries?.map(({ key }: any) => key).join('');
  await untilTrue('the other events', async () => (await counted()) === 'abcefgh');
  expect((await gateway.ask('GET', 'views/loop/dead-letters')).events).toMatchObject([{ key: 'd' }]);

  await gateway.append('loop', 'secret', true);
  await gateway.problem(/^view loop halted.*for key "secret"/);
  const as = async (token: string, path: string, body?: object): Promise<string> => {
    const headers = { 'content-type': 'application/json', ...(token && { authorization: `Bearer ${token}` }) };
    return (
      await fetch(`${url}/v1/${path}`, { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) })
    ).text();
  };
  const root = JSON.parse(await as('', 'users', { name: 'root', allow: ['admin'], token: true })).token;
  const { token } = JSON.parse(await as(root, 'users', { name: 'intern', allow: ['read loop'], token: true }));
  expect(await as(token, 'views/loop')).toMatch(/did not return.*for \[only for readers of loop-log\], at /);
  expect(await as(token, 'views/loop/skip', {})).toContain('forbidden');
});

const RELEASE = process.env['TIDELINE_TEST_RELEASE_040'];

(RELEASE === undefined ? test.skip : test)(
  '[versions] hosts of 0.4.0 (built in TIDELINE_TEST_RELEASE_040) and of this release store the same for NaN, until the last one is upgraded',
  async () => {
    const views = declare([
      "fold(topic('debts-log', { events: { e: schema() } }), { name: 'debts', version: 1, initial: {}, on: ({ cents }, price) => ({ cents: (cents ?? 0) + Number(price) }) })",
    ]);
    const given = { views, 'digest-interval-ms': '200' };
    const cluster = await startRealCluster({ killable: 'all', given, releaseOfLast: join(RELEASE!, 'dist/image') });
    stops.push(() => cluster.stop());
    const { processes } = cluster.launcher;
    const nodes = processes.map(({ url }) => restOf(url));
    const debts = () => Promise.all(nodes.map(async ({ ask }) => (await ask('GET', 'views/debts/entries/bob')).cents));
    for (const price of [5, {}, 7]) await nodes[0].append('debts', 'bob', price);
    expect(await debts()).toEqual([7, 7, 7]);
    await nodes[0].problem(/^view debts: field cents of the state is NaN.*skipped once all nodes run 0.5.0/);

    await processes[2].stop();
    processes[2].dist = processes[0].dist;
    processes[2].start();
    await cluster.launcher.ready();
    await untilTrue('the level', async () => (await nodes[0].ask('GET', 'cluster')).level === THIS_PROGRAM.level);
    await untilTrue('the switch', async () => {
      await nodes[0].append('debts', 'probe', {});
      return (await nodes[0].ask('GET', 'views/debts/dead-letters')).events.length > 0;
    });
    for (const price of [{}, 1]) await nodes[0].append('debts', 'bob', price);
    expect(await debts()).toEqual([8, 8, 8]);
    for (const each of processes) expect(readFileSync(each.logFile, 'utf8')).not.toContain('Digests');
  },
);
