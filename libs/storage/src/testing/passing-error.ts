import type { Scheduler } from '#kernel';
import type { DiskFile, FileSystem, OpenOptions } from '../disk/file-system.js';
import { diskError } from './memory-file-system.js';

/** The errors that say nothing about a file's contents. A failed allocation throws the last one, which has no code. */
const KINDS = ['EIO', 'EACCES', 'EMFILE', 'ENOMEM', 'RangeError'] as const;
const WAYS = ['once', 'once done', 'from then on'] as const;

export interface PassingError {
  /** The number of the operation that fails, from 1. */
  readonly at: number;
  readonly kind: (typeof KINDS)[number];
  /** With `once`, the operation has no effect. With `once done`, it has its effect, and fails nevertheless. */
  readonly lasts: (typeof WAYS)[number];
}

/**
 * Returns the errors to try on an attempt that makes so many operations: one for each operation, in which the kinds and the ways take
 * turns. `SIM_SEEDS=15` tries every combination at every operation.
 */
export const passingErrors = (operations: number): PassingError[] => {
  const firstSeed = Number(process.env['SIM_SEED'] ?? 1);
  const seeds = Math.min(Number(process.env['SIM_SEEDS'] ?? 1), KINDS.length * WAYS.length);
  const errors: PassingError[] = [];
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++)
    for (let at = 1; at <= operations; at++)
      errors.push({ at, kind: KINDS[(seed + at) % KINDS.length], lasts: WAYS[(seed + at) % WAYS.length] });
  return errors;
};

const DISK_CALLS = [
  'openSync',
  'existsSync',
  'mkdirSync',
  'rmdirSync',
  'readdirSync',
  'renameSync',
  'unlinkSync',
  'unlink',
  'syncDirectorySync',
  'lockSync',
] as const;
const FILE_CALLS = [
  'write',
  'read',
  'readInto',
  'sync',
  'readSync',
  'writeSync',
  'syncSync',
  'truncateSync',
  'sizeSync',
] as const;

type Call = (...given: unknown[]) => unknown;

/** Counts the operations of a file system in memory, and makes some of them fail. It changes the object that it is given. */
export class FailingOperations {
  /** The operations since the last call of `begin`. */
  count = 0;
  /** The name and the path of the first operation that has failed, for a test's message. */
  failed: string | null = null;
  private error: PassingError | null = null;

  constructor(
    disk: FileSystem,
    private readonly scheduler: Scheduler,
  ) {
    const open = disk.openSync.bind(disk);
    disk.openSync = (path: string, options: OpenOptions): DiskFile => {
      const file = open(path, options);
      for (const name of FILE_CALLS) this.intercept(file, name, path);
      return file;
    };
    for (const name of DISK_CALLS) this.intercept(disk, name);
  }

  /** Counts from 1 again. With null, the disk is healthy. */
  begin(error: PassingError | null): void {
    this.error = error;
    this.count = 0;
    this.failed = null;
  }

  private intercept<Name extends string>(target: Record<Name, unknown>, name: Name, path?: string): void {
    const call = (target[name] as Call).bind(target);
    target[name] = (...given: unknown[]): unknown => {
      const { error } = this;
      const number = ++this.count;
      if (error === null || number < error.at || (number > error.at && error.lasts !== 'from then on'))
        return call(...given);
      const what = `${name} of ${path ?? String(given[0])}`;
      this.failed ??= what;
      const failure =
        error.kind === 'RangeError' ? new RangeError('Array buffer allocation failed') : diskError(error.kind, what);
      const isDone = error.lasts === 'once done';
      if (name.endsWith('Sync')) {
        if (isDone) call(...given);
        throw failure;
      }
      const fail = (): unknown => (given.at(-1) as Call)(failure, Buffer.alloc(0));
      return isDone ? call(...given.slice(0, -1), fail) : this.scheduler.defer(fail);
    };
  }
}
