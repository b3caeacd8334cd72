import { execSync } from 'node:child_process';
import { readFileSync, readdirSync } from 'node:fs';

/** The process's file descriptors, which files and sockets share. */
export interface OpenFiles {
  /** The limit, as `ulimit -n` shows it; Infinity if the system has none. */
  readonly max: number;
  count(): number;
}

/** Node's diagnostic report has the limit too, but blocks for seconds while it looks up the name of each socket's address. */
export const openFilesMaxOn = (platform: NodeJS.Platform): number => {
  if (platform === 'win32') return Infinity;
  const soft =
    platform === 'linux'
      ? /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1]
      : execSync('ulimit -n', { encoding: 'latin1' });
  return Number(soft) || Infinity;
};

let limit: number | undefined;

export const systemOpenFiles: OpenFiles = {
  get max() {
    try {
      return (limit ??= openFilesMaxOn(process.platform));
    } catch {
      return (limit = Infinity);
    }
  },
  count() {
    try {
      return readdirSync('/dev/fd').length;
    } catch (error) {
      // Listing them takes a descriptor, too.
      return (error as NodeJS.ErrnoException).code === 'EMFILE' ? this.max : 0;
    }
  },
};
