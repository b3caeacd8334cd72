/** All that the package has of the server. It is bundled once, and runs with the package's own Nest or with the application's. */
import type * as postgres from '#postgres';

export { startStandalone } from '#apps/standalone';
export * from '#backup';
export { inspectCatalogFile, openCatalog } from '#catalog';
export { loadOptions, machineMemory, makeJoinSecret, viewBytesMaxOf } from '#platform';
export { SqliteDatabase } from '#sqlite';
export { nodeFileSystem } from '#storage';
export { archiveOf, bundleViews, printVerdict, releaseInFiles, unpack } from '#view-files';
export { InjectView, StandaloneModule, ViewHandle } from './nest-application.js';
export { startTestNode } from './testing.js';

/** The driver is loaded only when it is used. */
export const checkDatabase: typeof postgres.checkDatabase = async (check) =>
  (await import('#postgres')).checkDatabase(check);
export const declareDatabase: typeof postgres.declareDatabase = async (choice) =>
  (await import('#postgres')).declareDatabase(choice);
