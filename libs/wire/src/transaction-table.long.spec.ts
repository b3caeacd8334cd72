import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { ByteReader, ByteWriter, asGroupId, asLogTime, asOffset, asTerm, type Offset } from '#kernel';
import { AbortedRanges } from './aborted-ranges.js';
import {
  ControlKind,
  TransactionTable,
  batchFirstOffset,
  batchLastOffset,
  batchLogTime,
  decodeRecords,
  encodeBatch,
  encodeControlBatch,
  encodeEntryDeletion,
  endOfMarkers,
  forEachBatch,
  stampBatch,
} from './index.js';
import { SampleProducer, roundMarker, sampleRound } from './testing/transaction-samples.js';

const plain = (value: string): Buffer => encodeBatch([{ value: Buffer.from(value) }], { createTime: 0 });
const timeRecord = (): Buffer => encodeControlBatch(ControlKind.TimeRecord, Buffer.alloc(0), 0);

const batchesOf = (run: Buffer): Buffer[] => {
  const batches: Buffer[] = [];
  forEachBatch(run, (at, length) => void batches.push(run.subarray(at, at + length)));
  return batches;
};

const bytesOf = (table: Pick<TransactionTable, 'write'>): Buffer => {
  const writer = new ByteWriter(64);
  table.write(writer);
  return Buffer.from(writer.finish());
};

/** A log in which every batch is committed at once. */
class Log {
  table = new TransactionTable();
  readonly stored: Buffer[] = [];
  end = asOffset(0);
  time = 0;

  /** Returns the last offset. */
  add(...runs: Buffer[]): Offset {
    for (const batch of runs.flatMap(batchesOf)) {
      const firstOffset = asOffset(this.end + 1);
      stampBatch(batch, { firstOffset, term: asTerm(1), logTime: asLogTime(this.time), group: asGroupId(1) });
      this.table.apply(batch);
      this.stored.push(batch);
      this.end = batchLastOffset(batch);
    }
    return this.end;
  }

  restart(): void {
    const reader = new ByteReader(bytesOf(this.table));
    this.table = new TransactionTable();
    this.table.read(reader);
    expect(reader.remaining).toBe(0);
  }

  get shown(): Buffer[] {
    const stable = this.table.stableOffset(this.end);
    const run = Buffer.concat(this.stored.filter((batch) => batchLastOffset(batch) <= stable));
    return batchesOf(this.table.aborted.hiddenIn(run));
  }

  get values(): string[] {
    return this.shown.flatMap((batch) => decodeRecords(batch).map(({ value }) => String(value)));
  }

  get viewOffset(): Offset {
    return this.table.heldAt(this.end)?.viewOffset ?? this.end;
  }

  refusal(batch: Buffer, ...uncommitted: Buffer[]): string | undefined {
    return this.table.refusalOf(batch, uncommitted)?.code;
  }
}

const started = (): [Log, SampleProducer, SampleProducer] => [new Log(), new SampleProducer(1), new SampleProducer(2)];

describe('readers', () => {
  test('stop before the first open record, and not at a begin marker', () => {
    const [log, ann, bob] = started();
    log.add(ann.begin(), plain('before'), bob.begin());
    expect([log.values, log.table.heldAt(log.end)]).toEqual([['before'], null]);
    log.add(bob.batch('b'), ann.batch('a'), plain('behind'), ann.marker('commit'));
    expect(log.values).toEqual(['before']);
    expect(log.table.heldAt(log.end)?.transaction).toMatchObject({ transactionalId: bob.name, firstOffset: 4 });
    log.add(bob.marker('commit'));
    expect(log.values).toEqual(['before', 'b', 'a', 'behind']);
  });

  test('get a control batch with the offsets and the time of each aborted batch, and the records of others between them', () => {
    const [log, ann] = started();
    log.time = 7;
    log.add(ann.begin(), ann.batch('a', 'b'), plain('between'), ann.batch('c'), ann.marker('abort'));
    log.add(ann.begin(), ann.batch('again'), ann.marker('commit'));
    const placeOf = (batch: Buffer): number[] => [batchFirstOffset(batch), batchLastOffset(batch), batchLogTime(batch)];
    expect(log.values).toEqual(['between', 'again']);
    expect(log.shown.map(placeOf)).toEqual(log.stored.map(placeOf));
  });

  test('get the batches that an earlier release took from a producer with a large id', () => {
    const [log, ann] = started();
    log.add(ann.batch('old'));
    expect([log.values, log.table.isEmpty]).toEqual([['old'], true]);
  });

  test('find the end of the markers that end transactions', () => {
    const [log, ann] = started();
    const ended = log.add(ann.begin(), ann.batch('a'), ann.marker('abort'));
    log.add(timeRecord(), ann.begin());
    expect([log.shown, log.shown.slice(ended)].map((run) => endOfMarkers(Buffer.concat(run)))).toEqual([ended + 1, 0]);
  });
});

describe('a read', () => {
  test('waits for a Kafka transaction only if a write that changes views lies behind it', () => {
    for (const write of [plain('behind'), encodeEntryDeletion(1, 1)]) {
      const [log, ann, bob] = started();
      const stable = log.add(ann.begin());
      log.add(ann.batch('a'), timeRecord(), bob.begin(), bob.batch('b'), bob.marker('abort'));
      expect(log.viewOffset).toBe(stable);
      const written = log.add(write);
      log.add(ann.batch('c'));
      expect(log.viewOffset).toBe(written);
      expect(log.table.heldAt(stable)).toBeNull();
    }
  });

  test('waits for a round from its first batch on', () => {
    const log = new Log();
    const last = log.add(sampleRound(1, ['a', 'b']));
    expect(log.table.heldAt(last)).toMatchObject({ viewOffset: last, transaction: { isRound: true, firstOffset: 1 } });
  });
});

describe('a batch', () => {
  test('is taken only between its markers, also if those are not committed yet', () => {
    const [log, ann] = started();
    const [begin, batch] = [ann.begin(), ann.batch('a')];
    expect([log.refusal(batch), log.refusal(batch, begin)]).toEqual(['no-transaction', undefined]);
    log.add(begin);
    expect([log.refusal(batch), log.refusal(batch, ann.marker('commit'))]).toEqual([undefined, 'no-transaction']);
    log.add(ann.marker('abort', { epoch: 1 }));
    expect(log.refusal(batch)).toBe('producer-fenced');
    ann.raiseEpoch();
    expect(log.refusal(ann.batch('b'))).toBe('no-transaction');
  });

  test('of a round is taken once, and only after the round before has ended', () => {
    const log = new Log();
    const refusals = (): unknown[] => [1, 2].map((number) => log.refusal(sampleRound(number, ['a'])));
    log.add(sampleRound(1, ['a']));
    expect(refusals()).toEqual(['no-transaction', 'no-transaction']);
    log.add(roundMarker('commit', 1));
    expect(refusals()).toEqual(['no-transaction', undefined]);
    log.add(roundMarker('abort', 2));
    expect(refusals()).toEqual(['no-transaction', 'no-transaction']);
  });
});

describe('a marker', () => {
  test('that is repeated or late changes nothing', () => {
    const [log, ann] = started();
    log.add(ann.begin(), ann.batch('a'), ann.marker('begin'), ann.marker('commit'), ann.marker('abort'));
    log.add(ann.marker('begin'));
    expect(log.table.open).toEqual([]);
    log.add(ann.begin(), ann.batch('b'), ann.marker('commit', { number: 1 }), ann.marker('abort', { number: 1 }));
    expect([log.values, log.table.open.map(({ number }) => number)]).toEqual([['a'], [2]]);
  });

  test.each(['begin', 'commit'] as const)('to %s a later transaction aborts the open one', (step) => {
    const [log, ann] = started();
    log.add(ann.begin(), ann.batch('a'), ann.marker(step, { number: 2 }), plain('behind'));
    expect(log.values).toEqual(['behind']);
  });
});

describe('the table', () => {
  test('counts open batches and aborted ranges, until the log is trimmed beyond a range', () => {
    const [log, ann] = started();
    const batch = ann.batch('a', 'b');
    const last = log.add(ann.begin(), batch);
    expect(log.table.bytes).toBe(batch.length);
    log.add(ann.marker('abort'));
    log.table.aborted.dropBefore(last);
    expect([log.table.bytes, log.table.aborted.knownFrom]).toEqual([24, 0]);
    log.table.aborted.dropBefore(log.end);
    expect([log.table.bytes, log.table.aborted.knownFrom]).toEqual([0, last + 1]);
  });

  test('forgets an ended transaction after an hour or 10,000 others, and an open one never', () => {
    const [log, ann, bob] = started();
    log.add(ann.begin(), ann.marker('abort', { epoch: 1 }), bob.begin(), bob.batch('b'));
    const batch = ann.batch('a');
    log.time = 3_600_000 - 1;
    log.add(roundMarker('abort', 1));
    expect(log.refusal(batch)).toBe('producer-fenced');
    log.time++;
    log.add(roundMarker('abort', 2));
    expect(log.refusal(batch)).toBe('no-transaction');
    const endOthers = (from: number, to: number): number => {
      for (let nth = from; nth < to; nth++) log.add(new SampleProducer(nth).marker('abort', { number: 1 }));
      return bytesOf(log.table).length;
    };
    expect(endOthers(2_000, 12_000)).toBe(endOthers(12_000, 12_100));
    expect(log.table.open).toMatchObject([{ transactionalId: bob.name }]);
  });

  const step = fc.record({
    kind: fc.constantFrom('begin', 'send', 'send', 'commit', 'abort', 'late', 'plain', 'time', 'restart'),
    // The last writer is that of rounds.
    writer: fc.nat(3),
    size: fc.integer({ min: 1, max: 3 }),
  });

  test('agrees with a list of the fate of every record, whenever it is written and read again', async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
        const [log, never] = [new Log(), new Log()];
        const add = (run: Buffer): Offset => (never.add(Buffer.from(run)), log.add(run));
        const producers = [1, 2, 3].map((nth) => new SampleProducer(nth));
        const records: { value: string; offset: number; writer: number; fate: 'open' | 'commit' | 'abort' }[] = [];
        const begun = new Set<number>();
        const markers: Buffer[] = [];
        let rounds = 0;
        const mark = (marker: Buffer, writer: number, fate: 'commit' | 'abort'): void => {
          markers.push(marker);
          add(Buffer.from(marker));
          for (const each of records) if (each.writer === writer && each.fate === 'open') each.fate = fate;
        };
        for (const [i, { kind, writer, size }] of steps.entries()) {
          const producer = producers.at(writer);
          const values = Array.from({ length: kind === 'plain' ? 1 : size }, (_, nth) => `${i}.${nth}`);
          const write = (run: Buffer, fate: 'open' | 'commit'): void => {
            const first = add(run) - values.length + 1;
            records.push(...values.map((value, nth) => ({ value, offset: first + nth, writer, fate })));
          };
          if (kind === 'restart') log.restart();
          else if (kind === 'time') add(timeRecord());
          else if (kind === 'plain') write(plain(values[0]), 'commit');
          else if (kind === 'late') markers.slice(-3 * size, -1).forEach((marker) => add(Buffer.from(marker)));
          else if (kind === 'commit' || kind === 'abort') {
            mark(producer?.marker(kind) ?? roundMarker(kind, rounds), writer, kind);
            begun.delete(writer);
          } else if (producer === undefined) {
            const run = sampleRound(rounds + 1, values, 1);
            expect(log.refusal(batchesOf(run).at(-1)!) === undefined).toBe(!begun.has(writer));
            if (!begun.has(writer)) write(run, (rounds++, 'open'));
            begun.add(writer);
          } else if (kind === 'begin') {
            mark(producer.begin(), writer, 'abort');
            begun.add(writer);
          } else {
            const batch = producer.batch(...values);
            expect(log.refusal(batch) === undefined).toBe(begun.has(writer));
            if (begun.has(writer)) write(batch, 'open');
          }
          const stable = (records.find(({ fate }) => fate === 'open')?.offset ?? log.end + 1) - 1;
          const awaited = records.findLast(
            (each) => each.fate === 'commit' || (each.fate === 'open' && each.writer === 3),
          );
          expect(log.table.stableOffset(log.end)).toBe(stable);
          // A read may also wait for a round that has been aborted since.
          const lastOfRound = records.findLast((each) => each.writer === 3)?.offset ?? 0;
          expect(log.viewOffset).toBeGreaterThanOrEqual(Math.max(stable, awaited?.offset ?? 0));
          expect(log.viewOffset).toBeLessThanOrEqual(Math.max(stable, awaited?.offset ?? 0, lastOfRound));
        }
        const stable = log.table.stableOffset(log.end);
        const committed = records.filter(({ fate, offset }) => fate === 'commit' && offset <= stable);
        expect(log.values).toEqual(committed.map(({ value }) => value));
        expect(bytesOf(log.table)).toEqual(bytesOf(never.table));
      }),
      { numRuns: 150 },
    );
  });
});

test('aborted ranges have exactly their offsets, also after trimming and a restart', async () => {
  const range = fc.record({ producer: fc.nat(2), gap: fc.nat(3), length: fc.nat(3) });
  await fc.assert(
    fc.property(fc.array(range, { maxLength: 20 }), fc.nat(40), (drawn, start) => {
      const ends = [0, 0, 0];
      const all = drawn.map(({ producer, gap, length }) => {
        const first = ends[producer] + 1 + gap;
        return { producer, first, last: (ends[producer] = first + length) };
      });
      const [before, ranges] = [new AbortedRanges(), new AbortedRanges()];
      for (const { producer, first, last } of all) before.add(producer, first, last);
      before.dropBefore(asOffset(start));
      ranges.read(new ByteReader(bytesOf(before)));
      const kept = all.filter(({ last }) => last >= start);
      const offsets = Array.from({ length: Math.max(...ends) + 2 }, (_, offset) => offset);
      for (const id of ends.keys()) {
        const isKept = (at: number): boolean =>
          kept.some(({ producer, first, last }) => producer === id && first <= at && at <= last);
        expect(offsets.filter((at) => ranges.has(id, at))).toEqual(offsets.filter(isKept));
      }
      expect(ranges.bytes).toBe(24 * kept.length);
      expect(ranges.knownFrom).toBe(Math.max(0, ...all.map(({ last }) => (last < start ? last + 1 : 0))));
    }),
  );
});
