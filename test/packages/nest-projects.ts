/** Projects with both packages, and with the settings that `nest new` of each version writes. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { installFromHere, run, type Installations } from './installation.js';

export const PROJECTS = 'test/packages/projects';
const { packageManager: PNPM } = JSON.parse(readFileSync(`${PROJECTS}/nest-10/package.json`, 'utf8')) as Record<
  string,
  string
>;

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

/** Stands in for `nest build` and `nest start`, because Nest's CLI doubles an installation. */
const NEST_CLI = `#!/bin/sh
tsc -p tsconfig.build.json || exit
if [ "$1" = start ]; then exec node dist/main; fi
`;

const addNestCli = (project: string): void =>
  writeFileSync(join(project, 'node_modules/.bin/nest'), NEST_CLI, { mode: 0o755 });

const copyOf = (name: string, { folder }: Installations): string => {
  cpSync(join(PROJECTS, name), join(folder, name), { recursive: true });
  return join(folder, name);
};

export const reachesRegistry = (): boolean =>
  spawnSync('npm', ['view', 'reflect-metadata', 'name', '--fetch-retries=0']).status === 0;

/** Returns the application's folder in a monorepo, which pnpm installs from its lock file. */
export const installNest10 = async (installations: Installations): Promise<string> => {
  const cwd = copyOf('nest-10', installations);
  const manifest = join(cwd, 'apps/shop/package.json');
  const shop = JSON.parse(readFileSync(manifest, 'utf8')) as { dependencies: object };
  const [whole, client] = installations.tarballs;
  Object.assign(shop.dependencies, { tideline: `file:${whole}`, '@tideline/client': `file:${client}` });
  writeFileSync(manifest, JSON.stringify(shop));
  const flags = ['--no-frozen-lockfile', '--prefer-offline', '--ignore-scripts', '--strict-peer-dependencies'];
  await run('npx', ['--yes', '--prefer-offline', PNPM, 'install', ...flags], { cwd });
  return join(cwd, 'apps/shop');
};

/** npm installs this project from its lock file. */
export const installNest11 = async (installations: Installations): Promise<string> => {
  const cwd = copyOf('nest-11', installations);
  await run('npm', ['install', '--prefer-offline', '--ignore-scripts', '--no-audit', ...installations.tarballs], {
    cwd,
  });
  addNestCli(cwd);
  return cwd;
};

/** This project has the repository's own packages, and so needs no registry. It lacks the optional peer dependencies. */
export const installNest12 = async (installations: Installations, name = 'nest-12'): Promise<string> => {
  const project = await installations.projectWith(name, 'tideline', '@tideline/client');
  installFromHere(project, [...NEST_NEW, '@types/node', 'zod']);
  mkdirSync(join(project, 'node_modules/.bin'));
  symlinkSync('../tideline/apps/cli/bin/tideline.cjs', join(project, 'node_modules/.bin/tideline'));
  for (const tool of ['vitest', 'supertest', '.bin/vitest'])
    symlinkSync(resolve('node_modules', tool), join(project, 'node_modules', tool));
  // Two of our packages have a command `tsc`. Nest's projects use that of TypeScript 6.
  symlinkSync(resolve('node_modules/typescript/bin/tsc'), join(project, 'node_modules/.bin/tsc'));
  addNestCli(project);
  for (const file of NEST_SETTINGS) cpSync(join('examples/shop', file), join(project, file));
  const { scripts } = JSON.parse(readFileSync('examples/shop/package.json', 'utf8')) as { scripts: object };
  writeFileSync(
    join(project, 'package.json'),
    JSON.stringify({ type: 'module', scripts: { ...scripts, tideline: undefined } }),
  );
  return project;
};
