import type { FileSystem } from '../disk/file-system.js';
import { createPath, isStrayName, namesIfFolder } from '../disk/folders.js';

/** Leaves in a folder, and in all below it, what macOS, Windows and a new volume do. */
export const addStrayFiles = (fs: FileSystem, folder: string): void => {
  const names = namesIfFolder(fs, folder)?.filter((name) => !isStrayName(name));
  if (names === undefined) return;
  for (const name of names) addStrayFiles(fs, `${folder}/${name}`);
  for (const name of ['lost+found', '.Spotlight-V100', '$RECYCLE.BIN']) createPath(fs, `${folder}/${name}`);
  const files = [
    '.DS_Store',
    'Thumbs.db',
    'desktop.ini',
    '.Spotlight-V100/store-1',
    ...names.map((name) => `._${name}`),
  ];
  for (const name of files) fs.openSync(`${folder}/${name}`, { create: true }).closeSync();
};
