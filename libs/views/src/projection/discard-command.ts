import { TidelineError, asOffset, type Offset } from '#kernel';
import { RecordCursor, forEachBatch, type RecordInput } from '#wire';
import { eventOf } from './view-event.js';

/**
 * A record that makes a view forget parked events. Like a replay, it is appended to the view's topic and has no key. It is written only
 * once the cluster has LEVEL_OF.discards.
 *
 *     type   tideline.discard
 *     value  {"view": name, "version": number, "offset": number}    one event; without offset, all of the partition
 *
 * Later versions ignore the record when they are built from the log, because their code may fail at other events.
 *
 * A view that has halted with a full list cannot reach the record. So a record without offset also acts backwards: an event that fails
 * while the list is full is dropped if such a record follows it anywhere in the log. No host passes the event before it has seen that
 * record, so all hosts have the same states at every offset.
 */
export const DISCARD_TYPE = 'tideline.discard';

export interface DiscardCommand {
  readonly view: string;
  /** The newest version of the view that obeys the command. */
  readonly version: number;
  /** Offset of the parked event; null: all parked events. */
  readonly offset: Offset | null;
}

interface ViewVersion {
  readonly name: string;
  readonly version: number;
}

export const encodeDiscard = ({ view, version, offset }: DiscardCommand): RecordInput => ({
  key: null,
  type: DISCARD_TYPE,
  headers: [{ name: 'content-type', value: Buffer.from('application/json') }],
  value: Buffer.from(JSON.stringify(offset === null ? { view, version } : { view, version, offset })),
});

/** Returns the command at the cursor if it is meant for this view, and null for any other record. */
export const discardAt = (cursor: RecordCursor, of: ViewVersion): DiscardCommand | null => {
  if (cursor.opStart >= 0 || cursor.type !== DISCARD_TYPE) return null;
  const read = eventOf(cursor, { partition: 0, logTime: 0 });
  if ('problem' in read) return null;
  const { view, version, offset } = (read.event.value ?? {}) as Record<string, unknown>;
  if (view !== of.name || typeof version !== 'number' || version < of.version) return null;
  if (offset === undefined) return { view, version, offset: null };
  return Number.isSafeInteger(offset) ? { view, version, offset: asOffset(offset as number) } : null;
};

/** Returns the offset of the first record behind `after` that discards all of the view's parked events; null if the batches have none. */
export const nextDiscardOfAll = (batches: Buffer, of: ViewVersion, after: Offset): Offset | null => {
  const cursor = new RecordCursor();
  let found: Offset | null = null;
  forEachBatch(batches, (at) => {
    try {
      cursor.reset(batches, at);
      while (found === null && cursor.next())
        if (cursor.offset > after && discardAt(cursor, of)?.offset === null) found = cursor.offset;
    } catch (error) {
      // A projection, too, skips the rest of a batch that does not parse.
      if (!(error instanceof TidelineError)) throw error;
    }
  });
  return found;
};
