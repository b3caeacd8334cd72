export * from './archive.js';
export { openCatalog, type Catalog } from './catalog.js';
export { openOrAwait } from './awaited-catalog.js';
export { sqliteFileOf, withoutPassword } from './data-source.js';
export * from './snapshot-catalog.js';
