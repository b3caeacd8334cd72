import { NO_OFFSET, asOffset, type LogTime } from '#kernel';
import type { Entry, Position } from '#maps';
import { batchFirstOffset, batchIsControl, batchLastOffset, batchSourceTime, markIn, timeNoteIn } from '#wire';
import type { Mark, RecordCursor } from '#wire';
import type { Projection } from '../projection/projection.js';
import { stoppedCallOf } from '../projection/skips.js';
import type { RecordTimes } from './record-times.js';
import type { StreamClock } from './stream-clock.js';
import type { WaitingEvents } from './waiting-events.js';

/** The part of StreamProjection that the time drives. */
export interface TimedStream extends Pick<Projection, 'map' | 'halt'> {
  readonly definition: { readonly name: string; readonly isStateless: boolean };
  readonly clock: StreamClock | null;
  readonly waiting: WaitingEvents;
  /** Null unless the source has the option `at`. */
  readonly recordTimes: RecordTimes | null;
  beginOwnTime(): StreamClock;
  runTimer(entry: Entry): void;
  applyWaiting(cursor: RecordCursor, sendTime: number): void;
}

/**
 * Moves one partition of a stream to the times that its clock tells. On the way it runs the timers and applies the waiting events, in the
 * order of their times. The methods that take `overdue` return false if they have run out of time, or the stream has halted.
 */
export class TimePassage {
  /** The record that is being applied. Its timers and the events that it releases count as its own. */
  at: Position;
  /** Whether some of the timers and waiting events before the next record have run. The map then has no state that another host has at the same offset. */
  isWithinTimers = false;
  /** Whether the events and timers that the last batch's watermark has reached are still being applied. */
  isCatchingUp = false;
  /** The send times of the batch that is being applied, if the stream passes them on. */
  sendTimes: readonly number[] | null = null;

  constructor(private readonly stream: TimedStream) {
    this.at = { offset: NO_OFFSET, logTime: stream.map.logTime };
  }

  /** The offset of the record that has caused the work at hand. */
  get causeOffset(): number {
    return this.isCatchingUp ? this.stream.map.offset : this.at.offset;
  }

  beginBatch(batch: Buffer, logTime: LogTime, overdue: () => boolean): boolean {
    const { stream } = this;
    const { name, isStateless } = stream.definition;
    // The stream may have been opened from the snapshot of a halt, which has left some of that work undone.
    if (!this.passWatermark(overdue)) return false;
    this.at = { offset: asOffset(stream.map.offset + 1), logTime };
    const note = timeNoteIn(batch, name);
    if (stream.clock === null) {
      if (!this.runTimers(logTime, overdue)) return false;
      if (note === null) return true;
      stream.map.moveTime(logTime);
    }
    const clock = stream.beginOwnTime();
    const isOfProducer = !batchIsControl(batch) && batchSourceTime(batch) === null;
    if (isOfProducer && stream.recordTimes?.read(batch, overdue) === false) return false;
    const reached = clock.meetBatch(batch, logTime, note, {
      hasWaiting: stream.waiting.events > 0,
      timesByAt: stream.recordTimes?.times,
    });
    const mark = markIn(batch);
    if (mark !== null) return this.passMark(clock, mark, batch, overdue);
    const hasMarks = clock.mode === 'marks';
    const hasTimes = isStateless ? Boolean(clock.batch?.times) : clock.batch?.mustWait === true;
    if (!batchIsControl(batch) && (hasMarks || hasTimes)) this.receive(batch, clock);
    // A version without a state may have inherited waiting events.
    return this.release(isStateless ? Infinity : 0, overdue) && (hasMarks || this.passTime(reached, overdue));
  }

  beginRecord(cursor: RecordCursor, overdue: () => boolean): boolean {
    this.at = { offset: cursor.offset, logTime: this.at.logTime };
    const time = this.stream.clock?.timeOfEvent(cursor) ?? null;
    return time === null || this.passTime(time, overdue);
  }

  endBatch(batch: Buffer): void {
    this.stream.clock?.endBatch(batch);
    this.sendTimes = null;
  }

  /** The watermark counts after its batch, so that a stream which halts on the way there has an offset of its own for its snapshot. */
  afterBatch(overdue: () => boolean): boolean {
    this.isCatchingUp = true;
    const isDone = this.passWatermark(overdue);
    this.isCatchingUp = !isDone && this.stream.halt === null;
    if (isDone || this.hasHaltedEverywhere) this.isWithinTimers = false;
    return isDone;
  }

  /** All hosts halt at the same event, unless it was too slow. They then have equal states, from which a new version can go on. */
  private get hasHaltedEverywhere(): boolean {
    const { halt } = this.stream;
    return halt !== null && stoppedCallOf(halt) === null;
  }

  private receive(batch: Buffer, clock: StreamClock): void {
    if (batchLastOffset(batch) <= clock.received || this.sendTimes !== null) return;
    const known = clock.knownTimesOf(batch);
    const times = known ?? clock.estimatedTimesOf(batch);
    if (this.stream.definition.isStateless) return void (this.sendTimes = times);
    this.stream.waiting.add(batch, times, { isEstimated: known === null });
    clock.received = batchLastOffset(batch);
  }

  private passMark(clock: StreamClock, mark: Mark, batch: Buffer, overdue: () => boolean): boolean {
    const { logTime } = this.at;
    this.at = { offset: batchLastOffset(batch), logTime };
    const before = clock.meetMark(mark);
    if (this.release(before, overdue) && this.passTime(before - 1, overdue)) {
      clock.passMark(before);
      return true;
    }
    if (this.hasHaltedEverywhere) {
      this.stream.map.advance({ offset: batchFirstOffset(batch), logTime }, null);
      this.isWithinTimers = false;
    }
    return false;
  }

  /** Applies the events and runs the timers that the watermark of a first topic has reached. */
  private passWatermark(overdue: () => boolean): boolean {
    const { clock, map, waiting } = this.stream;
    if (!clock?.rule || clock.mode === 'marks' || clock.batch !== null) return true;
    const { watermark } = clock.rule.time;
    if (map.logTime >= watermark && waiting.earliest > watermark) return true;
    // After a snapshot within a batch, the batch's own events must wait for its end, as on the other hosts.
    if (clock.received > map.offset) return true;
    this.at = { offset: asOffset(map.offset + 1), logTime: clock.logTime };
    return this.release(watermark + 1, overdue) && this.passTime(watermark, overdue);
  }

  /** Applies the waiting events that were sent before this time, each after the timers that are due by then. */
  private release(before: number, overdue: () => boolean): boolean {
    const { stream } = this;
    const { waiting } = stream;
    while (waiting.earliest < before || waiting.isOverfull) {
      const time = waiting.earliest;
      if (!this.passTime(time, overdue)) return false;
      this.isWithinTimers = true;
      stream.applyWaiting(waiting.peek(), time);
      if (stream.halt !== null) return false;
      waiting.shift(this.at.offset);
      if (overdue()) return false;
    }
    this.isWithinTimers = false;
    return true;
  }

  private passTime(time: number, overdue: () => boolean): boolean {
    if (!this.runTimers(time, overdue)) return false;
    this.stream.map.moveTime(time);
    return true;
  }

  private runTimers(until: number, overdue: () => boolean): boolean {
    const { stream } = this;
    for (;;) {
      const state = stream.map.removals.due.first(until);
      this.isWithinTimers = state !== null;
      if (state === null) return true;
      if (state !== undefined) stream.runTimer(state);
      if (stream.halt !== null || overdue()) return false;
    }
  }
}
