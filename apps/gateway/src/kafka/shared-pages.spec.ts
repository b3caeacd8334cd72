import { beforeEach, expect, test } from '@jest/globals';
import { asOffset, type Offset } from '#kernel';
import { VirtualTime } from '../../../../libs/kernel/src/testing/index.js';
import type { LogTopic, Target } from '#command-log';
import { CACHE_BYTES_MAX, PAGE_AGE_MS_MAX } from './page-cache.js';
import type { FetchedPage } from './page-source.js';
import { PAGE_BYTES_MAX, SharedPages } from './shared-pages.js';

const LAST_OFFSET = asOffset(100_000);
const HALF_PAGE = PAGE_BYTES_MAX / 2;
/** All pages have the same memory, which the cache counts for each. */
const MEMORY = Buffer.alloc(PAGE_BYTES_MAX);
const TOPIC: LogTopic = { name: 't', id: '1', partitions: 100, view: { kind: 'none' } as LogTopic['view'] };

let time: VirtualTime;
let pages: SharedPages;
/** The offsets at which the log was read. */
let reads: number[];
let extentsAsked: number;

/** Every page has two batches of five records. */
const read = async (_target: Target, from: Offset): Promise<FetchedPage> => {
  reads.push(from);
  const batches = [0, 1].map((i) => ({
    bytes: MEMORY.subarray(i * HALF_PAGE, (i + 1) * HALF_PAGE),
    firstOffset: from + 5 * i,
    lastOffset: from + 5 * i + 4,
  }));
  return { from, batches, nextOffset: asOffset(from + 10), commitOffset: LAST_OFFSET, logStartOffset: asOffset(1) };
};

beforeEach(() => {
  [time, reads, extentsAsked] = [new VirtualTime(), [], 0];
  const extent = async () => {
    extentsAsked++;
    return { firstOffset: asOffset(1), lastOffset: LAST_OFFSET };
  };
  const parts = { records: { extent }, topics: { known: () => TOPIC }, time: { clock: time, scheduler: time } };
  pages = new SharedPages({ read }, parts);
});

const targetOf = (partition: number): Target => ({ topic: 't', id: '1', partition });
const arrive = (partition = 0) => ({ target: targetOf(partition), arrivedAt: pages.tick(), extent: null });
const pageAt = (from: number, reader = arrive()) => pages.pageAt(reader, asOffset(from), PAGE_BYTES_MAX);

test('ten consumers at the same place cause one read and one check of the extent', async () => {
  const readers = Array.from({ length: 10 }, () => arrive());
  expect(new Set(await Promise.all(readers.map((reader) => pageAt(1, reader)))).size).toBe(1);
  expect({ reads, extentsAsked }).toEqual({ reads: [1], extentsAsked: 1 });
});

test('a request does not rely on a check that began before it arrived', async () => {
  await pageAt(1);
  await Promise.all([pageAt(1), pageAt(1)]);
  expect({ reads, extentsAsked }).toEqual({ reads: [1], extentsAsked: 2 });
});

test('a page serves a consumer at the start of any of its batches, but not one within a batch', async () => {
  for (const from of [1, 6, 8]) await pageAt(from);
  expect(reads).toEqual([1, 8]);
});

test('reading ahead stops when the next answer is ready', async () => {
  await pageAt(1);
  for (let i = 0; i < 3; i++) {
    pages.readAhead(targetOf(0), asOffset(6), PAGE_BYTES_MAX);
    await time.settle();
  }
  await pageAt(11);
  expect(reads).toEqual([1, 11]);
});

test('memory stays bounded, and the pages that were read ahead outlast those that a consumer has finished', async () => {
  for (let partition = 1; partition < 100; partition++)
    pages.readAhead(targetOf(partition), asOffset(1), PAGE_BYTES_MAX);
  await time.settle();
  expect(reads).toHaveLength(CACHE_BYTES_MAX / 2 / PAGE_BYTES_MAX);
  for (let from = 1; from < 1000; from += 10) {
    pages.cache.markRead(await pageAt(from));
    expect(pages.cache.bytes).toBeLessThanOrEqual(CACHE_BYTES_MAX);
  }
  reads = [];
  await pageAt(1, arrive(1));
  expect(reads).toEqual([]);
});

test('an idle node holds no pages and no timer', async () => {
  await pageAt(1);
  await time.advance(PAGE_AGE_MS_MAX + 1000);
  expect([pages.cache.bytes, time.pendingTimers]).toEqual([0, 0]);
});
