import { createRequire } from 'node:module';
import { TidelineError } from '#kernel';

/** The part of `node:sqlite` that we use. All of it is in Node 22.13. */
export interface Driver {
  readonly DatabaseSync: new (path: string, options?: { readonly readOnly: boolean }) => DriverDatabase;
}

export interface DriverDatabase {
  exec(sql: string): void;
  prepare(sql: string): DriverStatement;
  close(): void;
}

export interface DriverStatement {
  run(...parameters: unknown[]): { readonly changes: number | bigint; readonly lastInsertRowid: number | bigint };
  all(...parameters: unknown[]): Record<string, unknown>[];
  setReadBigInts(enabled: boolean): void;
}

const ADDON = { name: '@photostructure/sqlite', version: '1.2.1' };

/**
 * The modules that implement the driver, in order of preference. All threads of a process must choose the same one: two copies of SQLite
 * in one process do not see each other's locks.
 */
const SOURCES = [
  // The addon keeps a closed database's files open until the next garbage collection, and Windows cannot move or remove them meanwhile.
  ...(process.platform === 'win32' ? ['node:sqlite'] : []),
  // Bundles have the addon beside them, for the platform that they were made on. It uses Node-API, so every version of Node loads it.
  './sqlite.node',
  // The installed package has the addons of all platforms.
  ADDON.name,
  // Elsewhere it is the last choice, because it prints a warning and its SQLite differs between versions of Node.
  'node:sqlite',
];

const firstThatLoads = (): Driver => {
  const load = createRequire(import.meta.url);
  let cause: unknown;
  for (const source of SOURCES) {
    try {
      return load(source) as Driver;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'ERR_DLOPEN_FAILED') cause ??= error;
    }
  }
  throw new TidelineError(
    'not-ready',
    `there is no SQLite driver for ${process.platform}-${process.arch} here. Use Node 22.13 or later, which has one. ` +
      `Or type this where you start Tideline: npm install --ignore-scripts ${ADDON.name}@${ADDON.version}`,
    { cause },
  );
};

let loaded: Driver | null = null;

/** Loads the driver on first use. @throws TidelineError `not-ready`, which says how to get one */
export const sqliteDriver = (): Driver => (loaded ??= firstThatLoads());
