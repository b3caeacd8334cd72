import { expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { asGroupId, asLogTime, asNodeId, asOffset, asTerm } from '#kernel';
import { ControlKind, encodeBatch, encodeControlBatch, idempotencySession, producerSession, stampBatch } from '#wire';
import { LogState } from './log-state.js';
import { UncommittedBatches } from './uncommitted-batches.js';

const SESSIONS = 3;
/** A producer whose epochs have four records. */
const PRODUCER = SESSIONS;
const TIME = asLogTime(1000);

/** A batch of a session, which is opened by the first batches of the log, or with an idempotency key. */
const batchOf = (who: number, sequence: number, value = `${who}/${sequence}`): Buffer =>
  encodeBatch([{ value: Buffer.from(value) }], {
    createTime: 0,
    session:
      who < SESSIONS
        ? { low: who + 1, high: 0, sequence }
        : who === PRODUCER
          ? producerSession({ producerId: 9, epoch: sequence >> 2, firstNumber: sequence & 3 })
          : idempotencySession(`${who}/${sequence}`),
  });

const stamped = (batch: Buffer, offset: number): Buffer => {
  stampBatch(batch, { firstOffset: asOffset(offset), term: asTerm(1), logTime: TIME, group: asGroupId(1) });
  return batch;
};

/** A log of sessions that are opened, and of what each of `writers` appends next. */
const logOf = (writers: readonly number[]): Buffer[] => {
  const opened = Array.from({ length: SESSIONS }, () =>
    encodeControlBatch(ControlKind.OpenSession, Buffer.alloc(0), 0),
  );
  const sequences = new Map<number, number>();
  const written = writers.map((who) => {
    sequences.set(who, (sequences.get(who) ?? (who === PRODUCER ? -1 : 0)) + 1);
    return batchOf(who, sequences.get(who)!);
  });
  return [...opened, ...written].map((batch, i) => stamped(batch, i + 1));
};

/** The state up to an offset, and the batches after it. */
const split = (log: readonly Buffer[], at: number): { state: LogState; uncommitted: UncommittedBatches } => {
  const state = LogState.initial([asNodeId(1)]);
  for (const batch of log.slice(0, at)) state.apply(batch);
  const uncommitted = new UncommittedBatches(state);
  for (const batch of log.slice(at)) uncommitted.add(batch);
  return { state, uncommitted };
};

const writers = fc.array(fc.nat(SESSIONS + 2), { maxLength: 20 });

test('a batch gets the same verdict whether earlier batches are committed or not, and truncated ones do not count', async () => {
  await fc.assert(
    fc.property(writers, fc.nat(23), fc.nat(23), fc.nat(23), (all, a, b, c) => {
      const log = logOf(all);
      const [committed, later, end] = [a, b, c].map((at) => Math.min(at, log.length)).sort((x, y) => x - y);
      const { state, uncommitted } = split(log, committed);
      uncommitted.cutAfter(asOffset(end));
      for (const header of uncommitted.takeUpTo(asOffset(later))) state.apply(header);
      expect([state.lastOffset, uncommitted.lastOffset]).toEqual([later, end]);
      const allCommitted = split(log.slice(0, end), end).state.sessions;
      for (let who = 0; who <= SESSIONS + 2; who++) {
        for (let sequence = 0; sequence <= 8; sequence++) {
          for (const batch of [batchOf(who, sequence), batchOf(who, sequence, 'another')]) {
            const verdict = uncommitted.check(batch, state.sessions) ?? state.sessions.check(batch, TIME);
            const expected = allCommitted.check(batch, TIME);
            // Uncommitted batches are remembered beyond the deduplication window of the table.
            if (expected.kind === 'refused' && expected.error.message.includes('too far behind')) continue;
            expect(verdict).toEqual(expected);
          }
        }
      }
    }),
  );
});
