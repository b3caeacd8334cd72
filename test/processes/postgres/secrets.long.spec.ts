import { execFileSync } from 'node:child_process';
import { readFileSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { SERVERS } from '../../../apps/cli/src/cluster-launcher.js';
import { cleanups } from '../../../libs/kernel/src/testing/index.js';
import { TIDELINE, runTideline } from '../../support/command-line.js';
import { reservePorts } from '../../support/free-ports.js';
import { hasPostgres, startPostgres, type PostgresServer } from '../../support/postgres-server.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { TestProcess } from '../../support/test-process.js';
import { untilTrue } from '../../support/until-true.js';
import { BANK_SQL, bankViewsFile, expectRowsOf, moveIn, problemsOf, projectFolder, untilFollowing } from './bank.js';

const SECRET = 's3cret';
const PASSWORD = `${SECRET}@:/ä`;
const HBA = 'host all postgres 127.0.0.1/32 trust\nhost all ada 127.0.0.1/32 scram-sha-256';
/** A node ends only at an error whose stack shows its own code. */
const CRASH = `
import { existsSync } from 'node:fs';
const DEFECT = Object.assign(new Error('a defect'), { stack: 'Error: a defect\\n    at main (${SERVERS}/main.js:1:1)' });
setInterval(() => { if (existsSync('crash')) process.emit('uncaughtException', DEFECT); }, 100);`;

const titleOf = (pid: number): string => execFileSync('ps', ['-ww', '-o', 'args=', '-p', String(pid)]).toString();

(hasPostgres("PostgreSQL's password") ? describe : describe.skip)("PostgreSQL's password", () => {
  let server: PostgresServer;
  let url: string;

  beforeAll(async () => {
    server = await startPostgres({ files: { 'pg_hba.conf': HBA } });
    await server.sql(`${BANK_SQL}; CREATE ROLE ada LOGIN SUPERUSER PASSWORD '${PASSWORD}'`);
    url = `postgres://ada:${encodeURIComponent(PASSWORD)}@127.0.0.1:${server.port}/postgres`;
  });
  afterAll(() => server.stop());

  /** Starts the command as a user does, without flags of Node, and so in a thread or with new flags. */
  const start = async (folder: string, args: readonly string[], env: Record<string, string> = {}) => {
    const { basePort: port, release } = await reservePorts(1);
    const command = [process.execPath, join(process.cwd(), TIDELINE), 'start', `--base-port=${port}`, ...args];
    const node = new TestProcess(command, { cwd: folder, env: { ...process.env, ...env } });
    cleanups.push(() => node.stop().then(release));
    return { node, port };
  };

  test('shows in no title, log, answer or file of a node, also when it is wrong and when the node crashes', async () => {
    const folder = projectFolder();
    const { node, port } = await start(folder, [
      '--views',
      bankViewsFile(CRASH),
      '--postgres',
      url,
      '--log-level=trace',
    ]);
    await untilFollowing(port);
    const shown = [titleOf(node.child.pid!)];
    expect(shown[0]).toContain('--postgres (hidden)');

    await server.sql(`ALTER ROLE ada PASSWORD 'other'`);
    cleanups.push(async () => void (await server.sql(`ALTER ROLE ada PASSWORD '${PASSWORD}'`)));
    await server.sql(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'ada'`);
    await untilTrue('the problem', async () =>
      JSON.stringify(await problemsOf(port)).includes('password authentication'),
    );
    for (const path of [
      'v1/cluster',
      'v1/topics',
      'v1/views',
      'v1/flow',
      'metrics',
      'readyz',
      'v1/views/accounts/entries/1?timeoutMs=300',
    ])
      shown.push(await (await fetch(`http://127.0.0.1:${port}/${path}`)).text());
    writeFileSync(join(folder, 'crash'), '');
    await untilTrue('the crash', async () => !node.running, 10_000);
    expect(await node.ended).toBe(1);
    expect(node.output).toContain('fatal: a defect');

    const files = readdirSync(join(folder, 'data'), { recursive: true, withFileTypes: true }).filter((each) =>
      each.isFile(),
    );
    expect(files.filter(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes(SECRET))).toEqual([]);
    expect([...shown, node.output].join('\n')).not.toContain(SECRET);
  });

  test.each(['TIDELINE_POSTGRES', 'tideline.yaml'])('is taken from %s', async (place) => {
    const folder = projectFolder();
    const isFile = place.endsWith('.yaml');
    if (isFile) writeFileSync(join(folder, place), `postgres: ${url}\npostgresSlot: of_file\n`);
    const env: Record<string, string> = isFile ? {} : { [place]: url, TIDELINE_POSTGRES_SLOT: 'of_variable' };
    const { port } = await start(folder, ['--views', bankViewsFile()], env);
    await expectRowsOf(server, port);
    const slots = await server.sql('SELECT slot_name FROM pg_replication_slots WHERE active AND NOT temporary');
    expect(slots).toEqual([{ slot_name: isFile ? 'of_file' : 'of_variable' }]);
  });

  test('shows in no title of separate programs, whose materializers follow the database', async () => {
    const given = { views: bankViewsFile(), postgres: url, 'postgres-slot': 'separate' };
    const cluster = await startRealCluster({ killable: 'all', nodes: 1, split: true, given });
    cleanups.push(() => cluster.stop());
    const port = cluster.launcher.gateways[0].basePort;
    await untilFollowing(port);
    await moveIn(server, 1, 10);
    await expectRowsOf(server, port);
    expect(cluster.launcher.processes.map(({ pid }) => titleOf(pid)).join()).not.toContain(SECRET);
  });

  test.each<[string, (url: string) => string[], number, string]>([
    ['the help', (url) => ['start', '--postgres', url, '--help'], 0, '--postgres-slot'],
    ["apply's help", () => ['apply', '--help'], 0, 'TIDELINE_POSTGRES'],
    ['a URL without its option', (url) => ['start', url], 2, '(hidden): unexpected'],
    ['a URL in another option', (url) => ['start', '--join', url], 2, '--join = "(hidden)"'],
    ['a mistyped option', (url) => ['apply', 'views.ts', `--postgress=${url}`], 2, 'unknown option'],
    ['another scheme', (url) => ['start', '--postgres', url.replace('postgres', 'pg')], 2, 'must be postgres://'],
    ['an unknown parameter', (url) => ['start', '--postgres', `${url}?shema=a`], 2, 'shema is not supported'],
    ['a slash in it', (url) => ['start', '--postgres', url.replace('%2F', '/')], 2, 'write / as %2F'],
  ])('shows not with %s', async (_case, args, expectedCode, text) => {
    const env = { TIDELINE_POSTGRES: url, TIDELINE_DATA_DIR: join(projectFolder(), 'data'), TIDELINE_BASE_PORT: '0' };
    const { code, stdout, stderr } = await runTideline(args(url), env);
    expect({ code, output: stdout + stderr }).toEqual({ code: expectedCode, output: expect.stringContaining(text) });
    expect(stdout + stderr).not.toContain(SECRET);
  });
});
