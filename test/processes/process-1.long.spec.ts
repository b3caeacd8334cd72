import { spawnSync } from 'node:child_process';
import { expect, test } from '@jest/globals';

const NAMESPACE = ['--pid', '--fork', '--kill-child'];
const canMakeNamespaces = spawnSync('unshare', [...NAMESPACE, 'true']).status === 0;
if (!canMakeNamespaces) console.warn('skipped: process 1 of a container, since this user cannot make a PID namespace');

/** Runs a program as a container does; returns its exit code, or null if it had to be killed. */
const exitCodeInContainer = (program: string, ...entrypoint: string[]): number | null => {
  const command = [...entrypoint, process.execPath, '-e', program];
  return spawnSync('unshare', [...NAMESPACE, ...command], { timeout: 5_000, killSignal: 'SIGKILL' }).status;
};

const ENTRYPOINT = ['sh', 'apps/cli/bin/process-1.sh'];
const STOPPED = "process.kill(1, 'SIGTERM'); setInterval(() => undefined, 1000);";

(canMakeNamespaces ? test : test.skip)(
  'a container exits on a SIGTERM that arrives before its program has a handler',
  () => {
    expect(exitCodeInContainer(STOPPED)).toBeNull();
    expect(exitCodeInContainer(STOPPED, ...ENTRYPOINT)).toBe(143);
  },
);

(canMakeNamespaces ? test : test.skip)(
  'a program in a container shuts down gracefully, and its exit code is the container’s',
  () => {
    const program = `process.on('SIGTERM', () => setTimeout(() => process.exit(3), 20)); ${STOPPED}`;
    expect(exitCodeInContainer(program, ...ENTRYPOINT)).toBe(3);
    expect(exitCodeInContainer('process.exitCode = 2', ...ENTRYPOINT)).toBe(2);
  },
);
