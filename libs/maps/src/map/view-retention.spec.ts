import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { SLOTS, asOffset, hiddenKey } from '#kernel';
import { encodeEntryDeletion, encodeOp, encodeTtlRecord, type RecordInput } from '#wire';
import { BatchSource } from '../testing/batch-source.js';
import { restoreMapView, snapshotOf } from '../testing/snapshot-bytes.js';
import { BUILT_IN_TYPES } from '../types/built-in-types.js';
import { MapView, type MapViewOptions } from './map-view.js';

const OPTIONS = { dataTypes: BUILT_IN_TYPES, defaultTtlMs: 100 };

const put = (key: string, more: Partial<RecordInput> = {}): RecordInput => ({
  key: Buffer.from(key),
  value: Buffer.from('v'),
  ...more,
});

class Partition {
  readonly source = new BatchSource(1000);
  readonly view: MapView;
  private changes = 0;

  constructor(options: MapViewOptions = {}) {
    this.view = new MapView({ ...OPTIONS, ...options });
  }

  write(...records: RecordInput[]): void {
    this.view.applyBatches(this.source.records(records));
  }

  changeTtl(ttlMs: number | null, atMs = ++this.changes): void {
    this.view.applyBatches(this.source.control(encodeTtlRecord({ atMs, ttlMs, formerMs: 1 })));
  }

  /** Returns undefined for a key without a live entry. */
  expiryOf(key: string, view = this.view): number | null | undefined {
    return view.get(Buffer.from(key), view.logTime)?.expiresAt;
  }
}

test('live entries get a new TTL from their writes, and expired ones, hidden ones and those with their own TTL do not', () => {
  const partition = new Partition();
  const hidden = hiddenKey('receipts', Buffer.from('k')).toString();
  partition.write(put('expired'));
  partition.source.logTime = 1050;
  partition.write(put('plain'), put('own', { ttlMs: 300 }), put(hidden));
  partition.source.logTime = 1100;
  const expiries = (): unknown[] => ['expired', 'plain', 'own', hidden].map((key) => partition.expiryOf(key));
  partition.changeTtl(5000);
  expect(expiries()).toEqual([undefined, 6050, 1350, null]);
  partition.changeTtl(null);
  expect(expiries()).toEqual([undefined, null, 1350, null]);
  partition.changeTtl(70);
  expect(expiries()).toEqual([undefined, 1120, 1350, null]);
});

test('an entry that a lower TTL has removed does not come back, and goes to expiredTo', () => {
  const partition = new Partition();
  const outbox = partition.view.removals.openOutbox(0);
  const forward = (): number => {
    const collecting = outbox.collect(1);
    for (let step = collecting.next(); ; step = collecting.next()) {
      if (!step.done) continue;
      outbox.release(step.value);
      return step.value.byPartition.get(0)?.length ?? 0;
    }
  };
  partition.write(put('old'));
  partition.source.logTime += 50;
  partition.write(put('new'));
  expect(forward()).toBe(0);
  partition.changeTtl(10);
  partition.changeTtl(null);
  partition.source.logTime++;
  partition.write(put('later'));
  expect(['old', 'new'].map((key) => partition.expiryOf(key))).toEqual([undefined, null]);
  expect(forward()).toBe(1);
});

test('a change that is repeated or outdated is ignored, also by a snapshot and by the shares of a split', () => {
  const partition = new Partition();
  partition.changeTtl(500, 7);
  const shares = partition.view.share({ from: 1, to: 2, parent: 0, wanted: [1], place: () => 1 }, {});
  while (shares.copySlot());
  const share = new MapView(OPTIONS, shares.finish(partition.view.offset).get(1));
  const restored = restoreMapView([snapshotOf(partition.view)], OPTIONS);
  const { source } = partition;
  const later = [6, 7].map((atMs) => source.control(encodeTtlRecord({ atMs, ttlMs: 1, formerMs: null })));
  later.push(source.records([put('k')]));
  for (const view of [partition.view, share, restored]) {
    view.applyBatches(Buffer.concat(later));
    expect(partition.expiryOf('k', view)).toBe(1500);
  }
});

test('listeners learn of the new expiries and of deleted entries, and the order of eviction stays', () => {
  const partition = new Partition({ maxEntries: 3 });
  partition.write(put('a'), put('b'), put('c'), { key: Buffer.from('a'), op: encodeOp('touch', []) });
  const changes: string[] = [];
  partition.view.onChange((change) =>
    changes.push(change.type === 'put' ? `until ${change.entry.expiresAt}` : `${change.type} ${String(change.key)}`),
  );
  partition.changeTtl(200);
  partition.write(put('d'));
  partition.view.applyBatches(partition.source.control(encodeEntryDeletion(asOffset(3))));
  expect(changes).toEqual([...Array<string>(4).fill('until 1200'), 'expire b', 'delete a']);
});

test('a change of many entries pauses when it is overdue, and takes no memory for good', () => {
  const { view, source } = new Partition();
  view.applyBatches(
    source.records(Array.from({ length: 20_000 }, (_, i) => put(`k${i}`, { value: Buffer.alloc(200) }))),
  );
  const { bytes } = view;
  const change = source.control(encodeTtlRecord({ atMs: 1, ttlMs: 500, formerMs: null }));
  let pauses = 0;
  while (!view.applyWithin(change, () => true)) pauses++;
  while (view.reclaim(1 << 20) > 0);
  expect([pauses, view.liveEntries(1499), view.liveEntries(1500)]).toEqual([SLOTS, 20_000, 0]);
  expect(view.bytes).toBeLessThan(1.5 * bytes);
});

test('hosts have equal digests, whenever each removes expired entries, pauses or restarts', async () => {
  const key = fc.constantFrom(...'abcd');
  const large = Array.from({ length: 300 }, () => Buffer.alloc(500));
  const step = fc.oneof(
    key.map((name) => (source: BatchSource) => source.records([put(name)])),
    key.map((name) => (source: BatchSource) => source.records([put(name, { ttlMs: 50 })])),
    fc.constant((source: BatchSource) => source.records([{ key: Buffer.from('list'), op: encodeOp('rpush', large) }])),
    fc
      .option(fc.constantFrom(10, 50, 400))
      .map(
        (ttlMs) => (source: BatchSource) =>
          source.control(encodeTtlRecord({ atMs: source.nextOffset, ttlMs, formerMs: 1 })),
      ),
    fc.constant((source: BatchSource) => source.control(encodeEntryDeletion(Math.max(1, source.nextOffset - 3)))),
  );
  await fc.assert(
    fc.property(fc.array(fc.tuple(step, fc.nat(60), fc.boolean()), { maxLength: 20 }), (steps) => {
      const source = new BatchSource();
      const idle = new MapView(OPTIONS);
      let busy = new MapView(OPTIONS);
      for (const [batchOf, ms, restarts] of steps) {
        source.logTime += ms;
        const batch = batchOf(source);
        while (!busy.applyWithin(batch, () => true)) {
          busy.expire({ until: busy.logTime, max: 1 });
          expect([busy.offset, busy.digest]).toEqual([idle.offset, idle.digest]);
        }
        idle.applyBatches(batch);
        busy.expire({ until: busy.logTime, max: 100 });
        if (restarts) busy = restoreMapView([snapshotOf(busy)], OPTIONS);
        expect([busy.digest, busy.entries]).toEqual([idle.digest, idle.liveEntries(idle.logTime)]);
      }
    }),
    { numRuns: 50 },
  );
});
