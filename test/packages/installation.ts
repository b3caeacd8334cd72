import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { SHORT_LIVED_COMPILER } from '../support/short-life-flags.js';

export const envWithNode = (folder: string): NodeJS.ProcessEnv => ({
  ...process.env,
  PATH: `${folder}${delimiter}${process.env['PATH']}`,
});

/** Runs a program. Its failure also shows the standard output, where compilers and test runners report. */
export const run = (
  program: string,
  args: readonly string[],
  options: { readonly cwd?: string; readonly env?: NodeJS.ProcessEnv } = {},
): Promise<{ readonly stdout: string; readonly stderr: string }> =>
  promisify(execFile)(program, args, { ...options, maxBuffer: 2 ** 26, timeout: 600_000 }).catch(
    (error: Error & { stdout: string; stderr: string }) =>
      Promise.reject(Object.assign(new Error(error.message + error.stdout), { stderr: error.stderr })),
  );

/** Runs a program of Node that spends its time in TypeScript's compiler. */
export const runCompiler = (args: readonly string[], cwd?: string): Promise<unknown> =>
  run(process.execPath, [...SHORT_LIVED_COMPILER, ...args], { cwd });

/** Returns the folder of an installed package, as Node resolves it from another folder. */
const folderOf = (name: string, from: string): string | null => {
  for (let folder = from; ; folder = dirname(folder)) {
    const candidate = join(folder, 'node_modules', name);
    if (existsSync(join(candidate, 'package.json'))) return candidate;
    if (folder === dirname(folder)) return null;
  }
};

/** Copies packages and their dependencies from the local node_modules, as `npm install` would from a registry. */
export const installFromHere = (into: string, names: readonly string[], from = process.cwd()): void => {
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
export const compile = async (project: string, ...filesAndFlags: string[]): Promise<void> => {
  const options = [
    '--target',
    'es2022',
    '--module',
    'nodenext',
    '--strict',
    '--experimentalDecorators',
    '--skipDefaultLibCheck',
  ];
  const types = ['--types', 'node', '--typeRoots', resolve('node_modules/@types')];
  await runCompiler([resolve('node_modules/typescript/bin/tsc'), ...options, ...types, ...filesAndFlags], project);
};

const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
export const TARBALLS = { tideline: `tideline-${version}.tgz`, '@tideline/client': `tideline-client-${version}.tgz` };
type PackageName = keyof typeof TARBALLS;

/** A folder outside the repository, with the two tarballs and the projects that install them. */
export class Installations {
  constructor(readonly folder: string) {}

  get tarballs(): string[] {
    return Object.values(TARBALLS).map((file) => join(this.folder, file));
  }

  async pack(): Promise<void> {
    await runCompiler(['apps/package/build/client-package.mjs', this.folder]);
  }

  /** Returns the folder of a project of ES modules that has these packages, but not their dependencies. */
  async projectWith(name: string, ...packages: PackageName[]): Promise<string> {
    const project = join(this.folder, name);
    for (const each of packages) {
      const target = join(project, 'node_modules', each);
      mkdirSync(target, { recursive: true });
      await run('tar', ['-xzf', join(this.folder, TARBALLS[each]), '-C', target, '--strip-components=1']);
    }
    writeFileSync(join(project, 'package.json'), JSON.stringify({ type: 'module' }));
    return project;
  }
}
