import { afterEach, expect, test } from '@jest/globals';
import { TidelineError, asOffset } from '#kernel';
import { Apply, View, type ViewEvent } from '#views';
import { encodeBatch } from '#wire';
import { Observable } from 'rxjs';
import { MemoryCommandLog, VirtualTime } from '../../../../../libs/command-log/src/testing/index.js';
import { MemoryFileSystem } from '../../../../../libs/storage/src/testing/index.js';
import { SnapshotStore } from '../../snapshots/snapshot-store.js';
import { ViewHost } from '../../view-host.js';

/** More than one page of states, so that indexes are built in several turns. */
const KEYS = 1500;

/** Called when a state is indexed. */
let onIndex = (): void => undefined;
const first = (text: string): string => {
  onIndex();
  return text[0];
};

@View<string>({ topic: 'plain', name: 'projected', version: 1, indexes: { first } })
class Projected {
  @Apply()
  any(_state: string | null, { bytes }: ViewEvent): string {
    return String(bytes);
  }
}

const cleanups: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  for (const close of cleanups.splice(0).toReversed()) await close();
});

/** A host with a view of each kind, a snapshot of each, and records after it. */
const start = async () => {
  const time = new VirtualTime();
  const topics = [{ name: 'plain' }, { name: 'limited', view: { maxEntries: 2 * KEYS } }];
  const log = new MemoryCommandLog({ topics, clock: time, scheduler: time });
  cleanups.push(() => log.close());
  /** Added to the clock that says how long a snapshot is kept. */
  const clockOffset = { ms: 0 };
  const store = new SnapshotStore({
    fileSystem: new MemoryFileSystem(time),
    directory: '/snapshots',
    host: 'here',
    kept: 2,
    clock: { wallMs: () => time.wallMs(), monotonicMs: () => time.monotonicMs() + clockOffset.ms },
    scheduler: time,
    report: () => undefined,
  });
  const host = new ViewHost({
    log,
    clock: time,
    scheduler: time,
    snapshots: { store, intervalMs: 3_600_000 },
    projections: [Projected],
  });
  cleanups.push(() => host.close());
  /** Open tails by topic. */
  const tails = new Map<string, number>();
  const { tail } = log;
  log.tail = (target, from, options) =>
    new Observable((subscriber) => {
      const count = (by: number): unknown => tails.set(target.topic, (tails.get(target.topic) ?? 0) + by);
      count(1);
      const subscription = tail.call(log, target, from, options).subscribe(subscriber);
      return () => {
        count(-1);
        subscription.unsubscribe();
      };
    });
  const append = async (value: string): Promise<void> => {
    const records = Array.from({ length: KEYS }, (_, n) => ({ key: Buffer.from(`k${n}`), value: Buffer.from(value) }));
    for (const { name: topic } of topics) {
      const batch = encodeBatch(records, { createTime: 1 });
      await time.until(log.append({ topic, partition: 0 }, batch));
    }
    await time.advance(100);
  };
  const get = async (view: string): Promise<string> => {
    const at = { offset: asOffset(0), time: null };
    const read = host.reader.get({ view, partition: 0, key: Buffer.from('k7'), at, timeoutMs: 1000 });
    return String((await time.until(read)).entry?.value);
  };
  const snapshot = (view: string) => time.until(host.upkeep.createSnapshots({ view, partition: null }));
  return { time, log, clockOffset, host, append, get, snapshot, tails };
};

test.each(['plain', 'limited', 'projected'])('the view %s serves while an operator restores it', async (view) => {
  const { time, log, host, append, get, snapshot } = await start();
  await append('old');
  await snapshot(view);
  await append('new');
  const currentValue = await get(view);
  expect(currentValue).toContain('new');
  // The leader is asked before the new view is fed, and does not answer yet.
  const { barrier } = log;
  log.barrier = () => Promise.reject(new TidelineError('no-leader', 'not yet'));
  const restored = host.upkeep.restoreSnapshots({ view, partition: null, offset: null });
  await time.advance(300);
  expect(await get(view)).toBe(currentValue);
  log.barrier = barrier;
  await time.until(restored);
  for (let n = 0; n < 20; n++) {
    expect(await get(view)).toBe(currentValue);
    await time.advance(1);
  }
  await time.advance(300);
  expect(host.hosted.health).toEqual([]);
  expect(await get(view)).toBe(currentValue);
});

test('only one tail remains when a view is restored again while its indexes are being built', async () => {
  const { time, host, append, get, snapshot, tails } = await start();
  await append('old');
  await snapshot('projected');
  await append('new');
  const before = new Map(tails);
  const restore = () => host.upkeep.restoreSnapshots({ view: 'projected', partition: null, offset: null });
  let secondRestore: Promise<unknown> | null = null;
  onIndex = () => {
    secondRestore ??= restore();
  };
  await time.until(restore());
  await time.advance(100);
  await time.until(secondRestore!);
  await time.advance(500);
  expect(tails).toEqual(before);
  expect(await get('projected')).toContain('new');
});

test('a snapshot is kept for ten minutes after its last read, even if newer ones are taken', async () => {
  const { time, clockOffset, host, append, snapshot } = await start();
  await append('0');
  const [{ offset, bytes }] = await snapshot('plain');
  const { topicId } = host.upkeep.marks().parts.find((part) => part.view === 'plain')!;
  const read = (position: number) =>
    host.upkeep.piece({ topicId, view: 'plain', partition: 0, offset, position, length: 100 });
  for (let n = 1; n < 5; n++) {
    await append(String(n));
    await snapshot('plain');
    expect((await time.until(read(n * 100))).fileBytes).toBe(bytes);
    clockOffset.ms += 9 * 60_000;
  }
  clockOffset.ms += 60_000;
  await append('last');
  await snapshot('plain');
  await expect(time.until(read(0))).rejects.toMatchObject({ code: 'not-found' });
});

test('the newest own snapshot is taken, even if an older one is much smaller and only a few large records follow it', async () => {
  const { time, log, host, append, snapshot } = await start();
  await append('small');
  await snapshot('plain');
  const records = Array.from({ length: 100 }, (_, n) => ({ key: Buffer.from(`k${n}`), value: Buffer.alloc(10_000) }));
  await time.until(log.append({ topic: 'plain', partition: 0 }, encodeBatch(records, { createTime: 1 })));
  await time.advance(100);
  const [newest] = await snapshot('plain');
  const restored = await time.until(host.upkeep.restoreSnapshots({ view: 'plain', partition: null, offset: null }));
  expect(restored.map(({ offset }) => offset)).toEqual([newest.offset]);
});
