import { TidelineError } from './errors.js';

/** The release whose native addon matches the bundled JavaScript. */
const DRIVER = 'better-sqlite3@12.11.1';
/** Runs the driver's install script explicitly, because npm may be set to skip scripts. The script fetches or compiles the addon. */
const COMPILE = `npm install --ignore-scripts ${DRIVER} && npm explore better-sqlite3 -- npm run install`;

/** Returns advice if the error means that SQLite's driver is not compiled for this version of Node; null for any other error. */
export const missingSqliteDriver = (error: unknown): TidelineError | null => {
  const { code = '', message = '' } = (error ?? {}) as { readonly code?: string; readonly message?: string };
  const isUnusable = code === 'ERR_DLOPEN_FAILED';
  const isMissing = message.startsWith('Could not locate the bindings file') || /better_sqlite3\.node'/.test(message);
  if (!isUnusable && !isMissing) return null;
  const why = `SQLite's driver is not compiled for Node ${process.versions.node} on ${process.platform}-${process.arch}`;
  return new TidelineError('not-ready', `${why}. Type this where you start Tideline: ${COMPILE}`, {
    // If the addon is missing, the cause is only a list of searched paths.
    ...(isUnusable && { cause: error }),
  });
};
