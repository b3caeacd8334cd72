import { execFile, execFileSync } from 'node:child_process';
import { POSIX, runsOn } from '../../../../libs/kernel/src/testing/index.js';

/** Whether a program of Debian's redis-tools or redis-server is installed. Logs one line if it is missing. */
export const hasProgram = (name: string): boolean => {
  // The ports of Redis to Windows have no Unix sockets.
  if (!runsOn(POSIX, name)) return false;
  try {
    execFileSync(name, ['--version'], { stdio: 'ignore' });
    return true;
  } catch {
    process.stderr.write(`skipped: ${name} is not installed (apt-get install redis-tools redis-server)\n`);
    return false;
  }
};

/** Runs a program and returns its output. Rejects unless it exits with 0 or prints `until`, at which it is killed. */
export const runProgram = (
  name: string,
  args: readonly (string | number)[],
  { input = '', until = null }: { readonly input?: string; readonly until?: string | null } = {},
): Promise<string> =>
  new Promise((resolve, reject) => {
    let printed = '';
    const ended = (): boolean => until !== null && printed.includes(until);
    const child = execFile(name, args.map(String), { timeout: 60_000 }, (error, stdout, stderr) => {
      if (error && !ended()) reject(new Error(`${error.message}\n${stdout}${stderr}`));
      else resolve(stdout + stderr);
    });
    child.stdout?.on('data', (text: string) => {
      printed += text;
      if (ended()) child.kill();
    });
    child.stdin?.end(input);
  });
