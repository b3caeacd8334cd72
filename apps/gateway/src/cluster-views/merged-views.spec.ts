import { expect, test } from '@jest/globals';
import { SeededRng, asLogTime, asOffset, asPartitionId, randomBelow } from '#kernel';
import type { ArchivePage, ArchivedEntry } from '#views';
import { InMemoryArchive } from '../../../../libs/catalog/src/testing/index.js';
import { mergeArchivePages } from './merged-views.js';

const VIEW = 'v';
const PARTITIONS = 4;

test.each([false, true])(
  "merged pages of several hosts' archives equal those of a single archive (newest first: %s)",
  async (newestFirst) => {
    const rng = new SeededRng(7);
    const archive = new InMemoryArchive();
    const entries = Array.from({ length: 300 }, (_, i) => ({
      view: VIEW,
      partition: asPartitionId(randomBelow(rng, PARTITIONS)),
      key: Buffer.from(`key-${i}`),
      offset: asOffset(i + 1),
      value: Buffer.from('value'),
      logTime: asLogTime(1),
      // Many entries expire at the same time.
      expiresAt: asLogTime(10 + randomBelow(rng, 20)),
      evicted: false,
    }));
    await archive.write(entries);
    const pageOf = async (limit: number, cursor: string | null, partition?: number): Promise<ArchivePage> => {
      const place = partition === undefined ? {} : { partition: asPartitionId(partition) };
      const page = await archive.query({
        view: VIEW,
        newestFirst,
        limit,
        ...place,
        ...(cursor !== null && { cursor }),
      });
      return { entries: page.entries as unknown as ArchivedEntry[], cursor: page.cursor ?? null };
    };
    const expectedKeys = (await pageOf(1000, null)).entries.map(({ key }) => String(key));
    for (const limit of [1, 7, 100, 1000]) {
      const read: string[] = [];
      let cursor: string | null = null;
      do {
        const pages = await Promise.all(
          Array.from({ length: PARTITIONS }, (_, partition) => pageOf(limit, cursor, partition)),
        );
        const merged = mergeArchivePages(pages, { newestFirst, limit });
        read.push(...merged.entries.map(({ key }) => String(key)));
        ({ cursor } = merged);
      } while (cursor !== null);
      expect(read).toEqual(expectedKeys);
    }
  },
);
