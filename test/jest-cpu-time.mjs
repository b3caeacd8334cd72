import { readFileSync } from 'node:fs';
import circus from 'jest-circus/runner';

/** Linux gives a process's times in hundredths of a second, whatever the kernel's own clock is. */
const TICKS_PER_SECOND = 100;

/** Returns the CPU time of the child processes that have ended, with that of their own children. Only Linux tells it. */
const childSeconds = () => {
  if (process.platform !== 'linux') return 0;
  const stat = readFileSync('/proc/self/stat', 'latin1');
  // The second field is the program's name in brackets, and may have spaces. `cutime` and `cstime` are the fields 16 and 17.
  const [user, system] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(13, 15);
  return (Number(user) + Number(system)) / TICKS_PER_SECOND;
};

const cpuSeconds = () => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6 + childSeconds();
};

/**
 * Runs one spec file as Jest does, and adds `cpuSeconds` to its result: the time of the worker, and of the processes that the file has
 * started. Unlike its duration, that figure hardly depends on which files ran beside it.
 */
export default async function runAndMeasure(...words) {
  const before = cpuSeconds();
  const result = await circus.default(...words);
  return { ...result, cpuSeconds: cpuSeconds() - before };
}
