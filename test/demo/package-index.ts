import { spawn } from 'node:child_process';
import { createReadStream, existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { createInterface } from 'node:readline';
import { createGunzip } from 'node:zlib';

/** A package of the index, with its list fields split. */
export interface Package {
  readonly name: string;
  readonly version: string;
  readonly architecture: string;
  readonly section: string;
  readonly maintainer: string;
  readonly description: string;
  readonly installedKiB: number;
  readonly depends: readonly string[];
  readonly tags: readonly string[];
}

const LISTS = '/var/lib/apt/lists';
/** The program that unpacks apt's compressed lists (lz4, zstd, xz …). */
const APT_HELPER = '/usr/lib/apt/apt-helper';

/** Key of a package: an index may have a name in several versions. */
export const keyOfPackage = ({ name, architecture, version }: Package): string => `${name}:${architecture}=${version}`;

const listOf = (text: string | undefined): string[] =>
  (text ?? '')
    .split(',')
    .map((part) => part.trim())
    .filter((part) => part !== '');

/** Parses one stanza of a Packages file (deb822): `Field: text`, and indented continuation lines. Returns null if it is no package. */
export const packageOf = (lines: readonly string[]): Package | null => {
  const fields = new Map<string, string>();
  let last = '';
  for (const line of lines) {
    if (/^[ \t]/.test(line)) {
      fields.set(last, `${fields.get(last) ?? ''}\n${line.trim()}`);
      continue;
    }
    const colon = line.indexOf(':');
    if (colon <= 0) continue;
    last = line.slice(0, colon).toLowerCase();
    fields.set(last, line.slice(colon + 1).trim());
  }
  const name = fields.get('package');
  const version = fields.get('version');
  if (name === undefined || version === undefined) return null;
  return {
    name,
    version,
    architecture: fields.get('architecture') ?? 'all',
    section: fields.get('section') ?? 'unknown',
    maintainer: fields.get('maintainer') ?? 'unknown',
    description: (fields.get('description') ?? '').split('\n')[0],
    installedKiB: Number(fields.get('installed-size') ?? 0),
    depends: listOf(fields.get('depends')),
    tags: listOf(fields.get('tag')?.replaceAll('\n', ' ')),
  };
};

/** Parses a Packages file. */
export const packagesOf = async (text: Readable, limit = Number.POSITIVE_INFINITY): Promise<Package[]> => {
  const packages: Package[] = [];
  let stanza: string[] = [];
  const end = (): void => {
    const found = stanza.length === 0 ? null : packageOf(stanza);
    if (found !== null && packages.length < limit) packages.push(found);
    stanza = [];
  };
  for await (const line of createInterface({ input: text, crlfDelay: Number.POSITIVE_INFINITY })) {
    if (line === '') end();
    else stanza.push(line);
    if (packages.length >= limit) break;
  }
  end();
  return packages;
};

/** Parses the packages that a command prints; null if it cannot be run. */
const outputOf = async (command: string, args: readonly string[], limit: number): Promise<Package[] | null> => {
  const child = spawn(command, args, { stdio: ['ignore', 'pipe', 'ignore'] });
  const failed = new Promise<null>((resolve) => {
    child.once('error', () => resolve(null));
  });
  const packages = await Promise.race([failed, packagesOf(child.stdout, limit)]);
  child.kill();
  return packages;
};

const fileOf = (path: string, limit: number): Promise<Package[] | null> => {
  if (path.endsWith('_Packages')) return packagesOf(createReadStream(path), limit);
  if (path.endsWith('.gz')) return packagesOf(createReadStream(path).pipe(createGunzip()), limit);
  return outputOf(APT_HELPER, ['cat-file', path], limit);
};

export interface PackageIndex {
  readonly from: string;
  readonly packages: readonly Package[];
}

/** Reads this machine's package index from apt-cache, or else from apt's files; null if there is none. */
export const readPackageIndex = async (limit: number): Promise<PackageIndex | null> => {
  const dumped = await outputOf('apt-cache', ['dumpavail'], limit);
  if (dumped !== null && dumped.length > 0) return { from: 'apt-cache dumpavail', packages: dumped };
  if (!existsSync(LISTS)) return null;
  const packages: Package[] = [];
  for (const name of readdirSync(LISTS).filter((one) => /_Packages(\.\w+)?$/.test(one))) {
    packages.push(...((await fileOf(join(LISTS, name), limit - packages.length)) ?? []));
  }
  return packages.length === 0 ? null : { from: `${LISTS}/*_Packages`, packages };
};

/** Reads the packages of one file, plain or compressed. */
export const readPackageFile = async (path: string, limit: number): Promise<PackageIndex | null> => {
  if (!existsSync(path)) return null;
  const packages = await fileOf(path, limit);
  return packages === null || packages.length === 0 ? null : { from: path, packages };
};
