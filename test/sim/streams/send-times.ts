import { birthOf, viewOfStream } from '#kernel';
import { ControlKind, batchControlKind, batchIsControl, batchLogTime, timeNoteIn } from '#wire';
import { topicOf } from '../scenarios/split-steps.js';
import type { World } from '../world.js';
import type { StreamRoute } from './stream-operator.js';
import { recordsOf, type Logged } from './topic-records.js';

/* The times at which the events of a first topic count, by the rules in docs/internals.md. Only the time notes are taken from the hosts. */

const PUNCTUAL_MS = 1000;
const OLD_MS = 10_000;
const AHEAD_MS_MAX = 300_000;
const RETRIES_MS_MAX = 3000;

export interface Timed<Value> extends Logged<Value> {
  readonly time: number;
}

/** The batches that a partition has met up to an offset. */
interface Past {
  readonly offset: number;
  readonly logTime: number;
  /** Events go by their timestamps before this log time: throughout the history, and for a while after each election. */
  readonly liveFrom: number;
  /** The stream time. */
  readonly reached: number;
  readonly wasOld: boolean;
  /** The send time of the last event. */
  readonly sent: number;
}

const NO_PAST: Past = { offset: 0, logTime: 0, liveFrom: Infinity, reached: 0, wasOld: false, sent: 0 };

const atBatch = (past: Past, batch: Buffer, offset: number, stream: string): Past => {
  const logTime = Math.max(past.logTime, batchLogTime(batch));
  const note = timeNoteIn(batch, viewOfStream(stream));
  const isElection = batchIsControl(batch) && batchControlKind(batch) === ControlKind.Noop;
  const retriesUntil = isElection ? logTime + Math.min(2 * (logTime - past.logTime), RETRIES_MS_MAX) : 0;
  const liveFrom = note?.mode === 'live' ? 0 : Math.max(past.liveFrom, retriesUntil);
  const reached = Math.max(past.reached, logTime >= liveFrom ? logTime : (note?.time ?? 0));
  return { ...past, offset, logTime, liveFrom, reached };
};

const atEvent = (past: Past, { offset, timestamp }: Logged<unknown>): Past => {
  const { logTime } = past;
  const lagMs = logTime - timestamp;
  if (logTime >= past.liveFrom)
    return { ...past, offset, sent: Math.max(past.sent, lagMs >= 0 && lagMs <= PUNCTUAL_MS ? timestamp : logTime) };
  const isWrong = lagMs < -AHEAD_MS_MAX;
  const reached = isWrong && past.wasOld ? past.reached : Math.max(past.reached, Math.min(timestamp, logTime));
  return { ...past, offset, reached, wasOld: isWrong ? past.wasOld : lagMs > OLD_MS, sent: reached };
};

/** Returns the records of a stream's source, which producers write, by their offsets. It needs a leader of the metadata. */
export const timedRecordsOf = <Value>(
  world: World,
  { name, source }: StreamRoute,
  isSkipped: (value: Value) => boolean = () => false,
): Timed<Value>[] => {
  const topic = topicOf(world, source)!;
  const records = recordsOf<Value>(world, source);
  const times = new Map<Logged<Value>, number>();
  const pasts: Past[][] = [];
  for (const [partition, group] of topic.partitions.entries()) {
    const birth = birthOf(topic, partition);
    let past = (birth && pasts[birth.parent].findLast(({ offset }) => offset <= birth.fence)) ?? NO_PAST;
    const own = (pasts[partition] = [past]);
    for (const batch of world.record(group).committed) {
      if (batch.lastOffset <= (birth?.fence ?? 0)) continue;
      own.push((past = atBatch(past, Buffer.from(batch.bytes!), batch.firstOffset, name)));
      for (const record of records.filter((each) => each.batch === batch)) {
        const next = atEvent(past, record);
        // A skipped event sends nothing, so later events may be sent before its time.
        own.push((past = isSkipped(record.value) ? { ...next, sent: past.sent } : next));
        times.set(record, next.sent);
      }
    }
  }
  return records.map((record) => ({ ...record, time: times.get(record)! }));
};
