import { execFile } from 'node:child_process';

export const TIDELINE = 'apps/cli/bin/tideline.cjs';

export interface Ended {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs the built `tideline` command without a terminal. `onStderr` is called whenever it writes there. */
export const runTideline = (
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  onStderr = (): void => undefined,
): Promise<Ended> =>
  new Promise((resolve) => {
    execFile(process.execPath, [TIDELINE, ...args], { env: { ...process.env, ...env } }, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : Number(error.code ?? 1), stdout, stderr }),
    ).stderr!.on('data', onStderr);
  });

/** Turns a way to run commands into a function that adds --json, and parses the output. */
export const askingBy =
  (run: typeof runTideline) =>
  async <T = Record<string, unknown>>(
    args: readonly string[],
    env: Readonly<Record<string, string>> = {},
  ): Promise<T> => {
    const { code, stdout, stderr } = await run([...args, '--json'], env);
    if (code !== 0) throw new Error(`tideline ${args.join(' ')} ended with ${code}: ${stderr}`);
    return JSON.parse(stdout) as T;
  };

/** Runs a command with --json, and returns what it printed. @throws (rejects) if the command fails */
export const askTideline = askingBy(runTideline);
