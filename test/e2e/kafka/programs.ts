import { execFile, spawnSync } from 'node:child_process';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { test } from '@jest/globals';

export const TIMEOUT_MS = 120_000;
/** The first build of a Go program compiles the library. */
const BUILD_TIMEOUT_MS = 300_000;

export const run = promisify(execFile);
export const succeeds = (program: string, ...args: readonly string[]): boolean => spawnSync(program, args).status === 0;
export const testIf = (isInstalled: boolean): typeof test => (isInstalled ? test : (test.skip as typeof test));
export const python = process.env['TIDELINE_TEST_PYTHON'] ?? 'python3';

export const clientFile = (name: string): string => join('test', 'e2e', 'kafka', 'clients', name);

export const outputOf = async (program: string, args: readonly string[]): Promise<string[]> => {
  const { stdout } = await run(program, [...args], { timeout: TIMEOUT_MS });
  return stdout.trim().split('\n');
};

/** Builds a file of `clients` in an empty folder, and returns the program's path. */
export const buildGo = async (file: string, folder: string): Promise<string> => {
  copyFileSync(clientFile(file), join(folder, 'main.go'));
  await run('go', ['mod', 'init', 'example'], { cwd: folder });
  await run('go', ['mod', 'tidy'], { cwd: folder });
  await run('go', ['build', '-o', 'example', '.'], { cwd: folder, timeout: BUILD_TIMEOUT_MS });
  return join(folder, 'example');
};
