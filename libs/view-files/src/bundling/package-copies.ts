import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { foldersFrom, isWithin, nearest } from '../folders.js';
import { defect, isInstalled } from '../view-code.js';
import { isBundle } from '../view-bundle.js';

/** Versions that need each other in a circle would be nested without end. */
const NESTING_MAX = 16;

type Dependencies = Readonly<Record<string, string>>;
interface PackageManifest {
  readonly name?: string;
  readonly dependencies?: Dependencies;
  readonly optionalDependencies?: Dependencies;
  readonly peerDependencies?: Dependencies;
}

/**
 * Copies installed packages and their dependencies into a folder, in npm's layout: at the top, or inside the dependent if another version is
 * there. The layout has no links, whichever package manager has made the original, so it can be copied to any system.
 */
export class PackageCopies {
  /** The original folder of each copy. */
  private readonly originals = new Map<string, string>();
  /** The packages that have compiled addons. */
  readonly native = new Set<string>();

  constructor(private readonly folder: string) {}

  get names(): string[] {
    return [...new Set([...this.originals.values()].map(nameOfPackage))].toSorted();
  }

  /** Adds the package of a file for a module in the folder `dependent`. Returns where the file's copy will be. */
  add(file: string, dependent: string): string {
    const original = packageOf(file)!;
    const [copy] = [...this.originals].find(([, each]) => each === original) ?? [];
    return join(copy ?? this.place(nameOfPackage(original), original, dependent), relative(original, file));
  }

  async write(): Promise<void> {
    // The loop also meets the packages that it adds, each after all the dependencies of its parent have their places.
    for (const [copy, original] of this.originals) {
      for (const [name, installed] of dependenciesOf(original)) this.place(name, installed, copy);
      await cp(original, copy, { recursive: true, dereference: true, filter: (path) => this.takes(path, original) });
    }
  }

  private place(name: string, original: string, dependent: string): string {
    const places = foldersFrom(dependent)
      .filter((folder) => isWithin(folder, this.folder))
      .map((folder) => join(folder, 'node_modules', name));
    const visible = places.find((place) => this.originals.has(place));
    if (visible !== undefined && this.originals.get(visible) === original) return visible;
    if (dependent.split('node_modules').length > NESTING_MAX)
      throw defect(original, null, `its dependents are nested more than ${NESTING_MAX} deep`);
    let copy = visible === undefined ? places.at(-1)! : places[0];
    // One module can import two versions of a package, under aliases.
    if (this.originals.has(copy)) copy = `${copy}-${this.originals.size}`;
    this.originals.set(copy, original);
    return copy;
  }

  private takes(path: string, original: string): boolean {
    if (path === original) return true;
    if (path.endsWith('.node')) this.native.add(nameOfPackage(original));
    if (path === join(original, 'node_modules') || /\.d\.[cm]?ts$|\.[cm]?[jt]s\.map$/.test(path)) return false;
    // A package of the workspace may have secrets, such as a .env file.
    return existsSync(path) && (isInstalled(original) || !(basename(path).startsWith('.') || isBundle(path)));
  }
}

const manifestOf = (folder: string): PackageManifest => {
  const file = join(folder, 'package.json');
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8').replace(/^\uFEFF/, '')) as PackageManifest) : {};
};

/** Returns the name and the real folder of each installed package that a package may load. */
export const dependenciesOf = (folder: string): [name: string, folder: string][] => {
  const { dependencies, optionalDependencies, peerDependencies } = manifestOf(folder);
  return Object.keys({ ...dependencies, ...optionalDependencies, ...peerDependencies }).flatMap((name) => {
    const installed = nearest(folder, join('node_modules', name));
    // Validators name TypeScript as a peer for the sake of their types.
    const isForTypes = name.startsWith('@types/') || (name === 'typescript' && !dependencies?.[name]);
    return installed === undefined || isForTypes ? [] : [[name, realpathSync(installed)]];
  });
};

const INSTALLED_NAME = /[/\\]node_modules[/\\]((@[^/\\]+[/\\])?[^/\\@][^/\\]*)$/;

export const nameOfPackage = (folder: string): string =>
  INSTALLED_NAME.exec(folder)?.[1].replace('\\', '/') ?? manifestOf(folder).name ?? basename(folder);

/** Returns the folder of the package that a file belongs to. */
export const packageOf = (file: string): string | undefined =>
  foldersFrom(dirname(file)).find((folder) =>
    isInstalled(file) ? INSTALLED_NAME.test(folder) : manifestOf(folder).name !== undefined,
  );
