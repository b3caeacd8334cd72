import { readdirSync, realpathSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { TidelineError } from '#kernel';
import { isBundle } from '../view-bundle.js';
import { isModuleFile } from '../view-code.js';

/** Editors and macOS leave hidden files beside sources, and Kubernetes has a second copy of a ConfigMap in a hidden folder. */
export const isPassedOver = (name: string): boolean =>
  /^\.|\.(spec|test)\.\w+$|^(node_modules|dist|coverage|tests?|__\w+__|lost\+found)$/.test(name);

export interface ViewFolder {
  /** The given file, or the modules in the given folder. */
  readonly files: string[];
  readonly filesOfSubfolders: string[];
  readonly folders: string[];
}

/** @throws TidelineError `bad-option` */
export const viewFolderAt = (path: string): ViewFolder => {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) throw new TidelineError('bad-option', `views ${path}: there is no such file or folder`);
  if (!stats.isDirectory()) return { files: [path], filesOfSubfolders: [], folders: [] };
  const found: ViewFolder = { files: [], filesOfSubfolders: [], folders: [path] };
  const seen = new Set([realpathSync(path)]);
  for (const folder of found.folders) {
    for (const name of folder === path ? readdirSync(folder).toSorted() : namesInSubfolder(folder)) {
      if (isPassedOver(name)) continue;
      const inner = join(folder, name);
      if (!isFolder(inner)) {
        if (isModuleFile(name)) (folder === path ? found.files : found.filesOfSubfolders).push(inner);
      } else if (!seen.has(realpathSync(inner)) && !isBundle(inner)) {
        seen.add(realpathSync(inner));
        found.folders.push(inner);
      }
    }
  }
  return found;
};

export const isFolder = (path: string): boolean => {
  try {
    return statSync(path).isDirectory();
  } catch {
    return false;
  }
};

/** A subfolder may be another user's, such as the volume of a database. */
const namesInSubfolder = (folder: string): string[] => {
  try {
    return readdirSync(folder).toSorted();
  } catch (error) {
    if (['EACCES', 'EPERM', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
};
