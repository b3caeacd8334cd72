export { ownedArchive, scopeOf, type ArchiveOwner } from './archive-owners.js';
export * from './archive.js';
export { openCatalog, type Catalog } from './catalog.js';
export { openOrAwait } from './awaited-catalog.js';
export { sqliteFileOf, withoutPassword } from './data-source.js';
export type { LegacyPlace, LegacyRow, LegacySnapshots } from './legacy-snapshots.js';
export { inspectCatalogFile, type CatalogInspection } from './catalog-file.js';
