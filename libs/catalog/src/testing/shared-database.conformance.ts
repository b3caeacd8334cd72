import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { asLogTime, asOffset } from '#kernel';
import { ownedArchive } from '../archive-owners.js';
import type { Archive } from '../archive.js';
import type { Catalog } from '../catalog.js';
import type { LegacyPlace, LegacyRow } from '../legacy-snapshots.js';
import { BLANK_ROW } from '../snapshot-table.js';
import { entry } from './sample-entry.js';

/** Tests that two clusters in one database leave each other alone. */
export function sharedDatabaseConformance(name: string, open: () => Promise<Catalog>): void {
  describe(`two clusters in ${name}`, () => {
    let catalog: Catalog;
    beforeAll(async () => {
      catalog = await open();
    });
    afterAll(() => catalog.close());

    const archiveOf = (clusterId: string, ...predecessors: string[]): Archive =>
      ownedArchive(catalog, () => ({ clusterId, predecessors }));
    const valuesIn = async (archive: Archive, view: string): Promise<string[]> =>
      (await archive.query({ view, limit: 10 })).entries.map(({ value }) => String(value));

    test('a cluster and its restored copy, whose topics have the same ids, neither read nor delete the entries of the other', async () => {
      const view = 'prod-7/sessions';
      await catalog.archive.write([{ ...entry, view, value: Buffer.from('of an earlier release') }]);
      const [production, staging] = [archiveOf('prod'), archiveOf('prod.1')];
      await production.noteProgress(view, entry.partition, {
        host: 'node 1',
        offset: asOffset(1),
        archivedUntil: asLogTime(5),
      });
      expect(await staging.latest(view, entry.key)).toBeUndefined();
      expect(await staging.progress(view, entry.partition)).toEqual([]);
      expect(await staging.write([{ ...entry, view, value: Buffer.from('of staging') }])).toBe(1);
      expect(await staging.latest(view, entry.key)).toMatchObject({ view, value: Buffer.from('of staging') });
      await staging.erase('prod-7/', [{ key: entry.key, offset: asOffset(99) }]);
      expect(await valuesIn(staging, view)).toEqual([]);
      await staging.remove(view);
      expect(await valuesIn(archiveOf('prod'), view)).toEqual(['of an earlier release']);
      expect(await production.progress(view, entry.partition)).toHaveLength(1);
    });

    test('clusters that begin at once get different numbers, and the nodes of one cluster the same', async () => {
      const claims = ['a', 'b', 'a', 'c', 'b'].map((clusterId) =>
        catalog.owners.claim('kafka', { clusterId, predecessors: [] }),
      );
      const [a, b, againA, c, againB] = await Promise.all(claims);
      expect([againA, againB]).toEqual([a, b]);
      expect([a, b, c].toSorted()).toEqual([0, 1, 2]);
      expect([await catalog.owners.isClaimed('kafka'), await catalog.owners.isClaimed('other')]).toEqual([true, false]);
    });

    test('a salvaged cluster takes over the archive of the one that it replaces', async () => {
      const view = 'lost-7/sessions';
      await archiveOf('lost').write([{ ...entry, view, value: Buffer.from('kept') }]);
      expect(await valuesIn(archiveOf('lost.2', 'lost', 'lost.1'), view)).toEqual(['kept']);
      // A node that joins later knows no predecessors.
      expect(await valuesIn(archiveOf('lost.2'), view)).toEqual(['kept']);
    });

    test("the list for earlier releases keeps another cluster's rows, and drops those of a deleted topic with the same name", async () => {
      const placeOf = (topicId: string): LegacyPlace => ({
        view: 'v',
        partition: 0,
        host: 'node 1',
        folder: `/moved/${topicId}/v-0`,
      });
      const rowOf = (topicId: string, offset: number): LegacyRow => ({
        ...BLANK_ROW,
        offset,
        path: `C:\\data\\${topicId}\\v-0\\${offset}.snap`,
      });
      const replace = (topicId: string, ...offsets: number[]): Promise<void> =>
        catalog.legacySnapshots.replace(
          placeOf(topicId),
          offsets.map((offset) => rowOf(topicId, offset)),
        );
      const offsetsOf = async (topicId: string): Promise<number[]> =>
        (await catalog.legacySnapshots.list(placeOf(topicId))).map(({ offset }) => offset).toSorted();
      await replace('one-7', 1, 2);
      await replace('two-7', 3, 4);
      await replace('two-8', 4, 5);
      await expect(replace('two-8', 2)).rejects.toThrow();
      expect(await Promise.all(['one-7', 'two-7', 'two-8'].map(offsetsOf))).toEqual([[1, 2], [], [4, 5]]);
    });
  });
}
