import { Console } from 'node:console';
import { buildProgram, runCommand } from '../../apps/cli/src/main.js';
import { askingBy, type Ended } from './command-line.js';

let last: Promise<unknown> = Promise.resolve();

const call = async (args: readonly string[], env: Readonly<Record<string, string>>): Promise<Ended> => {
  const printed = { stdout: '', stderr: '' };
  const before = { console, stdout: process.stdout.write, stderr: process.stderr.write, env: { ...process.env } };
  for (const name of ['stdout', 'stderr'] as const)
    process[name].write = (chunk: string | Uint8Array, ...rest: unknown[]): boolean => {
      printed[name] += Buffer.from(chunk).toString();
      const done = rest.at(-1);
      if (typeof done === 'function') process.nextTick(done);
      return true;
    };
  globalThis.console = new Console({ stdout: process.stdout, stderr: process.stderr, colorMode: false });
  Object.assign(process.env, env);
  try {
    await runCommand(buildProgram(), ['node', 'tideline', ...args]);
    return { code: Number(process.exitCode ?? 0), ...printed };
  } finally {
    process.exitCode = undefined;
    globalThis.console = before.console;
    process.stdout.write = before.stdout;
    process.stderr.write = before.stderr;
    for (const name of Object.keys(env)) delete process.env[name];
    Object.assign(process.env, before.env);
  }
};

/**
 * Runs a command of `tideline` inside the test's process, which saves a process and, for `apply`, the loading of the compiler. The
 * command gets the process's output and environment meanwhile, so calls take turns. Use `runTideline` for commands that must run side by
 * side, read their input or get a signal.
 */
export const callTideline = (args: readonly string[], env: Readonly<Record<string, string>> = {}): Promise<Ended> => {
  const ended = last.then(() => call(args, env));
  last = ended.catch(() => undefined);
  return ended;
};

/** Calls a command with --json, and returns what it printed. @throws (rejects) if the command fails */
export const callForJson = askingBy(callTideline);
