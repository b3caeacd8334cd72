import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { asOffset, asLogTime, isTidelineError, type Offset, type TidelineError } from '#kernel';
import {
  batchFirstOffset,
  batchLastOffset,
  decodeRecords,
  encodeBatch,
  forEachBatch,
  idempotencySession,
  type BatchSession,
  type LogRecord,
} from '#wire';
import type { CommandLog, ProducerSessions, TailChunk, Target } from '../command-log.js';

export interface CommandLogHarness {
  /** Has the topic `orders` of two partitions and no topic `nowhere`. */
  readonly log: CommandLog;
  /** Removes the records below the offset, if the adapter supports it. */
  trim?(target: Target, offset: Offset): Promise<void>;
  /** Makes the replicas that do not lead lag by this many offsets, if the adapter has any. */
  lag?(offsets: number): void;
  close(): Promise<void>;
}

export interface ProducerSessionsHarness extends CommandLogHarness {
  readonly sessions: ProducerSessions;
  /** Forgets all sessions, if the adapter supports it. */
  expireSessions?(target: Target): Promise<void>;
}

const TARGET: Target = { topic: 'orders', partition: 0 };
const OTHER: Target = { topic: 'orders', partition: 1 };

const batchOf = (values: readonly string[], session?: BatchSession): Buffer =>
  encodeBatch(
    values.map((value) => ({ key: Buffer.from('k'), value: Buffer.from(value) })),
    { createTime: 1_000, ...(session && { session }) },
  );

const recordsOf = (batches: Buffer): LogRecord[] => {
  const records: LogRecord[] = [];
  forEachBatch(batches, (at) => {
    records.push(...decodeRecords(batches, at));
  });
  return records;
};

const valuesOf = (batches: Buffer): string[] => recordsOf(batches).map((record) => String(record.value));

const errorOf = async (promise: Promise<unknown>): Promise<TidelineError> => {
  try {
    await promise;
  } catch (error) {
    if (isTidelineError(error)) return error;
    throw error;
  }
  throw new Error('expected an error');
};

/** Collects the records of a tail, and lets a test wait for them. */
class Reader {
  readonly chunks: TailChunk[] = [];
  readonly records: LogRecord[] = [];
  error: unknown = null;
  private wake: (() => void) | null = null;
  private readonly subscription;

  constructor(
    log: CommandLog,
    target: Target,
    from: Offset,
    private readonly options: { readonly creditBytes?: number; readonly release?: boolean } = {},
  ) {
    const { creditBytes, release = true } = this.options;
    this.subscription = log.tail(target, from, creditBytes === undefined ? {} : { creditBytes }).subscribe({
      next: (chunk) => {
        this.chunks.push(chunk);
        this.records.push(...recordsOf(chunk.batches));
        if (release) chunk.release();
        this.wake?.();
      },
      error: (error: unknown) => {
        this.error = error;
        this.wake?.();
      },
    });
  }

  get values(): string[] {
    return this.records.map((record) => String(record.value));
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition() && this.error === null) {
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
    }
  }

  stop(): void {
    this.subscription.unsubscribe();
  }
}

/** Every CommandLog must pass these tests, whatever is underneath. Batches may come back divided otherwise than they were appended. */
export const commandLogConformance = (name: string, create: () => Promise<CommandLogHarness>): void => {
  describe(`${name} is a command log`, () => {
    let harness: CommandLogHarness;
    let log: CommandLog;
    const readers: Reader[] = [];

    beforeEach(async () => {
      harness = await create();
      log = harness.log;
    });

    afterEach(async () => {
      for (const reader of readers.splice(0)) reader.stop();
      await harness.close();
    });

    const read = (
      target: Target,
      from: Offset,
      options?: { readonly creditBytes?: number; readonly release?: boolean },
    ): Reader => {
      const reader = new Reader(log, target, from, options);
      readers.push(reader);
      return reader;
    };

    /** One past all that is committed, which may end with offsets that have no record. */
    const end = async (): Promise<Offset> => asOffset((await log.barrier(TARGET)).offset + 1);

    test('an append returns consecutive offsets for its records', async () => {
      const first = await log.append(TARGET, batchOf(['a', 'b']));
      const second = await log.append(TARGET, batchOf(['c']));
      expect(first.lastOffset).toBe(first.firstOffset + 1);
      expect(second.firstOffset).toBeGreaterThan(first.lastOffset);
      expect(second.logTime).toBeGreaterThanOrEqual(first.logTime);
      expect(first.duplicate).toBe(false);
    });

    test('partitions of a topic are separate logs', async () => {
      await log.append(TARGET, batchOf(['here']));
      await log.append(OTHER, batchOf(['there']));
      const fetched = await log.fetch(OTHER, asOffset(1), { maxBytes: 65_536, maxWaitMs: 0 });
      expect(valuesOf(fetched.batches)).toEqual(['there']);
    });

    test('fetch returns whole batches from the one that contains the offset, and the next offset', async () => {
      const { firstOffset } = await log.append(TARGET, batchOf(['a', 'b', 'c']));
      const { lastOffset } = await log.append(TARGET, batchOf(['d']));
      let from = asOffset(firstOffset + 1);
      const found: LogRecord[] = [];
      while (from <= lastOffset) {
        const fetched = await log.fetch(TARGET, from, { maxBytes: 1, maxWaitMs: 0 });
        expect(batchFirstOffset(fetched.batches)).toBeLessThanOrEqual(from);
        expect(batchLastOffset(fetched.batches)).toBeGreaterThanOrEqual(from);
        expect(fetched.nextOffset).toBe(batchLastOffset(fetched.batches) + 1);
        expect(fetched.commitOffset).toBeGreaterThanOrEqual(lastOffset);
        found.push(...recordsOf(fetched.batches));
        from = fetched.nextOffset;
      }
      expect(found.filter(({ offset }) => offset > firstOffset).map(({ value }) => String(value))).toEqual([
        'b',
        'c',
        'd',
      ]);
    });

    test('fetch at the end waits for the next batch', async () => {
      await log.append(TARGET, batchOf(['a']));
      const waiting = log.fetch(TARGET, await end(), { maxBytes: 65_536, maxWaitMs: 20_000 });
      await log.append(TARGET, batchOf(['b']));
      expect(valuesOf((await waiting).batches)).toEqual(['b']);
    });

    test('fetch at the end returns no batches and the same offset after maxWaitMs', async () => {
      await log.append(TARGET, batchOf(['a']));
      const from = await end();
      const fetched = await log.fetch(TARGET, from, { maxBytes: 65_536, maxWaitMs: 1 });
      expect(fetched.batches).toHaveLength(0);
      expect(fetched.nextOffset).toBe(from);
    });

    test('tail delivers existing and then new records, in order and once', async () => {
      for (const value of ['a', 'b']) await log.append(TARGET, batchOf([value]));
      const reader = read(TARGET, asOffset(1));
      await reader.until(() => reader.records.length >= 2);
      for (const value of ['c', 'd']) await log.append(TARGET, batchOf([value]));
      await reader.until(() => reader.records.length >= 4);
      expect(reader.values).toEqual(['a', 'b', 'c', 'd']);
    });

    test("tail resumes exactly at a chunk's nextOffset", async () => {
      for (const value of ['a', 'b', 'c']) await log.append(TARGET, batchOf([value]));
      const first = read(TARGET, asOffset(1));
      await first.until(() => first.values.includes('b'));
      first.stop();
      const seen = first.records.length;
      const second = read(TARGET, first.chunks.at(-1)!.nextOffset);
      await log.append(TARGET, batchOf(['d']));
      await second.until(() => second.values.includes('d'));
      expect([...first.values.slice(0, seen), ...second.values]).toEqual(['a', 'b', 'c', 'd']);
    });

    test('tail stops when its credit is used up and goes on when chunks are released', async () => {
      const big = 'x'.repeat(4_000);
      for (let i = 0; i < 100; i++) await log.append(TARGET, batchOf([big]));
      const reader = read(TARGET, asOffset(1), { creditBytes: 1_000, release: false });
      // A control batch at the head of the log may come first; it leaves credit.
      await reader.until(() => reader.records.length >= 1);
      // A later answer of the log shows that the source had its chance to send more.
      for (let i = 0; i < 3; i++) await log.barrier(TARGET);
      expect(reader.chunks.filter((chunk) => recordsOf(chunk.batches).length > 0)).toHaveLength(1);
      while (reader.records.length < 100) {
        const { length } = reader.chunks;
        reader.chunks.at(-1)!.release();
        await reader.until(() => reader.chunks.length > length);
        expect(reader.error).toBeNull();
      }
      expect(reader.records).toHaveLength(100);
    });

    test('releasing a chunk twice gives its credit once', async () => {
      const big = 'x'.repeat(40_000);
      for (let i = 0; i < 20; i++) await log.append(TARGET, batchOf([big]));
      const reader = read(TARGET, asOffset(1), { creditBytes: 1_000, release: false });
      await reader.until(() => reader.chunks.length >= 1);
      const { length } = reader.chunks;
      reader.chunks[length - 1].release();
      reader.chunks[length - 1].release();
      await reader.until(() => reader.chunks.length > length);
      for (let i = 0; i < 3; i++) await log.barrier(TARGET);
      expect(reader.chunks).toHaveLength(length + 1);
    });

    test('a barrier covers every append acknowledged before it, and its time does not go back', async () => {
      const { lastOffset, logTime } = await log.append(TARGET, batchOf(['a']));
      const first = await log.barrier(TARGET);
      expect(first.offset).toBeGreaterThanOrEqual(lastOffset);
      expect(first.time).toBeGreaterThanOrEqual(logTime);
      const appended = await log.append(TARGET, batchOf(['b']));
      const barriers = await Promise.all([log.barrier(TARGET), log.barrier(TARGET), log.barrier(TARGET)]);
      for (const barrier of barriers) {
        expect(barrier.offset).toBeGreaterThanOrEqual(appended.lastOffset);
        expect(barrier.time).toBeGreaterThanOrEqual(first.time);
      }
    });

    test('a topic has an id and a number of partitions, and is among the topics', async () => {
      const topic = await log.topic('orders');
      expect(topic).toMatchObject({ name: 'orders', id: expect.stringMatching(/./), partitions: 2 });
      expect(log.topics).toContainEqual(topic);
    });

    test('topicChanges first emits the current topics', async () => {
      await log.topic('orders');
      let topicNames: readonly string[] = [];
      log.topicChanges.subscribe((topics) => (topicNames = topics.map(({ name }) => name))).unsubscribe();
      expect(topicNames).toContain('orders');
    });

    test('the extent goes from the first record to the last', async () => {
      const { firstOffset } = await log.append(TARGET, batchOf(['a']));
      const { lastOffset } = await log.append(TARGET, batchOf(['b']));
      const extent = await log.extent(TARGET);
      expect(extent.firstOffset).toBeLessThanOrEqual(firstOffset);
      expect(extent.lastOffset).toBeGreaterThanOrEqual(lastOffset);
      if (!harness.trim) return;
      await harness.trim(TARGET, lastOffset);
      expect((await log.extent(TARGET)).firstOffset).toBe(lastOffset);
    });

    test('calls for an unknown topic or partition fail with unknown-topic or unknown-partition', async () => {
      const nowhere = { topic: 'nowhere', partition: 0 };
      const beyond = { topic: 'orders', partition: 7 };
      expect((await errorOf(log.append(nowhere, batchOf(['a'])))).code).toBe('unknown-topic');
      expect((await errorOf(log.append(beyond, batchOf(['a'])))).code).toBe('unknown-partition');
      expect((await errorOf(log.barrier(nowhere))).code).toBe('unknown-topic');
      expect((await errorOf(log.topic('nowhere'))).code).toBe('unknown-topic');
      const fetching = log.fetch(nowhere, asOffset(1), { maxBytes: 1_024, maxWaitMs: 0 });
      expect((await errorOf(fetching)).code).toBe('unknown-topic');
      const reader = read(nowhere, asOffset(1));
      await reader.until(() => false);
      expect(reader.error).toMatchObject({ code: 'unknown-topic' });
    });

    test('a fetch of a committed offset gets it, although replicas lag', async () => {
      await log.append(TARGET, batchOf(['a']));
      const { firstOffset } = await log.append(TARGET, batchOf(['b']));
      harness.lag?.(1);
      // The replica that is asked first is drawn by lot.
      for (let i = 0; i < 5; i++) {
        const { batches } = await log.fetch(TARGET, firstOffset, { maxBytes: 1_024, maxWaitMs: 0, isCommitted: true });
        expect(valuesOf(batches)).toEqual(['b']);
      }
    });

    test('an offset below the log start is out of range', async () => {
      if (!harness.trim) return;
      await log.append(TARGET, batchOf(['a']));
      const { firstOffset } = await log.append(TARGET, batchOf(['b']));
      await harness.trim(TARGET, firstOffset);
      const fetching = log.fetch(TARGET, asOffset(1), { maxBytes: 1_024, maxWaitMs: 0 });
      const outOfRange = { code: 'offset-out-of-range', details: { logStartOffset: firstOffset } };
      expect(await errorOf(fetching)).toMatchObject(outOfRange);
      const reader = read(TARGET, asOffset(1));
      await reader.until(() => false);
      expect(reader.error).toMatchObject(outOfRange);
    });

    test('a batch that is damaged is refused', async () => {
      const batch = batchOf(['a']);
      batch[batch.length - 1] ^= 1;
      const error = await errorOf(log.append(TARGET, batch));
      expect(error).toMatchObject({ code: 'malformed-batch', outcome: 'rejected' });
    });

    test('offsetAtTime returns the first batch at or after the time', async () => {
      const first = await log.append(TARGET, batchOf(['a']));
      expect(await log.offsetAtTime(TARGET, asLogTime(0))).toBeLessThanOrEqual(first.firstOffset);
      expect(await log.offsetAtTime(TARGET, asLogTime(first.logTime + 3_600_000))).toBeGreaterThan(first.lastOffset);
    });

    test('after close calls are refused and tails end', async () => {
      const reader = read(TARGET, asOffset(1));
      await log.append(TARGET, batchOf(['a']));
      await reader.until(() => reader.records.length > 0);
      await log.close();
      await reader.until(() => false);
      expect(reader.error).toMatchObject({ code: 'shutting-down' });
      expect((await errorOf(log.append(TARGET, batchOf(['b'])))).code).toBe('shutting-down');
    });
  });
};

/** A log that recognises repeated batches must pass these tests, too. */
export const producerSessionsConformance = (name: string, create: () => Promise<ProducerSessionsHarness>): void => {
  describe(`${name} has producer sessions`, () => {
    let harness: ProducerSessionsHarness;
    let log: CommandLog;
    let sessions: ProducerSessions;

    beforeEach(async () => {
      harness = await create();
      ({ log, sessions } = harness);
    });

    afterEach(() => harness.close());

    test('a resent batch is appended once, and gets its original offsets', async () => {
      const session = await sessions.openSession(TARGET);
      const batch = (): Buffer => batchOf(['once'], { low: session, high: 0, sequence: 1 });
      const first = await log.append(TARGET, batch());
      const again = await log.append(TARGET, batch());
      expect(again).toMatchObject({ firstOffset: first.firstOffset, lastOffset: first.lastOffset, duplicate: true });
      const fetched = await log.fetch(TARGET, first.firstOffset, { maxBytes: 65_536, maxWaitMs: 0 });
      expect(valuesOf(fetched.batches)).toEqual(['once']);
    });

    test('a batch of a session waits for its predecessor', async () => {
      const session = await sessions.openSession(TARGET);
      const second = log.append(TARGET, batchOf(['2'], { low: session, high: 0, sequence: 2 }));
      const first = log.append(TARGET, batchOf(['1'], { low: session, high: 0, sequence: 1 }));
      expect((await second).firstOffset).toBeGreaterThan((await first).lastOffset);
    });

    test('an unfilled sequence gap fails with sequence-gap, or with timeout if an attempt was in flight', async () => {
      const session = await sessions.openSession(TARGET);
      const batch = batchOf(['2'], { low: session, high: 0, sequence: 2 });
      const error = await errorOf(log.append(TARGET, batch, { timeoutMs: 100 }));
      const { code, outcome } = error;
      expect([
        { code: 'sequence-gap', outcome: 'rejected' },
        { code: 'timeout', outcome: 'unknown' },
      ]).toContainEqual({ code, outcome });
      const first = await log.append(TARGET, batchOf(['1'], { low: session, high: 0, sequence: 1 }));
      expect(first.duplicate).toBe(false);
    });

    test('a sequence number reused for another batch is rejected', async () => {
      const session = await sessions.openSession(TARGET);
      await log.append(TARGET, batchOf(['a'], { low: session, high: 0, sequence: 1 }));
      const error = await errorOf(log.append(TARGET, batchOf(['other'], { low: session, high: 0, sequence: 1 })));
      expect(error).toMatchObject({ code: 'sequence-reused', outcome: 'rejected' });
    });

    test('a session that was never opened is rejected', async () => {
      const error = await errorOf(log.append(TARGET, batchOf(['a'], { low: 987_654_321, high: 0, sequence: 1 })));
      expect(error).toMatchObject({ code: 'session-expired', outcome: 'rejected' });
    });

    test('an expired session is rejected', async () => {
      if (!harness.expireSessions) return;
      const session = await sessions.openSession(TARGET);
      await harness.expireSessions(TARGET);
      const error = await errorOf(log.append(TARGET, batchOf(['a'], { low: session, high: 0, sequence: 1 })));
      expect(error).toMatchObject({ code: 'session-expired', outcome: 'rejected' });
    });

    test('an idempotency key deduplicates a batch, and conflicts for a different batch', async () => {
      const session = idempotencySession('order 42');
      const first = await log.append(TARGET, batchOf(['a'], session));
      const again = await log.append(TARGET, batchOf(['a'], session));
      expect(again.firstOffset).toBe(first.firstOffset);
      expect(again.duplicate).toBe(true);
      const error = await errorOf(log.append(TARGET, batchOf(['b'], session)));
      expect(error.code).toBe('idempotency-conflict');
    });
  });
};
