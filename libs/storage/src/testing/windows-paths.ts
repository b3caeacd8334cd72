import type { FileSystem } from '../disk/file-system.js';

const CALLS_WITH_PATHS = [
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

const withSlashes = (argument: unknown): unknown =>
  typeof argument === 'string' ? argument.replace(/^[a-z]:/i, '').replaceAll('\\', '/') : argument;

/** On Windows, `node:path` turns `/data/a` into `C:\data\a`. This makes a file system in memory take both for one file, as Windows does. */
export const takeWindowsPaths = (prototype: FileSystem): void => {
  if (process.platform !== 'win32') return;
  for (const name of CALLS_WITH_PATHS) {
    const apply = (call: () => unknown, fs: FileSystem, args: unknown[]): unknown =>
      Reflect.apply(call, fs, args.map(withSlashes));
    Reflect.set(prototype, name, new Proxy(prototype[name] as () => unknown, { apply }));
  }
};
