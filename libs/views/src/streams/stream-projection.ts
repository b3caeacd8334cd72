import { NO_OFFSET, asOffset, type LogTime, type Offset } from '#kernel';
import { batchFirstOffset, encodeBatch, streamNoteAt, type RecordCursor, type RecordHeader } from '#wire';
import { unpackedFailure, type Failure } from '../boundary/boundary.js';
import type { MapView } from '../map/map-view.js';
import type { ProjectionDefinition } from '../projection/definition.js';
import { encodeParked } from '../projection/parked-event.js';
import { Projection } from '../projection/projection.js';
import { SKIPPED } from '../projection/skips.js';
import type { RemovalPlace } from '../removal/removal-place.js';
import type { Entry } from '../state/view-query.js';
import type { Outcome } from './stream-chain.js';
import { StreamDefinition } from './stream-definition.js';
import { JSON_HEADER, streamEventOf, type StreamEvent } from './stream-event.js';
import { StreamOutbox, type OutboxItem } from './stream-outbox.js';

/** A stream's map has the note `stream`, in JSON. The next version reads it without this version's code. */
export interface StreamNote {
  readonly target: string;
  readonly shape: string;
  /** The partition that has counted `lateEvents`. The children of a split get their parent's note. */
  readonly partition: number;
  readonly lateEvents: number;
  /** An earlier version has sent the records of the offsets below this one. */
  readonly sendsFrom: Offset;
  /** Set once the stream has stopped for a later version. */
  readonly endedFor?: number;
}
const NOTE = 'stream';

export const streamNoteOf = ({ notes }: MapView): StreamNote | null =>
  notes.has(NOTE) ? (JSON.parse(notes.get(NOTE)!.toString()) as StreamNote) : null;

/** A dead letter that is no event of the source has this header. A replay takes it up where it has failed. */
const FAILED_IN = 'tideline-failed-in';
const failedIn = (part: 'timer' | 'lookup' | 'target'): RecordHeader => ({ name: FAILED_IN, value: Buffer.from(part) });

const SKIPPED_TIMER: Outcome = { step: { effect: 'error', ...SKIPPED }, outputs: [], isLate: false };

/** Returns the dead letter for the records of one event whose lookup has failed, or that the target does not take. */
export const batchOfFailure = (items: readonly OutboxItem[]): Buffer =>
  encodeBatch(
    items.map(({ record, waiting }) => ({
      ...record,
      headers: [...record.headers, failedIn(waiting ? 'lookup' : 'target')],
    })),
    { createTime: items[0].time },
  );

/**
 * One partition of a stream. Its states and its records are a pure function of its source's log. The timers that are due by a batch's log
 * time run before that batch, so the map never has an expired state.
 */
export class StreamProjection extends Projection {
  readonly outbox: StreamOutbox;
  note: StreamNote;
  /** Whether some of the timers before the next batch have run. The map then has no state that another host has at the same offset. */
  isWithinTimers = false;
  /** The later version for which the stream has stopped; null while it has not. */
  successor: number | null = null;
  /** The number of failed lookups that were listed since the stream was opened. */
  listedFailures = 0;
  /** The states of one millisecond whose timers have not run yet, the last one first. */
  private due: Entry[] = [];

  constructor(
    override readonly definition: StreamDefinition,
    map: MapView,
    partition: number,
  ) {
    super(definition, map, partition);
    const { target, shape } = definition;
    const before = streamNoteOf(map);
    const lateEvents = before?.partition === partition ? before.lateEvents : 0;
    this.outbox = new StreamOutbox(partition);
    this.note = { sendsFrom: NO_OFFSET, shape, ...before, target, partition, lateEvents };
    const cannotRead = this.note.shape !== shape && this.entries > 0;
    this.changeNote(cannotRead ? {} : { shape });
    if (before?.endedFor !== undefined) this.giveWayTo(before.endedFor);
    else if (cannotRead) this.stop(`its states are of another form: raise the version, and give it migrate`);
  }

  get hasGivenWay(): boolean {
    return this.successor !== null;
  }

  /** A host reports this as a handover, and gives the halt's reason only once the later version runs nowhere. */
  giveWayTo(version: number): void {
    this.successor = version;
    this.stop(
      `it has given way to version ${version}, which runs on no node. Nothing is lost: start a node with that version, or release a higher one`,
    );
  }

  /** Sends nothing for earlier offsets. They only make the states. */
  sendFrom(offset: Offset): void {
    this.changeNote({ sendsFrom: offset });
  }

  /** Whether the list has room for this many more dead letters. */
  hasRoomFor(count: number, bytes: number): boolean {
    return this.parked.hasRoom(count, bytes);
  }

  private stop(reason: string): void {
    this.halt = { offset: asOffset(this.offset + 1), reason };
  }

  private changeNote(change: Partial<StreamNote>): void {
    this.note = { ...this.note, ...change };
    this.map.notes.set(NOTE, Buffer.from(JSON.stringify(this.note)));
  }

  protected override beginBatch(batches: Buffer, at: number, logTime: LogTime, overdue: () => boolean): boolean {
    if (!this.runTimers(logTime, overdue)) return false;
    const note = streamNoteAt(batches, at, this.definition.name);
    if (note === null) return true;
    const position = { offset: batchFirstOffset(batches, at), logTime };
    if ('error' in note) {
      // The sender has looked for room. No code could pass a halt here, since the failure is in the log.
      const failure = unpackedFailure(note.error);
      this.parked.add(position.offset, encodeParked(note.records, { ...position, failure }), position);
      this.listedFailures++;
    } else if (note.version > this.definition.version) {
      this.map.advance(position, null);
      this.changeNote({ endedFor: note.version });
      this.giveWayTo(note.version);
    }
    return this.halt === null;
  }

  /** Returns false if it has run out of time, or has halted. */
  private runTimers(until: LogTime, overdue: () => boolean): boolean {
    for (;;) {
      if (this.due.length === 0) {
        const first = this.map.removals.firstToExpire(until);
        this.due = first.sort((a, b) => b.offset - a.offset || Buffer.compare(b.key, a.key));
      }
      const state = this.due.at(-1);
      this.isWithinTimers = state !== undefined;
      if (state === undefined) return true;
      this.runTimer(state);
      if (this.halt !== null) return false;
      this.due.pop();
      if (overdue()) return false;
    }
  }

  /** The map's time stays before that of the timer, so that nothing else removes the states that are due. */
  private runTimer({ key, value, offset, expiresAt }: Entry): void {
    const { map, partition, parked } = this;
    const time = expiresAt!;
    const at = { offset: asOffset(map.offset + 1), logTime: map.logTime };
    const { step, ...rest } = this.skips.takes(at.offset, offset)
      ? SKIPPED_TIMER
      : this.definition.chain.expire({ key, text: value.toString(), logTime: time, partition, offset });
    if (step.effect === 'error') {
      // Only the states that one record has replayed share an offset. They are listed under the free ones before it.
      let listed = offset;
      while (step.overrun === undefined && parked.offsets.includes(listed)) listed = asOffset(listed - 1);
      const headers = [JSON_HEADER, failedIn('timer')];
      this.parkOrHalt(encodeBatch([{ key, value, headers }], { createTime: time }), { ...step, key }, at, listed);
      if (this.halt !== null) return;
    }
    const ttlMs = step.effect === 'put' && step.ttlMs !== null ? step.ttlMs + time - at.logTime : null;
    this.store(step.effect === 'put' ? { ...step, ttlMs } : { effect: 'delete', key }, offset, at.logTime);
    this.send(rest, this.outbox.nextPlace('timer', time, offset), at.offset);
  }

  protected override applyAt(cursor: RecordCursor, offset: Offset, logTime: LogTime): Failure | null {
    const place = this.outbox.nextPlace('event', logTime, offset);
    const event = streamEventOf(cursor, this.partition, logTime);
    if (typeof event === 'string') return { message: event };
    const part = cursor.offset === offset ? undefined : event.headers[FAILED_IN];
    if (part === undefined && event.bytes === null) return null;
    const outcome =
      part === undefined
        ? this.definition.chain.apply(event, (key) => this.map.read(key, logTime)?.valueText ?? null)
        : this.retry(part, event, cursor);
    const failure = this.store(outcome.step, offset, logTime);
    this.send(outcome, place, offset);
    return failure;
  }

  /** Replays a dead letter of a timer or of the sender. The cursor is at its first record. */
  private retry(part: string, first: StreamEvent, cursor: RecordCursor): Outcome {
    const { chain } = this.definition;
    if (part === 'timer') {
      const { keyBytes, bytes, logTime, partition, offset } = first;
      const outcome = chain.expire({ key: keyBytes!, text: String(bytes), logTime, partition, offset });
      // The key may have a new state by now, which its old timer must not replace.
      const isTaken = outcome.step.effect !== 'error' && this.map.read(keyBytes!, logTime) !== null;
      return isTaken ? { ...outcome, step: { effect: 'none' } } : outcome;
    }
    const events = [first];
    while (cursor.next()) events.push(streamEventOf(cursor, this.partition, first.logTime) as StreamEvent);
    const outcomes = events.map((event) =>
      chain.resume(part === 'lookup', { ...event, recordHeaders: event.recordHeaders.slice(0, -1) }),
    );
    return { ...outcomes[0], outputs: outcomes.flatMap(({ outputs }) => outputs) };
  }

  private send({ outputs, isLate }: Omit<Outcome, 'step'>, place: RemovalPlace, offset: Offset): void {
    if (offset < this.note.sendsFrom) return;
    this.outbox.add(outputs, place, offset);
    if (isLate) this.changeNote({ lateEvents: this.note.lateEvents + 1 });
  }

  /** The last offset of the source whose records have all arrived. */
  get sentOffset(): Offset {
    return asOffset((this.outbox.oldest?.offset ?? this.offset + 1) - 1);
  }
}

/** Returns the partition of a projection or of a stream. `map` is as for `Projection`. */
export const projectionOf = (definition: ProjectionDefinition, map: MapView, partition: number): Projection =>
  definition instanceof StreamDefinition
    ? new StreamProjection(definition, map, partition)
    : new Projection(definition, map, partition);
