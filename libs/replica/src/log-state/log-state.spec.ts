import { readFileSync, writeFileSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { ByteWriter, LEVEL_OF, asGroupId, asLogTime, asNodeId, asOffset, asTerm } from '#kernel';
import { ControlKind, encodeBatch, encodeControlBatch, producerSession, stampBatch } from '#wire';
import { SampleProducer, roundMarker, sampleRound } from '../../../wire/src/testing/index.js';
import { codeOf } from '../testing/log-contents.js';
import { EVICTED_MS_MIN } from './evicted-producers.js';
import { LogState } from './log-state.js';
import { SESSION_LIMITS } from './session-table.js';

const LIMITS = { ...SESSION_LIMITS, sessionsMax: 2 };
const RECORDS = [{ value: Buffer.from('x') }];

const apply = (state: LogState, batch: Buffer, time = 0): void => {
  const firstOffset = asOffset(state.lastOffset + 1);
  stampBatch(batch, { firstOffset, term: asTerm(1), logTime: asLogTime(time), group: asGroupId(1) });
  state.apply(batch);
};

/** Does what a leader does with a producer's batch. Returns the verdict, or the code of a refusal. */
const produce = (state: LogState, producerId: number, { firstNumber = 0, epoch = 0, time = 0 } = {}): string => {
  const batch = encodeBatch(RECORDS, { createTime: 0, session: producerSession({ producerId, epoch, firstNumber }) });
  const verdict = state.sessions.check(batch, asLogTime(time));
  if (verdict.kind === 'append') apply(state, batch, time);
  if (verdict.kind !== 'refused') return verdict.kind;
  return verdict.error.details['isOldEpoch'] === true ? 'old epoch' : verdict.error.code;
};

const initial = (): LogState => LogState.initial([asNodeId(1)], LIMITS);
const restored = (state: LogState, level?: number): LogState =>
  LogState.decode(Buffer.concat(state.encode(level)), LIMITS);

test('the retry of an evicted producer is refused, also after a restart, and its next batch is appended', () => {
  const before = initial();
  for (const firstNumber of [0, 1]) produce(before, 1, { firstNumber, epoch: 1 });
  for (const other of [2, 3]) produce(before, other);
  const state = restored(before, LEVEL_OF.logStateV2);
  expect([0, 1, 3].map((firstNumber) => produce(state, 1, { firstNumber, epoch: 1 }))).toEqual([
    'sequence-reused',
    'sequence-reused',
    'sequence-gap',
  ]);
  expect(produce(state, 1, { firstNumber: 2 })).toBe('old epoch');
  expect([2, 2].map((firstNumber) => produce(state, 1, { firstNumber, epoch: 1 }))).toEqual(['append', 'duplicate']);
});

test('new producers wait while no evicted one can be forgotten', () => {
  const state = initial();
  for (let id = 1; id <= 22; id++) expect(produce(state, id)).toBe('append');
  expect(produce(state, 23, { time: EVICTED_MS_MIN - 1 })).toBe('overloaded');
  expect(produce(state, 1, { firstNumber: 1, time: EVICTED_MS_MIN - 1 })).toBe('append');
  expect(produce(state, 23, { time: EVICTED_MS_MIN })).toBe('append');
});

test('the end of the records is written only at a level where all nodes read it, and is otherwise the end of the log', () => {
  const state = initial();
  apply(state, encodeBatch(RECORDS, { createTime: 0 }));
  apply(state, encodeControlBatch(ControlKind.TimeRecord, Buffer.alloc(0), 0));
  expect(state.encode(LEVEL_OF.logStateV2 - 1)[0][0]).toBe(1);
  expect(restored(state, LEVEL_OF.logStateV2 - 1).recordsEnd).toBe(3);
  expect(restored(restored(state, LEVEL_OF.logStateV2)).recordsEnd).toBe(2);
});

test('a deletion never moves back, and is written even before this node knows the level that allowed it', () => {
  const state = initial();
  for (const offset of [5, 3])
    apply(state, encodeControlBatch(ControlKind.DeleteBefore, new ByteWriter(8).u64(offset).finish(), 0));
  expect(restored(state).deletedBefore).toBe(5);
});

test('a log without transactions stays in version 2, which release 0.3.0 reads', () => {
  const state = initial();
  produce(state, 1);
  expect(state.encode(LEVEL_OF.transactions)[0][0]).toBe(2);
});

test('version 3 is encoded as it always was, and has the open, ended and aborted transactions before the split', () => {
  const state = initial();
  const [ann, bob] = [new SampleProducer(1), new SampleProducer(2)];
  const batches = [
    [sampleRound(1, ['trimmed']), roundMarker('abort', 1)],
    [ann.begin(), ann.batch('aborted'), ann.marker('abort', { epoch: 1 })],
    [bob.begin(), bob.batch('open'), encodeBatch(RECORDS, { createTime: 0 })],
  ];
  for (const [i, batch] of batches.flat().entries()) apply(state, batch, 1000 + i);
  state.transactions.aborted.dropBefore(asOffset(2));
  state.split = { partitions: 4, offset: asOffset(2), logTime: asLogTime(1001) };
  const path = new URL('log-state-3.hex', import.meta.url);
  const written = `${Buffer.concat(state.encode()).toString('hex')}\n`;
  if (process.env['TIDELINE_REWRITE_GOLDEN'] === '1') writeFileSync(path, written);
  const golden = readFileSync(path, 'utf8');
  expect(written).toBe(golden);

  const bytes = Buffer.from(golden.trim(), 'hex');
  const { transactions, split } = LogState.decode(bytes, LIMITS);
  expect(split).toEqual(state.split);
  expect(transactions.heldAt(asOffset(8))).toMatchObject({
    viewOffset: 8,
    transaction: { transactionalId: bob.name, number: 1, firstOffset: 7, since: 1005 },
  });
  expect([transactions.aborted.has(ann.id, 4), transactions.aborted.knownFrom]).toEqual([true, 2]);
  expect(transactions.refusalOf(ann.batch('late'))?.code).toBe('producer-fenced');
  expect(codeOf(() => LogState.decode(bytes.subarray(0, -21), LIMITS))).toBe('malformed-frame');
});
