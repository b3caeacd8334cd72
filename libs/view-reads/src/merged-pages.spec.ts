import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asLogTime, asOffset } from '#kernel';
import type { Entry } from '#maps';
import { mergePages } from './merged-pages.js';

const entryOf = (key: string): Entry => ({
  key: Buffer.from(key),
  value: Buffer.alloc(0),
  contentType: null,
  offset: asOffset(1),
  logTime: asLogTime(1),
  expiresAt: null,
});

test('paging through merged pages yields every key once, in order', async () => {
  const keys = fc.uniqueArray(fc.string({ minLength: 1, maxLength: 3 }), { maxLength: 60 });
  await fc.assert(
    fc.property(
      keys,
      fc.integer({ min: 1, max: 5 }),
      fc.integer({ min: 1, max: 7 }),
      fc.integer({ min: 1, max: 9 }),
      (all, partitions, pageMax, limit) => {
        const sorted = all.map((key) => entryOf(key)).sort((a, b) => a.key.compare(b.key));
        const seen: string[] = [];
        let after: Buffer | null = null;
        for (let more = true; more;) {
          // A host may end a page before the limit, when it has become too large.
          const pages = Array.from({ length: partitions }, (_, partition) => {
            const remaining = sorted.filter(
              (entry, i) => i % partitions === partition && (after === null || entry.key.compare(after) > 0),
            );
            const size = Math.min(limit, pageMax);
            return { entries: remaining.slice(0, size), more: remaining.length > size };
          });
          const merged = mergePages(pages, limit);
          expect(merged.entries.length).toBeLessThanOrEqual(limit);
          if (merged.more) expect(merged.entries.length).toBeGreaterThan(0);
          seen.push(...merged.entries.map((entry) => entry.key.toString()));
          after = merged.entries.at(-1)?.key ?? after;
          ({ more } = merged);
        }
        expect(seen).toEqual(sorted.map((entry) => entry.key.toString()));
      },
    ),
  );
});
