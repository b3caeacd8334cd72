import type { TestNode } from '../../../apps/package/src/testing.js';
import { InMemoryArchive, InMemorySnapshotCatalog } from '../../../libs/catalog/src/testing/index.js';
import { SourceConnection, takeBackup, type BackupResult, type BackupSource } from '#backup';
import { systemClock, systemRng, systemScheduler, type Clock } from '#kernel';
import { nodeFileSystem, unsyncedFileSystem } from '#storage';

export const fs = unsyncedFileSystem(nodeFileSystem);

export interface BackupOptions {
  /** Stands between the backup and the node. */
  readonly change?: (source: BackupSource) => BackupSource;
  readonly credentials?: { readonly name: string; readonly secret: string } | null;
}

export const backUpNode = (
  { address }: TestNode,
  root: string,
  { change = (source) => source, credentials = null }: BackupOptions = {},
): Promise<BackupResult> => {
  const time = { clock: systemClock, scheduler: systemScheduler };
  const connection = new SourceConnection({
    ...time,
    addresses: [address],
    hasTls: false,
    credentials,
    patienceMs: 30_000,
  });
  return takeBackup({ ...time, fs, root, source: change(connection.source) }).finally(() => connection.close());
};

/** The options of a restore or a salvage whose logs are whole, so that it needs no lasting catalog. */
export const offlineSite = (dataDir: string, clock: Clock = systemClock) => ({
  fs,
  dataDir,
  clock,
  rng: systemRng,
  openCatalog: async () => ({
    snapshots: new InMemorySnapshotCatalog(),
    archive: new InMemoryArchive(),
    close: async () => undefined,
  }),
});
