import { expect, test } from '@jest/globals';
import { GROUPS_TOPIC, IDEMPOTENCY_KEY_MS, hiddenKey } from '#kernel';
import { ALL_SINCE_LAST_BATCH, ControlKind, encodeBirth, encodeControlBatch, encodeOutage } from '#wire';
import { BatchSource } from '../testing/batch-source.js';
import { restoreMapView, snapshotOf } from '../testing/snapshot-bytes.js';
import { MapView } from './map-view.js';

const HOUR = 3_600_000;
const START = 1_000_000;
const END = START + IDEMPOTENCY_KEY_MS;
const OWNER = Buffer.from('k');
const KEYS = {
  receipt: hiddenKey('receipts', OWNER),
  script: hiddenKey('scripts', OWNER),
  position: hiddenKey('position', OWNER),
  answer: Buffer.from('k/abc'),
  plain: OWNER,
};

const writeAll = (source: BatchSource): Buffer =>
  source.records(Object.values(KEYS).map((key) => ({ key, value: OWNER, ttlMs: IDEMPOTENCY_KEY_MS })));

const outage = (kind: ControlKind, lostMs?: number): Buffer =>
  encodeControlBatch(kind, encodeOutage({ retryMs: 1, lastedMs: 0, lostMs }), 0);

/** Returns the expiries of the entries that are alive after a control batch which comes an hour after their write. */
const expiriesAfter = (control: Buffer, topic = 'orders'): Record<string, number | null> => {
  const source = new BatchSource(START);
  const view = new MapView({ topic });
  view.applyBatches(writeAll(source));
  source.logTime += HOUR;
  view.applyBatches(source.control(control));
  view.expire({ until: view.logTime, max: 100 });
  const restored = restoreMapView([snapshotOf(view)]);
  return Object.fromEntries(
    Object.entries(KEYS).flatMap(([name, key]) => {
      const entry = restored.get(key, view.logTime);
      return entry === null ? [] : [[name, entry.expiresAt]];
    }),
  );
};

test('lost time ages no receipt, and all other entries expire by log time', () => {
  const kept = { receipt: END + HOUR, script: END + HOUR };
  expect(expiriesAfter(outage(ControlKind.Noop, ALL_SINCE_LAST_BATCH))).toEqual(kept);
  const birth = encodeBirth({ from: 1, to: 2 }, { losesTime: true });
  expect(expiriesAfter(encodeControlBatch(ControlKind.Birth, birth, 0))).toEqual(kept);
});

test('in the groups topic, lost time ages no answer of a transaction', () => {
  expect(expiriesAfter(outage(ControlKind.Noop, ALL_SINCE_LAST_BATCH), GROUPS_TOPIC)).toEqual({ answer: END + HOUR });
});

test('the working time around an outage ages a receipt', () => {
  expect(expiriesAfter(outage(ControlKind.TimeRecord, HOUR - 1000))).toMatchObject({ receipt: END + HOUR - 1000 });
  expect(expiriesAfter(outage(ControlKind.TimeRecord, HOUR - IDEMPOTENCY_KEY_MS))).toEqual({});
});

test('the outages and births in the log of an earlier release lose no time', () => {
  expect(expiriesAfter(outage(ControlKind.Noop))).toEqual({});
  const birth = encodeBirth({ from: 1, to: 2 }, { losesTime: false });
  expect(expiriesAfter(encodeControlBatch(ControlKind.Birth, birth, 0))).toEqual({});
});

test('a host that pauses and removes expired entries meanwhile gets the same view as one that does neither', () => {
  const source = new BatchSource(START);
  const keys = Array.from({ length: 600 }, (_, i) => hiddenKey('receipts', Buffer.from(`k${i}`)));
  const batches = [source.records(keys.map((key, i) => ({ key, value: OWNER, ttlMs: 1 + i })))];
  source.logTime += 100;
  batches.push(source.timeRecord());
  source.logTime += HOUR;
  batches.push(source.control(outage(ControlKind.Noop, ALL_SINCE_LAST_BATCH)));
  const log = Buffer.concat(batches);
  const eager = new MapView();
  const lazy = new MapView();
  lazy.applyBatches(log);
  let pauses = 0;
  for (; !eager.applyWithin(log, () => true); pauses++) eager.expire({ until: eager.logTime, max: 1000 });
  expect(pauses).toBeGreaterThan(100);
  expect(eager.digest).toBe(lazy.digest);
  for (const view of [eager, lazy]) expect(keys.filter((key) => view.get(key, view.logTime))).toEqual(keys.slice(100));
});
