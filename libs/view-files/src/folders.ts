import { existsSync } from 'node:fs';
import { dirname, isAbsolute, join, relative, sep } from 'node:path';

/** Returns the folder and its parents, the nearest first. */
export const foldersFrom = (folder: string): string[] =>
  dirname(folder) === folder ? [folder] : [folder, ...foldersFrom(dirname(folder))];

/** Returns the nearest path with one of the names, in the folder or above it. */
export const nearest = (folder: string, ...names: string[]): string | undefined =>
  foldersFrom(folder)
    .flatMap((each) => names.map((name) => join(each, name)))
    .find((path) => existsSync(path));

export const isWithin = (path: string, folder: string): boolean => {
  const way = relative(folder, path);
  return way.split(sep)[0] !== '..' && !isAbsolute(way);
};
