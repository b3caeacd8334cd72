import { TidelineError, asOffset, type Offset } from '#kernel';
import { RecordCursor, forEachBatch, type RecordInput } from '#wire';
import { parseJson } from '../types/json/json-text.js';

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
  const { topic: named, view, version, offset = null } = Object('value' in json ? json.value : null);
  const isValid = typeof view === 'string' && typeof version === 'number';
  if (named !== topic || !isValid || (offset !== null && !Number.isSafeInteger(offset))) return null;
  return { topic, view, version, offset: offset === null ? null : asOffset(offset) };
};

/** Returns the offset of the first record behind `after` that discards all of the view's parked events; null if the batches have none. */
export const nextDiscardOfAll = (batches: Buffer, of: ViewVersion, after: Offset): Offset | null => {
  const cursor = new RecordCursor();
  let found: Offset | null = null;
  forEachBatch(batches, (at) => {
    try {
      cursor.reset(batches, at);
      while (found === null && cursor.next()) {
        const command = cursor.offset > after ? discardIn(of.topic, cursor) : null;
        if (command?.view === of.name && command.version >= of.version && command.offset === null)
          found = cursor.offset;
      }
    } catch (error) {
      // A projection, too, skips the rest of a batch that does not parse.
      if (!(error instanceof TidelineError)) throw error;
    }
  });
  return found;
};
