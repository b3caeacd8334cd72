import { TidelineError, asLogTime, type LogTime } from '#kernel';
import type { MapView, RemovalPlace } from '#maps';
import { ControlKind, RecordCursor, batchControlKind, batchIsControl } from '#wire';
import { batchIsOfIntake, batchSourceTime, batchWriter, decodeSendTimes, sendTimesIn } from '#wire';
import type { Delays, Mark, TimeMode, TimeNote } from '#wire';

/** An event is *punctual* if it is appended this soon after its timestamp. */
export const PUNCTUAL_MS = 1_000;
/** An event is *old* if it is appended later than this after its timestamp. */
export const OLD_MS = 10_000;
/** A timestamp that is further ahead than this comes from a wrong clock. */
export const AHEAD_MS_MAX = 5 * 60_000;

/** The longest time that producers get after an election, to repeat the appends that the outage has held up. */
const GRACE_AFTER_ELECTION_MS_MAX = 3_000;

export const NO_DELAYS: Delays = { minMs: 0, maxMs: 0 };

/** The map's note `time`, in JSON. A stream without it goes by log time, as in 0.4.0. */
interface ClockNote {
  mode: TimeMode;
  /** The last log time of the source. */
  logTime: LogTime;
  /** The log time until which a live stream goes by timestamps, after an election. */
  retriesUntil: number;
  /** `before` of the last mark, and its delays. */
  mark: number;
  delays: Delays;
  /** The last offset of the last batch whose events were set to wait. */
  received: number;
  /** The last send time. */
  sent: number;
  /** Whether the last event of the history was old; null before the first one. */
  isOld: boolean | null;
  /** The last send time that was estimated for each writer, unless a mark has passed it. Producers count as writer 0. */
  estimates: Record<number, number>;
  /** The place of the last event or timer. */
  place: RemovalPlace;
}

const NOTE = 'time';
/** The send times that wait for a writer's next batch are the note with this prefix and the writer's number. */
const SEND_TIMES = 'time/';
const PRODUCERS = 0;

type Noted = Pick<MapView, 'notes'>;

export const clockNoteOf = ({ notes }: Noted): Readonly<ClockNote> | null =>
  notes.has(NOTE) ? (JSON.parse(notes.get(NOTE)!.toString()) as ClockNote) : null;

export const isClockNote = (name: string): boolean => name === NOTE || name.startsWith(SEND_TIMES);

/** A punctual event is sent at its timestamp, so that the events of several partitions meet in the order of their timestamps. */
const liveSendTimeOf = (timestamp: number, logTime: number): number =>
  timestamp <= logTime && logTime - timestamp <= PUNCTUAL_MS ? timestamp : logTime;

/**
 * Tells the *stream time* of one partition, and the *send times* of its records, from its source's log alone.
 *
 *     history ──live note──► live ──┐
 *        └──────────────────────────┴──a stream's batch, a mark, or a note──► marks
 *
 * The map has the stream time in place of the log time, so its states expire by it. A record's send time is the time of the event or timer
 * that has made it. A later stream takes its events in the order of those times, and so computes what one process without delays would.
 */
export class StreamClock {
  private readonly cursor = new RecordCursor();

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

  /** Gives the map a clock, which goes on from the map's time. */
  static begin(map: MapView, place: RemovalPlace): StreamClock {
    const { logTime } = map;
    const unknown = { mark: 0, retriesUntil: 0, received: 0, delays: NO_DELAYS, isOld: null, estimates: {} };
    const clock = new StreamClock(map, { mode: 'history', logTime, sent: logTime, place, ...unknown });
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

  get retriesUntil(): number {
    return this.note.retriesUntil;
  }

  /** Whether the time is the greatest timestamp so far. */
  get goesByTimestamps(): boolean {
    const { mode, logTime, retriesUntil } = this.note;
    return mode === 'history' || (mode === 'live' && logTime < retriesUntil);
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

  /** Whether the history has events, and ends with one that was not old. */
  get endsRecently(): boolean {
    return this.note.isOld === false;
  }

  /** The least send time of the events that are still to come in the log. */
  get nextSendTime(): number {
    const { mode, mark, sent, logTime } = this.note;
    return mode === 'marks' ? mark : this.goesByTimestamps ? this.time : Math.max(sent, logTime - PUNCTUAL_MS);
  }

  save(place: RemovalPlace): void {
    this.note.place = place;
    this.map.notes.set(NOTE, Buffer.from(JSON.stringify(this.note)));
  }

  /** Called before each batch, and again whenever a batch is taken up after a pause. */
  meetBatch(batch: Buffer, logTime: LogTime): void {
    const { note } = this;
    if (batchIsControl(batch) && batchControlKind(batch) === ControlKind.Noop) {
      // The outage has lasted at most since the batch before, and producers pause for longer the longer it lasts.
      const graceMs = Math.min(2 * (logTime - note.logTime), GRACE_AFTER_ELECTION_MS_MAX);
      note.retriesUntil = Math.max(note.retriesUntil, logTime + graceMs);
    }
    note.logTime = asLogTime(Math.max(note.logTime, logTime));
    const times = sendTimesIn(batch);
    if (times !== null) this.map.notes.set(SEND_TIMES + batchWriter(batch), times);
    if (times !== null || batchSourceTime(batch) !== null) note.mode = 'marks';
  }

  endBatch(batch: Buffer): void {
    if (batchSourceTime(batch) !== null) this.map.notes.delete(SEND_TIMES + batchWriter(batch));
  }

  /** A mode never goes back. A live note also ends the wait for repeated appends. */
  meetNote({ mode }: TimeNote): void {
    if (this.note.mode === 'history' || mode === 'marks') this.note.mode = mode;
    if (mode === 'live') this.note.retriesUntil = 0;
  }

  /** Called before the events that a mark releases. */
  meetMark({ delays }: Mark): void {
    Object.assign(this.note, { mode: 'marks', delays });
  }

  /** Called after the events that a mark releases. */
  passMark({ before }: Mark): void {
    const { note } = this;
    note.mark = before;
    note.estimates = Object.fromEntries(Object.entries(note.estimates).filter(([, time]) => time >= before));
  }

  /** Returns the time that an event reaches by its timestamp. A wrong clock cannot tell it, and so does not end an import. */
  timeOfEvent(timestamp: number): number {
    const { note } = this;
    if (timestamp < 0 || timestamp > note.logTime + AHEAD_MS_MAX) return note.isOld === true ? 0 : note.logTime;
    note.isOld = note.logTime - timestamp > OLD_MS;
    return Math.min(timestamp, note.logTime);
  }

  /** Returns the send time of a producer's event in a first topic. */
  sendTimeOfEvent(timestamp: number): number {
    return this.sendAt(this.goesByTimestamps ? this.time : liveSendTimeOf(timestamp, this.note.logTime));
  }

  /** Returns the send time for something that happens at this time. Send times never go back, so they keep a partition's order. */
  sendAt(time: number): number {
    return (this.note.sent = Math.max(this.note.sent, time));
  }

  /** Returns the send times that the batch's writer has announced, or null. */
  announcedTimesOf(batch: Buffer): number[] | null {
    const payload = batchSourceTime(batch) === null ? undefined : this.map.notes.get(SEND_TIMES + batchWriter(batch));
    return payload === undefined ? null : decodeSendTimes(payload, batch);
  }

  /** Returns send times for a batch of a producer, of Kafka's intake, or of a stream that did not lead to a state when it sent the batch. */
  estimatedTimesOf(batch: Buffer): number[] {
    const { cursor, note } = this;
    const sourceTime = batchSourceTime(batch);
    const writer = sourceTime === null ? PRODUCERS : batchWriter(batch);
    const times: number[] = [];
    const isOfIntake = batchIsOfIntake(batch);
    const latest = isOfIntake ? note.logTime : sourceTime;
    let last = Math.max(note.estimates[writer] ?? 0, isOfIntake ? sourceTime! : 0);
    try {
      for (cursor.reset(batch); cursor.next(); times.push(last)) {
        const { timestamp } = cursor;
        if (isOfIntake && timestamp > note.logTime + AHEAD_MS_MAX) continue;
        const own = latest === null ? liveSendTimeOf(timestamp, note.logTime) : Math.min(timestamp, latest);
        last = Math.max(last, own);
      }
    } catch (error) {
      // No view applies the records after one that does not parse.
      if (!(error instanceof TidelineError)) throw error;
    }
    note.estimates[writer] = last;
    return times;
  }
}
