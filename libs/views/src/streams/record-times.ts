import { TidelineError } from '#kernel';
import { RecordCursor, batchLastOffset, batchRecordCount } from '#wire';
import { Boundary } from '../boundary/boundary.js';
import { declaredTimeOf } from '../projection/event-time.js';
import { isEventAt } from '../projection/projection.js';
import { typedBy, untypedRuleOf } from '../projection/untyped-records.js';
import type { ViewEvent } from '../projection/view-event.js';
import { placeOfTopic, type DeclaredTopic } from '../topics/topic.js';
import { streamEventOf } from './stream-event.js';

/*
 * The rule of time must know the times of a batch before a stream applies its events. So a topic's `at` runs once here, and again for the
 * event itself. A record for which it fails has no time here, and moves none. The stream lists it when the second call fails too.
 */

/** Stands for a record without a time in a list of timestamps. The rule takes no notice of a neighbour before 1970. */
export const NO_TIME = -1;
/** Each call that must be stopped blocks the node for `--view-time-max`, so a topic's `at` is given up after this many. */
const OVERRUNS_MAX = 3;

const boundaries = new WeakMap<DeclaredTopic, Boundary>();

const boundaryOf = (declared: DeclaredTopic): Boundary => {
  const { name } = declared;
  if (!boundaries.has(declared))
    boundaries.set(declared, new Boundary({ kind: 'time', name, declaredAt: placeOfTopic(declared) }, [name]));
  return boundaries.get(declared)!;
};

/** Returns null for a record that no stream takes as an event. */
export const eventForTime = (cursor: RecordCursor, partition: number): ViewEvent | null => {
  const event = isEventAt(cursor) ? streamEventOf(cursor, partition, cursor.logTime) : null;
  return typeof event === 'string' ? null : event;
};

/** Like `declaredTimeOf`, for an event that may lack the type which its topic implies. */
export const timeByAt = (declared: DeclaredTopic, event: ViewEvent): number | null => {
  const typed = typedBy(untypedRuleOf(declared), event);
  return typed && declaredTimeOf(declared, typed);
};

/**
 * Returns the event's time, or null if it has none. Hosts need not agree on it, so the caller must put its conclusions into the log.
 * @throws TidelineError `view-halted` if `at` has had to be stopped again and again
 */
export const timeOfEvent = (declared: DeclaredTopic | undefined, event: ViewEvent): number | null => {
  if (declared?.at === undefined) return event.timestamp;
  const boundary = boundaryOf(declared);
  if (boundary.overruns.size >= OVERRUNS_MAX)
    throw new TidelineError(
      'view-halted',
      `${boundary.title} did not return for ${OVERRUNS_MAX} events. Nothing is lost: deploy code that mends this`,
    );
  try {
    return boundary.run(event, () => timeByAt(declared, event));
  } catch {
    return null;
  }
};

/** Like `timeOfEvent`, for the record at the cursor. */
export const timeOfRecord = (declared: DeclaredTopic | undefined, cursor: RecordCursor): number | null => {
  if (declared?.at === undefined) return cursor.timestamp;
  const event = eventForTime(cursor, 0);
  return event && timeOfEvent(declared, event);
};

/** Gathers the time of each record of a batch. That can take several turns, since `at` may be slow. */
export class RecordTimes {
  times: number[] = [];
  private lastOffset = 0;
  /** Where the first record without a time in the list begins. */
  private start = 0;
  private readonly cursor = new RecordCursor();

  /** `timeAt` returns null if the stream has halted. */
  constructor(private readonly timeAt: (cursor: RecordCursor) => number | null) {}

  /** Returns false if it has run out of time, or the stream has halted. The next call with the same batch goes on. */
  read(batch: Buffer, overdue: () => boolean): boolean {
    const { cursor } = this;
    try {
      cursor.reset(batch);
      if (this.lastOffset !== batchLastOffset(batch)) {
        this.lastOffset = batchLastOffset(batch);
        this.times = [];
        this.start = cursor.nextStart;
      }
      for (const first = this.times.length; this.times.length < batchRecordCount(batch);) {
        if (this.times.length > first && overdue()) return false;
        cursor.moveTo(this.times.length, this.start);
        const time = this.timeAt(cursor);
        if (time === null) return false;
        this.times.push(time);
        this.start = cursor.nextStart;
      }
    } catch (error) {
      // No view applies the records after one that does not parse.
      if (!(error instanceof TidelineError)) throw error;
    }
    return true;
  }
}
