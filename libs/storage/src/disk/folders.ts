import { basename, dirname } from 'node:path';
import { TidelineError } from '#kernel';
import type { FileSystem } from './file-system.js';

/** Hidden files, and what volumes, file managers, archivers and network drives leave in any folder. */
const STRAY_NAME =
  /^\.|^(lost\+found|(eh)?thumbs\.db|desktop\.ini|\$recycle\.bin|system volume information|found\.\d+|icon\r|__macosx|@eadir|#recycle)$/i;

export const isStrayName = (name: string): boolean => STRAY_NAME.test(name);

/** Returns the sorted names in a folder, without the stray ones. */
export const namesWithoutStrays = (fs: FileSystem, folder: string): string[] =>
  fs.readdirSync(folder).filter((name) => !isStrayName(name));

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? '';

/** Whether an error proves that a path is not there. Any other error may pass, and says nothing about the path. */
export const isMissing = (error: unknown): boolean => ['ENOENT', 'ENOTDIR'].includes(codeOf(error));

/** Returns all names in a folder, or null if the path is missing or is a file. */
export const namesIfFolder = (fs: FileSystem, path: string): string[] | null => {
  try {
    return fs.readdirSync(path);
  } catch (error) {
    if (isMissing(error)) return null;
    throw error;
  }
};

/** Creates a folder and its missing parents, durably. */
export const createPath = (fs: FileSystem, directory: string): void => {
  if (directory === '' || fs.existsSync(directory)) return;
  const parent = dirname(directory);
  // A missing drive is its own parent.
  const hasParent = parent !== '.' && parent !== directory;
  if (hasParent) createPath(fs, parent);
  try {
    fs.mkdirSync(directory);
  } catch (error) {
    // Another process may have made the folder meanwhile.
    if (!fs.existsSync(directory)) throw error;
  }
  if (hasParent) fs.syncDirectorySync(parent);
};

/** Whether a path leads to the folder of another name, because the disk ignores letter case. */
export const isOtherCase = (fs: FileSystem, path: string): boolean =>
  fs.existsSync(path) && !fs.readdirSync(dirname(path)).includes(basename(path));

/** Like `createPath`, for a folder whose name a user has chosen. @throws TidelineError `bad-option` if two names would share it */
export const createDistinctPath = (fs: FileSystem, path: string): void => {
  if (!isOtherCase(fs, path)) return createPath(fs, path);
  const message = `${path} exists in another letter case, which this disk takes for the same: the names must differ by more than case`;
  throw new TidelineError('bad-option', message);
};

/** Removes a file, a link, or a folder with all that it holds. It follows no link. */
export const removeTree = (fs: FileSystem, path: string): void => {
  try {
    fs.unlinkSync(path);
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return;
    // Linux refuses to unlink a folder with the first code, and the other systems with the second.
    const names = ['EISDIR', 'EPERM'].includes(codeOf(error)) ? namesIfFolder(fs, path) : null;
    if (names === null) throw error;
    for (const name of names) removeTree(fs, `${path}/${name}`);
    fs.rmdirSync(path);
  }
};

/** Runs a removal that can wait for another time, if another program holds a file or the folder, or has just put a file there. */
export const unlessInUse = (remove: () => void): void => {
  try {
    remove();
  } catch (error) {
    if (!['EBUSY', 'ENOTEMPTY'].includes(codeOf(error))) throw error;
  }
};
