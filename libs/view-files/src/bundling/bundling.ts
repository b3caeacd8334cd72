import { existsSync, mkdirSync, mkdtempSync, readdirSync, realpathSync, writeFileSync } from 'node:fs';
// On Windows, `cpSync` of Node 22 garbles paths that are not ASCII.
import { cp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { TidelineError, toTidelineError } from '#kernel';
import { topicsOf, type Declarations } from '#views';
import { hashOf } from '../code-keys/statements.js';
import { exportedDeclarations } from '../exported-declarations.js';
import { foldersFrom, isWithin } from '../folders.js';
import { isFolder } from '../sources/view-folder.js';
import { ViewSources } from '../sources/view-sources.js';
import { defect } from '../view-code.js';
import { PackageCopies, packageOf } from './package-copies.js';
import {
  BUNDLE_VERSION,
  MANIFEST,
  ViewBundle,
  isBundle,
  portablePath,
  portableSpecifier,
  type BundleManifest,
  type BundledModule,
} from '../view-bundle.js';

export interface BundleOrder {
  /** The file or folder of `--views`. */
  readonly views: string;
  /** A folder that is new, empty, or an earlier bundle. */
  readonly out: string;
  /** Files and folders that the views read without importing them. */
  readonly include: readonly string[];
  warn(message: string): void;
}

export interface BundleReport {
  readonly topics: string[];
  /** Each view's name and version. */
  readonly views: string[];
  readonly packages: string[];
  /** The packages with compiled addons, which may run only on a system like this one. */
  readonly nativePackages: string[];
}

/**
 * Writes a bundle, after it has loaded that away from the repository. The process has another working directory meanwhile.
 * @throws (rejects) TidelineError `bad-option`, and leaves `out` as it was
 */
export const bundleViews = async (order: BundleOrder): Promise<BundleReport> => {
  const { views, out, include, warn } = order;
  if (isBundle(views)) throw defect(views, null, 'this is a bundle already');
  for (const path of include) if (!existsSync(path)) throw defect(path, null, 'there is no such file or folder');
  if (existsSync(out) && !isBundle(out) && !(isFolder(out) && readdirSync(out).length === 0))
    throw defect(out, null, 'only an empty folder or an earlier bundle is replaced');
  const sources = await ViewSources.at(views);
  const declared = namesOf(await exportedDeclarations(sources, { path: views, warn }));
  if (sources.problems.length > 0) throw new TidelineError('bad-option', sources.problems[0]);
  if ([process.cwd(), ...include, ...sources.files].some((path) => isWithin(path, out)))
    throw defect(out, null, 'this folder would be replaced, but the bundle is made from it');

  const trial = temporaryFolder();
  const folder = join(trial, 'views');
  try {
    const packages = await writeBundle(sources, order, folder);
    await tryBundle(folder, declared);
    await rm(out, { recursive: true, force: true, maxRetries: 5 });
    await cp(folder, out, { recursive: true });
    return { ...declared, packages: packages.names, nativePackages: [...packages.native] };
  } finally {
    // Windows deletes no addon that is loaded.
    await rm(trial, { recursive: true, force: true }).catch(() => undefined);
  }
};

const temporaryFolder = (): string => {
  try {
    return realpathSync(mkdtempSync(join(tmpdir(), 'tideline-bundle-')));
  } catch (cause) {
    const why = `the bundle is tried in a temporary folder, which cannot be made: ${(cause as Error).message}`;
    throw new TidelineError('bad-option', `${why}. Set TMPDIR (TEMP on Windows) to a writable folder`, { cause });
  }
};

type Names = Pick<BundleReport, 'topics' | 'views'>;

const namesOf = (declarations: Declarations): Names => ({
  topics: [...topicsOf(declarations).keys()],
  views: declarations.definitions.map(({ id }) => id),
});

const writeBundle = async (
  sources: ViewSources,
  { views, include }: BundleOrder,
  folder: string,
): Promise<PackageCopies> => {
  const entries = sources.entries();
  const own = new Set(entries.flat());
  const copied = new Set(include.map((path) => resolve(path)));
  for (const importer of own) {
    for (const { path, isOwn } of sources.importsOf(importer).values()) {
      if (isOwn) own.add(path);
      // Code may also read JSON by a `require` of its own, and the application may have an addon.
      if (isOwn ? path.endsWith('.json') : isWithin(importer, packageOf(path) ?? importer)) copied.add(path);
    }
  }
  const all = [...own, ...copied].map((path) => dirname(path).split(`${sep}node_modules`)[0]);
  const root = foldersFrom(all[0]).find((each) => all.every((path) => isWithin(path, each)));
  if (root === undefined) throw defect(views, null, 'the files of a bundle must be on one drive');
  const copyOf = (path: string): string => join(folder, relative(root, path));

  const packages = new PackageCopies(folder);
  const manifest: BundleManifest = {
    version: BUNDLE_VERSION,
    entries: entries.map((group) => group.map((path) => portablePath(root, path))),
    modules: {},
  };
  for (const importer of own) {
    const { code, map, isEsm } = sources.compiled(importer);
    const imports: Record<string, string> = {};
    for (const [specifier, { path, isOwn }] of sources.importsOf(importer)) {
      const copy = isOwn || copied.has(path) ? copyOf(path) : packages.add(path, dirname(copyOf(importer)));
      imports[portableSpecifier(specifier, importer)] = portablePath(folder, copy);
    }
    manifest.modules[portablePath(root, importer)] = {
      code,
      map,
      isEsm,
      imports,
      outline: outlineOf(sources, importer),
    };
  }
  mkdirSync(folder);
  await packages.write();
  for (const path of copied)
    await cp(path, copyOf(path), { recursive: true, dereference: true, filter: (each) => !isBundle(each) });
  writeFileSync(join(folder, MANIFEST), `${JSON.stringify(manifest, null, 1)}\n`);
  return packages;
};

/** A module that cannot be described still runs. Its views only get no key. */
const outlineOf = (sources: ViewSources, path: string): BundledModule['outline'] => {
  try {
    return { codeHash: hashOf(sources.compiled(path).code), statements: sources.statementsOf(path) };
  } catch {
    return undefined;
  }
};

/** A node has neither the repository above the bundle, nor its working directory. */
const tryBundle = async (folder: string, declared: Names): Promise<void> => {
  const before = process.cwd();
  process.chdir(dirname(folder));
  try {
    const found = namesOf(await exportedDeclarations(new ViewBundle(folder), { path: folder, warn: () => undefined }));
    if (JSON.stringify(found) !== JSON.stringify(declared))
      throw new Error(`they declare ${JSON.stringify(found)}, and not ${JSON.stringify(declared)}`);
  } catch (error) {
    const [why] = toTidelineError(error)
      .message.replaceAll(folder + sep, '')
      .replace(`views${sep}`, '')
      .split('\n');
    const advice =
      'A node has another working directory. Import data as JSON, or read it relative to __dirname or import.meta.url and name it with --include';
    throw new TidelineError('bad-option', `the views fail outside their repository: ${why}\n${advice}`, {
      cause: error,
    });
  } finally {
    process.chdir(before);
  }
};
