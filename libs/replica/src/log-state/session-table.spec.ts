import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { ByteReader, asGroupId, asLogTime, asOffset, asTerm } from '#kernel';
import { ControlKind, encodeBatch, encodeControlBatch, idempotencySession, producerSession, stampBatch } from '#wire';
import { SessionTable, type SessionLimits } from './session-table.js';

const LIMITS: SessionLimits = {
  sessionsMax: 3,
  idempotencyKeysMax: 3,
  sessionIdleMsMax: 100,
  idempotencyKeyMsMax: 150,
};

/** One batch of a log: what it does, and by how much log time rises before it. */
interface Step {
  readonly kind: 'open' | 'batch' | 'key' | 'plain' | 'producer';
  readonly who: number;
  readonly wait: number;
}

const steps = fc.array(
  fc.record({
    kind: fc.constantFrom('open', 'batch', 'batch', 'batch', 'key', 'plain', 'producer', 'producer'),
    who: fc.nat(5),
    wait: fc.oneof({ weight: 5, arbitrary: fc.nat(5) }, { weight: 1, arbitrary: fc.nat(200) }),
  }) as fc.Arbitrary<Step>,
  { maxLength: 60 },
);

/** Acts as a leader: the batches that its table accepts become the log. */
class Leader {
  readonly log: Buffer[] = [];
  readonly opened: number[] = [];
  private readonly last = new Map<number, number>();
  private time = 1000;

  constructor(readonly table: SessionTable) {}

  play({ kind, who, wait }: Step): void {
    this.time += wait;
    const offset = this.log.length + 1;
    let batch: Buffer;
    if (kind === 'open') batch = encodeControlBatch(ControlKind.OpenSession, Buffer.alloc(0), 0);
    else if (kind === 'plain') batch = encodeBatch([{ value: Buffer.from('x') }], { createTime: 0 });
    else if (kind === 'key') {
      batch = encodeBatch([{ value: Buffer.from(`${who}`) }], {
        createTime: 0,
        session: idempotencySession(`key ${who}`),
      });
    } else if (kind === 'producer') {
      const firstNumber = this.last.get(-who) ?? 0;
      const records = Array.from({ length: 1 + (wait % 3) }, () => ({ value: Buffer.from('x') }));
      batch = encodeBatch(records, {
        createTime: 0,
        session: producerSession({ producerId: who, epoch: 0, firstNumber }),
      });
      this.last.set(-who, firstNumber + records.length);
    } else {
      const id = this.opened[who % Math.max(1, this.opened.length)] ?? 999;
      const sequence = (this.last.get(id) ?? 0) + 1;
      batch = encodeBatch([{ value: Buffer.from('x') }], { createTime: 0, session: { low: id, high: 0, sequence } });
      if (this.table.check(batch, asLogTime(this.time)).kind === 'append') this.last.set(id, sequence);
    }
    if (this.table.check(batch, asLogTime(this.time)).kind !== 'append') return;
    if (kind === 'open') this.opened.push(offset);
    stampBatch(batch, {
      firstOffset: asOffset(offset),
      term: asTerm(1),
      logTime: asLogTime(this.time),
      group: asGroupId(1),
    });
    this.log.push(batch);
    this.table.apply(batch);
  }
}

const bytesOf = (table: SessionTable): string => Buffer.concat(table.encode()).toString('hex');

const foldOf = (log: readonly Buffer[], table = new SessionTable(LIMITS)): SessionTable => {
  for (const batch of log) table.apply(batch);
  return table;
};

describe('the session table', () => {
  test('is the same on every node that has the same log', async () => {
    await fc.assert(
      fc.property(steps, (all) => {
        const leader = new Leader(new SessionTable(LIMITS));
        for (const step of all) leader.play(step);
        expect(bytesOf(leader.table)).toBe(bytesOf(foldOf(leader.log)));
      }),
    );
  });

  test('reaches the same state when it is restored from its encoding midway', async () => {
    await fc.assert(
      fc.property(steps, fc.nat(60), (all, at) => {
        const leader = new Leader(new SessionTable(LIMITS));
        for (const step of all) leader.play(step);
        const cut = Math.min(at, leader.log.length);
        const bytes = Buffer.from(bytesOf(foldOf(leader.log.slice(0, cut))), 'hex');
        const restored = SessionTable.decode(new ByteReader(bytes), LIMITS);
        expect(bytesOf(foldOf(leader.log.slice(cut), restored))).toBe(bytesOf(leader.table));
      }),
    );
  });

  test('never holds more than its limits', async () => {
    await fc.assert(
      fc.property(steps, (all) => {
        const leader = new Leader(new SessionTable(LIMITS));
        for (const step of all) {
          leader.play(step);
          expect(leader.table.sessionCount).toBeLessThanOrEqual(LIMITS.sessionsMax);
          expect(leader.table.idempotencyKeyCount).toBeLessThanOrEqual(LIMITS.idempotencyKeysMax);
        }
      }),
    );
  });

  test('accepts each batch of a Kafka producer once, in sequence order', () => {
    const table = new SessionTable({ ...LIMITS, sessionIdleMsMax: 1000 });
    let offset = 1;
    /** Returns what a leader does with the batch: appends it, knows its offsets, or refuses it. */
    const append = (firstNumber: number, { records = 2, epoch = 0, value = 'x' } = {}): number | string => {
      const batch = encodeBatch(
        Array.from({ length: records }, () => ({ value: Buffer.from(value) })),
        { createTime: 0, session: producerSession({ producerId: 5, epoch, firstNumber }) },
      );
      const verdict = table.check(batch, asLogTime(1000));
      if (verdict.kind === 'duplicate') return verdict.firstOffset;
      if (verdict.kind === 'refused') return verdict.error.code;
      const place = { firstOffset: asOffset(offset), term: asTerm(1), logTime: asLogTime(1000), group: asGroupId(1) };
      stampBatch(batch, place);
      table.apply(batch);
      offset += records;
      return 'appended';
    };
    // The log has forgotten the producer, which continues with its next sequence.
    expect(append(40)).toBe('appended');
    for (let i = 0; i < 8; i++) expect(append(42 + 2 * i)).toBe('appended');
    expect(append(56)).toBe(17);
    expect(append(42)).toBe(3);
    expect(append(40)).toBe('sequence-gap');
    expect(append(56, { value: 'y' })).toBe('sequence-gap');
    expect(append(60)).toBe('sequence-gap');
    expect(append(2, { epoch: 1 })).toBe('sequence-gap');
    expect(append(0, { epoch: 1 })).toBe('appended');
    expect(append(2, { epoch: 1 })).toBe('appended');
    expect(append(58)).toBe('sequence-gap');
    const restored = SessionTable.decode(new ByteReader(Buffer.concat(table.encode())));
    expect(bytesOf(restored)).toBe(bytesOf(table));
  });

  test('has the format of the first release while there are no producers', () => {
    expect(Buffer.concat(new SessionTable().encode())[0]).toBe(1);
  });

  test('rejects bytes that are not a valid table', async () => {
    expect(() => SessionTable.decode(new ByteReader(Buffer.from([7])))).toThrow('version 7');
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        try {
          SessionTable.decode(new ByteReader(Buffer.from(bytes)));
        } catch (error) {
          expect((error as { code: string }).code).toMatch(/malformed-frame|unsupported-version/);
        }
      }),
    );
  });
});
