import { asOffset, type Offset } from '#kernel';
import type { RecordInput } from '#wire';

/**
 * A record that makes a view retry its parked events. It is appended to the view's topic, so that every host retries at the same offset. It
 * has no key, so map views ignore it.
 *
 *     type   tideline.replay
 *     value  {"view": name, "offset": number}    one event; without offset, all of the partition
 */
export const REPLAY_TYPE = 'tideline.replay';

export interface ReplayCommand {
  readonly view: string;
  /** Offset of the parked event; null: all parked events. */
  readonly offset: Offset | null;
}

export const encodeReplay = ({ view, offset }: ReplayCommand): RecordInput => ({
  key: null,
  type: REPLAY_TYPE,
  headers: [{ name: 'content-type', value: Buffer.from('application/json') }],
  value: Buffer.from(JSON.stringify(offset === null ? { view } : { view, offset })),
});

/** Returns null for a value that is not a replay command, since any client may append a record of this type. */
export const decodeReplay = (value: unknown): ReplayCommand | null => {
  if (typeof value !== 'object' || value === null) return null;
  const { view, offset } = value as { view?: unknown; offset?: unknown };
  if (typeof view !== 'string') return null;
  if (offset === undefined) return { view, offset: null };
  return Number.isSafeInteger(offset) ? { view, offset: asOffset(offset as number) } : null;
};
