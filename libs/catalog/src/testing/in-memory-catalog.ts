import type { Clock } from '#kernel';
import type { Catalog } from '../catalog.js';
import { InMemoryArchive } from './in-memory-archive.js';

/** Returns a catalog of one cluster, which no earlier release reads. */
export const inMemoryCatalog = (clock?: Clock): Catalog => ({
  url: 'memory',
  archive: new InMemoryArchive(clock),
  owners: { claim: async () => 0, isClaimed: async () => false },
  legacySnapshots: { list: async () => [], replace: async () => undefined },
  damage: () => null,
  ping: async () => undefined,
  close: async () => undefined,
});
