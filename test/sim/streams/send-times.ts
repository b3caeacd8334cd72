import { birthOf, viewOfStream } from '#kernel';
import { timeNoteIn } from '#wire';
import { topicOf } from '../scenarios/split-steps.js';
import type { World } from '../world.js';
import type { StreamRoute } from './stream-operator.js';
import { recordsOf, type Logged } from './topic-records.js';

/* The times at which the events of a first topic count. Only the notes that end its history or move its time are taken from the hosts. */

const PUNCTUAL_MS = 1000;
const OLD_MS = 10_000;
const AHEAD_MS_MAX = 300_000;

export interface Timed<Value> extends Logged<Value> {
  readonly time: number;
}

/** What a partition has met up to an offset. */
interface Past {
  readonly offset: number;
  readonly isLive: boolean;
  /** The time that the history has reached, and whether its last event was old. */
  readonly reached: number;
  readonly isOld: boolean;
  /** The time of the last event. */
  readonly time: number;
}

const NO_PAST: Past = { offset: 0, isLive: false, reached: 0, isOld: false, time: 0 };

const afterEvent = (past: Past, { offset, timestamp, logTime }: Logged<unknown>): Past => {
  const lagMs = logTime - timestamp;
  if (past.isLive)
    return { ...past, offset, time: Math.max(past.time, lagMs >= 0 && lagMs <= PUNCTUAL_MS ? timestamp : logTime) };
  const isWrong = lagMs < -AHEAD_MS_MAX;
  const reached = isWrong && past.isOld ? past.reached : Math.max(past.reached, Math.min(timestamp, logTime));
  return { ...past, offset, reached, isOld: isWrong ? past.isOld : lagMs > OLD_MS, time: reached };
};

/** Returns the records of a stream's source, which producers write, by their offsets. It needs a leader of the metadata. */
export const timedRecordsOf = <Value>(world: World, { name, source }: StreamRoute): Timed<Value>[] => {
  const topic = topicOf(world, source)!;
  const records = recordsOf<Value>(world, source);
  const times = new Map<Logged<Value>, number>();
  const pasts: Past[][] = [];
  for (const [partition, group] of topic.partitions.entries()) {
    const birth = birthOf(topic, partition);
    let past = (birth && pasts[birth.parent].findLast(({ offset }) => offset <= birth.fence)) ?? NO_PAST;
    const own = (pasts[partition] = [past]);
    for (const batch of world.record(group).committed) {
      const note = timeNoteIn(Buffer.from(batch.bytes!), viewOfStream(name));
      if (note !== null) {
        const [isLive, reached] = [past.isLive || note.mode === 'live', Math.max(past.reached, note.time)];
        own.push((past = { ...past, offset: batch.firstOffset, isLive, reached }));
      }
      for (const record of records.filter((each) => each.batch === batch)) {
        own.push((past = afterEvent(past, record)));
        times.set(record, past.time);
      }
    }
  }
  return records.map((record) => ({ ...record, time: times.get(record)! }));
};
