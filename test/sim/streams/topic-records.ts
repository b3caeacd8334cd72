import { groupsOf, type TopicEntry } from '#cluster';
import { decodeRecords } from '#wire';
import { topicOf } from '../scenarios/split-steps.js';
import type { ShadowEntry } from '../shadow-log.js';
import type { World } from '../world.js';

export interface Logged<Value> {
  readonly partition: number;
  readonly offset: number;
  readonly logTime: number;
  readonly timestamp: number;
  readonly key: string;
  readonly value: Value;
  readonly batch: ShadowEntry;
}

/** Returns all committed records of a topic by their offsets, which is the order of each partition and of each key. It needs a leader of the metadata. */
export const recordsOf = <Value>(world: World, topic: string): Logged<Value>[] =>
  recordsIn(world, topicOf(world, topic)!);

/** Returns the committed records of the partitions that this entry of the metadata lists, by their offsets. */
export const recordsIn = <Value>(world: World, topic: TopicEntry): Logged<Value>[] =>
  groupsOf(topic)
    .flatMap((group, partition) =>
      world.record(group).committed.flatMap((batch) =>
        decodeRecords(Buffer.from(batch.bytes!)).map(({ offset, logTime, timestamp, key, value }) => ({
          partition,
          offset,
          logTime,
          timestamp,
          key: String(key),
          value: JSON.parse(String(value)) as Value,
          batch,
        })),
      ),
    )
    .sort((a, b) => a.offset - b.offset);
