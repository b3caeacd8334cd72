import { NO_OFFSET, asOffset, isHiddenKey, type LogTime, type Offset } from '#kernel';
import type { Entry, MapView, Position, RemovalPlace, ViewState } from '#maps';
import { RecordAttribute, batchFirstOffset, batchLength, streamNoteAt } from '#wire';
import type { RecordCursor, TimeSettings } from '#wire';
import { unpackedFailure, type Failure } from '../boundary/boundary.js';
import type { ProjectionDefinition } from '../projection/definition.js';
import { withDeclaredTime } from '../projection/event-time.js';
import { textOfKey } from '../projection/key-text.js';
import { batchOfEvent, encodeParked } from '../projection/parked-event.js';
import { Projection, isEventAt } from '../projection/projection.js';
import { SKIPPED } from '../projection/skips.js';
import { NO_TYPE, typedBy } from '../projection/untyped-records.js';
import { FullKeys } from './full-keys.js';
import { withLatePeak } from './late-delays.js';
import { LateList } from './late-list.js';
import { IN_TIME, latenessOf, toleranceMsOf, type Lateness } from './lateness.js';
import { aheadMsOf } from './partition-time.js';
import { NO_TIME, RecordTimes, eventForTime, timeByAt } from './record-times.js';
import { SESSIONS_KEPT_MS, SentSessions } from './sent-sessions.js';
import { ShownStates } from './shown-states.js';
import { isTable, madeTable, storedSpansOf, storedStateOf } from './stored-states.js';
import {
  failedWith,
  type FullKeyFailure,
  type Outcome,
  type StateReader,
  type StreamStateStep,
} from './stream-chain.js';
import { NO_DELAYS, StreamClock, keepsOrder } from './stream-clock.js';
import { columnsNoteOf, haveMoved, noteColumns } from './stream-columns.js';
import { StreamDefinition } from './stream-definition.js';
import { FAILED_IN, streamEventOf, type StreamEvent } from './stream-event.js';
import { batchOfTimer, retried } from './stream-failures.js';
import { noteStream, streamNoteOf, type StreamNote } from './stream-note.js';
import { StreamOutbox, lastPlaceOf } from './stream-outbox.js';
import { originalRecordOf, type StreamRecord } from './stream-output.js';
import type { Extent, FoldTime } from './stream-steps.js';
import { TimePassage } from './time-passage.js';
import { WaitingEvents } from './waiting-events.js';

const SKIPPED_TIMER = failedWith({ effect: 'error', ...SKIPPED });
const KEY_CHARS_NOTED = 100;

/**
 * One partition of a stream. Its states and its records are a pure function of its source's log. The timers that are due by a time run
 * before the map reaches that time, so the map never has an expired state.
 */
export class StreamProjection extends Projection implements FoldTime {
  /** Null while the stream goes by log time, as in 0.4.0. */
  clock: StreamClock | null;
  readonly waiting: WaitingEvents;
  readonly recordTimes: RecordTimes | null;
  /** True for a test that has no present, in which no timestamp is in the future. */
  believesClocks = false;
  readonly outbox: StreamOutbox;
  /** The records for the topic of `lateTo`. They get their places from `outbox`. Snapshots, handovers and default reads wait for both outboxes. */
  readonly lateOutbox: StreamOutbox;
  readonly late: LateList;
  note: StreamNote;
  readonly passage: TimePassage = new TimePassage(this);
  /** Set when the node stops. The stream then pauses as soon as it is not within timers, where it can have a snapshot. */
  isStopping = false;
  /** The later version for which the stream has stopped; null while it has not. */
  successor: number | null = null;
  /** The number of failed lookups that were listed since the stream was opened. */
  listedFailures = 0;
  readonly fullKeys: FullKeys;
  override readonly table: ShownStates;
  private readonly sent: SentSessions;
  /** The batch that is being applied. */
  private batch: Buffer | null = null;
  /** The time of the timer that runs, and the send time of the waiting event that is applied; otherwise null. */
  private timerTime: number | null = null;
  private releasedTime: number | null = null;
  lateness: Lateness | null = null;
  isAhead = false;

  constructor(
    override readonly definition: StreamDefinition,
    map: MapView,
    partition: number,
  ) {
    super(definition, map, partition);
    const { target, shape, columns } = definition;
    const lateTo = definition.lateTo ?? undefined;
    const before = streamNoteOf(map);
    const counted = before?.partition === partition ? {} : { lateEvents: 0, lastLate: undefined, latePeaks: undefined };
    this.outbox = new StreamOutbox(partition);
    this.lateOutbox = new StreamOutbox(partition);
    this.late = new LateList(map, partition);
    this.clock = StreamClock.of(map);
    if (this.clock !== null) this.outbox.last = this.clock.place;
    this.waiting = new WaitingEvents(map);
    this.recordTimes = definition.timedTopic && new RecordTimes((cursor) => this.timeAt(cursor));
    this.table = new ShownStates(map, definition);
    this.sent = new SentSessions(map);
    this.fullKeys = new FullKeys(map, this.parked, partition);
    this.note = { sendsFrom: NO_OFFSET, shape, lateEvents: 0, ...before, target, lateTo, partition, ...counted };
    const cannotRead = (this.note.shape !== shape || haveMoved(columnsNoteOf(map), columns)) && this.entries > 0;
    this.changeNote(cannotRead ? {} : { shape });
    if (!cannotRead) noteColumns(map, columns);
    if (before?.endedFor !== undefined) this.giveWayTo(before.endedFor);
    else if (cannotRead)
      this.stop(`its states are of another form: raise the version${columns ? '' : ', and give it migrate'}`);
  }

  override get entries(): number {
    return super.entries - this.waiting.entries - this.late.entries;
  }

  /** The memory of the records that are not known to have arrived. */
  get unsentBytes(): number {
    return this.outbox.bytes + this.lateOutbox.bytes;
  }

  override get sourceTime(): LogTime {
    return this.clock?.logTime ?? this.map.logTime;
  }

  get waitingEvents(): number {
    return this.waiting.events;
  }

  /** Whether the stream has applied nothing yet, so that its host must find out from the log whether to call `beginOwnTime`. */
  get isUndecided(): boolean {
    return this.clock === null && this.offset < this.start.firstOffset;
  }

  /** Gives the stream a clock unless it has one, and returns the clock. */
  beginOwnTime(settings?: TimeSettings): StreamClock {
    if (this.clock !== null) return this.clock;
    // The first rule has given out places up to this one, which no snapshot has noted.
    this.outbox.last = lastPlaceOf(this.map);
    this.clock = StreamClock.begin(this.map, this.outbox.last, settings);
    return this.clock;
  }

  /**
   * Returns a time before which all records of this partition have arrived. `eventsFrom` is a log time below which the source is known to
   * get no further event.
   */
  sentBefore(eventsFrom = 0): number {
    const { clock, outbox } = this;
    if (clock === null) return 0;
    return Math.min(clock.nextSendTime(eventsFrom), this.nextDue, outbox.earliest);
  }

  /** The stream time of the next timer or waiting event, or Infinity. */
  get nextDue(): number {
    return Math.min(this.map.nextExpiry() ?? Infinity, this.waiting.earliest);
  }

  get now(): number {
    return this.timerTime ?? (this.clock === null ? this.at.logTime : this.map.logTime);
  }

  get delays(): FoldTime['delays'] {
    return this.clock?.delays ?? NO_DELAYS;
  }

  get hasOwnTime(): boolean {
    return this.clock !== null;
  }

  get doubtsClocks(): boolean {
    return this.clock !== null && !this.believesClocks;
  }

  get remembersFrom(): number {
    return Math.max(this.note.remembersFrom ?? 0, this.now - SESSIONS_KEPT_MS);
  }

  sentSessions(key: Buffer): readonly Extent[] {
    return this.sent.of(key);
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
    noteStream(this.map, this.note);
  }

  override applyWithin(batches: Buffer, overdue: () => boolean): boolean {
    try {
      return super.applyWithin(batches, this.isStopping ? () => !this.passage.isWithinTimers || overdue() : overdue);
    } finally {
      this.batch = null;
      this.clock?.save(this.outbox.last);
      this.waiting.save();
      this.late.save();
      this.table.endTurn();
    }
  }

  protected override beginBatch(batches: Buffer, at: number, logTime: LogTime, overdue: () => boolean): boolean {
    const { clock } = this;
    if (clock?.rule && this.note.remembersFrom === undefined) this.changeNote({ remembersFrom: clock.time });
    this.batch = batches.subarray(at, at + batchLength(batches, at));
    if (!this.passage.beginBatch(this.batch, logTime, overdue)) return false;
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
    } else if (note.from === 0 && this.note.lastLate !== undefined) {
      // The stream has read the log before its first turn only after that turn was appended.
      this.changeNote({ lastLate: { ...this.note.lastLate, logTime } });
    }
    return this.halt === null;
  }

  protected override afterBatch(overdue: () => boolean): boolean {
    return this.passage.afterBatch(overdue);
  }

  protected override finishBatch(overdue: () => boolean): boolean {
    return !this.passage.isCatchingUp || this.halt !== null || this.afterBatch(overdue);
  }

  /** The work after a batch has the next offset, and is in the batch's own snapshot. */
  protected override lastOffsetBefore(haltOffset: Offset): Offset {
    return asOffset(Math.max(0, this.start.firstOffset - 1, haltOffset - 2));
  }

  private get at(): Position {
    return this.passage.at;
  }

  applyWaiting(cursor: RecordCursor, sendTime: number): void {
    if (!this.takes(cursor.type ?? null, cursor)) return;
    const { offset, logTime } = cursor;
    this.releasedTime = sendTime;
    const failure = this.skips.takes(this.at.offset, offset) ? SKIPPED : this.applyAt(cursor, offset, logTime);
    this.releasedTime = null;
    if (failure === null) return;
    this.park(batchOfEvent(cursor), { ...failure, key: cursor.key }, offset);
    // The later events keep their places, even if a corrected function no longer fails here.
    if (this.halt === null) this.nextPlace();
  }

  protected override beginRecord(overdue: () => boolean): boolean {
    return this.passage.beginRecord(this.cursor, overdue);
  }

  protected override applyEvent(logTime: LogTime): boolean {
    const waits = this.cursor.offset <= (this.clock?.received ?? 0) && isEventAt(this.cursor);
    return !waits && super.applyEvent(logTime);
  }

  protected override endBatch(): void {
    this.passage.endBatch(this.batch!);
  }

  /** The map's time stays before that of the timer, so that nothing else removes the states that are due. */
  runTimer(entry: Entry): void {
    const { key, offset, expiresAt } = entry;
    const { map, partition, clock } = this;
    if (isHiddenKey(key)) return map.set(key, null, { offset, logTime: map.logTime });
    const time = (this.timerTime = expiresAt!);
    this.notePassed(time);
    const { chain } = this.definition;
    const state = isTable(entry) ? storedStateOf(map, key, time - 1)! : entry.value.toString();
    const due = { key, state, logTime: time, partition, offset };
    const outcome = this.skips.takes(this.at.offset, offset) ? SKIPPED_TIMER : chain.expire(due, this);
    let { step } = outcome;
    if (step.effect === 'error') {
      const abandoned = chain.abandon(due, this, { endsSmallStates: !clock?.rule });
      this.park(batchOfTimer(entry, abandoned.listed), { ...step, key }, offset);
      ({ step } = abandoned);
    }
    if (this.halt === null) {
      if ('ttlMs' in step && step.ttlMs !== null) step = { ...step, ttlMs: step.ttlMs + time - map.logTime };
      this.store(step, offset, map.logTime);
      this.noteApplied();
      const place = clock === null ? this.outbox.nextPlace('timer', time, offset) : this.nextPlace();
      this.send(outcome, place, { key, offset, sendTime: clock?.sendAt(time) ?? time });
    }
    this.timerTime = null;
  }

  /** The states that one record has replayed share an offset, so a failure is listed under the first free offset up to its own. */
  private park(batch: Buffer, failure: Failure & { readonly key: Buffer | null }, offset: Offset): void {
    let listed = offset;
    while (failure.overrun === undefined && this.parked.offsets.includes(listed)) listed = asOffset(listed - 1);
    // Under the first rule, the log time would become the map's time before all timers have run.
    this.parkOrHalt(batch, failure, this.clock === null ? { ...this.at, logTime: this.map.logTime } : this.at, listed);
  }

  protected override parkOrHalt(
    batch: Buffer,
    failure: FullKeyFailure & { readonly key: Buffer | null },
    at: Position,
    offset = at.offset,
  ): void {
    const isCounted = failure.isKeyFull === true && this.clock !== null;
    const isListed = isCounted && this.definition.onError !== 'halt' && this.fullKeys.isListed(failure.key!);
    if (!isListed) super.parkOrHalt(batch, failure, at, offset);
    if (isCounted && this.halt === null) this.fullKeys.count(isListed ? null : offset);
  }

  override store(step: StreamStateStep, offset: Offset, logTime: LogTime): Failure | null {
    if (step.effect !== 'table') return super.store(step, offset, logTime);
    this.map.set(step.key, madeTable(step.value, step.ttlMs), { offset, logTime });
    return null;
  }

  private nextPlace(): RemovalPlace {
    return this.outbox.nextPlace('event', this.at.logTime, this.at.offset);
  }

  protected override applyAt(cursor: RecordCursor, offset: Offset, logTime: LogTime): Failure | null {
    // With a clock, the last place outlasts a restart. An event that halts the stream is tried again, and so must not take one.
    const firstRulePlace = this.clock === null ? this.nextPlace() : null;
    const event = streamEventOf(cursor, this.partition, logTime);
    if (typeof event === 'string') return { message: event };
    const isEvent = cursor.offset === offset || event.headers[FAILED_IN] === undefined;
    if (isEvent && event.bytes === null) return null;
    const read = isEvent ? typedBy(this.untypedAt(cursor), event) : event;
    if (read === null) return NO_TYPE;
    const typed = isEvent ? this.withOwnTime(read, offset) : read;
    if ('message' in typed) return typed;
    const timed = this.timed(typed, cursor, { isReplayed: cursor.offset !== offset });
    const outcome = isEvent ? this.definition.chain.apply(timed, this.stateOf, this) : retried(event, cursor, this);
    if (outcome.isLate && this.definition.lateTo !== null) {
      this.sendLate(this.noteLate(typed, cursor), firstRulePlace ?? this.nextPlace(), offset);
      return null;
    }
    const failure = this.store(outcome.step, offset, logTime);
    if (failure !== null) return failure;
    this.noteApplied();
    const cause = {
      key: event.keyBytes,
      offset,
      sendTime: this.sendTimeOf(cursor, (typed === read ? cursor : typed).timestamp),
    };
    this.send(outcome, firstRulePlace ?? this.nextPlace(), cause);
    this.notePassed(Math.min(timed.timestamp, this.now));
    if (outcome.isLate) this.noteLate(typed, cursor);
    return null;
  }

  /** See RecordTimes. A call that is stopped halts the stream, since a faster host may have got a time from it. */
  private timeAt(cursor: RecordCursor): number | null {
    const { definition } = this;
    const event = eventForTime(cursor, this.partition);
    if (event === null || this.skips.takes(this.at.offset, event.offset)) return NO_TIME;
    const time = definition.guarded(event, () => timeByAt(definition.timedTopic!, event) ?? NO_TIME);
    if (typeof time === 'number') return time;
    if (time.overrun === undefined) return NO_TIME;
    this.park(batchOfEvent(cursor), { ...time, key: cursor.key }, event.offset);
    return null;
  }

  /** Returns the event with the time of its topic's `at`. `offset` is the event's own, or that of the record which replays it. */
  private withOwnTime(event: StreamEvent, offset: Offset): StreamEvent | Failure {
    const { definition } = this;
    const { timedTopic } = definition;
    if (timedTopic === null) return event;
    return this.skips.hasTaken(offset) ? SKIPPED : definition.guarded(event, () => withDeclaredTime(timedTopic, event));
  }

  /** Sets the lateness of the event. One whose producer gave no timestamp is never late: it is returned with the time of its arrival. */
  private timed(
    event: StreamEvent,
    cursor: RecordCursor,
    { isReplayed }: { readonly isReplayed: boolean },
  ): StreamEvent {
    const rule = this.clock?.rule ?? null;
    this.lateness = rule && IN_TIME;
    this.isAhead = aheadMsOf(event) > 0 && rule !== null && this.missesTimestamps(rule.settings);
    if (rule === null || isReplayed || !rule.settings.reachesState) return event;
    const { timestamp, logTime } = event;
    const sendTime = this.releasedTime ?? this.passage.sendTimes?.[cursor.index] ?? this.now;
    const hasTime = (cursor.attributes & RecordAttribute.Timestamp) !== 0 || this.definition.timedTopic !== null;
    if (!hasTime && sendTime - timestamp > toleranceMsOf(rule, event)) return { ...event, timestamp: sendTime };
    if (!this.definition.isStateless)
      this.lateness = latenessOf(
        { timestamp, logTime, sendTime, keepsOrder: keepsOrder(cursor, rule.settings) },
        rule,
        this,
      );
    return event;
  }

  /** Whether a timestamp that the stream cannot go by may change a result. Without `delayMs`, the order is that of the log in any case. */
  private missesTimestamps({ knowsFastClocks, isExact, isRestamped }: TimeSettings): boolean {
    const { goesBy } = this.definition;
    const dependsOnThem = goesBy === 'timestamps' || (goesBy === 'order' && isExact && !isRestamped);
    return knowsFastClocks === true && this.doubtsClocks && dependsOnThem;
  }

  private notePassed(time: number): void {
    const rule = this.clock?.rule;
    if (rule && time > rule.passed) rule.passed = time;
  }

  readonly stateOf: StateReader = (key) =>
    (this.definition.chain.hasSpans ? storedSpansOf : storedStateOf)(this.map, key, this.now);

  private sendTimeOf(cursor: RecordCursor, timestamp: number): number {
    const [{ clock, releasedTime }, { sendTimes }] = [this, this.passage];
    if (clock === null) return this.at.logTime;
    if (cursor === this.cursor && sendTimes !== null) return clock.passOn(sendTimes[cursor.index]);
    if (releasedTime === null && clock.mode !== 'marks') return clock.sendTimeOfEvent(timestamp);
    return clock.sendAt(releasedTime ?? clock.time);
  }

  /** Lists and counts the event at the cursor, and returns its record. */
  private noteLate(event: StreamEvent, cursor: RecordCursor): StreamRecord {
    const [{ key, offset }, record] = [event, originalRecordOf(event, cursor)];
    // The bound keeps a timestamp far below 0 from giving a number that no message can carry.
    const lateMs = this.lateness?.isMisplaced === true ? Math.min(this.lateness.excessMs, event.logTime) : 0;
    // Hosts of 0.5.0 must have the same map. They run no stream that has the new rule or `lateTo`.
    const isListed = this.lateness !== null || this.definition.lateTo !== null;
    if (isListed) this.late.add(record, cursor, lateMs);
    if (this.passage.causeOffset < this.note.sendsFrom) return record;
    const delay = [this.at.logTime, lateMs, event.logTime - event.timestamp] as const;
    const peak = this.isAhead ? ([...delay, aheadMsOf(event)] as const) : delay;
    const latePeaks = isListed ? withLatePeak(this.note.latePeaks ?? [], peak) : undefined;
    const lastLate = { key: key && key.slice(0, KEY_CHARS_NOTED), offset, logTime: this.at.logTime };
    this.changeNote({ lateEvents: this.note.lateEvents + 1, lastLate, latePeaks });
    return record;
  }

  private sendLate(record: StreamRecord, place: RemovalPlace, offset: Offset): void {
    if (this.passage.causeOffset < this.note.sendsFrom) return;
    const unsentFrom = Math.min(this.passage.causeOffset, this.waiting.firstOffset);
    this.lateOutbox.add([{ record, waiting: null }], place, { offset, unsentFrom, sendTime: this.now });
  }

  protected override erase(key: Buffer, logTime: LogTime): boolean {
    const { lastLate } = this.note;
    this.waiting.erase(key, this.at.offset);
    this.late.erase(key, this.at.offset);
    this.sent.forget(key, this.at.offset);
    if (lastLate?.key === textOfKey(key).slice(0, KEY_CHARS_NOTED))
      this.changeNote({ lastLate: { ...lastLate, key: null } });
    return super.erase(key, logTime);
  }

  override shareEvents(shares: ReadonlyMap<number, ViewState>, partitionOfKey: (key: Buffer | null) => number): void {
    super.shareEvents(shares, partitionOfKey);
    this.waiting.share(shares, partitionOfKey);
    this.late.share(shares, partitionOfKey);
  }

  private send({ outputs, sessions }: Outcome, place: RemovalPlace, { key, offset, sendTime }: Cause): void {
    if (sessions.length > 0 && this.clock !== null) this.sent.add(key!, sessions, { offset, time: this.now });
    if (outputs.length === 0 || this.passage.causeOffset < this.note.sendsFrom) return;
    const unsentFrom = Math.min(this.passage.causeOffset, this.waiting.firstOffset);
    this.outbox.add(outputs, place, { offset, unsentFrom, sendTime });
  }

  /** The last offset of the source whose records have all arrived. */
  get sentOffset(): Offset {
    const applied = this.passage.isCatchingUp ? this.offset - 1 : this.offset;
    const unsent = [this.outbox, this.lateOutbox].map(({ oldest }) => oldest?.unsentFrom ?? applied + 1);
    return asOffset(Math.min(...unsent, this.waiting.firstOffset) - 1);
  }
}

/** An event, or the state of a timer. */
interface Cause {
  readonly key: Buffer | null;
  readonly offset: Offset;
  readonly sendTime: number;
}

/** Returns the partition of a projection or of a stream. `map` is as for `Projection`. */
export const projectionOf = (definition: ProjectionDefinition, map: MapView, partition: number): Projection =>
  definition instanceof StreamDefinition
    ? new StreamProjection(definition, map, partition)
    : new Projection(definition, map, partition);
