import { afterEach, describe, expect, test } from '@jest/globals';
import type { ArchiveEntry } from '#catalog';
import type { Barrier } from '#command-log';
import { TidelineError, asOffset, type Offset, type ViewSettings } from '#kernel';
import type { ReadPoint } from '#views';
import { encodeBatch, encodeOp, type RecordInput } from '#wire';
import { InMemoryArchive } from '../../../../libs/catalog/src/testing/index.js';
import { MemoryCommandLog, VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { ARCHIVE_BATCH_ENTRIES_MAX } from './archive-writer.js';
import { ViewHost } from '../view-host.js';

const VIEW = 'sessions';
const TARGET = { topic: VIEW, partition: 0 };

/** Shortens the value, which may be long. */
const entryText = ({ key, value }: ArchiveEntry): string => `${String(key)}=${String(value.subarray(0, 20))}`;

/** An archive that can be down, or hold a write until it is released, and that records its writes. */
class ObservedArchive extends InMemoryArchive {
  down = false;
  readonly writes: string[][] = [];
  /** The new entries, in the order of their arrival. */
  readonly stored: string[] = [];
  attempts = 0;
  hold: Promise<void> | null = null;
  reads = 0;
  holdReads: Promise<void> | null = null;

  override async write(entries: readonly ArchiveEntry[]): Promise<number> {
    this.attempts++;
    if (this.hold) await this.hold;
    if (this.down) throw new TidelineError('not-ready', 'the archive is down');
    this.writes.push(entries.map(entryText));
    for (const entry of entries) {
      if ((await super.write([entry])) === 1) this.stored.push(entryText(entry));
    }
    return entries.length;
  }

  override async latest(view: string, key: Uint8Array): ReturnType<InMemoryArchive['latest']> {
    this.reads++;
    const found = await super.latest(view, key);
    if (this.holdReads) await this.holdReads;
    return found;
  }
}

/** Returns a promise and the function that resolves it. */
const deferred = (): { readonly promise: Promise<void>; release(): void } => {
  let release = (): void => undefined;
  const promise = new Promise<void>((resolve) => (release = resolve));
  return { promise, release };
};

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

const put = (name: string, value: string, ttlMs?: number): RecordInput => ({
  key: Buffer.from(name),
  value: Buffer.from(value),
  ...(ttlMs !== undefined && { ttlMs }),
});

const start = async (settings: Partial<ViewSettings> = {}) => {
  const time = new VirtualTime();
  const topics = [{ name: VIEW, view: { archive: true, ...settings } }];
  const log = new MemoryCommandLog({ topics, clock: time, scheduler: time });
  cleanups.push(() => log.close());
  const archive = new ObservedArchive(time);
  const host = (): { views: ViewHost; expired: () => number; failures: () => number } => {
    const views = new ViewHost({ log, clock: time, scheduler: time, archive });
    cleanups.push(() => views.close());
    let expired = 0;
    let failures = 0;
    views.events.subscribe((event) => {
      if (event.type === 'expired') expired += event.count;
      if (event.type === 'archive-failed') failures++;
    });
    return { views, expired: () => expired, failures: () => failures };
  };
  const first = host();
  await time.until(log.topic(VIEW));
  const append = async (...records: RecordInput[]): Promise<Offset> => {
    const batch = encodeBatch(records, { createTime: 1 });
    return (await time.until(log.append(TARGET, batch))).lastOffset;
  };
  const get = async (views: ViewHost, name: string): Promise<string | null> => {
    const at = { offset: asOffset(0), time: null };
    const { entry } = await time.until(
      views.reader.get({ view: VIEW, partition: 0, key: Buffer.from(name), at, timeoutMs: 1000 }),
    );
    return entry === null ? null : String(entry.value);
  };
  const barrier = (): Promise<Barrier> => time.until(log.barrier(TARGET));
  const lookBack = async (views: ViewHost, name: string, at: ReadPoint): Promise<string | null> => {
    const request = { view: VIEW, partition: 0, key: Buffer.from(name), at, timeoutMs: 1000 };
    const { entry, removed: gone } = await views.reader.getOrRemoved(request);
    expect(entry === null || gone === null).toBe(true);
    if (entry !== null) return `${String(entry.value)} live`;
    if (gone === null) return null;
    return `${String(gone.value)} ${gone.evicted ? 'evicted' : 'expired'}, ${gone.archivedAt === null ? 'waiting' : 'archived'}`;
  };
  const readAtBarrier = async (views: ViewHost, name: string): Promise<string | null> =>
    time.until(lookBack(views, name, await barrier()));
  const inMemory = (views: ViewHost): number => views.hosted.partitionStats()[0].entries;
  return { time, log, archive, host, append, get, barrier, lookBack, readAtBarrier, inMemory, ...first };
};

describe('a view with an archive', () => {
  test('keeps an expired entry in memory, hidden from reads, until it is archived', async () => {
    const { time, archive, append, get, inMemory, views, expired } = await start();
    const { promise, release } = deferred();
    archive.hold = promise;
    await append(put('a', '1', 1000), put('b', '2'));
    await time.advance(4000);
    expect(archive.attempts).toBe(1);
    expect(archive.stored).toEqual([]);
    expect(await get(views, 'a')).toBeNull();
    expect(inMemory(views)).toBe(2);
    release();
    await time.advance(200);
    expect(archive.stored).toEqual(['a=1']);
    expect(inMemory(views)).toBe(1);
    expect(expired()).toBe(1);
  });

  test('retries with backoff while the archive is down, counts the failures, and archives once', async () => {
    const { time, archive, append, get, inMemory, views, failures } = await start();
    archive.down = true;
    await append(put('a', '1', 1000), put('b', '2', 1000));
    await time.advance(60_000);
    expect(failures()).toBeGreaterThan(5);
    expect(failures()).toBeLessThan(12);
    expect(failures()).toBe(archive.attempts);
    expect(views.hosted.archiveError).toMatchObject({ code: 'not-ready' });
    expect(await get(views, 'a')).toBeNull();
    expect(inMemory(views)).toBe(2);
    archive.down = false;
    await time.advance(31_000);
    expect(archive.stored.toSorted()).toEqual(['a=1', 'b=2']);
    expect(views.hosted.archiveError).toBeNull();
    expect(inMemory(views)).toBe(0);
  });

  test('archives entries that were overwritten or deleted after they expired, in order per key', async () => {
    const { time, archive, append, get, inMemory, views } = await start();
    archive.down = true;
    await append(put('a', '1', 1000), put('b', '1', 1000));
    await time.advance(2000);
    await append(put('a', '2', 1000), { key: Buffer.from('b'), value: null });
    await time.advance(2000);
    await append(put('a', '3'));
    expect(await get(views, 'a')).toBe('3');
    archive.down = false;
    await time.advance(31_000);
    expect(archive.stored).toEqual(['a=1', 'b=1', 'a=2']);
    expect(await get(views, 'a')).toBe('3');
    expect(inMemory(views)).toBe(1);
  });

  test('does not archive entries that were overwritten or deleted before they expired', async () => {
    const { time, archive, append } = await start();
    await append(put('a', '1', 1000), put('b', '1', 1000));
    await append(put('a', '2'), { key: Buffer.from('b'), value: null });
    await time.advance(10_000);
    expect(archive.attempts).toBe(0);
  });

  test('archives an expired entry promptly, even behind many that were overwritten before expiry', async () => {
    const { time, archive, append } = await start();
    const names = Array.from({ length: 5 * ARCHIVE_BATCH_ENTRIES_MAX }, (_, n) => `k${n}`);
    await append(...names.map((name) => put(name, 'v', 1000)), put('first', 'v', 990));
    await append(...names.map((name) => put(name, 'w')), put('last', 'v', 1001));
    while (archive.stored.length === 0) await time.advance(10);
    // Archiving is not limited to one batch per expiry interval.
    await time.advance(150);
    expect(archive.stored).toEqual(['first=v', 'last=v']);
  });

  test('writes in batches of bounded size', async () => {
    const { time, archive, append, inMemory, views } = await start();
    const count = ARCHIVE_BATCH_ENTRIES_MAX * 2 + 7;
    await append(...Array.from({ length: count }, (_, n) => put(`k${n}`, 'v', 1000)));
    await time.advance(10_000);
    expect(archive.writes.map((write) => write.length)).toEqual([
      ARCHIVE_BATCH_ENTRIES_MAX,
      ARCHIVE_BATCH_ENTRIES_MAX,
      7,
    ]);
    expect(inMemory(views)).toBe(0);
  });

  test('has one batch in flight, bounded in entries and bytes, and frees memory batch by batch', async () => {
    const { time, archive, append, inMemory, views } = await start();
    const { promise, release } = deferred();
    archive.hold = promise;
    const value = 'x'.repeat(900_000);
    for (let n = 0; n < 12; n++) await append(put(`large${n}`, value, 60_000));
    await append(...Array.from({ length: 2 * ARCHIVE_BATCH_ENTRIES_MAX }, (_, n) => put(`k${n}`, 'v', 60_000)));
    await time.advance(61_000);
    expect(archive.attempts).toBe(1);
    const gone: number[] = [];
    views.events.subscribe((event) => event.type === 'expired' && gone.push(event.count));
    archive.hold = null;
    release();
    await time.advance(1000);
    expect(gone.reduce((sum, count) => sum + count, 0)).toBe(12 + 2 * ARCHIVE_BATCH_ENTRIES_MAX);
    expect(Math.max(...gone)).toBe(ARCHIVE_BATCH_ENTRIES_MAX);
    // A write holds up to 4 MB, plus the entry that crosses that limit.
    const largeOnes = archive.writes.map((write) => write.filter((name) => name.startsWith('large')).length);
    expect(Math.max(...largeOnes)).toBeLessThanOrEqual(5);
    expect(inMemory(views)).toBe(0);
  });

  test('archives nothing twice when a new host replays the same log', async () => {
    const { time, archive, append, host, inMemory, views } = await start();
    await append(put('a', '1', 1000), put('b', '1', 1000));
    await time.advance(3000);
    await append(put('a', '2', 1000));
    await time.advance(3000);
    const stored = ['a=1', 'a=2', 'b=1'];
    expect(archive.stored.toSorted()).toEqual(stored);
    views.close();
    const second = host();
    await time.advance(3000);
    expect(inMemory(second.views)).toBe(0);
    expect(archive.writes.flat().length).toBeGreaterThan(stored.length);
    expect(archive.stored.toSorted()).toEqual(stored);
  });

  test('stops applying while the archive backlog is too large, and resumes when it drains', async () => {
    const { time, archive, append, get, views } = await start();
    archive.down = true;
    const value = 'x'.repeat(900_000);
    // Each is overwritten after it has expired, and waits: 90 MB in all.
    for (let n = 0; n < 100; n++) {
      await append(put('a', value, 1));
      await time.advance(10);
    }
    const last = await append(put('z', 'last'));
    await time.advance(100);
    expect(await get(views, 'z')).toBeNull();
    expect(views.hosted.lagRecords).toBeGreaterThan(0);
    archive.down = false;
    await time.advance(40_000);
    expect(await get(views, 'z')).toBe('last');
    expect((await views.reader.stats())[0].partitions[0].offset).toBeGreaterThanOrEqual(last);
    expect(archive.stored).toHaveLength(100);
  });

  test('stores no duplicates when it rewrites a batch that a crashed host had already written', async () => {
    const { time, archive, host, append, get, inMemory, views } = await start();
    await append(put('a', '1', 1000), put('b', '2', 1000), put('c', '3'));
    // The host stops after the write took effect, and before it gets the answer.
    const write = archive.write.bind(archive);
    archive.write = async (entries) => {
      await write(entries);
      views.close();
      throw new TidelineError('connection-lost', 'gone');
    };
    await time.advance(3000);
    expect(archive.stored.toSorted()).toEqual(['a=1', 'b=2']);
    archive.write = write;
    const next = host();
    await time.advance(3000);
    expect(archive.writes).toHaveLength(2);
    expect(archive.stored.toSorted()).toEqual(['a=1', 'b=2']);
    expect([await get(next.views, 'a'), inMemory(next.views), next.expired()]).toEqual([null, 1, 2]);
  });

  test('archives evicted entries, marks them as evicted, and counts them separately', async () => {
    const { time, archive, append, get, inMemory, views, expired } = await start({ maxEntries: 3 });
    let evicted = 0;
    views.events.subscribe((event) => event.type === 'evicted' && (evicted += event.count));
    archive.down = true;
    await append(...[1, 2, 3, 4, 5].map((n) => put(`k${n}`, `${n}`)));
    await time.advance(1000);
    expect([await get(views, 'k2'), inMemory(views), evicted, archive.stored]).toEqual([null, 3, 2, []]);
    archive.down = false;
    await time.advance(40_000);
    expect(archive.stored).toEqual(['k1=1', 'k2=2']);
    // They are counted as evicted, and as nothing else.
    expect([evicted, expired()]).toEqual([2, 0]);
    await append(put('k6', '6', 1000));
    await time.advance(40_000);
    expect([evicted, expired()]).toEqual([3, 1]);
    const query = { view: VIEW, key: null, from: null, to: null, limit: 9, cursor: null };
    const { entries } = await views.reader.archive(query);
    expect(entries.map(({ key, evicted: wasEvicted }) => [String(key), wasEvicted])).toEqual([
      ['k1', true],
      ['k2', true],
      ['k3', true],
      ['k6', false],
    ]);
  });

  test("expires entries by the topic's lifetime settings, and a touch resets the idle time", async () => {
    const { append, time, get, views } = await start({ defaultTtlMs: 5000, maxIdleMs: 2000 });
    await append(put('a', '1'), put('b', '2', 60_000));
    await time.advance(1500);
    await append({ key: Buffer.from('b'), op: encodeOp('touch', []) });
    await time.advance(1900);
    expect([await get(views, 'a'), await get(views, 'b')]).toEqual([null, '2']);
  });

  test('answers archive queries by page and by key', async () => {
    const { time, append, readAtBarrier, views } = await start();
    await append(put('a', '1', 1000), put('b', '2', 2000));
    await time.advance(10_000);
    const all = { view: VIEW, key: null, from: null, to: null, limit: 1, cursor: null };
    const first = await views.reader.archive(all);
    expect(first.entries.map(({ key, partition }) => [String(key), partition])).toEqual([['a', 0]]);
    const second = await views.reader.archive({ ...all, cursor: first.cursor });
    expect(second.entries.map(({ key }) => String(key))).toEqual(['b']);
    expect(second.cursor).toBeNull();
    const { entries } = await views.reader.archive({ ...all, key: Buffer.from('b') });
    expect(entries.map(({ value }) => String(value))).toEqual(['2']);
    await append(put('b', '3', 1000));
    await time.advance(10_000);
    expect(await readAtBarrier(views, 'b')).toBe('3 expired, archived');
    expect(await readAtBarrier(views, 'z')).toBeNull();
    await expect(views.reader.archive({ ...all, view: 'nowhere' })).rejects.toMatchObject({ code: 'unknown-view' });
  });
});

describe('a read that includes removed entries', () => {
  test("returns the live entry, or else the key's newest expired one, even while the archive is down", async () => {
    const { time, archive, append, readAtBarrier, views } = await start();
    archive.down = true;
    await append(put('a', '1', 1000));
    expect(await readAtBarrier(views, 'a')).toBe('1 live');
    await time.advance(2000);
    expect(await readAtBarrier(views, 'a')).toBe('1 expired, waiting');
    await append({ key: Buffer.from('a'), value: null });
    expect(await readAtBarrier(views, 'a')).toBe('1 expired, waiting');
    await append(put('a', '2', 1000));
    expect(await readAtBarrier(views, 'a')).toBe('2 live');
    await time.advance(2000);
    expect(await readAtBarrier(views, 'a')).toBe('2 expired, waiting');
    await append(put('a', '3'));
    await append({ key: Buffer.from('a'), value: null });
    expect(await readAtBarrier(views, 'a')).toBe('2 expired, waiting');
    expect(archive.reads).toBe(0);
    archive.down = false;
    await time.advance(31_000);
    expect(await readAtBarrier(views, 'a')).toBe('2 expired, archived');
  });

  test('finds an entry while it moves from memory to a slow archive', async () => {
    const { time, archive, append, barrier, lookBack, readAtBarrier, inMemory, views } = await start();
    const writing = deferred();
    archive.hold = writing.promise;
    await append(put('a', '1', 1000));
    await time.advance(2000);
    expect([archive.attempts, await readAtBarrier(views, 'a')]).toEqual([1, '1 expired, waiting']);
    const at = await barrier();
    // The entry leaves memory while an earlier archive query would still find nothing.
    const reading = deferred();
    archive.holdReads = reading.promise;
    const read = lookBack(views, 'a', at);
    writing.release();
    await time.advance(200);
    expect(inMemory(views)).toBe(0);
    reading.release();
    expect(await read).toMatch(/^1 expired/);
    expect(await readAtBarrier(views, 'a')).toBe('1 expired, archived');
  });

  test('finds unarchived expired entries on a new host that replayed the log', async () => {
    const { time, archive, append, readAtBarrier, host, views } = await start();
    archive.down = true;
    await append(put('a', '1', 1000), put('b', '1', 1000));
    await time.advance(2000);
    await append(put('b', '2'));
    await append({ key: Buffer.from('b'), value: null });
    views.close();
    const next = host();
    await time.advance(10);
    expect([await readAtBarrier(next.views, 'a'), await readAtBarrier(next.views, 'b')]).toEqual([
      '1 expired, waiting',
      '1 expired, waiting',
    ]);
  });

  test('finds an evicted entry', async () => {
    const { archive, append, readAtBarrier, views } = await start({ maxEntries: 1 });
    archive.down = true;
    await append(put('a', '1'), put('b', '1'));
    expect([await readAtBarrier(views, 'a'), await readAtBarrier(views, 'b')]).toEqual([
      '1 evicted, waiting',
      '1 live',
    ]);
  });

  test('finds nothing that was deleted before expiry, and nothing in a view without an archive', async () => {
    const { archive, append, readAtBarrier, views } = await start();
    archive.down = true;
    await append(put('a', '1', 1000), { key: Buffer.from('a'), value: null });
    expect(await readAtBarrier(views, 'a')).toBeNull();
    const plain = await start({ archive: false });
    await plain.append(put('a', '1', 1000));
    expect(await plain.readAtBarrier(plain.views, 'a')).toBe('1 live');
    await plain.time.advance(1000);
    expect(await plain.readAtBarrier(plain.views, 'a')).toBeNull();
  });
});
