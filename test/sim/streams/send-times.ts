import { birthOf, viewOfStream } from '#kernel';
import { RETRY_MS_AFTER, batchCreateTime, batchIsFence, batchLogTime, outageIn, timeNoteIn } from '#wire';
import { topicOf } from '../scenarios/split-steps.js';
import type { World } from '../world.js';
import type { StreamRoute } from './stream-operator.js';
import { recordsOf, type Logged } from './topic-records.js';

/* The times at which the events of a first topic count, by the rules of partition-time.ts in libs/views for a topic without `delayMs`.
 * Only the time notes are taken from the hosts. */

export const PUNCTUAL_MS = 1000;
export const OLD_MS = 10_000;
const AHEAD_MS_MAX = 300_000;
const CATCH_UP_MS_MAX = 30_000;

export interface Timed<Value> extends Logged<Value> {
  readonly time: number;
}

/** The batches that a partition has met up to an offset. */
interface Past {
  readonly offset: number;
  readonly logTime: number;
  readonly isLive: boolean;
  /** The last outage. Events go by their timestamps until its end, and throughout the history. */
  readonly outage: {
    readonly from: number;
    readonly backAt: number;
    readonly until: number;
    readonly untilMax: number;
    readonly isHandover: boolean;
  };
  /** The time that the producers have reached, and the least time of the next event. */
  readonly present: number;
  readonly reached: number;
  readonly wasOld: boolean;
  /** The send time of the last event. */
  readonly sent: number;
}

const NO_OUTAGE = { from: Infinity, backAt: 0, until: 0, untilMax: 0, isHandover: false };
const NO_PAST: Past = {
  offset: 0,
  logTime: 0,
  isLive: false,
  outage: NO_OUTAGE,
  present: 0,
  reached: 0,
  wasOld: false,
  sent: 0,
};

const outageAt = ({ outage: last, logTime: before }: Past, batch: Buffer, logTime: number): Past['outage'] => {
  const record = before === 0 ? null : outageIn(batch);
  if (record === null) return last;
  const aheadMs = record.lastedMs > 0 ? 0 : Math.min(Math.max(0, logTime - batchCreateTime(batch)), 1000);
  const [isHandover, backAt] = [record.retryMs === RETRY_MS_AFTER.handover, logTime - aheadMs];
  const from =
    record.lastedMs > 0 ? logTime - record.lastedMs : Math.max(before, isHandover ? backAt - PUNCTUAL_MS : 0);
  const until = backAt + Math.max(record.retryMs, 2 * aheadMs);
  const overlaps = last.until > before && last.until >= from;
  const isEndless = overlaps && from - last.backAt > CATCH_UP_MS_MAX;
  const [open, ownBackAt] = [overlaps && !isEndless ? last : NO_OUTAGE, isHandover ? from : backAt];
  return {
    from: Math.min(isEndless ? from - OLD_MS : from, open.from),
    backAt: open === NO_OUTAGE || ownBackAt - from > OLD_MS ? ownBackAt : open.backAt,
    until: Math.max(until, open.until),
    untilMax: Math.max(until + (isHandover ? 0 : Math.min(Math.max(0, backAt - from), CATCH_UP_MS_MAX)), open.untilMax),
    isHandover: isHandover && (last.until <= Math.max(before, backAt) || last.isHandover),
  };
};

const atBatch = (past: Past, batch: Buffer, offset: number, stream: string): Past => {
  const logTime = Math.max(past.logTime, batchLogTime(batch));
  const note = timeNoteIn(batch, viewOfStream(stream));
  const [isLive, outage] = [past.isLive || note?.mode === 'live', outageAt(past, batch, logTime)];
  const present = Math.max(past.present, isLive ? logTime : (note?.time ?? 0));
  const resumed = note?.mode === 'live' && outage.isHandover ? note.time : 0;
  const reached = Math.max(past.reached, resumed, logTime < outage.until ? Math.min(present, outage.from) : present);
  return { ...past, offset, logTime, isLive, outage, present, reached };
};

const atEvent = (past: Past, { offset, timestamp }: Logged<unknown>): Past => {
  const { logTime, isLive, outage } = past;
  const lagMs = logTime - timestamp;
  if (isLive && logTime >= outage.until)
    return { ...past, offset, sent: Math.max(past.sent, lagMs >= 0 && lagMs <= PUNCTUAL_MS ? timestamp : logTime) };
  const isWrong = lagMs < -AHEAD_MS_MAX;
  const own = isWrong && past.wasOld ? past.present : Math.min(timestamp, logTime);
  const catchesUp = logTime < outage.until && own >= outage.from && logTime - own > PUNCTUAL_MS;
  const until = Math.max(outage.until, catchesUp ? Math.min(outage.untilMax, logTime + PUNCTUAL_MS) : 0);
  const [present, reached] = [Math.max(past.present, own), Math.max(past.reached, own)];
  const wasOld = isWrong ? past.wasOld : lagMs > OLD_MS;
  return { ...past, offset, outage: { ...outage, until }, present, reached, wasOld, sent: reached };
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
      // A stream is divided in the state that it has before the fence, so the fence's own log time does not count.
      if (batch.lastOffset <= (birth?.fence ?? 0) || batchIsFence(batch.bytes!)) continue;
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
