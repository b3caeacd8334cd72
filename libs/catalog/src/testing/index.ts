export { InMemoryArchive } from './in-memory-archive.js';
export { inMemoryCatalog } from './in-memory-catalog.js';
