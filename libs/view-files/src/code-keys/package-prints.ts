import { existsSync, readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { isBundle, portablePath } from '../view-bundle.js';
import { packageContentsOf } from './package-contents.js';
import { hashOf } from './statements.js';

/** A bundle lacks some of these files, and the others do not run or are made for one system. */
const UNPRINTED = /^\.|^node_modules$|\.(d\.[cm]?ts|map|md|tsbuildinfo|node)$/;

/** Node keeps a package that it has loaded, so a reload of the views must keep the hash of that time too. */
const byFolder = new Map<string, string | null>();

const filesIn = (folder: string): string[] =>
  readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name);
    const isAddonBuild = entry.name === 'build' && existsSync(join(folder, 'binding.gyp'));
    if (UNPRINTED.test(entry.name) || isAddonBuild) return [];
    if (entry.isDirectory()) return isBundle(path) ? [] : filesIn(path);
    return entry.isFile() ? [path] : [];
  });

/** Returns null for a package that is installed only on some systems. */
const printOfFolder = (folder: string): string | null => {
  const manifest = join(folder, 'package.json');
  if (existsSync(manifest) && /"(os|cpu)"\s*:\s*\[/.test(readFileSync(manifest, 'utf8'))) return null;
  const files = filesIn(folder).map((path) => `${portablePath(folder, path)} ${hashOf(readFileSync(path))}`);
  return hashOf(files.toSorted().join());
};

/** Covers the package of a file and its dependencies, as far as they are the same on all systems. @throws Error if they cannot be read */
export const packagePrintOf = (file: string): string => {
  const { folders } = packageContentsOf(file);
  for (const folder of folders) if (!byFolder.has(folder)) byFolder.set(folder, printOfFolder(folder));
  const prints = new Set(folders.flatMap((folder) => byFolder.get(folder) ?? []));
  return hashOf(`${portablePath(folders[0], file)} ${[...prints].toSorted().join()}`);
};
