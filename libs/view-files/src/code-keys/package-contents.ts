import { readFileSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { sep } from 'node:path';
import { dependenciesOf, nameOfPackage, packageOf } from '../bundling/package-copies.js';
import { isBundle, portablePath } from '../view-bundle.js';
import { isInstalled, isModuleFile, isTypeScript, shown } from '../view-code.js';
import { isSchemaPackage } from './environment-reads.js';
import { filesLoadedBy, unwatchedFiles } from './loaded-files.js';
import { readsOfPackage } from './package-reads.js';
import { hashOf } from './statements.js';

/** Reading a larger package would take too long for a start. */
const PACKAGE_FILES_MAX = 10_000;
const PACKAGE_BYTES_MAX = 128 * 2 ** 20;
const UNREAD = /\.(d\.[cm]?ts|map|md|tsbuildinfo)$/;
const FILE_SYSTEM = /['"](node:)?fs(\/promises)?['"]/;
/** An application that embeds the node has always loaded these before the views. They read variables and files only for themselves. */
const FRAMEWORKS = /^(typeorm|tideline|@nestjs\/(?!config$).+)$/;

export interface PackageContents {
  readonly name: string;
  readonly hash: string;
  /** The folders of the package and of all packages that it depends on or has required. */
  readonly folders: readonly string[];
}

interface FolderContents {
  readonly hash: string;
  readonly importsFileSystem: boolean;
}

/** Node keeps a package that it has loaded, so a reload of the views must keep the hash of that time too. */
const byFile = new Map<string, PackageContents>();
const byFolder = new Map<string, FolderContents>();

/** Covers the package of an imported file, and all packages that it depends on or has required. @throws Error that says why it cannot */
export const packageContentsOf = (file: string): PackageContents => {
  if (byFile.has(file)) return byFile.get(file)!;
  const home = folderOf(file);
  const folders = new Set([home]);
  const parts: unknown[] = [portablePath(home, file)];
  const required = filesLoadedBy(file);
  // A JSON file of the application counts by itself, since the application's folder may also have the node's data.
  const isOwnJson = (each: string): boolean => each.endsWith('.json') && !isInstalled(each);
  parts.push(required.filter(isOwnJson).map((each) => hashOf(readFileSync(each))));
  const files = required.filter((each) => !isOwnJson(each));
  for (const folder of folders) {
    const dependencies = dependenciesOf(folder);
    for (const [, installed] of dependencies) folders.add(installed);
    if (folder === [...folders].at(-1))
      for (const each of files) if (![...folders].some((known) => isPartOf(each, known))) folders.add(folderOf(each));
    if (!byFolder.has(folder)) byFolder.set(folder, contentsIn(folder));
    const contents = byFolder.get(folder)!;
    parts.push(
      contents.hash,
      dependencies.map(([name, installed]) => [name, [...folders].indexOf(installed)]),
    );
  }
  const name = nameOfPackage(home);
  const hash = hashOf(JSON.stringify(parts));
  byFile.set(file, { name, hash, folders: [...folders] });
  return byFile.get(file)!;
};

/** Returns the parts of a key for the files outside these packages that they have read. @throws Error if those are not known */
export const filesReadBy = ({ name, folders }: PackageContents): Record<string, string> => {
  const parts: Record<string, string> = {};
  for (const folder of folders) {
    const reader = nameOfPackage(folder);
    const reads = readsOfPackage(folder);
    const problem =
      byFolder.get(folder)!.importsFileSystem && isUnwatched(folder, name)
        ? 'the application had loaded it before the views'
        : reads?.problem;
    if (problem) throw new Error(`the node cannot tell what the package ${reader} has read from files: ${problem}`);
    for (const [path, states] of reads?.found ?? [])
      if (!folders.some((each) => isPartOf(path, each)))
        parts[`${shown(path)}, which the package ${reader} reads,`] = hashOf([...states].join());
  }
  return parts;
};

/** Whether the package in a folder may have read something for the `imported` package before the node could watch it. */
export const isUnwatched = (folder: string, imported: string): boolean =>
  ![imported, nameOfPackage(folder)].some((name) => FRAMEWORKS.test(name)) &&
  !isSchemaPackage(folder + sep) &&
  unwatchedFiles.values().some((file) => isPartOf(file, folder));

/** Whether loading the one file may change the package of the other, as a locale or a plugin does. */
export const mayExtend = (file: string, extended: string): boolean => {
  const [own, home] = [packageOf(file) === undefined ? null : folderOf(file), folderOf(extended)];
  if (own === null || own === home) return own === home;
  const required = createRequire(file).cache[file]?.children ?? [];
  return (
    dependenciesOf(own).some(([, installed]) => installed === home) ||
    required.some(({ filename }) => isPartOf(filename, home))
  );
};

export const isPartOf = (file: string, folder: string): boolean =>
  file.startsWith(folder + sep) && !isInstalled(file.slice(folder.length));

const folderOf = (file: string): string => {
  const folder = packageOf(file);
  if (folder === undefined) throw new Error(`${shown(file)} belongs to no package`);
  return realpathSync(folder);
};

const contentsIn = (root: string): FolderContents => {
  const hashes: string[] = [];
  const folders = [root];
  let bytes = 0;
  let importsFileSystem = false;
  for (const folder of folders) {
    for (const entry of readdirSync(folder, { withFileTypes: true }).toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
      if (entry.name === 'node_modules' || entry.name === '.git' || entry.name === '.turbo') continue;
      const path = folder + sep + entry.name;
      const kind = entry.isSymbolicLink() ? statSync(path, { throwIfNoEntry: false }) : entry;
      if (kind?.isDirectory() && (isInstalled(path) || !isBundle(path))) folders.push(path);
      // Node runs no TypeScript of an installed package.
      if (kind?.isFile() && !UNREAD.test(entry.name) && !(isTypeScript(path) && isInstalled(path))) {
        const content = readFileSync(path);
        bytes += content.length;
        hashes.push(path.slice(root.length), hashOf(content));
        importsFileSystem ||= isModuleFile(path) && FILE_SYSTEM.test(content.toString('latin1'));
      }
      if (hashes.length / 2 + folders.length > PACKAGE_FILES_MAX || bytes > PACKAGE_BYTES_MAX)
        throw new Error(`the package in ${shown(root)} is too large to be read at each start`);
    }
  }
  return { hash: hashOf(JSON.stringify(hashes)), importsFileSystem };
};
