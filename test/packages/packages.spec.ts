import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';

const run = promisify(execFile);
const require = createRequire(import.meta.url);

/** Returns the folder of an installed package, as Node resolves it from another folder. */
const folderOf = (name: string, from: string): string | null => {
  for (let folder = from; ; folder = dirname(folder)) {
    const candidate = join(folder, 'node_modules', name);
    if (existsSync(join(candidate, 'package.json'))) return candidate;
    if (folder === dirname(folder)) return null;
  }
};

/** Copies packages and their dependencies from the local node_modules, as `npm install` would, since tests use no registry. */
const installFromHere = (into: string, names: readonly string[], from = process.cwd()): void => {
  for (const name of names) {
    const source = folderOf(name, from);
    const target = join(into, 'node_modules', name);
    if (source === null || existsSync(target)) continue;
    cpSync(source, target, { recursive: true, filter: (path) => !path.slice(source.length).includes('node_modules') });
    const {
      dependencies = {},
      peerDependencies = {},
      peerDependenciesMeta = {},
    } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')) as Record<
      string,
      Record<string, { optional?: boolean }>
    >;
    const peers = Object.keys(peerDependencies).filter((peer) => !peerDependenciesMeta[peer]?.optional);
    installFromHere(into, [...Object.keys(dependencies), ...peers], source);
  }
};

/** Type-checks and compiles a program as a user's strict project would. */
const compile = async (project: string, file: string): Promise<void> => {
  const options = ['--target', 'es2022', '--module', 'nodenext', '--strict', '--experimentalDecorators'];
  const types = ['--types', 'node', '--typeRoots', resolve('node_modules/@types')];
  await run('node', [require.resolve('typescript/bin/tsc'), ...options, ...types, file], { cwd: project }).catch(
    ({ stdout }: { stdout: string }) => Promise.reject(new Error(stdout)),
  );
};

/** Returns a documentation page's snippets in one language, in order. Incomplete snippets are marked `typescript` instead of `ts`. */
const snippetsOf = (page: string, language: string): string[] =>
  [...readFileSync(page, 'utf8').matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'gms'))].map(
    ([, code]) => code,
  );

describe('the npm packages, installed outside the repository,', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-packages-'));
  const packed = join(folder, 'packed');
  const started: ChildProcess[] = [];
  let cluster: RealCluster | null = null;

  const projectWith = async (name: string, file: string, packageName: string): Promise<string> => {
    const project = join(folder, name);
    const target = join(project, 'node_modules', packageName);
    mkdirSync(target, { recursive: true });
    await run('tar', ['-xzf', join(packed, file), '-C', target, '--strip-components=1']);
    writeFileSync(join(project, 'package.json'), JSON.stringify({ type: 'module' }));
    return project;
  };

  beforeAll(async () => {
    mkdirSync(packed);
    await run('node', ['apps/cli/bin/client-package.mjs', packed], { maxBuffer: 2 ** 26 });
  }, 600_000);

  afterAll(async () => {
    for (const child of started) child.kill('SIGKILL');
    await cluster?.stop();
    rmSync(folder, { recursive: true, force: true });
  }, 120_000);

  test('are small, and contain no tests or keys', async () => {
    const files = readdirSync(packed).sort();
    expect(files).toEqual([
      expect.stringMatching(/^tideline-[\d.]+\.tgz$/),
      expect.stringMatching(/^tideline-client-/),
    ]);
    const sizes = await Promise.all(
      files.map(async (file) => (await run('stat', ['-c', '%s', join(packed, file)])).stdout),
    );
    expect(Number(sizes[0])).toBeLessThan(5_000_000);
    expect(Number(sizes[1])).toBeLessThan(200_000);
    const { stdout: names } = await run('tar', ['-tzf', join(packed, files[0])]);
    expect(names).not.toMatch(/\.spec\.|\.key|\.pem|\/test\//);
  });

  test('pass the checks of arethetypeswrong and publint', async () => {
    for (const file of readdirSync(packed)) {
      await run('node', ['node_modules/@arethetypeswrong/cli/dist/index.js', join(packed, file)]);
      const lint = await run('node', ['node_modules/publint/src/cli.js', join(packed, file)]);
      expect(lint.stdout).toContain('All good!');
    }
  }, 300_000);

  test('run a node, the command line and a typed client from `tideline` alone', async () => {
    const [file] = readdirSync(packed).filter((name) => !name.includes('client'));
    const project = await projectWith('program', file, 'tideline');
    installFromHere(project, ['reflect-metadata']);
    writeFileSync(
      join(project, 'app.ts'),
      `import { TidelineClient } from 'tideline';
import { startTestNode } from 'tideline/testing';
import { Apply, View, expiring, foldView, type Next, type ViewEvent } from 'tideline/views';

@View<number>({ topic: 'orders', name: 'cents', version: 1 })
class Cents {
  @Apply('paid')
  paid(sum: number | null, { value }: ViewEvent<{ cents: number }>): Next<number> {
    return expiring((sum ?? 0) + value.cents, 3_600_000);
  }
}
const paid = { type: 'paid', key: 'ada', value: { cents: 5 } };
const folded = foldView<number>(Cents, [paid, paid]).states.get('ada');

const node = await startTestNode({ topics: ['orders'], views: [Cents] });
const client: TidelineClient = await TidelineClient.connect({ addresses: [node.address] });
for (let i = 0; i < 2; i++)
  await client.append('orders', [{ type: 'paid', key: 'ada', value: JSON.stringify(paid.value) }]);
const entry = await client.get('cents', 'ada');
await client.close();
await node.stop();
console.log(JSON.stringify({ folded, served: Number(entry?.value.toString()) }));
`,
    );
    await compile(project, 'app.ts');
    const { stdout } = await run('node', ['app.js'], { cwd: project });
    expect(JSON.parse(stdout)).toEqual({ folded: 10, served: 10 });
    const program = join(project, 'node_modules/tideline/apps/cli/bin/tideline.cjs');
    expect((await run('node', [program, 'start', '--help'], { cwd: project })).stdout).toContain('--data-dir');
  }, 300_000);

  test('run all snippets of docs/client.md', async () => {
    const [file] = readdirSync(packed).filter((name) => !name.includes('client'));
    const project = await projectWith('page', file, 'tideline');
    installFromHere(project, ['reflect-metadata', 'express-session', 'keyv']);
    const typed = snippetsOf('docs/client.md', 'ts').join('\n').replace("'127.0.0.1:7401'", 'served.address');
    const stop = 'await client.close();';
    const [shown, end] = typed.split(stop);
    writeFileSync(
      join(project, 'page.ts'),
      `import { Apply, View, type ViewEvent } from 'tideline/views';

@View<Order>({ topic: 'orders', name: 'order-totals', version: 1, indexes: { customer: (order) => order.customer } })
class OrderTotals {
  @Apply()
  placed(_order: Order | null, { value }: ViewEvent<Order>): Order {
    return value;
  }
}
const served = await startTestNode({ topics: ['orders', 'orders-by-customer:2'], views: [OrderTotals] });
await served.client.append('orders', [{ key: 'o1', value: JSON.stringify({ customer: 'ann', cents: 7 }) }]);
${shown}`,
    );
    await compile(project, 'page.ts');
    const program = join(project, 'page.js');
    writeFileSync(
      program,
      `${readFileSync(program, 'utf8')}
${snippetsOf('docs/client.md', 'js').join('\n')}
const sessions = new TidelineStore();
await sessions.set('s1', { cookie: { maxAge: 60_000 }, user: 'ada' });
const session = await new Promise((resolve) => sessions.get('s1', (_error, found) => resolve(found)));
const cache = new Keyv({ store });
await cache.set('answer', 42, 60_000);
console.log(session.user, await cache.get('answer'));
const enough = new AbortController();
const forwarding = forward(enough.signal);
for await (const record of client.tail('orders-by-customer', { from: 'earliest' })) {
  console.log('forwarded', record.key.toString(), record.value.toString());
  break;
}
enough.abort();
workers.abort();
await Promise.all([forwarding, billing, counting]);
${stop}${end}
await served.stop();
`,
    );
    const { stdout } = await run('node', ['page.js'], { cwd: project });
    const lines = stdout.trim().split('\n');
    expect(lines[0]).toMatch(/^Ada \d+$/);
    expect(lines).toEqual(
      expect.arrayContaining(['order-3 570', 'o1 7', '5', 'ada 42', 'forwarded ann {"customer":"ann","cents":7}']),
    );
    expect(lines.find((line) => line.startsWith('rejected'))).toMatch(/^rejected \d+$/);
  }, 300_000);

  test('print the install command if the bundled SQLite driver fails, and use an installed one', async () => {
    const [file] = readdirSync(packed).filter((name) => !name.includes('client'));
    const project = await projectWith('elsewhere', file, 'tideline');
    installFromHere(project, ['reflect-metadata']);
    const installed = join(project, 'node_modules/tideline');
    writeFileSync(join(installed, 'dist/package/better_sqlite3.node'), 'of another machine');
    const start = run('node', [join(installed, 'apps/cli/bin/tideline.cjs'), 'start', '--base-port', '0'], {
      cwd: project,
    });
    const failure = await start.catch(({ stderr }: { stderr: string }) => stderr);
    const { devDependencies } = JSON.parse(readFileSync('package.json', 'utf8')) as Record<string, object>;
    const driver = `better-sqlite3@${(devDependencies as Record<string, string>)['better-sqlite3']}`;
    const command = `npm install --ignore-scripts ${driver} && npm explore better-sqlite3 -- npm run install`;
    expect(failure).toContain(`Type this where you start Tideline: ${command}`);
    installFromHere(project, ['better-sqlite3']);
    const program = "import('tideline/testing').then(async (t) => (await t.startTestNode()).stop())";
    await run('node', ['-e', program], { cwd: project });
  }, 120_000);

  test('let a Nest application with only the client package survive a killed node', async () => {
    const [file] = readdirSync(packed).filter((name) => name.includes('client'));
    const project = await projectWith('shop', file, '@tideline/client');
    installFromHere(project, ['@nestjs/common', '@nestjs/core', '@nestjs/microservices', 'reflect-metadata', 'rxjs']);
    cluster = await startRealCluster();
    writeFileSync(
      join(project, 'shop.js'),
      `import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { TidelineClient } from '@tideline/client';
import { TidelineModule } from '@tideline/client/nest';

class ShopModule {}
Module({ imports: [TidelineModule.forRoot({ addresses: process.argv.slice(2) })] })(ShopModule);
const app = await NestFactory.createApplicationContext(ShopModule, { logger: false });
const client = app.get(TidelineClient);
process.stdin.on('data', async () => {
  const { result } = await client.command('default', 'sold', 'incrby', [1]);
  console.log(result);
});
console.log('ready');
`,
    );
    const shop = spawn('node', ['shop.js', ...cluster.addresses], { cwd: project, stdio: ['pipe', 'pipe', 'inherit'] });
    started.push(shop);
    const lines = shop.stdout.setEncoding('utf8')[Symbol.asyncIterator]() as AsyncIterator<string>;
    const next = async (): Promise<string> => String((await lines.next()).value).trim();
    const sell = (): Promise<string> => {
      shop.stdin.write('one\n');
      return next();
    };
    expect(await next()).toBe('ready');
    expect(await sell()).toBe('1');
    (await cluster.leader('default')).kill('SIGKILL');
    expect([await sell(), await sell()]).toEqual(['2', '3']);
  }, 300_000);
});
