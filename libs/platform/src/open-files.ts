import { readFileSync, readdirSync } from 'node:fs';

/** The process's file descriptors, which files and sockets share. */
export interface OpenFiles {
  /** The limit, as `ulimit -n` shows it; Infinity if the system has none. */
  readonly max: number;
  count(): number;
}

interface DiagnosticReport {
  readonly userLimits?: { readonly open_files?: { readonly soft: number | 'unlimited' } };
}

/** Node's diagnostic report works on every system, but takes tens of milliseconds. */
const readLimit = (): number => {
  const soft =
    process.platform === 'linux'
      ? /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1]
      : (process.report.getReport() as DiagnosticReport).userLimits?.open_files?.soft;
  return Number(soft) || Infinity;
};

let limit: number | undefined;

export const systemOpenFiles: OpenFiles = {
  get max() {
    try {
      return (limit ??= readLimit());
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
