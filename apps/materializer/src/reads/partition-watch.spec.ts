import { describe, expect, test } from '@jest/globals';
import { TidelineError, type Offset } from '#kernel';
import { MapView } from '#maps';
import { IndexedTable, type WatchChunk } from '#views';
import { Subject, takeUntil } from 'rxjs';
import { VirtualTime } from '../../../../libs/command-log/src/testing/index.js';
import { BatchSource } from '../../../../libs/maps/src/testing/index.js';
import { watchPartition } from './partition-watch.js';
import { KEPT_AFTER_LAST_READER_MS, RECENT_CHANGES_MAX, RecentChanges } from '../partition/recent-changes.js';

const CHANGES_MAX = 100;

/** Starts a view whose readers release a chunk only when `read` is called. */
const start = () => {
  const time = new VirtualTime();
  const source = new BatchSource(1000);
  const view = new MapView();
  const put = (name: string, value: string): void => {
    view.applyBatches(source.records([{ key: Buffer.from(name), value: Buffer.from(value) }]));
  };
  const remove = (name: string): void => {
    view.applyBatches(source.records([{ key: Buffer.from(name), value: null }]));
  };
  const open = new Set<(why: TidelineError) => void>();
  const table = new IndexedTable(view);
  const recent = new RecentChanges(table, time);
  const watch = (current = true, after?: Offset | null) => {
    const unread: WatchChunk[] = [];
    const seen: string[] = [];
    let ended: TidelineError | null = null;
    let position: Offset | undefined;
    const stop = new Subject<void>();
    watchPartition(table, {
      partition: 0,
      prefix: Buffer.alloc(0),
      scheduler: time,
      current,
      watches: open,
      changesMax: CHANGES_MAX,
      ...(after !== undefined && { resume: { recent, after } }),
    })
      .pipe(takeUntil(stop))
      .subscribe({ next: (chunk) => unread.push(chunk), error: (error: TidelineError) => (ended = error) });
    const read = async (): Promise<void> => {
      await time.settle();
      for (let chunk = unread.shift(); chunk; chunk = unread.shift()) {
        if (chunk.isRestart) seen.push('restart');
        position = chunk.position;
        for (const event of chunk.events)
          seen.push(event.type === 'put' ? `${String(event.entry.key)}=${String(event.entry.value)}` : event.type);
        chunk.release();
        await time.settle();
      }
    };
    return { read, seen, ended: () => ended, position: () => position, cut: () => stop.next() };
  };
  return { time, put, remove, watch, open: () => open.size, ends: open as Set<(why: TidelineError) => void> };
};

describe('a watch with fields', () => {
  const follow = async () => {
    const [time, source, table] = [new VirtualTime(), new BatchSource(1000), new IndexedTable(new MapView())];
    const [rows, ends] = [[] as unknown[], [] as string[]];
    const put = (value: unknown): void =>
      void table.map.applyBatches(
        source.records([{ key: Buffer.from('k'), value: value === null ? null : Buffer.from(JSON.stringify(value)) }]),
      );
    const options = { partition: 0, prefix: Buffer.alloc(0), scheduler: time, current: false, changesMax: CHANGES_MAX };
    watchPartition(table, { ...options, watches: new Set(), fields: ['tags', 'by.name'] }).subscribe({
      next: ({ changes }) => rows.push(...changes!.map(({ before, after }) => [before, after])),
      error: ({ code }: TidelineError) => ends.push(code),
    });
    await time.settle();
    return { time, table, put, rows, ends };
  };

  test('has only those fields of a row before and after each change, and nothing of the objects in them', async () => {
    const { time, put, rows } = await follow();
    for (const value of [{ tags: ['a', { b: 1 }], by: { name: 'ann', age: 3 } }, { tags: 'x'.repeat(20_000) }, null])
      put(value);
    await time.settle();
    const first = '{"tags":["a",{}],"by.name":"ann"}';
    expect(rows).toEqual([
      [null, first],
      [first, ''],
      ['', null],
    ]);
  });

  test('ends with too-slow when too many changes queue for its reader', async () => {
    const { time, put, ends } = await follow();
    for (let n = 0; n <= CHANGES_MAX; n++) put(n);
    await time.settle();
    expect(ends).toEqual(['too-slow']);
  });

  test('ends when a new declaration gives the rows another reader', async () => {
    const { table, ends } = await follow();
    table.declare([], () => ({ tags: ['default'] }));
    expect(ends).toEqual(['not-ready']);
  });
});

describe('a watch of one partition', () => {
  test('ends with too-slow when too many changes queue for its reader, and other watches continue', async () => {
    const { time, put, watch, open } = start();
    put('a', '0');
    const slow = watch();
    const quick = watch();
    await slow.read();
    await quick.read();
    // Two chunks are in flight to the reader, and then the maximum number of changes waits.
    for (let n = 1; n <= 2; n++) {
      put('a', String(n));
      await time.settle();
    }
    for (let n = 3; n <= CHANGES_MAX + 2; n++) put('a', String(n));
    await quick.read();
    expect([slow.ended(), open()]).toEqual([null, 2]);
    put('a', 'one more');
    await quick.read();
    expect(slow.ended()).toMatchObject({ code: 'too-slow', message: expect.stringContaining('101 changes wait') });
    expect(open()).toBe(1);
    put('a', 'last');
    await quick.read();
    expect([quick.ended(), quick.seen.length, quick.seen.at(-1)]).toEqual([null, CHANGES_MAX + 6, 'a=last']);
    // The slow reader gets the changes that were sent to it. Nothing was kept for it after its watch ended.
    await slow.read();
    expect(slow.seen).toEqual(['a=0', 'live', 'a=1', 'a=2']);
    const again = watch();
    await again.read();
    expect(again.seen).toEqual(['a=last', 'live']);
  });

  test('can skip the current entries', async () => {
    const { put, watch } = start();
    put('a', 'old');
    const changes = watch(false);
    await changes.read();
    put('a', 'new');
    await changes.read();
    expect(changes.seen).toEqual(['live', 'a=new']);
  });

  test('that the host ends leaves the recent changes to the other readers', async () => {
    const { time, put, watch, ends } = start();
    const [ended, staying] = [watch(true, null), watch(true, null)];
    await ended.read();
    [...ends][0](new TidelineError('overloaded', 'too slow'));
    time.pass(2 * KEPT_AFTER_LAST_READER_MS);
    put('a', '1');
    await staying.read();
    staying.cut();
    put('b', '2');
    const resumed = watch(true, staying.position());
    await resumed.read();
    expect(resumed.seen).toEqual(['a=1', 'b=2', 'live']);
  });

  test('resumes from its position, sending each changed key once with its latest value', async () => {
    const { put, remove, watch } = start();
    put('a', '1');
    put('b', '1');
    const cut = watch(false, null);
    await cut.read();
    put('seen', '1');
    await cut.read();
    cut.cut();
    put('c', '1');
    remove('a');
    put('c', '2');
    const changes = watch(false, cut.position());
    await changes.read();
    put('d', '1');
    await changes.read();
    expect(changes.seen).toEqual(['delete', 'c=2', 'live', 'd=1']);
    const entries = watch(true, cut.position());
    await entries.read();
    expect(entries.seen).toEqual(['delete', 'b=1', 'c=2', 'd=1', 'seen=1', 'live']);
  });

  test('signals a restart if the changes since its position are unknown', async () => {
    const { time, put, watch } = start();
    put('a', '1');
    const elsewhere = watch(false, 1 as Offset);
    await elsewhere.read();
    expect(elsewhere.seen).toEqual(['restart', 'live']);
    elsewhere.cut();
    for (let n = 0; n <= RECENT_CHANGES_MAX; n++) put('a', String(n));
    const tooMany = watch(true, elsewhere.position());
    await tooMany.read();
    expect(tooMany.seen).toEqual(['restart', `a=${RECENT_CHANGES_MAX}`, 'live']);
    tooMany.cut();
    await time.advance(KEPT_AFTER_LAST_READER_MS);
    const tooLate = watch(false, tooMany.position());
    await tooLate.read();
    expect(tooLate.seen).toEqual(['restart', 'live']);
    const beyond = watch(false, 1_000_000 as Offset);
    await beyond.read();
    expect(beyond.seen).toEqual(['restart', 'live']);
  });

  test('queues no changes for keys that its initial scan has not reached', async () => {
    const { time, put, watch } = start();
    for (let n = 0; n < 2000; n++) put(`k${String(n).padStart(4, '0')}`, 'old');
    const slow = watch();
    await time.settle();
    for (let n = 0; n < 10 * CHANGES_MAX; n++) put('k1999', String(n));
    await slow.read();
    expect(slow.ended()).toBeNull();
    expect(slow.seen.filter((text) => text.startsWith('k1999'))).toEqual(['k1999=999']);
    expect(slow.seen).toHaveLength(2001);
  });
});
