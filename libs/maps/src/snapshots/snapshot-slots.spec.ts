import { crc32 } from 'node:zlib';
import { describe, expect, test } from '@jest/globals';
import { SLOTS, hashKey, slotOf } from '#kernel';
import { encodeConditionalOp, encodeOp, PUT_IF, type RecordInput } from '#wire';
import { DIGEST_MARK_RECORDS } from './digest-marks.js';
import { MapView, type MapViewOptions } from '../map/map-view.js';
import { restoreMapView } from '../testing/snapshot-bytes.js';
import { SnapshotEntries } from './snapshot-reader.js';
import { CRC_BYTES, SECTION_HEAD_BYTES, SNAPSHOT_FOOTER_BYTES, Section, decodeSnapshotTable } from './snapshot-v2.js';
import { BatchSource, blocksOf, bytesInMemory, snapshotOf } from '../testing/index.js';
import { BUILT_IN_TYPES } from '../types/built-in-types.js';

const TYPES: MapViewOptions = { dataTypes: BUILT_IN_TYPES };
const bytes = (text: string): Buffer => Buffer.from(text);
const slotOfKey = (key: Buffer): number => slotOf(hashKey(key));
const put = (key: string, value: string, overrides: Partial<RecordInput> = {}): RecordInput => ({
  key: bytes(key),
  value: bytes(value),
  ...overrides,
});

/** Puts, overwrites, deletes, TTLs, content types and commands over some 300 keys. */
const history = (source: BatchSource, batches: number, seed = 0): Buffer[] =>
  Array.from({ length: batches }, (_, b) => {
    source.logTime += 37;
    const n = b + seed;
    return source.records([
      put(`k${(n * 7) % 300}`, `value ${n}`),
      put(`k${(n * 13) % 300}`, `timed ${n}`, { ttlMs: 500 + (n % 9) * 100 }),
      put(`k${(n * 5) % 300}`, `typed ${n}`, {
        headers: [{ name: 'content-type', value: bytes(`text/kind-${n % 5}`) }],
      }),
      { key: bytes(`c${n % 40}`), op: encodeOp('incr', []) },
      { key: bytes(`k${(n * 3) % 300}`), value: bytes('if'), op: encodeConditionalOp(PUT_IF, { kind: 'absent' }) },
      { key: bytes(`k${(n * 11) % 300}`), value: null },
    ]);
  });

const applied = (batches: readonly Buffer[], options: MapViewOptions = TYPES): MapView => {
  const view = new MapView(options);
  for (const batch of batches) view.applyBatches(batch);
  return view;
};

/** The sections of a snapshot, without the footer. */
const sectionsOf = (file: Buffer): Buffer[] => {
  const sections: Buffer[] = [];
  for (let at = 0; at < file.length - SNAPSHOT_FOOTER_BYTES;) {
    const end = at + SECTION_HEAD_BYTES + file.readUInt32LE(at) + CRC_BYTES;
    sections.push(file.subarray(at, end));
    at = end;
  }
  return sections;
};

test('the table of a snapshot counts slots and entries, and a snapshot that lacks a slot is damaged', () => {
  const view = applied(history(new BatchSource(), 50));
  const writer = view.freeze();
  const file = Buffer.concat(blocksOf(writer));
  const { entries, slots } = decodeSnapshotTable(writer.table);
  expect(entries).toBe(view.entries);
  const sections = sectionsOf(file);
  const isSlot = (section: Buffer): boolean => section[4] === Section.Slot;
  expect(sections.filter(isSlot)).toHaveLength(slots);
  const shorter = sections.slice(0, sections.findLastIndex(isSlot));
  const footer = Buffer.from(file.subarray(-SNAPSHOT_FOOTER_BYTES));
  footer.writeBigUInt64LE(BigInt(Buffer.concat(shorter).length));
  footer.writeUInt32LE(crc32(footer.subarray(0, 12)), 12);
  expect(() => restoreMapView([...shorter, sections.at(-1)!, footer], TYPES)).toThrow('slots or entries are missing');
});

describe('digests', () => {
  test('are marked at the same offsets, regardless of restores and removal of expired entries', () => {
    const source = new BatchSource();
    const batches = history(source, 3000);
    const one = applied(batches);
    let other = new MapView(TYPES);
    for (const [i, batch] of batches.entries()) {
      other.applyBatches(batch);
      if (i % 50 === 0) other.expire({ until: other.logTime, max: 3 });
      if (i === 300) other = restoreMapView(other.freeze(), TYPES);
    }
    const marks = one.marks.list();
    expect(marks.length).toBeGreaterThanOrEqual(4);
    for (const { offset } of marks) expect(offset % DIGEST_MARK_RECORDS).toBeLessThan(6);
    expect(other.marks.list()).toEqual(marks);
  });

  test('are marked more sparsely the older they are, so that few marks reach far back', () => {
    const source = new BatchSource();
    const view = new MapView();
    const keyless = Array.from({ length: DIGEST_MARK_RECORDS }, () => ({ value: bytes('e') }));
    for (let n = 0; n < 200; n++) view.applyBatches(source.records(keyless));
    const offsets = view.marks.list().map(({ offset }) => offset / DIGEST_MARK_RECORDS);
    expect(offsets).toEqual([64, 128, 168, 176, 184, 192, 197, 198, 199, 200].filter((n) => offsets.includes(n)));
    expect(offsets).toEqual(expect.arrayContaining([64, 192, 200]));
    expect(offsets.length).toBeLessThanOrEqual(20);
  });

  test('detect a flipped bit in the memory of a slot', () => {
    const view = applied(history(new BatchSource(), 100));
    const key = bytes('k7');
    const slot = slotOfKey(key);
    for (let n = 0; n < SLOTS; n++) expect(view.matchesDigest(n)).toBe(true);
    const stored = bytesInMemory(view, bytes('k14'));
    const damaged = slotOfKey(stored.key);
    stored.key[stored.key.length - 1] ^= 1;
    expect(view.matchesDigest(damaged)).toBe(false);
    if (slot !== damaged) expect(view.matchesDigest(slot)).toBe(true);
  });
});

test('SnapshotEntries yields the live entries of a snapshot that arrives in pieces', () => {
  const source = new BatchSource();
  const view = applied(history(source, 200));
  source.logTime += 300;
  view.applyBatches(source.timeRecord());
  const file = snapshotOf(view);
  let count = 0;
  const entries = new SnapshotEntries((given) => {
    for (const { key, value, contentType } of given) {
      expect(view.get(key, view.logTime)).toMatchObject({ value: Buffer.from(value), contentType });
    }
    count += given.length;
  });
  for (let at = 0; at < file.length; at += 777) entries.push(file.subarray(at, at + 777));
  entries.finish();
  const everything = { prefix: bytes(''), after: null, limit: 1e6, bytesMax: Infinity, values: false };
  expect(count).toBe(view.scan({ ...everything, time: view.logTime }).entries.length);
  expect(count).toBeLessThan(view.entries);
});
