import type { LogTopic } from '#command-log';
import { asOffset, birthOf, isTidelineError, type Birth, type WithSplits } from '#kernel';
import { SYSTEM_USER } from '../access/user.js';
import type { RecordReader } from '../service/records/record-reader.js';
import type { StreamStart } from '../service/streams/stream-position.js';
import { positionOf, type TopicOffset } from './group-offsets.js';

/** A group that has no position in a parent may never commit one, so its children are held only this long. */
export const HOLD_WITHOUT_POSITION_MS = 30_000;

/** A group's reader of some partitions of a split topic. */
export interface ChildReader {
  /** Where the group continues, by partition. */
  readonly positions: ReadonlyMap<number, number>;
  /** Whether a parent in which the group has no position counts as unread. */
  readonly isPatient: boolean;
  /** Whether the reader gets the results of commands, and so no record for a command that has none. */
  readonly effects: boolean;
}

export const positionsIn = ({ name }: LogTopic, committed: readonly TopicOffset[]): Map<number, number> =>
  new Map(
    committed.filter((each) => each.topic === name && positionOf(each) !== null).map((at) => [at.partition, at.offset]),
  );

/** Whether a reader at this offset has yet to get the first record of a child whose keys have an order across its birth. */
export const isAtBirth = (topic: WithSplits, partition: number, offset: number): boolean => {
  const birth = birthOf(topic, partition);
  return birth !== null && birth.split.keys !== 'unordered' && offset <= birth.fence + 1;
};

/**
 * Tells which children a consumer group must not read yet, so that each key's records stay in order: those whose parent still has a record
 * from before the fence for the group. Assignments stay as the group's leader made them. Kafka's consumers are held at their fetches
 * (kafka/held-fetches.ts), and the TypeScript client's at their joins (topic-consumers.ts).
 */
export class HeldChildren {
  constructor(private readonly records: Pick<RecordReader, 'read' | 'extent'>) {}

  /** Returns the held ones among the partitions. */
  async among(topic: LogTopic, partitions: readonly number[], reader: ChildReader): Promise<number[]> {
    const unread = new Map<string, boolean>();
    const isHeld = async (child: number): Promise<boolean> => {
      if (!isAtBirth(topic, child, reader.positions.get(child) ?? 0)) return false;
      const birth = birthOf(topic, child)!;
      const name = `${birth.parent}/${birth.fence}`;
      if (!unread.has(name))
        unread.set(name, (await isHeld(birth.parent)) || (await this.hasUnread(topic, birth, reader)));
      return unread.get(name)!;
    };
    const held: number[] = [];
    for (const partition of partitions) if (await isHeld(partition)) held.push(partition);
    return held;
  }

  /** The parent is read, because a record that was rejected, trimmed or compacted away is never committed. */
  private async hasUnread(topic: LogTopic, { parent, fence }: Birth, reader: ChildReader): Promise<boolean> {
    const position = positionAt(topic, parent, reader.positions);
    if (position === null ? !reader.isPatient : position > fence) return false;
    const target = { topic: topic.name, id: topic.id, partition: parent };
    // A transaction that was open at the fence may still give the parent records.
    if ((await this.records.extent(SYSTEM_USER, target)).lastOffset < fence) return true;
    const one = { limit: 1, maxBytes: 1, waitMs: 0, effects: reader.effects, committedBelow: asOffset(fence + 1) };
    const read = (start: StreamStart) => this.records.read(SYSTEM_USER, target, start, one);
    const { records } = await read({ kind: 'offset', offset: asOffset(position ?? 0) }).catch((error: unknown) => {
      if (!isTidelineError(error, 'offset-out-of-range')) throw error;
      return read({ kind: 'earliest' });
    });
    return records.length > 0 && records[0].offset < fence;
  }
}

/** A child that the group has not read yet begins after its fence, if the group has a position in an ancestor. */
const positionAt = (topic: LogTopic, partition: number, positions: ChildReader['positions']): number | null => {
  const birth = birthOf(topic, partition);
  if (positions.has(partition) || birth === null) return positions.get(partition) ?? null;
  return positionAt(topic, birth.parent, positions) === null ? null : birth.fence + 1;
};
