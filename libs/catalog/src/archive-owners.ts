/**
 * Keeps the archives of two clusters apart in one database.
 *
 * An archive's name begins with its topic's id, which usually belongs to one cluster. But a cluster that was restored or salvaged keeps the
 * ids of its topics, and the id of an external topic is Kafka's. So the database numbers the clusters that use the same ids. The first one
 * keeps the plain names, which are also those of earlier releases, and each further one puts its number in front: `1:TOPIC_ID/VIEW`.
 */
import { In, type DataSource, type Repository } from 'typeorm';
import type { Archive } from './archive.js';
import { BLANK_ROW, RowKind, snapshotRowsOf, type SnapshotRow } from './snapshot-table.js';
import { withArchiveErrors } from './sql-archive.js';

export interface ArchiveOwner {
  readonly clusterId: string;
  /** The clusters that a salvage has replaced by this one, and whose archives it takes over. */
  readonly predecessors: readonly string[];
}

export interface ArchiveOwners {
  /** Returns the cluster's number in the scope, and gives it the next one if it has none. */
  claim(scope: string, owner: ArchiveOwner): Promise<number>;
  /** Whether any cluster has a number in the scope. */
  isClaimed(scope: string): Promise<boolean>;
}

/** Returns the part of an archive's name that all topics of a cluster share: the topic's id without its last number. */
export const scopeOf = (archiveName: string): string => archiveName.split('/', 1)[0].replace(/-\d+$/, '');

export class SqlArchiveOwners implements ArchiveOwners {
  readonly #rows: Repository<SnapshotRow>;

  constructor(dataSource: DataSource) {
    this.#rows = snapshotRowsOf(dataSource);
  }

  async claim(scope: string, { clusterId, predecessors }: ArchiveOwner): Promise<number> {
    const slot = RowKind.Owner;
    if (predecessors.length > 0) await this.#rows.update({ slot, path: In(predecessors) }, { path: clusterId });
    for (;;) {
      const owners = await this.#rows.find({ where: { view: scope, slot }, order: { offset: 'ASC' } });
      const own = owners.find(({ path }) => path === clusterId);
      if (own !== undefined) return own.offset;
      // If two clusters ask for the same number, the primary key lets one have it, and the other asks for the next.
      const row = { ...BLANK_ROW, view: scope, slot, offset: (owners.at(-1)?.offset ?? -1) + 1, path: clusterId };
      await this.#rows.createQueryBuilder().insert().values(row).orIgnore().execute();
    }
  }

  isClaimed(scope: string): Promise<boolean> {
    return this.#rows.existsBy({ view: scope, slot: RowKind.Owner });
  }
}

/** Returns the part of the database's archive that belongs to one cluster. `ownerOf` throws while that cluster is not known. */
export const ownedArchive = (
  { archive, owners }: { readonly archive: Archive; readonly owners: ArchiveOwners },
  ownerOf: () => ArchiveOwner,
): Archive => {
  const numbers = new Map<string, number>();
  const stored = async (name: string): Promise<string> => {
    const scope = scopeOf(name);
    const number = numbers.get(scope) ?? (await withArchiveErrors('read', () => owners.claim(scope, ownerOf())));
    numbers.set(scope, number);
    return number === 0 ? name : `${number}:${name}`;
  };
  return {
    write: async (entries, refused) => {
      const names = new Map<string, string>();
      for (const { view } of entries) if (!names.has(view)) names.set(view, await stored(view));
      const isPlain = [...names].every(([name, storedName]) => name === storedName);
      return archive.write(
        isPlain ? entries : entries.map((entry) => ({ ...entry, view: names.get(entry.view)! })),
        refused,
      );
    },
    query: async (query) => {
      const page = await archive.query({ ...query, view: await stored(query.view) });
      return { ...page, entries: page.entries.map((entry) => ({ ...entry, view: query.view })) };
    },
    latest: async (view, key) => {
      const entry = await archive.latest(await stored(view), key);
      return entry && { ...entry, view };
    },
    remove: async (view) => archive.remove(await stored(view)),
    erase: async (viewPrefix, keys) => archive.erase(await stored(viewPrefix), keys),
    progress: async (view, partition) => archive.progress(await stored(view), partition),
    noteProgress: async (view, partition, progress) => archive.noteProgress(await stored(view), partition, progress),
  };
};
