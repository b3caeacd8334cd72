import type { TestNode } from '../../../apps/package/src/testing.js';
import { inMemoryCatalog } from '../../../libs/catalog/src/testing/index.js';
import { SourceConnection, takeBackup, type BackupResult, type BackupSource } from '#backup';
import { META_GROUP, systemClock, systemRng, systemScheduler, type Clock } from '#kernel';
import { nodeFileSystem, unsyncedFileSystem } from '#storage';
import { untilTrue } from '../../support/until-true.js';
import { callRest, keysOf } from '../repartition/split-node.js';

export const fs = unsyncedFileSystem(nodeFileSystem);

export interface BackupOptions {
  /** Stands between the backup and the node. */
  readonly change?: (source: BackupSource) => BackupSource;
  readonly credentials?: { readonly name: string; readonly secret: string } | null;
}

export const backUpNode = (
  { address, clock = systemClock }: Pick<TestNode, 'address'> & { readonly clock?: Clock },
  root: string,
  { change = (source) => source, credentials = null }: BackupOptions = {},
): Promise<BackupResult> => {
  // By the system's clock, the log time of a test node that has advanced would count as ahead.
  const time = { clock, scheduler: systemScheduler };
  const connection = new SourceConnection({
    ...time,
    addresses: [address],
    hasTls: false,
    credentials,
    patienceMs: 30_000,
  });
  return takeBackup({ ...time, fs, root, source: change(connection.source) }).finally(() => connection.close());
};

/** Lets a backup do the work after the end of the groups and the topics have been read, and before the other logs are cut. */
export const beforeCut = (work: () => Promise<unknown>): ((source: BackupSource) => BackupSource) => {
  let metadataEnds = 0;
  return (source) => ({
    ...source,
    logEnd: async (request) => {
      const end = await source.logEnd(request);
      if (request.group === META_GROUP && ++metadataEnds === 2) await work();
      return end;
    },
  });
};

/** The options of a restore or a salvage whose logs are whole, so that it needs no lasting catalog. */
export const offlineSite = (dataDir: string, clock: Clock = systemClock) => ({
  fs,
  dataDir,
  clock,
  rng: systemRng,
  openCatalog: async () => inMemoryCatalog(),
});

/** Lets the retention of a topic remove all that its partitions have now. */
export const trim = async (node: TestNode, topic: string): Promise<void> => {
  const { client } = node;
  const { partitions } = await client.describeTopic(topic);
  const extents = () => Promise.all(partitions.map(({ partition }) => client.extent(topic, partition)));
  const before = await extents();
  await callRest(node, 'PATCH', `/topics/${topic}`, { retention: { ms: 1000 } });
  await untilTrue(
    `${topic} to be trimmed`,
    async () => {
      await client.append(
        topic,
        keysOf(8).map((key) => ({ key: `absent-${key}`, value: null })),
      );
      await node.advance('2s');
      return (await extents()).every(({ firstOffset }, i) => firstOffset > before[i].lastOffset);
    },
    60_000,
  );
  await callRest(node, 'PATCH', `/topics/${topic}`, { retention: { ms: null } });
};
