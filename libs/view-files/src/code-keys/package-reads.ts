/**
 * A package may read its settings from the application's files, as `config` reads config/default.json. Those files decide a view's results
 * just as its code does. So while the views load, Node's functions for reading files note which package calls them, and for which path.
 *
 * A path that is not there needs no note. If a later start finds it, that start notes it, and so gets another key.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { isAbsolute, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { nameOfPackage, packageOf } from '../bundling/package-copies.js';
import { isWithin } from '../folders.js';
import { shown } from '../view-code.js';
import { observeEnvironment } from './environment-reads.js';
import { LOAD_HOOK_FRAME, watchLoads } from './loaded-files.js';
import { hashOf } from './statements.js';

/** Reading more than this twice would take too long for a start. */
const PATHS_PER_PACKAGE_MAX = 10_000;
const FILE_BYTES_MAX = 128 * 2 ** 20;
/** Node's own frames lie between a package's `require` and the read that follows from it. */
const STACK_FRAMES_MAX = 32;
/** These packages read the views' sources, which have their own part of the key. */
const COMPILERS = /^(tideline|typescript)$/;

/** The functions that tell a caller the contents of a file or a folder, and those that tell it only that a path exists. */
const READING = /^(readFile|open|createReadStream|readdir|opendir)(Sync)?$/;
const LOOKING = /^(exists|access|l?stat)(Sync)?$/;

export interface PackageReads {
  /** Describes what the package has found at each path outside its folder. */
  readonly found: Map<string, Set<string>>;
  /** Says why `found` is not all that the package has learned; null if it is. */
  problem: string | null;
}

/** Node keeps a package that it has loaded, so a reload of the views must keep its reads too. */
const byFolder = new Map<string, PackageReads>();
const folderByFile = new Map<string, string | null>();
let watches = 0;
let endings: (() => void)[] = [];
let isNoting = false;

/** Takes the real path of a package's folder. */
export const readsOfPackage = (folder: string): PackageReads | undefined => byFolder.get(folder);

/** Notes the files that packages read until the result is called, which may be done more than once. Variables are noted from now on. */
export const watchPackageReads = (): (() => void) => {
  if (watches++ === 0) {
    observeEnvironment();
    endings = [watchLoads(), replaceFunctions()];
  }
  let isEnded = false;
  return () => {
    if (isEnded) return;
    isEnded = true;
    if (--watches > 0) return;
    for (const end of endings) end();
  };
};

type FileFunction = (...args: unknown[]) => unknown;

const replaceFunctions = (): (() => void) => {
  const restorers: (() => void)[] = [];
  for (const owner of [fs, fs.promises] as unknown as Record<string, FileFunction>[]) {
    for (const name of Object.keys(owner).filter((each) => READING.test(each) || LOOKING.test(each))) {
      const original = owner[name];
      const apply = (target: FileFunction, self: unknown, args: unknown[]): unknown => {
        // A package may have kept this function, and noting a read calls these functions too.
        if (watches > 0 && !isNoting) noteCall(name, args, apply);
        return Reflect.apply(target, self, args);
      };
      const replacement = (owner[name] = new Proxy(original, { apply }));
      // A package may have wrapped the replacement meanwhile, and its wrapper must stay.
      restorers.push(() => owner[name] === replacement && (owner[name] = original));
    }
  }
  syncBuiltinESMExports();
  return () => {
    for (const restore of restorers) restore();
    syncBuiltinESMExports();
  };
};

/** Never throws, since the package's call must behave as usual. */
const noteCall = (name: string, [given, flags]: unknown[], trap: (...args: never[]) => unknown): void => {
  const isWriting = /^open(Sync)?$/.test(name) && typeof flags === 'string' && !flags.startsWith('r');
  // A descriptor comes from an earlier call that was noted.
  if (isWriting || !(typeof given === 'string' || given instanceof URL || Buffer.isBuffer(given))) return;
  isNoting = true;
  let reads: PackageReads | undefined;
  try {
    const folder = folderOfCaller(trap);
    if (folder === null) return;
    reads = byFolder.get(folder) ?? { found: new Map(), problem: null };
    byFolder.set(folder, reads);
    const path = given instanceof URL ? fileURLToPath(given) : resolve(given.toString());
    const state = isWithin(path, folder) ? null : stateOf(path, READING.test(name));
    if (state === null) return;
    if (reads.found.size >= PATHS_PER_PACKAGE_MAX) throw new Error('it reads too many');
    reads.found.set(path, (reads.found.get(path) ?? new Set<string>()).add(state));
  } catch (error) {
    if (reads !== undefined) reads.problem ??= (error as Error).message;
  } finally {
    isNoting = false;
  }
};

/** Returns null if the caller is no package, or is a part of the node. */
const folderOfCaller = (trap: (...args: never[]) => unknown): string | null => {
  const caller = framesBelow(trap)
    .filter((frame) => frame.getFunctionName() !== LOAD_HOOK_FRAME)
    .map((frame) => frame.getFileName() ?? '')
    .map((name) => (name.startsWith('file:') ? fileURLToPath(name) : name))
    .find((name) => isAbsolute(name));
  if (caller === undefined) return null;
  if (!folderByFile.has(caller)) {
    const folder = packageOf(caller);
    const isOther = folder !== undefined && !COMPILERS.test(nameOfPackage(folder));
    folderByFile.set(caller, isOther ? fs.realpathSync(folder) : null);
  }
  return folderByFile.get(caller) ?? null;
};

const framesBelow = (trap: (...args: never[]) => unknown): NodeJS.CallSite[] => {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Object.assign(Error, { prepareStackTrace: (_: Error, frames: unknown) => frames, stackTraceLimit: STACK_FRAMES_MAX });
  try {
    const holder = { stack: [] as NodeJS.CallSite[] };
    Error.captureStackTrace(holder, trap);
    return holder.stack;
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  }
};

/** Describes what a call is about to find, or returns null if nothing is there. @throws Error that says why it cannot */
const stateOf = (path: string, isRead: boolean): string | null => {
  try {
    const stats = fs.statSync(path);
    if (!isRead) return stats.isDirectory() ? 'a folder' : 'a file';
    if (stats.isDirectory()) return hashOf(JSON.stringify(fs.readdirSync(path).toSorted()));
    if (stats.isFile() && stats.size <= FILE_BYTES_MAX) return hashOf(fs.readFileSync(path));
  } catch (error) {
    // The package meets the same error, and may go on without the file.
    const { code = 'an error' } = error as NodeJS.ErrnoException;
    return code === 'ENOENT' || code === 'ENOTDIR' ? null : code;
  }
  throw new Error(`${shown(path)} is too large, or is no plain file`);
};
