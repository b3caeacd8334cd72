import type { TailChunk, TopicSource } from '#command-log';
import { KEY_BYTES_MAX, isHiddenKey, type TidelineError } from '#kernel';
import type { LogRecord } from '#wire';
import type { Followed, Gap } from './followed-state.js';
import type { Lane } from './lane.js';
import { recordBytesOf } from './round.js';

/** Ends a run whose gap is yet to be stored. The offsets in a reason are Kafka's. */
export class GapFound extends Error {
  constructor(readonly gap: Gap) {
    super(gap.reason);
  }
}

export const lostAfter = (partition: number, offset: number): GapFound =>
  new GapFound({
    reason: `Kafka has lost the records of partition ${partition} from offset ${offset} on, which this topic has`,
    resume: { partition, next: offset + 1, goesBack: true },
  });

/** Returns the gap that has ended a lane's tail, or else the error. */
export const endOfTail = (
  { partition, fetched, next, replayedTo }: Pick<Lane, 'partition' | 'fetched' | 'next' | 'replayedTo'>,
  error: TidelineError,
): Error => {
  if (error.code !== 'offset-out-of-range') return error;
  const { divergedAfter, logStartOffset = 0 } = error.details as Record<string, number | undefined>;
  // Records that were only fetched are no loss to the topic, and the next run fetches what Kafka has now.
  if (divergedAfter !== undefined)
    return divergedAfter + 1 >= next && fetched > next ? error : lostAfter(partition, divergedAfter);
  if (logStartOffset <= fetched)
    return new GapFound({
      reason: `Kafka has compacted partition ${partition}, which was not read for longer than delete.retention.ms, so deletions may be missing`,
    });
  const deleted = `Kafka has deleted the offsets ${next - 1} to ${logStartOffset - 2} of partition ${partition}`;
  // One partition of the topic has the last of these records, but nothing tells whether the others have got theirs.
  const wasAppending = replayedTo >= logStartOffset - 1;
  return new GapFound({
    reason: wasAppending
      ? `${deleted}. The intake had read them, but stopped before it noted that all were appended, so some may be missing`
      : `${deleted} before they were read`,
  });
};

/** Adds what Kafka has deleted in all partitions, since accepting any gap passes over that too. */
export const withDeletions = async (
  gap: Gap,
  source: TopicSource,
  topic: string,
  { lanes }: Followed,
): Promise<Gap> => {
  const firsts = await Promise.allSettled(lanes.map((_, partition) => source.extent({ topic, partition })));
  const counts = firsts
    .map((each, i) => (each.status === 'fulfilled' ? each.value.firstOffset - lanes[i].next : 0))
    .filter((count) => count > 0);
  const total = counts.reduce((sum, count) => sum + count, 0);
  return total === 0
    ? gap
    : {
        ...gap,
        reason: `${gap.reason}. In all, ${total} unread offsets are deleted, in ${counts.length} of ${lanes.length} partitions`,
      };
};

/** Returns the gap that a lane's next chunk shows in a topic of events, or null. */
export const gapIn = ({ partition, fetched, progress }: Lane, { hasGaps }: TailChunk): GapFound | null =>
  hasGaps === true && fetched > progress.compactedTo
    ? new GapFound({ reason: `Kafka's compaction has removed events of partition ${partition} before they were read` })
    : null;

/** Returns why no topic can have the record, or null. */
const refusalOf = (record: LogRecord, recordBytesMax: number): string | null => {
  const { key } = record;
  if (key !== null && key.length > KEY_BYTES_MAX) return `has a key of more than ${KEY_BYTES_MAX} bytes`;
  if (key !== null && isHiddenKey(key)) return 'has a key that Tideline keeps for itself';
  const bytes = recordBytesOf(record);
  return bytes > recordBytesMax ? `has ${bytes} bytes, and the limit is ${recordBytesMax} (--record-bytes-max)` : null;
};

/** Returns the gap that a lane's next record shows, or null. */
export const gapAt = (lane: Lane, record: LogRecord, recordBytesMax: number): GapFound | null => {
  const { partition } = lane;
  const { offset } = record;
  if (offset <= lane.replayedTo && lane.headTerm > lane.progress.termMax) return lostAfter(partition, offset - 1);
  const refusal = refusalOf(record, recordBytesMax);
  if (refusal === null) return null;
  const reason = `the record at offset ${offset - 1} of Kafka's partition ${partition} ${refusal}`;
  return new GapFound({ reason, resume: { partition, next: offset + 1, goesBack: false }, recordBytesMax });
};
