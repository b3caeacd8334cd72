import { spawn, type ChildProcess } from 'node:child_process';
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { cleanups } from '../../libs/kernel/src/testing/index.js';
import { RECIPES } from '../recipes/page.js';
import { promisedLinesOf } from '../repository/page-program.js';
import { hasPostgres, startPostgres } from '../support/postgres-server.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { startNodeProcess } from '../support/test-process.js';
import { untilTrue } from '../support/until-true.js';
import { Installations, compile, installFromHere, run, runCompiler } from './installation.js';
import { describeNestVersions } from './nest-versions.js';
import { PACKED_FILES, filesIn } from './packed-files.js';
import { snippetsOf } from './page-steps.js';
import { testPostgresPage } from './postgres-page.js';
import { testPublicNames } from './public-names.js';

// All tests of the packages are in one spec, so that they are packed once.
describe('the npm packages, installed outside the repository,', () => {
  const folder = mkdtempSync(join(tmpdir(), 'tideline-packages-'));
  const installations = new Installations(folder);
  const [whole, client] = installations.tarballs;
  const started: ChildProcess[] = [];
  let cluster: RealCluster | null = null;

  beforeAll(() => installations.pack());

  afterAll(async () => {
    for (const child of started) child.kill('SIGKILL');
    await cluster?.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  test('contain only the listed files, and so no tests or keys', async () => {
    const { stdout: names } = await run('tar', ['-tzf', whole]);
    expect(names).not.toMatch(/\.spec\.|\.key|\.pem|\/test\//);
    expect(await filesIn(whole)).toEqual(PACKED_FILES.tideline.toSorted());
    expect(await filesIn(client)).toEqual(PACKED_FILES['@tideline/client'].toSorted());
  });

  test.each(['tideline', '@tideline/client'] as const)('name our functions in a stack trace of %s', async (name) => {
    const project = await installations.projectWith('stack', name);
    installFromHere(project, ['reflect-metadata', 'rxjs']);
    const program = `require('${name}').TidelineClient.connect({ addresses: ['no:port'] }).catch((error) => console.log(error.stack))`;
    expect((await run('node', ['-e', program], { cwd: project })).stdout).toContain('at parseAddress (');
  });

  test("have the gateway's producer in the server's bundle, so that both know one class of errors", async () => {
    const script = `tar -xzOf "$0" package/dist/package/node.cjs | grep -o 'require("./index.cjs")\\|BatchingProducer=class'`;
    const { stdout } = await run('sh', ['-c', script, whole]);
    // Only the client of a test node comes from the entry point.
    expect(stdout.trim().split('\n').sort()).toEqual(['BatchingProducer=class', 'require("./index.cjs")']);
  });

  test('pass the checks of arethetypeswrong and publint', async () => {
    for (const file of installations.tarballs) {
      await runCompiler(['node_modules/@arethetypeswrong/cli/dist/index.js', file]);
      const lint = await run('node', ['node_modules/publint/src/cli.js', file]);
      expect(lint.stdout).toContain('All good!');
    }
  });

  test('run a node, the command line and a typed client from `tideline` alone', async () => {
    const project = await installations.projectWith('program', 'tideline');
    installFromHere(project, ['reflect-metadata', 'rxjs']);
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

    // These commands load parts of the server's bundle by name.
    const tideline = (...args: string[]) => run('node', [program, ...args], { cwd: project });
    const node = await startNodeProcess([program, 'start', '--data-dir', 'data'], { cwd: project });
    await tideline('-a', `127.0.0.1:${node.basePort + 1}`, 'backup', 'saved').finally(() => node.stop());
    expect((await tideline('verify', 'saved')).stdout).toContain('no damage found');
    await tideline('restore', 'saved', '--data-dir', 'restored');
    await tideline('salvage', '--data-dir', 'restored', '--yes');
    expect((await tideline('verify', 'restored')).stdout).toContain('no damage found');
  });

  test("have PostgreSQL's driver once, as the image has", async () => {
    const project = await installations.projectWith('driver', 'tideline');
    for (const place of [join(project, 'node_modules/tideline/dist/package'), 'dist/image']) {
      const files = (readdirSync(place, { recursive: true }) as string[]).filter((file) => /\.c?js$/.test(file));
      const hasDriver = (file: string): boolean =>
        readFileSync(join(place, file), 'utf8').replaceAll('\\\n', '').includes('SASL: SCRAM-SERVER-FIRST-MESSAGE');
      expect(files.filter(hasDriver)).toHaveLength(1);
    }
  });

  (hasPostgres('the package with PostgreSQL') ? test : test.skip)(
    'follow PostgreSQL and keep their catalog there from within a Nest application, and check it by their command',
    async () => {
      const server = await startPostgres();
      cleanups.push(() => server.stop());
      await server.sql(
        'CREATE TABLE orders (id int PRIMARY KEY, cents int[]); INSERT INTO orders VALUES (1, ARRAY[5])',
      );
      const project = await installations.projectWith('following', 'tideline');
      const nest = ['common', 'core', 'microservices', 'platform-fastify'].map((name) => `@nestjs/${name}`);
      installFromHere(project, [...nest, 'reflect-metadata', 'rxjs', 'zod']);
      writeFileSync(
        join(project, 'views.js'),
        `import { topic } from 'tideline/views';
import { z } from 'zod';
export const orders = topic('orders', { value: z.object({ cents: z.int().array() }), postgres: { table: 'orders' } });`,
      );
      writeFileSync(
        join(project, 'shop.js'),
        `import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { StandaloneModule } from 'tideline/server';
import { orders } from './views.js';
const database = ['--postgres', '${server.url}', '--catalog-url', '${await server.createDatabase()}'];
const node = StandaloneModule.forRoot([...database, ...process.argv.slice(2)], { views: [orders] });
class Shop {}
Module({ imports: [node.module] })(Shop);
await node.listen(await NestFactory.create(Shop, node.adapter, { logger: node.logger }));`,
      );
      const node = await startNodeProcess(['shop.js'], { cwd: project });
      cleanups.push(() => node.stop());
      await untilTrue('the copy', async () => (await fetch(`${node.url}/v1/views/orders/entries/1`)).ok);
      await server.sql('UPDATE orders SET cents = cents || 7');
      expect(await (await fetch(`${node.url}/v1/views/orders/entries/1`)).json()).toEqual({ cents: [5, 7] });
      expect(await (await fetch(`${node.url}/v1/cluster`)).text()).not.toContain('catalog-down');
      const program = join(project, 'node_modules/tideline/apps/cli/bin/tideline.cjs');
      const dryRun = [
        '-a',
        `127.0.0.1:${node.basePort + 1}`,
        'apply',
        'views.js',
        '--dry-run',
        '--postgres',
        server.url,
      ];
      expect((await run('node', [program, ...dryRun], { cwd: project })).stdout).toContain('/postgres is ready');
    },
  );

  test('run all snippets of docs/client.md, and the stores of the recipes', async () => {
    const project = await installations.projectWith('page', 'tideline');
    installFromHere(project, ['reflect-metadata', 'rxjs', 'express-session', 'keyv']);
    const typed = snippetsOf('docs/client.md', 'ts').join('\n').replace("'127.0.0.1:7401'", 'served.address');
    const stop = 'await client.close();';
    const [shown, end] = typed.split(stop);
    const served = "import { startTestNode } from 'tideline/testing';\nconst served = await startTestNode();";
    writeFileSync(join(project, 'page.ts'), `${served}\n${shown}`);
    await compile(project, 'page.ts');
    const program = join(project, 'page.js');
    writeFileSync(
      program,
      `${readFileSync(program, 'utf8')}
${snippetsOf(RECIPES, 'js').join('\n')}
const sessions = new TidelineStore();
await sessions.set('s1', { cookie: { maxAge: 60_000 }, user: 'ada' });
const session = await new Promise((resolve) => sessions.get('s1', (_error, found) => resolve(found)));
const cache = new Keyv({ store });
await cache.set('answer', 42, 60_000);
console.log(session.user, await cache.get('answer'));
${stop}${end}
await served.stop();
`,
    );
    const { stdout } = await run('node', ['page.js'], { cwd: project });
    expect(stdout.trim().split('\n')).toEqual([...promisedLinesOf(typed), 'ada 42']);
  });

  describeNestVersions(installations);

  testPostgresPage(installations);

  test("trace with the application's own OpenTelemetry, and work without it", async () => {
    const project = await installations.projectWith('traced', 'tideline', '@tideline/client');
    installFromHere(project, ['reflect-metadata', 'rxjs']);
    const program = (before: string): string => `${before}
const node = await (await import('tideline/testing')).startTestNode();
const required = (await import('node:module')).createRequire(process.cwd() + '/')('@tideline/client');
for (const { TidelineClient } of [await import('tideline'), await import('@tideline/client'), required]) {
  const client = await TidelineClient.connect({ addresses: [node.address] });
  const { offset } = await client.set('default', 'k', '1');
  console.log((await client.fetch('default', { from: offset })).records[0].headers.map(({ name }) => name).join());
  await client.close();
}
await node.stop();`;
    const printed = async (before: string): Promise<string> =>
      (await run('node', ['--input-type=module', '-e', program(before)], { cwd: project })).stdout;
    expect(await printed('')).toBe('\n'.repeat(3));
    installFromHere(project, ['@opentelemetry/api', '@opentelemetry/sdk-trace-node']);
    const sdk = "new (await import('@opentelemetry/sdk-trace-node')).NodeTracerProvider().register();";
    expect(await printed(sdk)).toBe('traceparent\n'.repeat(3));
  });

  testPublicNames(installations);

  test('export each type that their declarations have', async () => {
    const project = await installations.projectWith('types', 'tideline', '@tideline/client');
    for (const name of ['tideline/dist/package', '@tideline/client']) {
      const place = join(project, 'node_modules', name);
      const textOf = (files: RegExp): string =>
        readdirSync(place)
          .filter((file) => files.test(file))
          .map((file) => readFileSync(join(place, file), 'utf8'))
          .join('');
      const declared = textOf(/\.d\.cts$/).match(/(?<=^(declare )?(abstract )?(interface|type|class|enum) )[\w$]+/gm)!;
      const exported = textOf(/^\w+\.d\.cts$/)
        .match(/^export .*/gm)!
        .join()
        .split(/[ ,]/);
      expect(declared).toContain('RecordPlace');
      // The client exports messages such as TopicDescriptionMessage without that suffix.
      expect(declared.filter((type) => !exported.includes(type.replace('DescriptionMessage', 'Description')))).toEqual(
        [],
      );
    }
  });

  test('name what they bundle, as the image does', async () => {
    const project = await installations.projectWith('notices', 'tideline', '@tideline/client');
    const componentsIn = (
      place: string,
    ): { readonly name: string; readonly version: string; readonly purl: string }[] =>
      JSON.parse(readFileSync(join(place, 'sbom.cdx.json'), 'utf8')).components;
    for (const place of [join(project, 'node_modules/tideline/dist/package'), 'dist/image']) {
      const notices = readFileSync(join(place, 'THIRD-PARTY-NOTICES.txt'), 'utf8');
      const components = componentsIn(place);
      const bundled = ['fastify', 'typeorm', 'typescript', 'rxjs', 'preact', '@dagrejs/dagre', '@nestjs/core'];
      expect(components.map(({ name }) => name)).toEqual(expect.arrayContaining(bundled));
      // Scanners report the advisories of every listed package against Tideline, whose server is Fastify.
      expect(components.filter(({ name }) => /express|^(multer|body-parser|qs)$/.test(name))).toEqual([]);
      for (const { name, version } of components) expect(notices).toContain(`\n${name} ${version} (`);
      expect(notices).toMatch(/Copyright.*Kamil Mysliwiec/);
    }
    // The client takes RxJS from the application, and has no other library.
    expect(componentsIn(join(project, 'node_modules/@tideline/client'))).toEqual([]);
    expect(readFileSync(join(project, 'node_modules/@tideline/client/README.md'), 'utf8')).toContain('TidelineClient');
  });

  test('start a node by their command, and archive in SQLite', async () => {
    const project = await installations.projectWith('command', 'tideline');
    installFromHere(project, ['reflect-metadata', 'rxjs']);
    const command = join(project, 'node_modules/tideline/apps/cli/bin/tideline.cjs');
    // BusyBox's env takes no options before the program.
    expect(readFileSync(command, 'utf8')).toMatch(/^#!\/usr\/bin\/env \w+\n/);
    expect((await run(command, ['start', '--help'], { cwd: project })).stdout).toContain('--data-dir');
    const program = `const node = await (await import('tideline/testing')).startTestNode({
  topics: ['carts+archive'], options: { 'catalog-url': 'sqlite:' + process.pid + '.sqlite' } });
await node.client.set('carts', 'ann', 'tea', { ttlMs: 60_000 });
await node.advance('1m');
for await (const entry of node.client.archive('carts')) console.log(entry.text());
await node.stop();`;
    expect((await run('node', ['--input-type=module', '-e', program], { cwd: project })).stdout).toBe('tea\n');
    await expect(
      run('node', ['--no-experimental-sqlite', '--input-type=module', '-e', program], { cwd: project }),
    ).rejects.toThrow('needs Node 26 or later');
  });

  test('let a Nest application with only the client package survive a killed node', async () => {
    const project = await installations.projectWith('shop', '@tideline/client');
    installFromHere(project, ['@nestjs/common', '@nestjs/core', '@nestjs/microservices', 'reflect-metadata', 'rxjs']);
    cluster = await startRealCluster({ killable: 'all' });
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
  });
});
