import { cpSync, mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { streamsCode } from '../recipes/page.js';
import { PROGRAM_PAGES, programOf } from '../repository/page-program.js';
import { reservePorts } from '../support/free-ports.js';
import { describeConduit } from './conduit.js';
import { TARBALLS, compile, installFromHere, run, type Installations } from './installation.js';
import { PROJECTS, installNest10, installNest11, installNest12, reachesRegistry } from './nest-projects.js';
import { PageReader, blocksOf, snippetsOf } from './page-steps.js';

const PACKAGES = Object.keys(TARBALLS);
const OPTIONAL_PEERS = ['@nestjs/microservices', '@nestjs/platform-fastify'];

/** Tries the exports that need optional peer dependencies. */
const TRY_PEERS = `const uses = [
  async () => new (await import('tideline/nest')).TidelineJsonClient({}),
  async () => new (await import('@tideline/client/nest')).TidelineJsonClient({}),
  async () => (await import('tideline/server')).StandaloneModule.forRoot(),
];
for (const use of uses) await use().catch(({ message }) => console.log(message));`;

const example = (file: string): string => readFileSync(join('examples/shop', file), 'utf8');
const forEachPackage = (file: string): string[] => PACKAGES.map((name) => `${basename(name)}/${file}`);

/** Compiles projects/checks with the project's own compiler and settings. Each package gets a copy of `client` and of docs/nest.md. */
const compileChecks = async (project: string): Promise<void> => {
  const checks = join(project, 'checks');
  cpSync(join(PROJECTS, 'checks'), checks, { recursive: true });
  const files = [
    ...readdirSync(join(checks, 'client')).map((file) => [file, readFileSync(join(checks, 'client', file), 'utf8')]),
    ...snippetsOf('docs/nest.md', 'ts').map((code) => [/^\/\/ src\/(\S+)/.exec(code)![1], code]),
  ];
  for (const name of PACKAGES) {
    mkdirSync(join(checks, basename(name)), { recursive: true });
    for (const [file, code] of files)
      writeFileSync(join(checks, basename(name), file), code.replaceAll(/'tideline(\/nest)?'/g, `'${name}$1'`));
  }
  const settings = { extends: '../tsconfig.json', compilerOptions: { rootDir: '.', outDir: 'out' } };
  writeFileSync(join(checks, 'tsconfig.json'), JSON.stringify(settings));
  await run(join(project, 'node_modules/.bin/tsc'), ['-p', checks]);
};

/** Declares the tests in a project of each Nest version. The tests of one project build on each other. */
export const describeNestVersions = (installations: Installations): void => {
  const [, newFolder, views, start, order, ordered, install] = blocksOf('README.md');
  let project: string;
  let reader: PageReader;
  let ports: Awaited<ReturnType<typeof reservePorts>>;

  const useProject = (installNest: typeof installNest12): void => {
    beforeAll(async () => {
      ports = await reservePorts(1);
      project = await installNest(installations);
      reader = new PageReader(project, ports.basePort);
    });
    afterEach(async () => {
      await reader.stop();
      rmSync(join(project, 'data'), { recursive: true, force: true });
    });
    afterAll(() => ports.release());
  };

  /** Runs compiled checks in one process, and returns the report. */
  const runChecks = async (files: readonly string[]): Promise<string> => {
    const cwd = join(project, 'checks/out');
    writeFileSync(join(cwd, 'main.mjs'), files.map((file) => `import './${file}';\n`).join(''));
    const env = { ...process.env, PORT: String(ports.basePort) };
    return (await run('node', ['--test-reporter=tap', 'main.mjs'], { cwd, env })).stdout;
  };

  const testChecks = (): void => {
    test('compile docs/nest.md, and give a public name to each inferred type', async () => {
      await compileChecks(project);
      for (const file of ['declarations.d.ts', ...forEachPackage('results.d.ts')]) {
        const types = readFileSync(join(project, 'checks/out', file), 'utf8');
        expect(types).toMatch(/import\("@?tideline/);
        expect(types).not.toMatch(/node_modules|\/types-|\bany\b/);
      }
    });

    test('run the module, consumers, Nest TCP and an embedded node', async () => {
      const files = [...forEachPackage('app.test.js'), ...forEachPackage('module.test.js'), 'embedded.test.js'];
      expect(await runChecks(files)).toContain('# pass 13\n# fail 0');
    });
  };

  const orderAsInReadme = async (): Promise<void> => {
    await reader.startNode(start.code);
    reader.save(order);
    expect(ordered.code).toMatch(/^\$ node order\.mjs\n.*500/);
    await reader.type(ordered);
  };

  const followTutorial = async (): Promise<void> => {
    // The project stands for the result of the first block.
    const [nestNew, ...steps] = blocksOf('docs/tutorial.md');
    expect(nestNew.code).toBe(`npx @nestjs/cli@12 new shop\ncd shop\n${install.code}`);
    mkdirSync(join(project, 'src'), { recursive: true });
    for (const name of ['app.service.ts', 'app.controller.spec.ts']) writeFileSync(join(project, 'src', name), '');

    let printed = '';
    for (const block of steps) {
      const { file, language, code } = block;
      if (file !== undefined) reader.save(block);
      else if (language === 'console') await reader.type(block);
      else if (code === 'npm run tideline\n') await reader.startNode(code);
      else if (code === 'npm start\n') await reader.startApp(code);
      else printed = await reader.run(`set -e; exec 2>&1\n${code}`);
    }
    expect(stripVTControlCharacters(printed)).toMatch(
      /Tests:? +1 passed( \(1\)|, 1 total).*Tests:? +2 passed( \(2\)|, 2 total)/s,
    );
  };

  const hasRegistry = reachesRegistry();

  (hasRegistry ? describe : describe.skip)(
    '[versions] in a monorepo with Nest 10, TypeScript 5 and pnpm from the npm registry,',
    () => {
      useProject(installNest10);

      test('serve views that import the sources of a workspace package', orderAsInReadme);

      test('run a test node under Jest 29', async () => {
        expect(await reader.run('npm test 2>&1')).toContain('1 passed');
      });

      testChecks();
    },
  );

  (hasRegistry ? describe : describe.skip)(
    '[versions] in a project with Nest 11, TypeScript 5 and npm from the npm registry,',
    () => {
      useProject(installNest11);

      test('follow docs/tutorial.md, with its tests under Jest 30', followTutorial);

      testChecks();
    },
  );

  describe('in a project with Nest 12 and TypeScript 6,', () => {
    useProject(installNest12);

    test('declare, write and read as the README does', async () => {
      expect(install.code).toBe(`npm install PATH/TO/${TARBALLS.tideline} zod\n`);
      expect(newFolder.code).toContain(`\nnpm install ./${TARBALLS.tideline} zod\n`);
      reader.save(views);
      await orderAsInReadme();
    });

    test('compile the examples of the pages on topics, views and streams', async () => {
      const runner =
        'declare const expect: <Value>(actual: Value) => { toEqual(expected: Value): void; toMatchObject(part: object): void };';
      const releases = ['docs/changing.md', 'docs/schemas.md'].flatMap((page) => snippetsOf(page, 'ts'));
      const programs = {
        ...Object.fromEntries(PROGRAM_PAGES.map((page) => [`${page}.ts`, programOf(page)])),
        ...Object.fromEntries(releases.map((code, i) => [`release-${i}.ts`, code])),
        'streams.ts': [runner, streamsCode()].join('\n'),
      };
      const files = Object.keys(programs);
      for (const [file, code] of Object.entries(programs)) writeFileSync(join(project, file), code);
      const compiled = compile(project, '--ignoreConfig', '--skipLibCheck', '--noEmit', '--declaration', ...files);
      await expect(
        compiled.finally(() => files.forEach((file) => rmSync(join(project, file)))),
      ).resolves.toBeUndefined();
    });

    test('deploy both releases of docs/changing.md', async () => {
      const [first, startNode, write, second, read] = blocksOf('docs/changing.md');
      await reader.startNode(startNode.code);
      reader.save(first);
      await reader.type(write);
      reader.save(second);
      // The command polls, so it may miss a step of the node.
      await reader.type(read, { ignoring: /^node 1: .*\n/gm });
      rmSync(join(project, 'views.ts'));
    });

    test('follow docs/tutorial.md, which ends with examples/shop and its tests under Vitest', async () => {
      await followTutorial();
      expect(JSON.parse(readFileSync(join(project, 'package.json'), 'utf8')).scripts).toEqual(
        JSON.parse(example('package.json')).scripts,
      );
      for (const { file, code } of blocksOf('docs/tutorial.md'))
        if (file !== undefined && file !== 'test/jest-e2e.json') expect(code).toBe(example(file));
    });

    test('start examples/shop with sample traffic, which its page can follow', async () => {
      for (const name of ['package.json', 'src', 'public'])
        cpSync(join('examples/shop', name), join(project, name), { recursive: true });
      expect(JSON.parse(readFileSync(join(project, 'package.json'), 'utf8')).dependencies.tideline).toBe(
        `file:../../${TARBALLS.tideline}`,
      );
      await reader.startApp('npm run demo');
      let live = '';
      for await (const chunk of (await fetch(`http://${reader.appUrl}/top-products`)).body!)
        if ((live += Buffer.from(chunk)).split('data: ').length > 2) break;
      expect(live).toMatch(/data: {"best":\[{"product":"\w+","sold":\d+}/);
    });

    describeConduit(() => project);

    describe('with the optional peer dependencies,', () => {
      beforeAll(() => installFromHere(project, OPTIONAL_PEERS));
      afterAll(() =>
        OPTIONAL_PEERS.forEach((name) => rmSync(join(project, 'node_modules', name), { recursive: true })),
      );

      testChecks();
    });

    test('run docs/nest.md with only the packages of `nest new`, and say what the other exports lack', async () => {
      expect(await runChecks(forEachPackage('app.test.js'))).toContain('# pass 2\n# fail 0');
      const { stdout } = await run('node', ['--input-type=module', '-e', TRY_PEERS], { cwd: project });
      expect(stdout.trim().split('\n')).toEqual([
        ...PACKAGES.map(
          () => 'TidelineJsonClient needs packages that are not installed. Type: npm install @nestjs/microservices',
        ),
        'StandaloneModule needs packages that are not installed. Type: npm install @nestjs/microservices @nestjs/platform-fastify',
      ]);
    });
  });
};
