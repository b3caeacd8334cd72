import { JSON_TYPE, isHiddenKey, ownerOfPartials, type TimeReset } from '#kernel';
import { MapView, retimeState, type Entry, type StoredEntry, type ViewState } from '#maps';
import { batchFirstOffset, batchGroup, batchLogTime, batchTerm, retimedSendTimes, stampBatch } from '#wire';
import { isReservedKey } from '../projection/definition.js';
import { noteStart, startOf } from '../projection/version-start.js';
import { CLOCK_NOTE, SEND_TIMES_NOTE, clockNoteOf, type ClockNote } from './clock-note.js';
import type { Span, Spans } from './large-states.js';
import { AHEAD_MS_MAX, PUNCTUAL_MS, type PartitionTimeState } from './partition-time.js';
import { shownEntry } from './stored-states.js';
import { noteStream, streamNoteOf, type StreamNote } from './stream-note.js';

/*
 * Gives the saved state of a projection or a stream new times, for a reset of log time (libs/kernel time-reset.ts). It needs none of the
 * user's code, so it changes only the times that Tideline itself has stored, and none within a column or a user's state.
 */

type Form = 'none' | 'sessions' | 'windows' | 'deduplicate' | 'join' | 'fold';

/** The forms of a stream's states, by the first word of its shape. */
const FORMS: Readonly<Record<string, Form>> = {
  none: 'none',
  sessions: 'sessions',
  windows: 'windows',
  deduplicate: 'deduplicate',
  joinWithin: 'join',
};

/** The layout of the entries that hold waiting events; see waiting-events.ts. */
const WAITING = { name: 'waiting/', countAt: 1, timesAt: 5, timeBytes: 8 } as const;

const formOf = ({ shape }: StreamNote): Form => FORMS[shape.split(' ', 1)[0]] ?? 'fold';

/** Whether the states may be different if they are computed again with other log times. */
export const dependsOnLogTime = (state: ViewState): boolean => {
  const stream = streamNoteOf(new MapView({}, state));
  if (stream !== null) return formOf(stream) !== 'none';
  return state.slots.some((slot) => slot !== null && (slot.expiring > 0 || slot.removedA !== 0 || slot.removedB !== 0));
};

/** Changes the state in place. `id` is the hosted view's, such as totals@2. */
export const retimeProjection = (id: string, state: ViewState, reset: TimeReset): void => {
  const map = new MapView({}, state);
  const start = startOf(map);
  if (start.since !== null) noteStart(map, { ...start, since: reset.logTimeOf(start.since) });
  const stream = streamNoteOf(map);
  // The partial aggregates of a window expire at a time that follows from the timestamps.
  if (stream === null) retimeState(state, { timeOf: reset.logTimeOf, keepsExpiry: () => ownerOfPartials(id) !== null });
  else {
    // A stream that still follows the timestamps of old events, or marks from a log that is right, has a right time in a wrong log.
    const isAhead = state.logTime > reset.present;
    new RetimedStream(state, stream, isAhead ? reset : { ...reset, streamTimeOf: reset.foreignTimeOf }).run();
  }
};

/** A change of an entry beyond what `retimeState` does. */
interface Change {
  readonly value?: Buffer;
  readonly expiresAt?: number;
}

class RetimedStream {
  private readonly map: MapView;
  private readonly clock: ClockNote | null;
  /** Returns the new value of a stream time. Without a clock, that is a log time. */
  private readonly timeOf: TimeReset['streamTimeOf'];

  constructor(
    private readonly state: ViewState,
    private readonly note: StreamNote,
    private readonly reset: TimeReset,
  ) {
    this.map = new MapView({}, state);
    this.clock = clockNoteOf(this.map);
    this.timeOf = this.clock === null ? reset.logTimeOf : reset.streamTimeOf;
  }

  run(): void {
    const { state, map, timeOf } = this;
    const changes: (Change & { readonly entry: Entry })[] = [];
    for (const slot of state.slots)
      slot?.forEach((_hash, stored) => {
        const entry = shownEntry(state.entryOf(stored));
        const change = this.changeOf(entry, stored);
        if (change !== null) changes.push({ entry, ...change });
      });
    retimeState(state, { timeOf });
    const { logTime } = map;
    for (const { entry, value = entry.value, expiresAt } of changes) {
      const { key, offset, contentType } = entry;
      const end = expiresAt ?? map.read(key, logTime)?.expiresAt ?? logTime;
      const ttlMs = end === Infinity ? null : Math.max(1, end - logTime);
      map.set(key, { value, ttlMs, contentType: contentType ?? '', isComputed: true }, { offset, logTime });
    }
    this.retimeNotes();
  }

  private changeOf(entry: Entry, { logTime, expiresAt }: StoredEntry): Change | null {
    const { key, contentType } = entry;
    if (isReservedKey(key)) return key.includes(WAITING.name) ? { value: this.waitingOf(entry.value) } : null;
    const form = formOf(this.note);
    if (isHiddenKey(key)) return null;
    if (form === 'fold') return this.timerOf(logTime, expiresAt);
    if (contentType !== JSON_TYPE) return null;
    if (form === 'sessions' || form === 'windows') return this.spansOf(entry, form);
    const backMs = logTime - this.timeOf(logTime);
    if (backMs === 0) return null;
    const members = JSON.parse(entry.value.toString()) as unknown[];
    const moved =
      form === 'join'
        ? (members as { until: number }[]).map((member) => ({ ...member, until: member.until - backMs }))
        : (members as [id: string, until: number][]).map(([id, until]) => [id, until - backMs]);
    return { value: Buffer.from(JSON.stringify(moved)) };
  }

  /**
   * A timer that was set again during the leap has a state that counts as written before it, just like a timer that has outlasted the leap.
   * So a timer that is due within the length of the leap keeps the time that it has left, and a later one keeps its date.
   */
  private timerOf(writtenAt: number, expiresAt: number): Change | null {
    const { logTime: now } = this.state;
    const backMs = now - this.timeOf(now);
    const isFromBefore = writtenAt - this.timeOf(writtenAt) < backMs;
    return isFromBefore && expiresAt - now < backMs ? { expiresAt: expiresAt - backMs } : null;
  }

  /** A key's clock that is in the future would make its punctual events late, and a span of the wrong date would wait for that date. */
  private spansOf({ value, expiresAt }: Entry, form: 'sessions' | 'windows'): Change | null {
    const { present, backMs } = this.reset;
    const spans = JSON.parse(value.toString()) as Spans;
    const open = spans.open.map((span) => (form === 'sessions' ? this.sessionOf(span) : this.windowOf(span)));
    const isAhead = spans.clock > present + PUNCTUAL_MS;
    if (!isAhead && open.every((span, at) => span === spans.open[at])) return null;
    const hasWrongClock = this.isWrong(spans.clock);
    const clock = Math.min(present, spans.clock - (hasWrongClock ? backMs : 0));
    const state: Spans = { ...(!isAhead && spans), clock, open: open.toSorted((a, b) => a.end - b.end) };
    const change = { value: Buffer.from(JSON.stringify(state)) };
    if (open.length === 0) return change;
    // A stream whose own time is right has set the timer for the wrong date.
    if (open[0] !== spans.open[0])
      return this.isWrong(expiresAt!, 0) ? { ...change, expiresAt: expiresAt! - backMs } : change;
    // A window that is longer than the leap still gets punctual events, so it ends on its date.
    return form === 'windows' && hasWrongClock && open[0].end > present ? { ...change, expiresAt: expiresAt! } : change;
  }

  /** Whether the span between these times reaches into the future, and has a time that the wrong clock has shown. */
  private isWrong(end: number, start = end): boolean {
    const { present, gap, end: latest } = this.reset;
    return end > Math.max(present + PUNCTUAL_MS, gap.until - AHEAD_MS_MAX) && start <= latest + AHEAD_MS_MAX;
  }

  /** A session moves with log time, so the key's next event prolongs it or begins another, as if the clock had been right. */
  private sessionOf(span: Span): Span {
    if (!this.isWrong(span.end)) return span;
    const { backMs } = this.reset;
    const end = span.end - backMs;
    return { ...span, start: this.isWrong(span.start) ? span.start - backMs : Math.min(span.start, end), end };
  }

  /**
   * A window keeps its start, since the right window of its events may have been sent. It gets no further events, so it ends by the present.
   * A timer that has fired in the rest of the log still fires there, and no other does.
   */
  private windowOf(span: Span): Span {
    const { present, backMs } = this.reset;
    const { start, end } = span;
    const hasWrongDate = this.isWrong(end, start) && start > Math.max(present, end - backMs);
    return hasWrongDate ? { ...span, end: Math.min(end - backMs, present) } : span;
  }

  private waitingOf(old: Buffer): Buffer {
    const value = Buffer.from(old);
    const batchAt = WAITING.timesAt + value.readUInt32LE(WAITING.countAt) * WAITING.timeBytes;
    for (let at: number = WAITING.timesAt; at < batchAt; at += WAITING.timeBytes) {
      const time = value.readDoubleLE(at);
      if (time > 0) value.writeDoubleLE(this.timeOf(time), at);
    }
    const batch = value.subarray(batchAt);
    stampBatch(batch, {
      firstOffset: batchFirstOffset(batch),
      term: batchTerm(batch),
      logTime: this.reset.logTimeOf(batchLogTime(batch)),
      group: batchGroup(batch),
    });
    return value;
  }

  private retimeNotes(): void {
    const { map, clock, reset, timeOf } = this;
    // The delays that the wrong clock has caused must not become the status's advice for `delayMs`.
    const { lastLate: _lastLate, latePeaks: _latePeaks, remembersFrom, ...rest } = this.note;
    noteStream(map, { ...rest, ...(remembersFrom !== undefined && { remembersFrom: timeOf(remembersFrom) }) });
    if (clock !== null) map.notes.set(CLOCK_NOTE, Buffer.from(JSON.stringify(retimedClock(clock, reset))));
    for (const [name, payload] of map.notes)
      if (name.startsWith(SEND_TIMES_NOTE)) map.notes.set(name, retimedSendTimes(payload, reset));
  }
}

const retimedClock = (note: ClockNote, reset: TimeReset): ClockNote => {
  const { logTimeOf, streamTimeOf } = reset;
  const { rule } = note;
  return {
    ...note,
    logTime: logTimeOf(note.logTime),
    mark: streamTimeOf(note.mark),
    sent: streamTimeOf(note.sent),
    estimates: Object.fromEntries(Object.entries(note.estimates).map(([writer, time]) => [writer, streamTimeOf(time)])),
    place: { ...note.place, time: logTimeOf(note.place.time) },
    retriesUntil: logTimeOf(note.retriesUntil),
    ...(rule && {
      rule: {
        ...rule,
        time: retimedPartitionTime(rule.time, reset),
        resumesAt: rule.resumesAt && logTimeOf(rule.resumesAt),
        passed: streamTimeOf(rule.passed),
      },
    }),
  };
};

/** Returns the time of a stream's partition, or of one of Kafka's in its intake, after the reset. */
export const retimedPartitionTime = (
  state: PartitionTimeState,
  { logTimeOf, streamTimeOf }: TimeReset,
): PartitionTimeState => ({
  ...state,
  clock: streamTimeOf(state.clock),
  present: streamTimeOf(state.present),
  watermark: streamTimeOf(state.watermark),
  latest: streamTimeOf(state.latest),
  doubted: streamTimeOf(state.doubted),
  stepMs: 0,
  run: state.run && { ...state.run, time: streamTimeOf(state.run.time), confirmed: streamTimeOf(state.run.confirmed) },
  outages: state.outages.map(({ from, backAt, until, untilMax }) => ({
    from: logTimeOf(from),
    backAt: logTimeOf(backAt),
    until: logTimeOf(until),
    untilMax: logTimeOf(untilMax),
  })),
});
