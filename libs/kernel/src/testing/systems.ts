const NAMES = { linux: 'Linux', darwin: 'macOS', win32: 'Windows' };

/** Whether this is one of the systems that a test needs. Prints one line if it is not, and the caller then skips the test. */
export const runsOn = (systems: readonly (keyof typeof NAMES)[], what: string): boolean => {
  if (systems.some((system) => system === process.platform)) return true;
  process.stderr.write(`skipped: ${what} needs ${systems.map((system) => NAMES[system]).join(' or ')}\n`);
  return false;
};

/** The systems with `sh`, signals and file modes. */
export const POSIX = ['linux', 'darwin'] as const;
