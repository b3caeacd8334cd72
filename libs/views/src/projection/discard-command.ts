import { TidelineError, asOffset, type Offset } from '#kernel';
import { parseJson } from '#maps';
import { RecordCursor, forEachBatch, type RecordInput } from '#wire';
import type { Halt } from './halt.js';
import { stoppedCallOf } from './skips.js';

/**
 * A record that makes a view forget parked events. Like a replay, it is appended to the view's topic and has no key. Only gateways write
 * it, and only once the cluster has LEVEL_OF.discards. It names its topic, so a consumer's copy in another topic is an ordinary record.
 *
 *     type   tideline.discard
 *     value  {"topic": name, "view": name, "version": number, "offset": number}    one event; without offset, all of the partition
 *
 * A later version obeys the record only for the events that `migrate` has carried over, because its own code may fail at other events.
 *
 * A view that has halted with a full list cannot reach the record. So a record without offset also acts backwards: an event that fails
 * while the list is full is dropped if such a record follows it anywhere in the log. No host passes the event before it has seen that
 * record, so all hosts have the same states at every offset.
 *
 * With "haltOffset", the record discards nothing. It is a *skip* (skips.ts), which is written only at LEVEL_OF.boundary.
 */
export const DISCARD_TYPE = 'tideline.discard';

interface ViewVersion {
  readonly topic: string;
  readonly name: string;
  readonly version: number;
}

export interface DiscardCommand {
  readonly topic: string;
  readonly view: string;
  /** The newest version of the view whose own failures are discarded. */
  readonly version: number;
  /** Offset of the parked event; null: all parked events. */
  readonly offset: Offset | null;
  readonly haltOffset?: Offset;
}

export const encodeDiscard = ({ offset, ...rest }: DiscardCommand): RecordInput => ({
  key: null,
  type: DISCARD_TYPE,
  headers: [{ name: 'content-type', value: Buffer.from('application/json') }],
  value: Buffer.from(JSON.stringify(offset === null ? rest : { ...rest, offset })),
});

/** Returns the command if the record is a discard in this topic, and null for any other record. */
export const discardIn = (
  topic: string,
  record: Pick<RecordInput, 'key' | 'op' | 'type' | 'value'>,
): DiscardCommand | null => {
  if (record.type !== DISCARD_TYPE || record.key || record.op || !record.value) return null;
  const json = parseJson(Buffer.from(record.value));
  const { topic: named, view, version, offset = null, haltOffset } = Object('value' in json ? json.value : null);
  const isValid = typeof view === 'string' && typeof version === 'number';
  if (named !== topic || !isValid || (offset !== null && !Number.isSafeInteger(offset))) return null;
  const skip = offset !== null && Number.isSafeInteger(haltOffset) && { haltOffset: asOffset(haltOffset) };
  return { topic, view, version, offset: offset === null ? null : asOffset(offset), ...skip };
};

/**
 * Returns the offset of the first record that ends a halt: the skip of the call that was stopped, or else a discard of all parked events.
 * Returns null if the batches have none.
 */
export const nextRemedy = (batches: Buffer, of: ViewVersion, halt: Halt): Offset | null => {
  const stopped = stoppedCallOf(halt);
  const endsHalt = ({ version, offset, haltOffset }: DiscardCommand): boolean =>
    stopped === null
      ? version >= of.version && offset === null
      : version === of.version && offset === stopped.offset && haltOffset === stopped.haltOffset;
  const cursor = new RecordCursor();
  let found: Offset | null = null;
  forEachBatch(batches, (at) => {
    try {
      cursor.reset(batches, at);
      while (found === null && cursor.next()) {
        const command = cursor.offset >= halt.offset ? discardIn(of.topic, cursor) : null;
        if (command?.view === of.name && endsHalt(command)) found = cursor.offset;
      }
    } catch (error) {
      // A projection, too, skips the rest of a batch that does not parse.
      if (!(error instanceof TidelineError)) throw error;
    }
  });
  return found;
};
