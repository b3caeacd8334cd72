import { execFile, spawn, type ChildProcess } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createRequire, isBuiltin } from 'node:module';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join, resolve } from 'node:path';
import { promisify, stripVTControlCharacters } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { reservePorts } from '../support/free-ports.js';
import { startRealCluster, type RealCluster } from '../support/real-cluster.js';
import { PROGRAM_PAGES, programOf, promisedLinesOf } from '../repository/page-program.js';
import { startNodeProcess } from '../support/test-process.js';
import { PageReader, blocksOf } from './page-steps.js';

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
const compile = async (project: string, ...filesAndFlags: string[]): Promise<void> => {
  const options = ['--target', 'es2022', '--module', 'nodenext', '--strict', '--experimentalDecorators'];
  const types = ['--types', 'node', '--typeRoots', resolve('node_modules/@types')];
  await run('node', [require.resolve('typescript/bin/tsc'), ...options, ...types, ...filesAndFlags], {
    cwd: project,
  }).catch(({ stdout }: { stdout: string }) => Promise.reject(new Error(stdout)));
};

/** Returns a documentation page's snippets in one language, in order. Incomplete snippets are marked `typescript` instead of `ts`. */
const snippetsOf = (page: string, language: string): string[] =>
  [...readFileSync(page, 'utf8').matchAll(new RegExp(`^\`\`\`${language}\\n(.*?)^\`\`\``, 'gms'))].map(
    ([, code]) => code,
  );

/** The packages of an application from `nest new`, without its tools. */
const NEST_NEW = [
  '@nestjs/common',
  '@nestjs/core',
  '@nestjs/platform-express',
  '@nestjs/testing',
  'reflect-metadata',
  'rxjs',
];

/** The settings that `nest new` writes, and that examples/shop has kept. */
const NEST_SETTINGS = [
  'nest-cli.json',
  'tsconfig.json',
  'tsconfig.build.json',
  'vitest.config.ts',
  'vitest.config.e2e.ts',
];

/** Stands in for `nest build` and `nest start`, because the dependencies of Nest's CLI ask for Node 22. */
const NEST_CLI = `#!/bin/sh
tsc -p tsconfig.build.json || exit
if [ "$1" = start ]; then exec node dist/main; fi
`;

/** Visits the routes of docs/nest.md's application, and tries the exports whose peer dependencies are missing. */
const NEST_VISIT = `// src/visit.ts
import { NestFactory } from '@nestjs/core';
import { Observable } from 'rxjs';
import { TidelineClient } from 'tideline';
import { TidelineJsonClient } from 'tideline/nest';
import { StandaloneModule } from 'tideline/server';
import { startTestNode } from 'tideline/testing';
import { AppModule } from './app.module.js';

const node = await startTestNode({ topics: ['orders', 'unbilled'] });
process.env.TIDELINE_ADDRESS = node.address;
const app = await NestFactory.create(AppModule, { logger: false, forceCloseConnections: true });
await app.listen(0, '127.0.0.1');
const url = await app.getUrl();
await fetch(url + '/orders/o1', { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"cents":5}' });
const first = await (await fetch(url + '/orders/first')).text();
let live = '';
for await (const chunk of (await fetch(url + '/orders/live')).body!) if ((live += Buffer.from(chunk)).includes('}')) break;
const isOwnObservable = app.get(TidelineClient).watch('orders') instanceof Observable;
const advice = [() => Reflect.construct(TidelineJsonClient, [{}]), () => StandaloneModule.forRoot()].map((use) => {
  try {
    use();
  } catch (error) {
    return (error as Error).message;
  }
});
await app.get(TidelineClient).close();
const { status } = await fetch(url + '/orders/o2', { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' });
await app.close();
await node.stop();
console.log(JSON.stringify({ first, live, status, isOwnObservable, name: TidelineClient.name, advice }));
`;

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
    await run('node', ['apps/package/build/client-package.mjs', packed], { maxBuffer: 2 ** 26 });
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
    expect(Number(sizes[0])).toBeLessThan(5_350_000);
    expect(Number(sizes[1])).toBeLessThan(170_000);
    const { stdout: names } = await run('tar', ['-tzf', join(packed, files[0])]);
    expect(names).not.toMatch(/\.spec\.|\.key|\.pem|\/test\//);
  });

  test("have the gateway's producer in the server's bundle, so that both know one class of errors", async () => {
    const tarball = join(packed, readdirSync(packed).sort()[0]);
    const script = `tar -xzOf "$0" package/dist/package/node.cjs | grep -o 'require("./index.cjs")\\|BatchingProducer=class'`;
    const { stdout } = await run('sh', ['-c', script, tarball]);
    // Only the client of a test node comes from the entry point.
    expect(stdout.trim().split('\n').sort()).toEqual(['BatchingProducer=class', 'require("./index.cjs")']);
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
  }, 300_000);

  test('run all snippets of docs/client.md', async () => {
    const [file] = readdirSync(packed).filter((name) => !name.includes('client'));
    const project = await projectWith('page', file, 'tideline');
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
${snippetsOf('docs/client.md', 'js').join('\n')}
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
  }, 300_000);

  test.each(['tideline', '@tideline/client'])(
    'run docs/nest.md with %s and only the packages of `nest new`',
    async (name) => {
      const [whole, client] = readdirSync(packed).sort();
      const project = await projectWith(`nest-${name.length}`, whole, 'tideline');
      await projectWith(`nest-${name.length}`, client, '@tideline/client');
      installFromHere(project, NEST_NEW);
      expect(existsSync(join(project, 'node_modules/@nestjs/microservices'))).toBe(false);
      mkdirSync(join(project, 'src'));
      const files = [...snippetsOf('docs/nest.md', 'ts'), NEST_VISIT].map((code) => {
        const file = /^\/\/ (\S+)/.exec(code)![1];
        writeFileSync(join(project, file), code.replaceAll(/'tideline(\/nest)?'/g, `'${name}$1'`));
        return file;
      });
      await compile(project, '--emitDecoratorMetadata', '--isolatedModules', '--skipLibCheck', ...files);
      expect((await run('node', ['--test-reporter=tap', 'src/app.test.js'], { cwd: project })).stdout).toContain(
        '# pass 1',
      );
      const { stdout } = await run('node', ['src/visit.js'], { cwd: project });
      expect(JSON.parse(stdout)).toEqual({
        first: 'o1',
        live: expect.stringContaining('data: {"id":"o1","cents":5}'),
        status: 503,
        isOwnObservable: true,
        name: 'TidelineClient',
        advice: [
          'TidelineJsonClient needs packages that are not installed. Type: npm install @nestjs/microservices',
          'StandaloneModule needs packages that are not installed. Type: npm install @nestjs/microservices @nestjs/platform-fastify',
        ],
      });
    },
    300_000,
  );

  describe('in an empty folder with the packages of the shop,', () => {
    const tutorial = blocksOf('docs/tutorial.md');
    let project: string;
    let reader: PageReader;
    let ports: Awaited<ReturnType<typeof reservePorts>>;

    beforeAll(async () => {
      project = await projectWith('tutorial', readdirSync(packed).sort()[0], 'tideline');
      installFromHere(project, [...NEST_NEW, '@types/node', 'zod']);
      const bin = join(project, 'node_modules/.bin');
      mkdirSync(bin);
      symlinkSync(require.resolve('typescript/bin/tsc'), join(bin, 'tsc'));
      symlinkSync('../tideline/apps/cli/bin/tideline.cjs', join(bin, 'tideline'));
      for (const name of ['vitest', 'supertest', '.bin/vitest'])
        symlinkSync(resolve('node_modules', name), join(project, 'node_modules', name));
      writeFileSync(join(bin, 'nest'), NEST_CLI, { mode: 0o755 });
      for (const name of NEST_SETTINGS) cpSync(join('examples/shop', name), join(project, name));
      ports = await reservePorts(1);
      reader = new PageReader(project, ports.basePort);
    }, 120_000);
    afterEach(async () => {
      await reader.stop();
      rmSync(join(project, 'data'), { recursive: true, force: true });
    }, 120_000);
    afterAll(() => ports.release());

    test('serve the derived view of the README', async () => {
      const blocks = blocksOf('README.md');
      const at = blocks.findIndex(({ file }) => file === 'revenue.ts');
      reader.save(blocks[at]);
      await reader.startNode(blocks[at + 1].code);
      await reader.type(blocks[at + 2]);
      rmSync(join(project, 'revenue.ts'));
    }, 180_000);

    test('compile the examples of the pages on topics, views and streams', async () => {
      const runner = 'declare const expect: <Value>(actual: Value) => { toEqual(expected: Value): void };';
      const programs = {
        ...Object.fromEntries(PROGRAM_PAGES.map((page) => [`${page}.ts`, programOf(page)])),
        ...Object.fromEntries(snippetsOf('docs/changing.md', 'ts').map((code, i) => [`release-${i}.ts`, code])),
        'streams.ts': [runner, ...snippetsOf('docs/streams.md', 'ts')].join('\n'),
      };
      const files = Object.keys(programs);
      for (const [file, code] of Object.entries(programs)) writeFileSync(join(project, file), code);
      const compiled = compile(project, '--ignoreConfig', '--skipLibCheck', '--noEmit', '--declaration', ...files);
      await expect(
        compiled.finally(() => files.forEach((file) => rmSync(join(project, file)))),
      ).resolves.toBeUndefined();
    }, 180_000);

    test('release the second version of docs/changing.md', async () => {
      const [first, start, write, second, read] = blocksOf('docs/changing.md');
      for (const [views, commands] of [
        [first, write],
        [second, read],
      ]) {
        await reader.stop();
        reader.save(views);
        await reader.startNode(start.code);
        await reader.type(commands);
      }
      rmSync(join(project, 'views.ts'));
    }, 180_000);

    test('follow docs/tutorial.md, which ends with the tests of examples/shop', async () => {
      const example = (file: string): string => readFileSync(join('examples/shop', file), 'utf8');
      const { scripts } = JSON.parse(example('package.json')) as { scripts: Record<string, string> };
      // The first block needs a registry, so the test writes what the later steps use of its result.
      const [nestNew, ...steps] = tutorial;
      expect(nestNew.code).toMatch(/^npx @nestjs\/cli@12 new shop && cd shop\nnpm install \S+\.tgz zod\n$/);
      const manifest = join(project, 'package.json');
      writeFileSync(manifest, JSON.stringify({ type: 'module', scripts: { ...scripts, tideline: undefined } }));
      mkdirSync(join(project, 'src'));
      for (const name of ['app.service.ts', 'app.controller.spec.ts']) writeFileSync(join(project, 'src', name), '');

      let printed = '';
      for (const block of steps) {
        const { file, language, code } = block;
        if (file !== undefined) reader.save(block);
        else if (language === 'console') await reader.type(block);
        else if (code === 'npm run tideline\n') await reader.startNode(code);
        else if (code === 'npm start\n') await reader.startApp(code);
        else printed = await reader.run(code);
      }
      expect(stripVTControlCharacters(printed)).toMatch(/Tests +1 passed \(1\).*Tests +2 passed \(2\)/s);
      expect(JSON.parse(readFileSync(manifest, 'utf8')).scripts).toEqual(scripts);
      for (const { file, code } of steps) if (file !== undefined) expect(code).toBe(example(file));
    }, 300_000);

    test('start examples/shop with sample traffic, which its page can follow', async () => {
      for (const name of ['package.json', 'src', 'public'])
        cpSync(join('examples/shop', name), join(project, name), { recursive: true });
      expect(JSON.parse(readFileSync(join(project, 'package.json'), 'utf8')).dependencies.tideline).toBe(
        `file:../../${readdirSync(packed).sort()[0]}`,
      );
      await reader.startApp('npm run demo');
      let live = '';
      for await (const chunk of (await fetch(`http://${reader.appUrl}/top-products`)).body!)
        if ((live += Buffer.from(chunk)).split('data: ').length > 2) break;
      expect(live).toMatch(/data: {"best":\[{"product":"\w+","sold":\d+}/);
    }, 180_000);
  });

  test('embed a node in an application that has the peer dependencies', async () => {
    const project = await projectWith('embedded', readdirSync(packed).sort()[0], 'tideline');
    installFromHere(project, [...NEST_NEW, '@nestjs/microservices', '@nestjs/platform-fastify']);
    writeFileSync(
      join(project, 'main.js'),
      `import { NestFactory } from '@nestjs/core';
import { ClientTCP } from '@nestjs/microservices';
import { TidelineJsonClient } from 'tideline/nest';
import { StandaloneModule } from 'tideline/server';

const node = StandaloneModule.forRoot(['--base-port=0', '--log-level=error']);
const app = await NestFactory.create(node.module, node.adapter, { logger: node.logger });
await node.listen(app);
const { status } = await fetch(await app.getUrl() + '/v1/views/default/entries/a', { method: 'PUT', body: 'b' });
await app.close();
console.log(status, new TidelineJsonClient({}) instanceof ClientTCP);
`,
    );
    expect((await run('node', ['main.js'], { cwd: project })).stdout).toBe('200 true\n');
  }, 120_000);

  test('name what they bundle, as the image does', async () => {
    const [whole, client] = readdirSync(packed).sort();
    const project = await projectWith('notices', whole, 'tideline');
    await projectWith('notices', client, '@tideline/client');
    const componentsIn = (
      place: string,
    ): { readonly name: string; readonly version: string; readonly purl: string }[] =>
      JSON.parse(readFileSync(join(place, 'sbom.cdx.json'), 'utf8')).components;
    for (const place of [join(project, 'node_modules/tideline/dist/package'), 'dist/image']) {
      const notices = readFileSync(join(place, 'THIRD-PARTY-NOTICES.txt'), 'utf8');
      const components = componentsIn(place);
      const bundled = [
        'fastify',
        'typeorm',
        'typescript',
        'rxjs',
        'preact',
        '@dagrejs/dagre',
        '@nestjs/core',
        '@photostructure/sqlite',
      ];
      expect(components.map(({ name }) => name)).toEqual(expect.arrayContaining(bundled));
      for (const { name, version } of components) expect(notices).toContain(`\n${name} ${version} (`);
      expect(notices).toMatch(/Copyright.*Kamil Mysliwiec/);
    }
    // The client takes RxJS from the application, and has no other library.
    expect(componentsIn(join(project, 'node_modules/@tideline/client'))).toEqual([]);
    expect(readFileSync(join(project, 'node_modules/@tideline/client/README.md'), 'utf8')).toContain('TidelineClient');
  });

  // TIDELINE_TEST_NODES lists the folders of other Node binaries, as PATH does.
  test.each([dirname(process.execPath), ...(process.env['TIDELINE_TEST_NODES']?.split(delimiter) ?? [])])(
    'start a node by their command with the Node in %s, and archive in SQLite',
    async (nodeFolder) => {
      const project = await projectWith('command', readdirSync(packed).sort()[0], 'tideline');
      installFromHere(project, ['reflect-metadata', 'rxjs']);
      const env = { ...process.env, PATH: `${nodeFolder}${delimiter}${process.env['PATH']}` };
      const command = join(project, 'node_modules/tideline/apps/cli/bin/tideline.cjs');
      // BusyBox's env takes no options before the program.
      expect(readFileSync(command, 'utf8')).toMatch(/^#!\/usr\/bin\/env \w+\n/);
      expect((await run(command, ['start', '--help'], { cwd: project, env })).stdout).toContain('--data-dir');
      const program = `const node = await (await import('tideline/testing')).startTestNode({
  topics: ['carts+archive'], options: { 'catalog-url': 'sqlite:' + process.pid + '.sqlite' } });
await node.client.set('carts', 'ann', 'tea', { ttlMs: 60_000 });
await node.advance('1m');
for await (const entry of node.client.archive('carts')) console.log(entry.text());
await node.stop();`;
      expect((await run('node', ['--input-type=module', '-e', program], { cwd: project, env })).stdout).toBe('tea\n');
    },
    120_000,
  );

  test('use Node’s SQLite or print the install command if the bundled driver fails, and use an installed one', async () => {
    const [file] = readdirSync(packed).filter((name) => !name.includes('client'));
    const project = await projectWith('elsewhere', file, 'tideline');
    installFromHere(project, ['reflect-metadata', 'rxjs']);
    writeFileSync(join(project, 'node_modules/tideline/dist/package/sqlite.node'), 'of another machine');
    const program = "import('tideline/testing').then(async (t) => (await t.startTestNode()).stop())";
    const start = (...flags: string[]) => run('node', [...flags, '-e', program], { cwd: project });
    const hasSqlite = isBuiltin('node:sqlite');
    if (hasSqlite) await start();
    const withoutSqlite = hasSqlite ? ['--no-experimental-sqlite'] : [];
    const failure = await start(...withoutSqlite).catch(({ stderr }: { stderr: string }) => stderr);
    const { devDependencies } = JSON.parse(readFileSync('package.json', 'utf8')) as Record<string, object>;
    const driver = `@photostructure/sqlite@${(devDependencies as Record<string, string>)['@photostructure/sqlite']}`;
    expect(failure).toContain(`type this where you start Tideline: npm install --ignore-scripts ${driver}`);
    installFromHere(project, ['@photostructure/sqlite']);
    await start(...withoutSqlite);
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
