import type { Entry } from '#maps';
import { encodeBatch, type RecordCursor, type RecordHeader } from '#wire';
import { JSON_HEADER } from '../projection/view-event.js';
import type { Outcome, StateReader, StreamChain } from './stream-chain.js';
import { FAILED_IN, streamEventOf, type StreamEvent } from './stream-event.js';
import type { OutboxItem } from './stream-outbox.js';
import type { FoldTime } from './stream-steps.js';

/* A failure of a timer or of the sender is listed like a skipped event. Its header says where a replay takes it up. */

const failedIn = (part: 'timer' | 'lookup' | 'target'): RecordHeader => ({ name: FAILED_IN, value: Buffer.from(part) });

/** Returns the dead letter for the records of one event whose lookup has failed, or that the target does not take. */
export const batchOfFailure = (items: readonly OutboxItem[]): Buffer =>
  encodeBatch(
    items.map(({ record, waiting }) => ({
      ...record,
      headers: [...record.headers, failedIn(waiting ? 'lookup' : 'target')],
    })),
    { createTime: items[0].time },
  );

/** Returns the dead letter for a state whose timer has failed. */
export const batchOfTimer = ({ key, expiresAt }: Entry, state: string): Buffer =>
  encodeBatch([{ key, value: Buffer.from(state), headers: [JSON_HEADER, failedIn('timer')] }], {
    createTime: expiresAt!,
  });

/** The partition in which a failure is replayed. */
export interface Replaying extends FoldTime {
  readonly definition: { readonly chain: StreamChain };
  readonly stateOf: StateReader;
}

/** Replays a dead letter of a timer or of the sender. The cursor is at its first record, whose event is `first`. */
export const retried = (first: StreamEvent, cursor: RecordCursor, stream: Replaying): Outcome => {
  const { chain } = stream.definition;
  const { keyBytes, bytes, partition, offset, logTime, headers } = first;
  if (headers[FAILED_IN] === 'timer') {
    const outcome = chain.expire(
      { key: keyBytes!, state: String(bytes), logTime: stream.now, partition, offset },
      stream,
    );
    // The key may have a new state by now, which its old timer must not replace.
    const isTaken = outcome.step.effect !== 'error' && stream.stateOf(keyBytes!) !== null;
    return isTaken ? { ...outcome, step: { effect: 'none' } } : outcome;
  }
  const events = [first];
  while (cursor.next()) events.push(streamEventOf(cursor, partition, logTime) as StreamEvent);
  const outcomes = events.map((event) =>
    chain.resume(headers[FAILED_IN] === 'lookup', { ...event, recordHeaders: event.recordHeaders.slice(0, -1) }),
  );
  return { ...outcomes[0], outputs: outcomes.flatMap(({ outputs }) => outputs) };
};
