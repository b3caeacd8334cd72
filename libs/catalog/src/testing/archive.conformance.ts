import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asLogTime, asOffset, asPartitionId, isTidelineError, type Clock } from '#kernel';
import { ARCHIVE_QUERY_ENTRIES_MAX, type Archive, type ArchivedEntry, type ArchiveEntry } from '../archive.js';

export interface OpenArchive {
  readonly archive: Archive;
  close(): Promise<void>;
}

const NOW = 1_700_000_000_000;
const fixedClock: Clock = { wallMs: () => NOW, monotonicMs: () => 0 };

const entry = (offset: number, overrides: Partial<ArchiveEntry> = {}): ArchiveEntry => ({
  view: 'sessions',
  partition: asPartitionId(0),
  key: Buffer.from(`key-${offset}`),
  offset: asOffset(offset),
  value: Buffer.from(`value-${offset}`),
  contentType: 'text/plain',
  logTime: asLogTime(1000 + offset),
  expiresAt: asLogTime(2000 + offset),
  evicted: offset % 2 === 0,
  ...overrides,
});

/** Every archive must pass these tests. Each uses views of its own, so a shared database is fine. */
export function archiveConformance(name: string, open: (clock: Clock) => Promise<OpenArchive>): void {
  describe(`archive: ${name}`, () => {
    let opened: OpenArchive;
    let archive: Archive;

    beforeAll(async () => {
      opened = await open(fixedClock);
      archive = opened.archive;
    });
    afterAll(() => opened.close());

    const offsetsOf = (entries: readonly ArchivedEntry[]) => entries.map(({ offset }) => Number(offset));

    test("keeps each host's furthest progress in a partition, until the view is removed", async () => {
      const note = (host: string, partition: number, time: number): Promise<void> =>
        archive.noteProgress('progress', asPartitionId(partition), {
          host,
          offset: asOffset(time / 10),
          archivedUntil: asLogTime(time),
        });
      await Promise.all([note('a', 0, 100), note('a', 0, 300), note('b', 0, 200), note('a', 1, 900)]);
      await note('a', 0, 200);
      const progress = await archive.progress('progress', asPartitionId(0));
      expect(progress.toSorted((a, b) => a.offset - b.offset)).toEqual([
        { host: 'b', offset: 20, archivedUntil: 200 },
        { host: 'a', offset: 30, archivedUntil: 300 },
      ]);
      await archive.remove('progress');
      expect(await archive.progress('progress', asPartitionId(1))).toEqual([]);
    });

    test('keeps a gap with the progress', async () => {
      const gap = { from: asLogTime(10), until: asLogTime(20), foundAt: 30 };
      const progress = { host: 'a', offset: asOffset(1), archivedUntil: asLogTime(20), gap };
      await archive.noteProgress('gap', asPartitionId(0), progress);
      expect(await archive.progress('gap', asPartitionId(0))).toEqual([progress]);
    });

    /** Reads all pages of a query. */
    async function readAll(query: Parameters<Archive['query']>[0]): Promise<ArchivedEntry[]> {
      const entries: ArchivedEntry[] = [];
      let cursor: string | undefined;
      do {
        const page = await archive.query({ ...query, cursor });
        expect(page.entries.length).toBeLessThanOrEqual(query.limit);
        if (page.cursor !== undefined) expect(page.entries.length).toBeGreaterThan(0);
        entries.push(...page.entries);
        cursor = page.cursor;
      } while (cursor !== undefined);
      return entries;
    }

    test('returns an entry as it was written, with the time of writing', async () => {
      const view = 'exact';
      const key = Buffer.from([0, 255, 10, 39, 92]);
      const written = entry(Number.MAX_SAFE_INTEGER, {
        view,
        key,
        value: Buffer.alloc(0),
        contentType: undefined,
        logTime: asLogTime(Number.MAX_SAFE_INTEGER),
        expiresAt: asLogTime(Number.MAX_SAFE_INTEGER),
      });
      expect(await archive.write([written])).toBe(1);
      const { contentType: _absent, ...rest } = written;
      const expected = { ...rest, archivedAt: NOW };
      expect(await archive.latest(view, key)).toEqual(expected);
      expect(await archive.query({ view, limit: 10 })).toEqual({ entries: [expected] });
    });

    test('accepts keys and values that are slices of a Uint8Array', async () => {
      const view = 'arrays';
      const larger = Uint8Array.of(9, 9, 1, 2, 3, 9);
      await archive.write([entry(1, { view, key: larger.subarray(2, 4), value: larger.subarray(4, 5) })]);
      const [found] = (await archive.query({ view, limit: 1 })).entries;
      expect([...found.key]).toEqual([1, 2]);
      expect([...found.value]).toEqual([3]);
    });

    test('writing an entry again changes nothing', async () => {
      const view = 'idempotent';
      const batch = [entry(1, { view }), entry(2, { view })];
      expect(await archive.write(batch)).toBe(2);
      expect(await archive.write([...batch, entry(3, { view })])).toBe(1);
      expect(await archive.write([entry(1, { view, value: Buffer.from('other') })])).toBe(0);
      expect(await archive.write([])).toBe(0);
      const { entries } = await archive.query({ view, limit: 10 });
      expect(entries.map(({ value }) => value.toString())).toEqual(['value-1', 'value-2', 'value-3']);
    });

    test('stores an entry with U+0000 in its content type, and the rest of its batch', async () => {
      const view = 'nul';
      const refused: unknown[] = [];
      const batch = [entry(1, { view }), entry(2, { view, contentType: 'text\0/plain' }), entry(3, { view })];
      expect(await archive.write(batch, (entries) => refused.push(...entries))).toBe(3);
      expect(refused).toEqual([]);
      const { entries } = await archive.query({ view, limit: 10 });
      expect(offsetsOf(entries)).toEqual([1, 2, 3]);
      expect(entries[1].contentType?.replaceAll('\0', '')).toBe('text/plain');
    });

    test('stores an entry once if it is in a batch twice', async () => {
      const view = 'twice';
      expect(await archive.write([entry(1, { view }), entry(1, { view })])).toBe(1);
    });

    test('one record may have written several keys, and a key may have expired several times', async () => {
      const view = 'generations';
      const [a, b] = [Buffer.from('a'), Buffer.from('b')];
      await archive.write([
        entry(1, { view, key: a }),
        entry(1, { view, key: b }),
        entry(5, { view, key: a }),
        entry(3, { view, key: a }),
      ]);
      expect(await readAll({ view, limit: 10 })).toHaveLength(4);
      expect(offsetsOf(await readAll({ view, key: a, limit: 10 }))).toEqual([1, 3, 5]);
      expect((await archive.latest(view, a))?.offset).toBe(5);
      expect((await archive.latest(view, b))?.offset).toBe(1);
      expect(await archive.latest(view, Buffer.from('c'))).toBeUndefined();
      expect(await archive.latest('another', a)).toBeUndefined();
    });

    test('removes all entries of a view, and of no other', async () => {
      await archive.write(Array.from({ length: 2500 }, (_, i) => entry(i + 1, { view: 'goes' })));
      await archive.write([entry(1, { view: 'stays' })]);
      await archive.remove('goes');
      await archive.remove('goes');
      expect(await readAll({ view: 'goes', limit: 10 })).toEqual([]);
      expect(offsetsOf(await readAll({ view: 'stays', limit: 10 }))).toEqual([1]);
    });

    test('distinguishes keys of the maximum length', async () => {
      const view = 'long';
      const keys = ['x', 'y'].map((last) => Buffer.concat([Buffer.alloc(4095, 7), Buffer.from(last)]));
      await archive.write(keys.map((key, index) => entry(index + 1, { view, key })));
      for (const [index, key] of keys.entries()) {
        expect(offsetsOf(await readAll({ view, key, limit: 10 }))).toEqual([index + 1]);
      }
    });

    test('a query filters by expiry time, with an exclusive end', async () => {
      const view = 'bounded';
      await archive.write([1, 2, 3, 4].map((offset) => entry(offset, { view })));
      const offsets = async (from?: number, to?: number) =>
        offsetsOf(
          await readAll({
            view,
            limit: 10,
            ...(from !== undefined && { from: asLogTime(from) }),
            ...(to !== undefined && { to: asLogTime(to) }),
          }),
        );
      expect(await offsets(2002)).toEqual([2, 3, 4]);
      expect(await offsets(undefined, 2003)).toEqual([1, 2]);
      expect(await offsets(2002, 2004)).toEqual([2, 3]);
      expect(await offsets(2005)).toEqual([]);
    });

    test('pages hold every entry once and in order, whatever the page size', async () => {
      const view = 'paged';
      const position = fc.record({
        partition: fc.nat({ max: 2 }),
        offset: fc.nat({ max: 20 }),
        key: fc.constantFrom('a', 'b', 'c'),
        expiresAt: fc.nat({ max: 3 }),
      });
      let run = 0;
      await fc.assert(
        fc.property(fc.array(position, { maxLength: 25 }), fc.integer({ min: 1, max: 7 }), async (rows, limit) => {
          const runView = `${view}-${run++}`;
          const entries = rows.map((row) =>
            entry(row.offset, {
              view: runView,
              partition: asPartitionId(row.partition),
              key: Buffer.from(row.key),
              expiresAt: asLogTime(row.expiresAt),
            }),
          );
          const written = await archive.write(entries);
          const whole = (await archive.query({ view: runView, limit: ARCHIVE_QUERY_ENTRIES_MAX })).entries;
          expect(whole).toHaveLength(written);
          expect(await readAll({ view: runView, limit })).toEqual(whole);
          expect(await readAll({ view: runView, limit, newestFirst: true })).toEqual(whole.toReversed());
          const order = whole.map((e) => [e.expiresAt, e.partition, e.offset]);
          const sorted = [...order].sort((a, b) => a[0] - b[0] || a[1] - b[1] || a[2] - b[2]);
          expect(order).toEqual(sorted);
        }),
        { numRuns: 25 },
      );
    });

    test('pages through the entries of a single partition', async () => {
      const view = 'partitions';
      await archive.write(
        Array.from({ length: 30 }, (_, n) => entry(n + 1, { view, partition: asPartitionId(n % 3) })),
      );
      const partitionQuery = { view, partition: asPartitionId(1), limit: 4 };
      expect(offsetsOf(await readAll(partitionQuery))).toEqual([2, 5, 8, 11, 14, 17, 20, 23, 26, 29]);
      expect(offsetsOf(await readAll({ ...partitionQuery, from: asLogTime(2008), to: asLogTime(2020) }))).toEqual([
        8, 11, 14, 17,
      ]);
    });

    test('concurrent writes do not make paging skip entries', async () => {
      const late = [21, 22, 23, 24, 25];
      for (let round = 0; round < 20; round++) {
        const view = `meanwhile-${round}`;
        await archive.write(late.map((offset) => entry(offset, { view })));
        const writes = Array.from({ length: 20 }, (_, index) => index + 1).map(async (offset) => {
          for (let turn = 0; turn < offset; turn++) await Promise.resolve();
          await archive.write([entry(offset, { view })]);
        });
        const read = offsetsOf(await readAll({ view, limit: 10 }));
        await Promise.all(writes);
        expect(read.filter((offset) => offset > 20)).toEqual(late);
      }
    });

    test('a page stays within bytesMax, but has at least one entry', async () => {
      const view = 'bytes';
      await archive.write([1, 2, 3].map((offset) => entry(offset, { view, value: Buffer.alloc(100) })));
      const page = await archive.query({ view, limit: 10, bytesMax: 250 });
      expect(offsetsOf(page.entries)).toEqual([1, 2]);
      expect(offsetsOf((await archive.query({ view, limit: 10, bytesMax: 1 })).entries)).toEqual([1]);
      expect(offsetsOf(await readAll({ view, limit: 10, bytesMax: 1 }))).toEqual([1, 2, 3]);
    });

    test("erases a key's earlier entries in the views of one prefix, and no others", async () => {
      const key = Buffer.from('ann');
      const views = ['t1/users', 't1/folded@1', 't10/users'];
      for (const view of views)
        await archive.write([entry(1, { view, key }), entry(2, { view }), entry(5, { view, key })]);
      await archive.erase('t1/', [{ key, offset: asOffset(5) }]);
      const left = await Promise.all(views.map(async (view) => offsetsOf(await readAll({ view, limit: 10 }))));
      expect(left).toEqual([
        [2, 5],
        [2, 5],
        [1, 2, 5],
      ]);
    });

    test('a page ends early when its values are large', async () => {
      const view = 'large';
      const value = Buffer.alloc(6 * 1024 * 1024, 1);
      await archive.write([1, 2, 3].map((offset) => entry(offset, { view, value })));
      const first = await archive.query({ view, limit: 10 });
      expect(offsetsOf(first.entries)).toEqual([1, 2]);
      const second = await archive.query({ view, limit: 10, cursor: first.cursor });
      expect(offsetsOf(second.entries)).toEqual([3]);
      expect(second.cursor).toBeUndefined();
    });

    test('a large batch is written and read back completely', async () => {
      const view = 'many';
      const batch = Array.from({ length: 2500 }, (_, index) => entry(index + 1, { view }));
      expect(await archive.write(batch)).toBe(2500);
      expect(offsetsOf(await readAll({ view, limit: 1000 }))).toEqual(batch.map(({ offset }) => offset));
    });

    test('concurrent writes all take effect', async () => {
      const view = 'overlapping';
      const writes = Array.from({ length: 8 }, (_, writer) =>
        archive.write(Array.from({ length: 1500 }, (_, index) => entry(writer * 1000 + index + 1, { view }))),
      );
      const written = await Promise.all(writes);
      expect(written.reduce((sum, count) => sum + count, 0)).toBe(8500);
    });

    test.each(['x', '1.2.3', '1.2.3.x', `9999999999999999.0.1.${'A'.repeat(43)}`])(
      'refuses the cursor %j',
      async (cursor) => {
        await expect(archive.query({ view: 'v', limit: 1, cursor })).rejects.toMatchObject({ code: 'bad-request' });
      },
    );

    test('refuses an invalid limit, and numbers above 2^53 − 1', async () => {
      for (const limit of [0, -1, 1.5, Number.NaN, ARCHIVE_QUERY_ENTRIES_MAX + 1]) {
        const rejection: unknown = await archive.query({ view: 'v', limit }).catch((error: unknown) => error);
        expect(isTidelineError(rejection, 'bad-request')).toBe(true);
      }
      await expect(archive.write([entry(2 ** 53, { view: 'odd' })])).rejects.toThrow('whole number');
      expect((await archive.query({ view: 'odd', limit: 1 })).entries).toEqual([]);
    });
  });
}
