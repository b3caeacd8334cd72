import { describe, expect, test } from '@jest/globals';
import {
  ByteReader,
  ByteWriter,
  SeededRng,
  asLogTime,
  asOffset,
  hashKey,
  isTidelineError,
  randomBelow,
  slotOf,
} from '#kernel';
import { BATCH_HEADER_BYTES, PUT_IF, encodeConditionalOp, encodeOp, result, type RecordInput } from '#wire';
import type { DataType, Write } from '../types/data-type.js';
import { MapView } from './map-view.js';
import { restoreMapView } from '../testing/snapshot-bytes.js';
import { BatchSource, keysOfSlot } from '../testing/batch-source.js';
import { ModelView } from '../testing/model-view.js';
import { snapshotOf } from '../testing/snapshot-bytes.js';

const bytes = (text: string): Buffer => Buffer.from(text);
const put = (key: string, value: string, ttlMs?: number): RecordInput => ({
  key: bytes(key),
  value: bytes(value),
  ttlMs,
});
const everything = { prefix: Buffer.alloc(0), after: null, limit: 1_000_000, bytesMax: Infinity, values: true };
const codeOf = (action: () => unknown): string => {
  try {
    action();
  } catch (error) {
    if (isTidelineError(error)) return error.code;
    throw error;
  }
  return 'none';
};

/** A counter of 8 bytes that rejects other values. */
const countBy: Write = {
  usage: 'key step',
  validate: ([by]) => (by.length === 8 ? null : 'the step has 8 bytes'),
  apply: (state, [by]) => {
    const sum = (state ? new ByteReader(state.value).u64() : 0) + new ByteReader(by).u64();
    if (sum === 13) throw new Error('thirteen');
    return { effect: 'put', value: new ByteWriter(8).u64(sum).finish(), result: result.integer(sum) };
  },
};
const counter: DataType = { name: 'counter', commands: { 'count-by': countBy } };
const count = (key: string, by: number): RecordInput => ({
  key: bytes(key),
  op: encodeOp('count-by', [new ByteWriter(8).u64(by).finish()]),
});

describe('applying batches', () => {
  test('a run may hold several batches, including control batches, and applying it twice changes nothing', () => {
    const source = new BatchSource();
    const view = new MapView();
    const first = source.records([put('a', '1')]);
    source.logTime += 10;
    const run = Buffer.concat([first, source.timeRecord(), source.records([put('a', '2'), put('b', '3')])]);
    view.applyBatches(first);
    view.applyBatches(new Uint8Array(run));
    view.applyBatches(run);
    view.applyBatches(first);
    expect([view.offset, view.logTime, view.entries]).toEqual([4, source.logTime, 2]);
    expect(view.get(bytes('a'), view.logTime)).toEqual({
      key: bytes('a'),
      value: bytes('2'),
      contentType: null,
      offset: 3,
      logTime: source.logTime,
      expiresAt: null,
    });
  });

  test('key and value are read correctly around an event type or a padded length', () => {
    const source = new BatchSource();
    const view = new MapView();
    const [typed, other] = keysOfSlot(slotOf(hashKey(bytes('k'))), 2);
    view.applyBatches(source.records([{ key: typed, type: '', value: Buffer.alloc(200, 1) }]));
    // The record has a key and a value. The length of the value takes two bytes where one would do.
    const template = source.records([put('k', 'wxyz')]);
    const record = Buffer.from([9, 3, 1, 0x6b, 0x84, 0x00, 0x77, 0x78, 0x79, 0x7a]);
    const batch = Buffer.concat([template.subarray(0, BATCH_HEADER_BYTES), record]);
    batch.writeUInt32LE(batch.length, 0);
    view.applyBatches(batch);
    view.applyBatches(source.records([{ key: other, value: bytes('next') }]));
    expect(view.malformedCount).toBe(0);
    for (const each of [view, restoreMapView(view.freeze())]) {
      expect(each.get(typed, view.logTime)?.value).toEqual(Buffer.alloc(200, 1));
      expect(each.get(bytes('k'), view.logTime)?.value).toEqual(bytes('wxyz'));
      expect(each.get(other, view.logTime)?.value).toEqual(bytes('next'));
    }
  });

  test('an entry is gone at the log time it expires, and a command of that time does not see it', () => {
    const source = new BatchSource(1000);
    const view = new MapView();
    view.applyBatches(source.records([put('a', '1', 50)]));
    expect(view.get(bytes('a'), asLogTime(1049))).not.toBeNull();
    expect(view.get(bytes('a'), asLogTime(1050))).toBeNull();
    source.logTime = 1050;
    const op = encodeConditionalOp(PUT_IF, { kind: 'absent' });
    view.applyBatches(source.records([{ key: bytes('a'), value: bytes('2'), op }]));
    expect(view.results({ firstOffset: asOffset(2), lastOffset: asOffset(2) })).toMatchObject([
      { ok: true, entryOffset: 2 },
    ]);
  });

  test('a data type keeps its state in the entry, rejects other types, and its exceptions become results', () => {
    const source = new BatchSource();
    const view = new MapView({ dataTypes: [counter] });
    view.applyBatches(
      source.records([put('text', 'x'), count('n', 5), count('n', 7), count('text', 1), count('n', 1), count('n', 2)]),
    );
    view.applyBatches(
      source.records([
        { key: bytes('n'), op: encodeOp('count-by', []) },
        { key: bytes('n'), op: encodeOp('count-by', [bytes('1')]) },
      ]),
    );
    const results = view.results({ firstOffset: asOffset(1), lastOffset: asOffset(8) });
    expect(results.map(({ ok, code, value, entryOffset }) => [ok, code, value, entryOffset])).toEqual([
      [true, '', null, 1],
      [true, '', result.integer(5), 2],
      [true, '', result.integer(12), 3],
      [false, 'wrong-type', null, 1],
      [false, 'internal', null, 3],
      [true, '', result.integer(14), 6],
      [false, 'bad-request', null, 6],
      [false, 'bad-request', null, 6],
    ]);
    const restored = restoreMapView(view.freeze(), { dataTypes: [counter] });
    const more = source.records([count('n', 6), put('n', 'plain'), count('n', 1)]);
    for (const each of [view, restored]) each.applyBatches(more);
    expect(restored.results({ firstOffset: asOffset(1), lastOffset: asOffset(11) })).toEqual(
      view.results({ firstOffset: asOffset(1), lastOffset: asOffset(11) }),
    );
    expect(restored.digest).toBe(view.digest);
    expect(view.results({ firstOffset: asOffset(11), lastOffset: asOffset(11) })).toMatchObject([
      { code: 'wrong-type' },
    ]);
  });

  test('a computed value is part of the digest, so replicas that compute differently have different digests', () => {
    const faultyCounter: DataType = {
      name: 'counter',
      commands: { 'count-by': { ...countBy, apply: () => ({ effect: 'put', value: Buffer.alloc(8, 1) }) } },
    };
    const batch = new BatchSource().records([count('n', 5)]);
    const [one, other] = [counter, faultyCounter].map((type) => {
      const view = new MapView({ dataTypes: [type] });
      view.applyBatches(batch);
      return view.digest;
    });
    expect(one).not.toBe(other);
  });

  test('garbage from overwrites stays bounded without calls to reclaim', () => {
    const source = new BatchSource();
    const view = new MapView();
    const keys = keysOfSlot(3, 50).concat(keysOfSlot(4, 50));
    for (let round = 0; round < 300; round++) {
      // The size differs from the previous round's, or the entry would be overwritten in place.
      const value = Buffer.alloc(1000 + (round % 8) * 4, 1);
      view.applyBatches(source.records(keys.map((key) => ({ key, value }))));
    }
    expect(view.bytes).toBeLessThan(4 * 1024 * 1024);
    expect(view.entries).toBe(100);
  });

  test('overwriting with values of the same size takes no more memory', () => {
    const source = new BatchSource();
    const view = new MapView();
    const fill = (byte: number): void =>
      view.applyBatches(
        source.records(Array.from({ length: 500 }, (_, n) => ({ key: bytes(`k${n}`), value: Buffer.alloc(99, byte) }))),
      );
    fill(0);
    const { bytes: before } = view;
    for (let round = 1; round < 20; round++) fill(round);
    expect(view.bytes).toBe(before);
    expect(view.get(bytes('k7'), view.logTime)?.value).toEqual(Buffer.alloc(99, 19));
    expect(restoreMapView(view.freeze()).digest).toBe(view.digest);
  });

  test('a value that a command slices from the old one is intact, even if it would fit in place', () => {
    const cut: Write = {
      usage: 'key',
      apply: (state) => ({ effect: 'put', value: state!.value.subarray(0, state!.value.length - 2) }),
    };
    const source = new BatchSource();
    // The content type takes two bytes before the key, so everything after it moves.
    const view = new MapView({
      dataTypes: [{ name: 'cutter', entries: 'any', contentType: 'text/cut', commands: { cut } }],
    });
    view.applyBatches(source.records([put('k', '0123456789')]));
    view.applyBatches(source.records([{ key: bytes('k'), op: encodeOp('cut', []) }]));
    expect(view.get(bytes('k'), view.logTime)).toMatchObject({ key: bytes('k'), value: bytes('01234567') });
  });

  test('many keys in one slot are found, overwritten, deleted and reclaimed as in the model', () => {
    const rng = new SeededRng(5);
    const source = new BatchSource();
    const view = new MapView();
    const model = new ModelView();
    const keys = keysOfSlot(200, 1500);
    for (let batch = 0; batch < 100; batch++) {
      source.logTime += 1;
      const records: RecordInput[] = [];
      for (let i = 0; i < 200; i++) {
        const key = keys[randomBelow(rng, keys.length)];
        const kind = randomBelow(rng, 10);
        // Ends with mostly deletes, so that the index shrinks too.
        if (kind < (batch < 60 ? 2 : 9)) records.push({ key, value: null });
        else
          records.push({
            key,
            value: Buffer.alloc(randomBelow(rng, 200), i),
            ...(kind === 9 && { ttlMs: randomBelow(rng, 60) }),
          });
      }
      const bytes = source.records(records);
      view.applyBatches(bytes);
      model.applyBatches(bytes);
      if (batch % 7 === 0) view.expire({ until: asLogTime(source.logTime), max: 50 });
      if (batch % 3 === 0) view.reclaim(20_000);
      if (batch % 40 === 20)
        expect(view.scan({ ...everything, time: model.logTime })).toEqual(
          model.scan({ ...everything, time: model.logTime }),
        );
    }
    expect(view.scan({ ...everything, time: model.logTime })).toEqual(
      model.scan({ ...everything, time: model.logTime }),
    );
    expect(restoreMapView(view.freeze()).digest).toBe(view.digest);
  });
});

describe('results', () => {
  test('the oldest are evicted, also across a snapshot, and a range that includes them is refused', () => {
    const source = new BatchSource();
    const view = new MapView({ resultsMax: 3 });
    const op = encodeOp('nothing', []);
    view.applyBatches(source.records([1, 2, 3, 4, 5].map(() => ({ key: bytes('k'), op }))));
    view.applyBatches(source.records([put('a', '1')]));
    const restored = restoreMapView(view.freeze(), { resultsMax: 3 });
    const smaller = restoreMapView(view.freeze(), { resultsMax: 1 });
    for (const each of [view, restored]) {
      expect(codeOf(() => each.results({ firstOffset: asOffset(2), lastOffset: asOffset(6) }))).toBe('result-evicted');
      const kept = each.results({ firstOffset: asOffset(3), lastOffset: asOffset(6) });
      expect(kept.map(({ code, entryOffset }) => [code, entryOffset])).toEqual([
        ['unknown-command', 0],
        ['unknown-command', 0],
        ['unknown-command', 0],
        ['', 6],
      ]);
    }
    expect(codeOf(() => smaller.results({ firstOffset: asOffset(4), lastOffset: asOffset(6) }))).toBe('result-evicted');
    expect(smaller.results({ firstOffset: asOffset(5), lastOffset: asOffset(6) })).toHaveLength(2);
    expect(codeOf(() => view.results({ firstOffset: asOffset(6), lastOffset: asOffset(7) }))).toBe(
      'offset-out-of-range',
    );
  });
});

describe('expiry', () => {
  test("removes due entries earliest first, in slices, and never ahead of the view's log time", () => {
    const source = new BatchSource(1000);
    const view = new MapView();
    view.applyBatches(source.records([put('c', '', 30), put('a', '', 10), put('b', '', 20), put('d', '')]));
    const gone: string[] = [];
    view.onChange((change) => gone.push(change.type === 'expire' ? change.key.toString() : change.type));
    expect(view.nextExpiry()).toBe(1010);
    expect(view.expire({ until: asLogTime(5000), max: 10 })).toBe(0);
    source.logTime = 1025;
    view.applyBatches(source.timeRecord());
    expect(view.expire({ until: asLogTime(5000), max: 1 })).toBe(1);
    expect(view.expire({ until: asLogTime(5000), max: 10 })).toBe(1);
    expect(gone).toEqual(['a', 'b']);
    expect(view.nextExpiry()).toBe(1030);
    expect(view.entries).toBe(2);
  });

  test('skips the stale deadlines of overwritten entries a slice at a time', () => {
    const source = new BatchSource(1000);
    const view = new MapView();
    const keys = Array.from({ length: 500 }, (_, n) => `k${n}`);
    view.applyBatches(source.records(keys.map((key) => put(key, '1', 10))));
    view.applyBatches(source.records([...keys.map((key) => put(key, '2')), put('late', '', 10)]));
    source.logTime = 1010;
    view.applyBatches(source.timeRecord());
    let slices = 0;
    let removed = 0;
    for (; (view.nextExpiry() ?? Infinity) <= view.logTime; slices++) {
      removed += view.expire({ until: view.logTime, max: 50 });
    }
    expect(slices).toBeGreaterThan(9);
    expect([removed, view.entries]).toEqual([1, 500]);
  });

  test('that is renewed repeatedly does not make the view grow', () => {
    const source = new BatchSource();
    const view = new MapView();
    for (let round = 0; round < 5000; round++) {
      source.logTime += 1;
      view.applyBatches(source.records([put('a', '1', 1000)]));
    }
    expect(view.bytes).toBeLessThan(100_000 + 1024 * 1024);
    expect(view.expire({ until: asLogTime(source.logTime), max: 10 })).toBe(0);
    expect(view.entries).toBe(1);
  });

  test('of deleted entries is dropped from memory by the next write', () => {
    const source = new BatchSource();
    const view = new MapView();
    const [kept, later, ...keys] = keysOfSlot(5, 2000);
    view.applyBatches(source.records([kept, ...keys].map((key) => ({ key, value: bytes('v'), ttlMs: 3_600_000 }))));
    const { expiries } = view['state'].slots[5]!;
    expect(expiries.size).toBe(1999);
    view.applyBatches(source.records(keys.map((key) => ({ key, value: null }))));
    view.applyBatches(source.records([{ key: later, value: bytes('v') }]));
    expect(expiries.size).toBe(1);
  });
});

/** Describes a buffer by its length and byte, if all bytes are equal. */
const filledWith = (buffer: Buffer): string =>
  buffer.equals(Buffer.alloc(buffer.length, buffer[0])) ? `${buffer.length} × ${buffer[0]}` : 'different bytes';

describe('data that was handed out', () => {
  test.each([3, 600, 40_000])('from entries of %s bytes is unchanged when they are overwritten', (length) => {
    const source = new BatchSource();
    const view = new MapView();
    const all = ['a', 'b', 'c'];
    const fill = (byte: number): void =>
      view.applyBatches(source.records(all.map((key) => ({ key: bytes(key), value: Buffer.alloc(length, byte) }))));
    const notified: Buffer[] = [];
    view.onChange((change) => notified.push(change.type === 'put' ? change.entry.value : change.key));
    fill(1);
    const lookupKey = Buffer.from('b');
    const got = view.get(lookupKey, view.logTime)!;
    const unbuffered = view.get(new Uint8Array(lookupKey), view.logTime)!;
    const { entries } = view.scan({ ...everything, time: view.logTime });
    for (let byte = 2; byte < 5; byte++) fill(byte);
    expect([got, unbuffered, ...entries].map(({ value }) => filledWith(value))).toEqual(Array(5).fill(`${length} × 1`));
    expect([got.key, unbuffered.key, ...entries.map(({ key }) => key)]).toEqual(['b', 'b', 'a', 'b', 'c'].map(bytes));
    expect(notified.map(filledWith)).toEqual([1, 2, 3, 4].flatMap((byte) => Array(3).fill(`${length} × ${byte}`)));
  });

  test('to a snapshot is unchanged when entries are overwritten with values of the same size', () => {
    const source = new BatchSource();
    const view = new MapView();
    const fill = (byte: number): void =>
      view.applyBatches(
        source.records(
          Array.from({ length: 3000 }, (_, n) => ({ key: bytes(`k${n}`), value: Buffer.alloc(1000, byte) })),
        ),
      );
    fill(1);
    const writer = view.freeze()[Symbol.iterator]();
    const { digest } = view;
    const pieces: Buffer[] = [];
    for (let next = writer.next(), byte = 2; next.done !== true; next = writer.next(), byte++) {
      pieces.push(Buffer.from(next.value));
      fill(byte);
    }
    expect(pieces.length).toBeGreaterThan(2);
    const restored = restoreMapView(pieces);
    expect(restored.digest).toBe(digest);
    for (let n = 0; n < 3000; n += 100) {
      expect(restored.get(bytes(`k${n}`), restored.logTime)?.value).toEqual(Buffer.alloc(1000, 1));
    }
    // The snapshot is finished, so entries are overwritten in place again.
    fill(100);
    view.reclaim(1e9);
    const { bytes: before } = view;
    fill(101);
    expect(view.bytes).toBe(before);
  });
});

describe('changes', () => {
  test('a listener is notified of keys with its prefix until it unsubscribes', () => {
    const source = new BatchSource();
    const view = new MapView();
    const notified: string[] = [];
    const stop = view.onChange((change) => notified.push(change.type), bytes('a'));
    view.applyBatches(
      source.records([
        put('ab', '1'),
        put('b', '1'),
        { key: bytes('ab'), value: null },
        { key: bytes('ac'), value: null },
      ]),
    );
    stop();
    view.applyBatches(source.records([put('ab', '1')]));
    expect(notified).toEqual(['put', 'delete']);
  });

  test('a listener that throws is dropped, and its error is rethrown after the batch is applied', () => {
    const source = new BatchSource();
    const view = new MapView();
    let calls = 0;
    view.onChange(() => {
      calls++;
      throw new Error('listener');
    });
    expect(() => view.applyBatches(source.records([put('a', '1'), put('b', '2')]))).toThrow('listener');
    view.applyBatches(source.records([put('c', '3')]));
    expect([calls, view.entries, view.offset]).toEqual([1, 3, 3]);
  });

  test('a listener may read the view during a notification', () => {
    const source = new BatchSource(1000);
    const view = new MapView();
    view.applyBatches(source.records([put('a', '1'), put('z', 'other'), put('t', '1', 5)]));
    const notified: unknown[] = [];
    view.scan({ ...everything, time: view.logTime });
    view.onChange((change) => {
      view.get(bytes('z'), view.logTime);
      notified.push(change.type === 'put' ? change.entry.key.toString() : `${change.type} ${change.key.toString()}`);
    });
    source.logTime = 1010;
    view.applyBatches(source.records([put('a', '2'), { key: bytes('a'), value: null }, put('t', '2')]));
    expect(notified).toEqual(['a', 'delete a', 'expire t', 't']);
    expect(view.scan({ ...everything, time: view.logTime }).entries.map((entry) => entry.key.toString())).toEqual([
      't',
      'z',
    ]);
  });
});

describe('scans', () => {
  test('keys that are added and deleted after a scan do not pile up in the key order', () => {
    const source = new BatchSource();
    const view = new MapView();
    view.applyBatches(source.records([put('kept', '1')]));
    view.scan({ ...everything, time: view.logTime });
    for (let round = 0; round < 100; round++) {
      const keys = Array.from({ length: 1000 }, (_, i) => bytes(`k${round}-${i}`));
      view.applyBatches(source.records(keys.map((key) => ({ key, value: key }))));
      view.applyBatches(source.records(keys.map((key) => ({ key, value: null }))));
    }
    expect(view.bytes).toBeLessThan(4 * 1024 * 1024);
    expect(view.scan({ ...everything, time: view.logTime }).entries).toHaveLength(1);
  });

  test('the order may be prepared in slices while batches are applied', () => {
    const source = new BatchSource();
    const view = new MapView();
    const write = (round: number) =>
      view.applyBatches(
        source.records(Array.from({ length: 500 }, (_, i) => put(`k${(i * 7919 + round) % 3000}`, 'v'))),
      );
    for (let round = 0; round < 4; round++) write(round);
    let slices = 0;
    while (!view.prepareScan(100)) if (slices++ < 20) write(100 + slices);
    const { entries, more } = view.scan({ ...everything, time: view.logTime });
    expect(slices).toBeGreaterThan(20);
    expect(more).toBe(false);
    expect(entries).toHaveLength(view.entries);
    const keys = entries.map((entry) => entry.key.toString('latin1'));
    expect(keys).toEqual([...keys].sort());
  });

  test('a first scan that is prepared in small steps returns all keys despite concurrent changes', () => {
    const rng = new SeededRng(3);
    const source = new BatchSource();
    const view = new MapView();
    const names = [3, 4, 255].flatMap((slot) => keysOfSlot(slot, 150));
    const change = (key: Buffer, exists: boolean): void => {
      view.applyBatches(source.records([{ key, value: exists ? bytes('v'.repeat(randomBelow(rng, 30))) : null }]));
    };
    for (const key of names) if (randomBelow(rng, 3) > 0) change(key, true);
    for (let steps = 1; !view.prepareScan(7); steps++) {
      if (steps > 90) continue;
      change(names[randomBelow(rng, names.length)], randomBelow(rng, 2) > 0);
      view.reclaim(300);
    }
    expect(view['scans']['ungathered']).toHaveLength(0);
    const { entries } = view.scan({ ...everything, time: view.logTime });
    expect(entries.map(({ key }) => key)).toEqual(
      names.filter((key) => view.get(key, view.logTime)).sort(Buffer.compare),
    );
  });
});

describe('snapshots', () => {
  const filledView = (): MapView => {
    const source = new BatchSource();
    const view = new MapView();
    const records = Array.from({ length: 12 }, (_, i) => put(`key-${i}`, `value ${i}`, i % 3 === 0 ? 1000 : undefined));
    view.applyBatches(source.records(records));
    view.applyBatches(source.records([{ key: bytes('x'), op: encodeOp('nothing', []) }]));
    return view;
  };

  test('one flipped bit anywhere is noticed', () => {
    const snapshot = snapshotOf(filledView());
    const codes = Array.from(snapshot, (byte, at) => {
      const bad = Buffer.from(snapshot);
      bad[at] = byte ^ (1 << (at % 8));
      return codeOf(() => restoreMapView([bad]));
    });
    expect(new Set(codes)).toEqual(new Set(['storage-damaged']));
  });

  test('a snapshot that is truncated or has trailing bytes is refused', () => {
    const snapshot = snapshotOf(filledView());
    for (let length = 0; length < snapshot.length; length += 3) {
      expect(codeOf(() => restoreMapView([snapshot.subarray(0, length)]))).toBe('storage-damaged');
    }
    expect(codeOf(() => restoreMapView([snapshot, snapshot]))).toBe('storage-damaged');
    expect(codeOf(() => restoreMapView([Buffer.concat([snapshot, Buffer.from([0])])]))).toBe('storage-damaged');
    expect(codeOf(() => restoreMapView([snapshot]))).toBe('none');
  });

  test('a state that does not match its digest is refused, although its checksums are valid', () => {
    const view = filledView();
    const [slot] = (view as unknown as { state: { slots: ({ digestA: number } | null)[] } }).state.slots.filter(
      Boolean,
    );
    slot!.digestA ^= 1;
    expect(codeOf(() => restoreMapView(view.freeze()))).toBe('storage-damaged');
  });

  test('two snapshots may be written at once while the view keeps changing', () => {
    const source = new BatchSource();
    const view = new MapView();
    const fill = (from: number) =>
      view.applyBatches(source.records(Array.from({ length: 2000 }, (_, i) => put(`k${from + i}`, 'v'.repeat(2000)))));
    fill(0);
    const first = { writer: view.freeze()[Symbol.iterator](), digest: view.digest };
    const pieces = [Buffer.from(first.writer.next().value as Buffer)];
    fill(1000);
    const second = { writer: view.freeze(), digest: view.digest };
    fill(500);
    view.reclaim(1e9);
    for (let next = first.writer.next(); next.done !== true; next = first.writer.next()) {
      pieces.push(Buffer.from(next.value));
      view.applyBatches(source.records([{ key: bytes(`k${pieces.length}`), value: null }]));
    }
    expect(pieces.length).toBeGreaterThan(2);
    expect(restoreMapView(pieces).digest).toBe(first.digest);
    expect(restoreMapView(second.writer).digest).toBe(second.digest);
  });
});
