import { readFileSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { sep } from 'node:path';
import { dependenciesOf, nameOfPackage, packageOf } from '../bundling/package-copies.js';
import { isBundle, portablePath } from '../view-bundle.js';
import { isInstalled, isTypeScript, shown } from '../view-code.js';
import { hashOf } from './statements.js';

/** Reading a larger package would take too long for a start. */
const PACKAGE_FILES_MAX = 10_000;
const PACKAGE_BYTES_MAX = 128 * 2 ** 20;
const UNREAD = /\.(d\.[cm]?ts|map|md|tsbuildinfo)$/;
const VARIABLE = /\bprocess\.env(?:\??\.|\[['"])(\w+)/g;
/** A use of the environment that names no variable, as in Nest's `ConfigService`. */
const ANY_VARIABLE = /\bprocess\.env\s*(?:[,);}]|\[[^'"])/;
/** These packages read variables only for their own settings. */
const GIVES_NO_VARIABLE = /^(typeorm|tideline|@nestjs\/(?!config$).+)$/;

export interface PackageContents {
  readonly name: string;
  readonly hash: string;
  /** The environment variables that the files name in so many words. */
  readonly variables: readonly string[];
  /** Whether the package's own files can read any variable for their caller. */
  readonly readsAnyVariable: boolean;
}

/** Node keeps a package that it has loaded, so a reload of the views must keep the hash of that time too. */
const byFile = new Map<string, PackageContents>();
const byFolder = new Map<string, Omit<PackageContents, 'name'>>();

/** Covers the package of an imported file, and all packages that it depends on or has required. @throws Error that says why it cannot */
export const packageContentsOf = (file: string): PackageContents => {
  if (byFile.has(file)) return byFile.get(file)!;
  const loaded = new Set([createRequire(file).cache[file]]);
  for (const module of loaded) for (const child of module?.children ?? []) loaded.add(child);
  const home = folderOf(file);
  const folders = new Set([home]);
  const parts: unknown[] = [portablePath(home, file)];
  const variables = new Set<string>();
  const files = [...loaded].flatMap((module) => module?.filename ?? []);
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
    for (const name of contents.variables) variables.add(name);
  }
  const name = nameOfPackage(home);
  const readsAnyVariable = byFolder.get(home)!.readsAnyVariable && !GIVES_NO_VARIABLE.test(name);
  byFile.set(file, { name, hash: hashOf(JSON.stringify(parts)), variables: [...variables], readsAnyVariable });
  return byFile.get(file)!;
};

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

const isPartOf = (file: string, folder: string): boolean =>
  file.startsWith(folder + sep) && !isInstalled(file.slice(folder.length));

const folderOf = (file: string): string => {
  const folder = packageOf(file);
  if (folder === undefined) throw new Error(`${shown(file)} belongs to no package`);
  return realpathSync(folder);
};

const contentsIn = (root: string): Omit<PackageContents, 'name'> => {
  const hashes: string[] = [];
  const variables = new Set<string>();
  const folders = [root];
  let [bytes, readsAnyVariable] = [0, false];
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
        const text = content.includes('process.env') ? content.toString('latin1') : '';
        for (const [, name] of text.matchAll(VARIABLE)) variables.add(name);
        readsAnyVariable ||= ANY_VARIABLE.test(text);
      }
      if (hashes.length / 2 + folders.length > PACKAGE_FILES_MAX || bytes > PACKAGE_BYTES_MAX)
        throw new Error(`the package in ${shown(root)} is too large to be read at each start`);
    }
  }
  return { hash: hashOf(JSON.stringify(hashes)), variables: [...variables], readsAnyVariable };
};
