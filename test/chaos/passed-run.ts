import { spawn } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, expect } from '@jest/globals';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..');

let child: ReturnType<typeof spawn> | null = null;

// On SIGTERM the chaos program stops its nodes, too.
afterAll(async () => {
  if (child === null || child.exitCode !== null || child.signalCode !== null) return;
  const ended = new Promise((resolve) => child!.once('exit', resolve));
  child.kill('SIGTERM');
  await ended;
});

/** Runs the chaos program, expects it to pass, and resolves with its output. */
export const passedRun = async (...args: readonly string[]): Promise<string> => {
  child = spawn(process.execPath, [join(root, 'dist', 'test', 'chaos', 'main.js'), ...args], {
    cwd: root,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let output = '';
  for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (chunk: Buffer) => (output += String(chunk)));
  const code = await new Promise((resolve) => child!.once('exit', resolve));
  // The problems come first, since a reader of a long output may see only its beginning.
  const problems = output.split('\n').filter((line) => /PROBLEM|^FAIL|^ {7}/.test(line));
  expect([...problems, output].join('\n')).toMatch(/chaos passed/);
  expect(code).toBe(0);
  return output;
};
