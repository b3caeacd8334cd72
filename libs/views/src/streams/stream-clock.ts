import { TidelineError, asLogTime, assert, type LogTime } from '#kernel';
import type { MapView, RemovalPlace } from '#maps';
import {
  RETRY_MS_AFTER,
  RecordAttribute,
  RecordCursor,
  batchCreateTime,
  batchIsControl,
  batchLastOffset,
  outageIn,
} from '#wire';
import { batchIsOfIntake, batchSourceTime, batchWriter, decodeSendTimes, sendTimesIn } from '#wire';
import type { Delays, Mark, TimeMode, TimeNote, TimeSettings } from '#wire';
import { isEventAt } from '../projection/projection.js';
import { CLOCK_NOTE, SEND_TIMES_NOTE, clockNoteOf, type ClockNote, type RuleNote } from './clock-note.js';
import { AHEAD_MS_MAX, PUNCTUAL_MS, PartitionTime, keyHashAt, timeStateAt } from './partition-time.js';
import { NO_TIME } from './record-times.js';
import * as ruleOf050 from './rule-of-050.js';

export const NO_DELAYS: Delays = { minMs: 0, maxMs: 0 };

const PRODUCERS = 0;
/** A new leader's log time may begin this far ahead of the clocks, and then runs at half speed until they have caught up. */
const LEADER_AHEAD_MS_MAX = 1_000;

/** The batch that is being applied. A snapshot may be taken within it, so the clock's note gets its time only at its end. */
interface OpenBatch {
  readonly lastOffset: number;
  readonly time: PartitionTime;
  /** The time of each record. It is null for a batch that no producer has written, and for one whose events count at the log time. */
  times: number[] | null;
  /** Whether some event is ahead of the watermark. */
  mustWait: boolean;
}

interface BatchCircumstances {
  /** Whether events of earlier batches wait. */
  readonly hasWaiting: boolean;
  /** The time of each record of a producer's batch, if the topic has the option `at`. */
  readonly timesByAt: readonly number[] | undefined;
}

/** Whether the record is a change of a table. In an undeclared topic, a put is known by having neither a type nor a timestamp of its own. */
export const keepsOrder = ({ typeStart, attributes }: RecordCursor, { hasValues }: TimeSettings): boolean =>
  hasValues || (typeStart < 0 && (attributes & RecordAttribute.Timestamp) === 0);

/** A punctual event is sent at its timestamp, so that the events of several partitions meet in the order of their timestamps. */
const liveSendTimeOf = (timestamp: number, logTime: number): number =>
  timestamp <= logTime && logTime - timestamp <= PUNCTUAL_MS ? timestamp : logTime;

/**
 * Tells the *stream time* of one partition, and the *send times* of its records, from its source's log alone. It passes the log's events,
 * outages and time notes to the rule in partition-time.ts.
 *
 *     history ──live note──► live ──┐
 *        └──────────────────────────┴──a stream's batch, a mark, or a note──► marks
 *
 * The map has the stream time in place of the log time, so its states expire by it. A record's send time is the time of the event or timer
 * that has made it. A later stream takes its events in the order of those times, and so computes what one process without delays would.
 */
export class StreamClock {
  private readonly cursor = new RecordCursor();
  private open: OpenBatch | null = null;
  /** The stream time and the watermark at the last `save`. A restore, a split or a new version may begin earlier, and makes a new clock. */
  private savedTime = -Infinity;
  private savedWatermark = -Infinity;

  private constructor(
    private readonly map: MapView,
    private readonly note: ClockNote,
  ) {
    map.hasOwnTime = true;
  }

  /** Returns null if the map has no clock. */
  static of(map: MapView): StreamClock | null {
    const note = clockNoteOf(map);
    return note && new StreamClock(map, note);
  }

  /** Gives the map a clock, which goes on from the map's time. Without settings it has the rule of 0.5.0. */
  static begin(map: MapView, place: RemovalPlace, settings?: TimeSettings): StreamClock {
    const { logTime } = map;
    const unknown = { mark: 0, retriesUntil: 0, received: 0, delays: NO_DELAYS, isOld: null, estimates: {} };
    const clock = new StreamClock(map, { mode: 'history', logTime, sent: logTime, place, ...unknown });
    if (settings !== undefined) clock.meetSettings(settings);
    clock.save(place);
    return clock;
  }

  get time(): number {
    return this.map.logTime;
  }

  get mode(): TimeMode {
    return this.note.mode;
  }

  get logTime(): LogTime {
    return this.note.logTime;
  }

  /** Null while the stream goes by the rule of 0.5.0. */
  get rule(): RuleNote | null {
    return this.note.rule ?? null;
  }

  /** The log time until which producers may still repeat the appends that an outage has held up. It may be in the past. */
  get heldUntil(): number {
    const { rule, retriesUntil } = this.note;
    return rule === undefined ? retriesUntil : (rule.time.outages.at(-1)?.until ?? 0);
  }

  /** Whether the stream time is the log time, so that events are applied as they come. */
  get goesByLogTime(): boolean {
    const { mode, rule, logTime } = this.note;
    return mode === 'live' && logTime >= this.heldUntil && !rule?.settings.delayMs;
  }

  /** Whether the time follows the timestamps of old events. */
  get readsHistory(): boolean {
    const { mode, rule, isOld } = this.note;
    return mode === 'history' && (rule?.time.isOld ?? isOld === true);
  }

  get mark(): number {
    return this.note.mark;
  }

  get delays(): Delays {
    return this.note.delays;
  }

  get received(): number {
    return this.note.received;
  }

  set received(offset: number) {
    this.note.received = offset;
  }

  get place(): RemovalPlace {
    return this.note.place;
  }

  get batch(): Readonly<Pick<OpenBatch, 'times' | 'mustWait'>> | null {
    return this.open;
  }

  /** Returns the watermark that a live partition has at this log time, if no batch comes until then. */
  watermarkAt(logTime: number): number {
    const { rule } = this.note;
    if (rule === undefined) return logTime < this.heldUntil ? this.time : logTime;
    const time = new PartitionTime(rule.settings.delayMs, rule.time);
    time.passPresent(logTime);
    return time.watermark;
  }

  /** Returns the time before which no further event counts. The log is known to get no batch before `eventsFrom` any more. */
  nextSendTime(eventsFrom: number): number {
    const { mode, mark, sent, logTime, rule } = this.note;
    if (mode === 'marks') return mark;
    // Events of one millisecond have no order, so a later stream need not wait for further ones at the watermark.
    if (mode === 'history') return Math.max(this.time, rule?.time.watermark ?? 0) + 1;
    const isPrompt = this.goesByLogTime && !this.open?.times;
    return isPrompt ? Math.max(sent, logTime - PUNCTUAL_MS, eventsFrom + 1) : this.watermarkAt(eventsFrom) + 1;
  }

  /** Called after each turn of applying. The time never goes back, since windows that were closed would then take events again. */
  save(place: RemovalPlace): void {
    const watermark = this.rule?.time.watermark ?? -Infinity;
    assert(this.time >= this.savedTime && watermark >= this.savedWatermark, "a stream's time has gone back");
    this.savedTime = this.time;
    this.savedWatermark = watermark;
    this.note.place = place;
    this.map.notes.set(CLOCK_NOTE, Buffer.from(JSON.stringify(this.note)));
  }

  /**
   * Called before each batch, and again whenever a batch is taken up after a pause. `timeNote` is the batch's note for this stream. Returns
   * the stream time that is reached before the batch's first record, unless marks tell the time.
   */
  meetBatch(batch: Buffer, logTime: LogTime, timeNote: TimeNote | null, circumstances: BatchCircumstances): number {
    const { note } = this;
    if (note.rule === undefined) ruleOf050.meetElection(note, batch, logTime);
    note.logTime = asLogTime(Math.max(note.logTime, logTime));
    const times = sendTimesIn(batch);
    if (times !== null) this.map.notes.set(SEND_TIMES_NOTE + batchWriter(batch), times);
    if (times !== null || batchSourceTime(batch) !== null) note.mode = 'marks';
    if (timeNote !== null) this.meetNote(timeNote);
    if (note.rule === undefined) return ruleOf050.goesByTimestamps(note) ? (timeNote?.time ?? 0) : logTime;
    if (this.open?.lastOffset !== batchLastOffset(batch)) this.open = this.opened(batch, timeNote, circumstances);
    return this.open.times === null && !batchIsControl(batch) ? logTime : 0;
  }

  /** Returns the stream time that the record at the cursor reaches, or null if it does not move the time. */
  timeOfEvent(cursor: RecordCursor): number | null {
    const { note, open } = this;
    if (open !== null) return note.mode === 'marks' || open.mustWait ? null : (open.times?.[cursor.index] ?? null);
    return ruleOf050.goesByTimestamps(note) && isEventAt(cursor) ? ruleOf050.timeOfEvent(note, cursor.timestamp) : null;
  }

  endBatch(batch: Buffer): void {
    if (batchSourceTime(batch) !== null) this.map.notes.delete(SEND_TIMES_NOTE + batchWriter(batch));
    if (this.open !== null) this.note.rule!.time = this.open.time.state;
    this.open = null;
  }

  /** A mode never goes back. */
  meetNote({ mode, settings }: TimeNote): void {
    if (settings !== undefined) this.meetSettings(settings);
    if (this.note.mode === 'history' || mode === 'marks') this.note.mode = mode;
    if (mode === 'live') this.note.retriesUntil = 0;
  }

  /** Called before the events that a mark releases. Returns the time before which it releases them. */
  meetMark({ before, delays }: Mark): number {
    const { note, open } = this;
    Object.assign(note, { mode: 'marks', delays });
    if (open === null) return before;
    const { settings, hasProducers } = note.rule!;
    open.time.passPresent(note.logTime);
    // The mark speaks only for the streams that write the topic, and its producers may be further behind.
    const awaitsProducers = settings.delayMs > 0 || (hasProducers && open.time.heldUntil > 0);
    return awaitsProducers ? Math.min(before, open.time.watermark + 1) : before;
  }

  /** Called after the events that a mark releases. */
  passMark(before: number): void {
    const { note } = this;
    note.mark = before;
    note.estimates = Object.fromEntries(Object.entries(note.estimates).filter(([, time]) => time >= before));
  }

  /** Returns the send time of a producer's event that is applied as it comes. */
  sendTimeOfEvent(timestamp: number): number {
    const isAtLogTime = this.open === null ? this.goesByLogTime : this.open.times === null;
    return this.sendAt(isAtLogTime ? liveSendTimeOf(timestamp, this.note.logTime) : this.time);
  }

  /** Returns the send time for something that happens at this time. Send times never go back, so they keep a partition's order. */
  sendAt(time: number): number {
    return (this.note.sent = Math.max(this.note.sent, time));
  }

  /** Returns this send time, which a stream without a state passes on. The events after an outage or a history must not overtake it. */
  passOn(time: number): number {
    const { note, open } = this;
    if (note.mode !== 'marks' && note.rule!.settings.delayMs === 0)
      this.sendAt(Math.min(time, open!.time.state.latest));
    return time;
  }

  /** Returns the send times that the rule has given to a producer's batch, or that the batch's writer has announced. Otherwise null. */
  knownTimesOf(batch: Buffer): number[] | null {
    if (batchSourceTime(batch) === null) return this.open?.times ?? null;
    const payload = this.map.notes.get(SEND_TIMES_NOTE + batchWriter(batch));
    return payload === undefined ? null : decodeSendTimes(payload, batch);
  }

  /** Returns send times for a batch of a producer, of Kafka's intake, or of a stream that did not lead to a state when it sent the batch. */
  estimatedTimesOf(batch: Buffer): number[] {
    const { note } = this;
    const sourceTime = batchSourceTime(batch);
    const writer = sourceTime === null ? PRODUCERS : batchWriter(batch);
    const times: number[] = [];
    const isOfIntake = batchIsOfIntake(batch);
    const latest = isOfIntake ? note.logTime : sourceTime;
    let last = Math.max(note.estimates[writer] ?? 0, isOfIntake ? sourceTime! : 0);
    this.forEachRecord(batch, ({ timestamp }) => {
      const own = latest === null ? liveSendTimeOf(timestamp, note.logTime) : Math.min(timestamp, latest);
      if (!isOfIntake || timestamp <= note.logTime + AHEAD_MS_MAX) last = Math.max(last, own);
      times.push(last);
    });
    note.estimates[writer] = last;
    return times;
  }

  private meetSettings(settings: TimeSettings): void {
    const { note, time: passed } = this;
    if (note.rule !== undefined) return void (note.rule.settings = settings);
    const time = new PartitionTime(settings.delayMs, { ...timeStateAt(passed), isOld: note.isOld === true });
    // The last node of an upgrade has just restarted, so the grace after its election may still last.
    if (note.retriesUntil > note.logTime) time.meetOutage({ from: passed, backAt: passed, until: note.retriesUntil });
    note.rule = { settings, time: time.state, resumesAt: null, hasProducers: false, passed };
  }

  private opened(batch: Buffer, timeNote: TimeNote | null, { hasWaiting, timesByAt }: BatchCircumstances): OpenBatch {
    const { mode, logTime } = this.note;
    const rule = this.note.rule!;
    const { delayMs, followsCommits } = rule.settings;
    const time = new PartitionTime(delayMs, rule.time);
    const open: OpenBatch = { lastOffset: batchLastOffset(batch), time, times: null, mustWait: false };
    // A database goes on while our partition is down, and its intake tells how far the topic is.
    if (!followsCommits) this.meetOutage(batch, time);
    time.passClock(logTime);
    time.passPresent(mode === 'history' ? (timeNote?.time ?? 0) : logTime);
    if (timeNote?.mode === 'live' && rule.resumesAt !== null && delayMs === 0) time.passWatermark(timeNote.time);
    if (batchIsControl(batch)) return open;
    if (batchSourceTime(batch) !== null) {
      rule.hasProducers &&= !batchIsOfIntake(batch);
      return open;
    }
    rule.hasProducers = true;
    open.mustWait = mode !== 'marks' && hasWaiting;
    if (mode === 'history' || delayMs > 0 || time.heldUntil > 0 || open.mustWait)
      this.timeEvents(batch, open, timesByAt);
    return open;
  }

  private meetOutage(batch: Buffer, time: PartitionTime): void {
    const [outage, { logTime }, rule] = [outageIn(batch), this.note, this.note.rule!];
    // A log's first leader ends no outage.
    if (outage === null || time.state.clock === 0) return;
    const { retryMs, lastedMs } = outage;
    const aheadMs = lastedMs > 0 ? 0 : Math.min(Math.max(0, logTime - batchCreateTime(batch)), LEADER_AHEAD_MS_MAX);
    const backAt = logTime - aheadMs;
    const isHandover = retryMs <= RETRY_MS_AFTER.handover;
    rule.resumesAt = isHandover && (time.heldUntil <= backAt || rule.resumesAt !== null) ? backAt + retryMs : null;
    // The old leader of a handover has worked until a moment ago, however long the log was idle.
    const from = lastedMs > 0 ? logTime - lastedMs : Math.max(time.state.clock, isHandover ? backAt - PUNCTUAL_MS : 0);
    time.meetOutage({ from, backAt: isHandover ? from : backAt, until: backAt + Math.max(retryMs, 2 * aheadMs) });
  }

  private timeEvents(batch: Buffer, open: OpenBatch, timesByAt: readonly number[] | undefined): void {
    const [{ time }, { settings }] = [open, this.note.rule!];
    const [timestamps, indexes, times]: number[][] = [[], [], []];
    // Only in a history do the events tell the present. The commits of a database all have one clock.
    const hasManyClocks = !settings.followsCommits || timesByAt !== undefined;
    const keys: (number | null)[] | undefined =
      settings.knowsFastClocks && this.mode === 'history' && hasManyClocks ? [] : undefined;
    const circumstances = { appendedBy: this.note.logTime, keepsOrder: settings.followsCommits, keys };
    this.forEachRecord(batch, (cursor) => {
      times.push(time.watermark);
      if (!isEventAt(cursor) || timesByAt?.[cursor.index] === NO_TIME) return;
      timestamps.push(timesByAt?.[cursor.index] ?? cursor.timestamp);
      indexes.push(cursor.index);
      keys?.push(keyHashAt(cursor));
      circumstances.keepsOrder ||= keepsOrder(cursor, settings);
    });
    for (let at = 0; at < indexes.length; at++) {
      times[indexes[at]] = time.meetEvent(timestamps, at, circumstances);
      open.mustWait ||= times[indexes[at]] > time.watermark;
    }
    open.times = times;
  }

  private forEachRecord(batch: Buffer, use: (cursor: RecordCursor) => void): void {
    const { cursor } = this;
    try {
      for (cursor.reset(batch); cursor.next();) use(cursor);
    } catch (error) {
      // No view applies the records after one that does not parse.
      if (!(error instanceof TidelineError)) throw error;
    }
  }
}
