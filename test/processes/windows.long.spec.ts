import { execFile } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { Topic } from '#api';
import { TidelineClient } from '#client';
import { nodeFileSystem } from '#storage';
import { isReadyAt } from '../../apps/cli/src/cluster-launcher.js';
import { addStrayFiles } from '../../libs/storage/src/testing/index.js';
import { TIDELINE, askTideline } from '../support/command-line.js';
import { reservePorts, type ReservedPorts } from '../support/free-ports.js';
import { namesBelow } from '../support/names-below.js';
import { TestProcess } from '../support/test-process.js';
import { untilTrue } from '../support/until-true.js';
import { countsText } from '../support/views-file.js';

const { TIDELINE_TEST_WINDOWS_NODE: windowsNode, TIDELINE_TEST_WINE_PREFIX: prefix } = process.env;
const hasWine = windowsNode !== undefined && prefix !== undefined;

const env = { ...process.env, WINEPREFIX: prefix, WINEDEBUG: '-all' };
const ADMIN = { user: 'admin', password: 'a-password-from-powershell' };
const LOGIN = { TIDELINE_USER: ADMIN.user, TIDELINE_PASSWORD: ADMIN.password };
/** A log is trimmed by whole segments, and only up to the oldest snapshot. */
const EARLY_TRIMS = [
  '--segment-bytes=2MiB',
  '--request-bytes-max=1MiB',
  '--record-bytes-max=256KiB',
  '--snapshots-kept=1',
];
const VIEWS = `${countsText('orders', 1)}
  const value = { '~standard': { version: 1, validate: (value: unknown) => ({ value }) } };
  export const orders = counting.topic('orders', { value, retention: { ms: 86_400_000 } });`;

let folder: string;
let ports: ReservedPorts;
let client: TidelineClient | undefined;
const commands: WindowsCommand[] = [];

/** `tideline` on Node for Windows. Its output goes to a file, because that Node cannot use a pipe of Linux. */
class WindowsCommand extends TestProcess {
  private readonly log: string;

  constructor(...args: readonly string[]) {
    const name = `${args[0]}-${commands.length}`;
    const command = ['sh', '-c', 'exec wine "$@" >"$0.log" 2>&1', name, windowsNode!, resolve(TIDELINE), ...args];
    super(command, { name, cwd: folder, env: { ...env, ...LOGIN } });
    this.log = join(folder, `${name}.log`);
    commands.push(this);
  }

  override lastLines(): string {
    if (existsSync(this.log)) this.output = readFileSync(this.log, 'utf8');
    return super.lastLines();
  }
}

const addressOf = (node: number, offset: number): string => `127.0.0.1:${ports.basePort + 100 * node + offset}`;

const start = (node: number, ...options: readonly string[]): Promise<WindowsCommand> =>
  new WindowsCommand('start', `--base-port=${ports.basePort + 100 * node}`, ...options).until(() =>
    isReadyAt(`http://${addressOf(node, 0)}`),
  );

(hasWine ? describe : describe.skip)('[versions] on Node for Windows under Wine (TIDELINE_TEST_WINDOWS_NODE)', () => {
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'tideline-windows-'));
    ports = await reservePorts(3);
  });
  afterEach(async () => {
    await client?.close();
    for (const command of commands.splice(0)) {
      await command.stop('SIGKILL');
      command.lastLines();
    }
    ports.release();
    rmSync(folder, { recursive: true });
  });
  // Wine's server ends by itself soon after its last program.
  afterAll(() => promisify(execFile)('wineserver', ['--wait'], { env }));

  test('a node keeps its data through a trim, a kill, a backup and a restore', async () => {
    writeFileSync(join(folder, 'views.ts'), VIEWS.replaceAll('\n', '\r\n'));
    writeFileSync(join(folder, 'password'), `\ufeff${ADMIN.password}\r\n`, 'utf16le');
    const options = [...EARLY_TRIMS, '--views=views.ts', '--admin-password-file=password', '--topics=con+archive'];
    const dataDir = '--data-dir=var\\my data é';
    const files = (): string[] => namesBelow(join(folder, 'var'));
    const address = `--address=${addressOf(0, 1)}`;
    const ask = (...args: string[]): Promise<unknown> => askTideline([address, ...args], LOGIN);
    const count = async (): Promise<number> => {
      await client!.close();
      client = await TidelineClient.connect({ addresses: [addressOf(0, 1)], ...ADMIN });
      return Number((await client.get('counts', 'ann'))?.value.toString());
    };

    let node = await start(0, dataDir, ...options);
    client = await TidelineClient.connect({ addresses: [addressOf(0, 1)], ...ADMIN });
    await client.set('con', 'expiring', '1', { ttlMs: 1000 });
    for (let n = 0; n < 30; n++) await client.set('orders', 'ann', JSON.stringify({ note: 'x'.repeat(150_000) }));
    expect(await count()).toBe(30);
    await expect(start(1, dataDir)).rejects.toThrow('is in use by');
    await untilTrue('the archived entry', async () => JSON.stringify(await ask('archive', 'con')).includes('expiring'));

    const segments = files().filter((name) => name.endsWith('.log'));
    for (const view of ['orders', 'counts', 'con']) await ask('snapshot', 'create', '--view', view);
    await ask('topic', 'trim', 'orders', '--before', 'latest', '--yes');
    await untilTrue('a deleted segment', async () => segments.some((name) => !files().includes(name)));
    for (let n = 1; n <= 20; n++)
      await Promise.all(['orders', 'con'].map((topic) => client!.set(topic, 'bob', String(n))));
    await node.stop('SIGKILL');
    expect(files()).toContainEqual(expect.stringMatching(/\.journal$/));
    addStrayFiles(nodeFileSystem, join(folder, 'var'));
    node = await start(0, dataDir, ...options);
    expect(await count()).toBe(30);
    expect(String((await client.get('con', 'bob'))?.value)).toBe('20');

    expect(await new WindowsCommand('backup', 'backups\\shop', address).ended).toBe(0);
    const logs = (): string[] => files().filter((name) => /\/group-\d+$/.test(name));
    const hasSnapshots = (): boolean => files().some((name) => name.endsWith('/con-0'));
    const logsBefore = logs().length;
    expect(hasSnapshots()).toBe(true);
    await client.deleteTopic('con');
    await untilTrue('the deleted log and snapshots', async () => logs().length === logsBefore - 1 && !hasSnapshots());
    // Wine turns this signal into Ctrl-C.
    expect(await node.stop('SIGINT')).toBe(0);
    expect(node.lastLines()).toContain('SIGINT: stopping');
    expect(node.output).not.toMatch(/"(error|fatal)"/);

    const restored = `--data-dir=Z:${folder.replaceAll('/', '\\')}\\restored\\1`;
    expect(await new WindowsCommand('restore', 'backups\\shop', restored).ended).toBe(0);
    await start(0, restored, ...options);
    expect(await count()).toBe(30);
  });

  test('three nodes lose no answered write when their leader is killed, and that node catches up', async () => {
    const all = [0, 1, 2];
    const seeds = all.map((node) => addressOf(node, 10)).join(',');
    const startMember = (node: number) => start(node, `--data-dir=cluster\\${node}`, `--join=${seeds}`);
    const nodes = await Promise.all(all.map(startMember));
    client = await TidelineClient.connect({ addresses: all.map((node) => addressOf(node, 1)) });
    const keys = Array.from({ length: 100 }, (_, n) => `key-${n}`);
    const write = (some: readonly string[]) => Promise.all(some.map((key) => client!.set('default', key, key)));
    await write(keys.slice(0, 50));

    // The founders get their ids in the order of --join.
    const leader = (await client.describeTopic('default')).partitions[0].leader! - 1;
    await Promise.all([write(keys.slice(50, 75)), nodes[leader].stop('SIGKILL')]);
    await write(keys.slice(75));

    await startMember(leader);
    // A node also calls itself ready while a whole cluster lacks a leader, and `fetch` does not repeat a refused read as a client would.
    await untilTrue('a leader that the node knows', async () => {
      const { topics } = (await (await fetch(`http://${addressOf(leader, 0)}/v1/topics`)).json()) as {
        topics?: Topic[];
      };
      return Boolean(topics?.find(({ name }) => name === 'default')?.partitions[0].leader);
    });
    const read = async (key: string) =>
      (await fetch(`http://${addressOf(leader, 0)}/v1/views/default/entries/${key}`)).text();
    for (const key of keys) expect(await read(key)).toBe(key);
  });
});
