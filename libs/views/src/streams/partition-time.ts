import { murmur2 } from '#kernel';
import type { RecordCursor } from '#wire';

/** A topic without `delayMs` expects each event this soon after its timestamp. Such an event is *punctual*. */
export const PUNCTUAL_MS = 1_000;
/** An event is *old* if it comes this long after its topic's `delayMs` has passed. Our clients give up a call after that time. */
export const OLD_MS = 10_000;
/** A timestamp that is further ahead of the present than this comes from a wrong clock. */
export const AHEAD_MS_MAX = 5 * 60_000;
/** Returns how far a timestamp is ahead of its event's append if a wrong clock has made it, and otherwise 0. */
export const aheadMsOf = ({ timestamp, logTime }: { readonly timestamp: number; readonly logTime: number }): number =>
  timestamp > logTime + AHEAD_MS_MAX ? timestamp - logTime : 0;
/** A timestamp is compared with those of this many later events, to tell whether its clock was ahead. */
export const NEIGHBOURS = 16;

/** Beyond this number, the two oldest outages count as one. */
const OUTAGES_MAX = 16;
/** Producers that are still delivering the events of an outage prolong it by its own length, but at most by this. */
const CATCH_UP_MS_MAX = 30_000;
/** An event without later neighbours is doubted if it is this many times further from its predecessor than recent events were. */
const STEP_FACTOR = 10;
/** That needs this many earlier events. */
const STEPS_MIN = 4;
/** After this many events in a row, a key counts as the partition's only one. Its events would otherwise wait in memory without end. */
export const KEY_RUN_MAX = 10_000;
/** A partition remembers up to this many keys as witnesses. It is a power of two. */
const WITNESSES = 16;
/** After this many more events beyond a leap than before it, the leap needs no witness. The earlier keys may never come again. */
export const UNWITNESSED_MAX = 1_000;

/** A time in which producers could not append. It includes the time for their next attempt. */
interface Outage {
  readonly from: number;
  /** When the partition first took writes again. */
  readonly backAt: number;
  readonly until: number;
  readonly untilMax: number;
}

/** The last events that were ahead of the present, as far back as they have one key. */
interface KeyRun {
  /** The hash of the key. */
  readonly key: number;
  /** The time of the last event. */
  time: number;
  /** The time that the key before this one, or the clock, has reached. */
  confirmed: number;
  length: number;
}

/** The state of a PartitionTime. It is stored as JSON. */
export interface PartitionTimeState {
  /** Every event that was appended before this time has been met. */
  clock: number;
  /** The time that the producers have reached: the clock once the partition is live, and before that the greatest timestamp. */
  present: number;
  watermark: number;
  /** The greatest time that an event has got, without the events that were ahead. */
  latest: number;
  /** The outages that the watermark has not passed, the oldest first. */
  outages: readonly Outage[];
  /** How many events have moved the present, up to STEPS_MIN, and about the greatest of their recent steps. */
  steps: number;
  stepMs: number;
  /** The timestamp of the last event if it was doubted, and otherwise 0. */
  doubted: number;
  /** Whether the last event was old. */
  isOld: boolean;
  run?: KeyRun | undefined;
  /** The hashes of recent keys whose clocks agreed with the present. The low bits of a hash give its position. */
  witnesses?: (number | null)[] | undefined;
  /** The count for UNWITNESSED_MAX. */
  unwitnessed?: number | undefined;
}

export interface EventCircumstances {
  /** The time of the event's append, or a later one if that is not known. */
  readonly appendedBy: number;
  /** True for the changes of a table, whose order is that of the log whatever their timestamps say. */
  readonly keepsOrder: boolean;
  /** The `keyHashAt` of each event that has a timestamp in the list. Without them, all events count as having no key. */
  readonly keys?: readonly (number | null)[] | undefined;
}

export const keyHashAt = ({ bytes, keyStart, keyEnd }: RecordCursor): number | null =>
  keyStart < 0 ? null : murmur2(bytes, keyStart, keyEnd);

export const timeStateAt = (time: number): PartitionTimeState => ({
  clock: time,
  present: time,
  watermark: time,
  latest: time,
  outages: [],
  steps: 0,
  stepMs: 0,
  doubted: 0,
  isOld: false,
});

/**
 * The rule of time for one partition that producers write, in our log or in Kafka's. It gives each event its time, and tells the *watermark*:
 * the time up to which all events count as arrived.
 *
 *     watermark = present − delayMs, where the time of outages does not count
 *
 * An event's time is its timestamp, or the watermark if that has passed it. Streams apply events in the order of these times, once the
 * watermark has reached them. So the results depend only on the timestamps, as long as each event comes within `delayMs`.
 *
 * In a backlog, the timestamps tell the present, and one fast clock must not take it into the future. A device's events agree with each
 * other, so only another key confirms their time. Where there is no other key, the neighbouring events judge a leap. Two fast devices
 * would confirm each other, so a leap beyond AHEAD_MS_MAX also needs a *witness*: a key that was there before the leap.
 */
export class PartitionTime {
  readonly state: PartitionTimeState;

  /** `delayMs` is 0 for a topic that declares none. The state is copied. */
  constructor(
    private readonly delayMs: number,
    state: PartitionTimeState,
  ) {
    this.state = { ...state };
    if (state.run !== undefined) this.state.run = { ...state.run };
    if (state.witnesses !== undefined) this.state.witnesses = [...state.witnesses];
  }

  get watermark(): number {
    return this.state.watermark;
  }

  /** The end of the last outage that the watermark has not passed, or 0. */
  get heldUntil(): number {
    return this.state.outages.at(-1)?.until ?? 0;
  }

  /** Notes that every event which was appended before this time has been met. */
  passClock(time: number): void {
    this.state.clock = Math.max(this.state.clock, time);
    this.moveWatermark();
  }

  /** Notes that the producers have reached this time. */
  passPresent(time: number): void {
    const { run, present } = this.state;
    if (run !== undefined && time > present) {
      run.confirmed = Math.max(run.confirmed, time);
      run.length = 0;
    }
    this.movePresent(time);
  }

  /** Moves the watermark in spite of an outage, for a caller who knows that the producers are back. */
  passWatermark(time: number): void {
    this.state.watermark = Math.max(this.state.watermark, time);
    this.moveWatermark();
  }

  /** Notes that the partition took no writes between `from` and `backAt`, and that producers try again by `until`. */
  meetOutage({ from, backAt, until }: Omit<Outage, 'untilMax'>): void {
    const outages = [...this.state.outages];
    let added = { from, backAt, until, untilMax: until + Math.min(Math.max(0, backAt - from), CATCH_UP_MS_MAX) };
    const last = outages.at(-1);
    // A partition that keeps stalling takes writes in between, so its time must not stand still for ever.
    if (last !== undefined && last.until >= from && from - last.backAt > CATCH_UP_MS_MAX) {
      outages[outages.length - 1] = { ...last, until: last.backAt };
      added.from -= OLD_MS;
    }
    while (outages.length > 0 && outages.at(-1)!.until >= added.from) added = merged(outages.pop()!, added);
    if (outages.push(added) > OUTAGES_MAX) outages.splice(0, 2, merged(outages[0], outages[1]));
    this.state.outages = outages;
  }

  /** Returns the time of the partition's next event. Its timestamp is `timestamps[at]`, and those of the later events follow, as far as known. */
  meetEvent(timestamps: readonly number[], at: number, circumstances: EventCircumstances): number {
    const { state, delayMs } = this;
    const { appendedBy, keepsOrder, keys } = circumstances;
    const timestamp = timestamps[at];
    // A wrong clock cannot tell the time, and so must not end an import.
    const isWrong = timestamp < 0 || timestamp > appendedBy + AHEAD_MS_MAX;
    if (!isWrong) state.isOld = appendedBy - timestamp > delayMs + OLD_MS;
    let own = isWrong ? (state.isOld ? state.present : appendedBy) : timestamp;
    if (delayMs === 0) own = Math.min(own, appendedBy);
    const run = keys === undefined ? null : this.meetKey(own, keys, at);
    if (run !== null && (delayMs > 0 || this.leavesOthers(run))) {
      if (delayMs > 0 || !keepsOrder) return this.holdBack(run, timestamps, at, circumstances);
      // A table's change cannot wait, since the next change of its key would overtake it.
      own = this.timeOfNeighbours(own, timestamps, endOfRun(run, keys!, at)) ?? own;
    }
    if (state.doubted > 0 && own >= state.doubted - this.toleranceMs) this.stepTo(Math.min(state.doubted, appendedBy));
    state.doubted = 0;
    if (own - state.present > this.toleranceMs && !this.isOfOutage(own)) {
      const ofNeighbours = this.timeOfNeighbours(own, timestamps, at);
      // Until the next event confirms it, such an event waits for its own time, and does not take the other keys there.
      const isDoubted = this.isLeap(own) || (isWrong && keys !== undefined && state.present === 0);
      if (at >= timestamps.length - 2 && !keepsOrder && isDoubted) return (state.doubted = own);
      if (ofNeighbours !== null && delayMs > 0) return own;
      own = ofNeighbours ?? own;
    }
    if (state.outages.length > 0) this.awaitBacklog(own, appendedBy);
    // Without `delayMs`, the log's order holds. Only an event that an outage would make late goes back, to where it is still punctual.
    const slackMs = delayMs > 0 ? 0 : keepsOrder ? Infinity : PUNCTUAL_MS;
    const time = Math.max(state.watermark, own, Math.min(state.latest, own + slackMs));
    state.latest = Math.max(state.latest, time);
    this.stepTo(Math.min(own, appendedBy));
    return time;
  }

  private get toleranceMs(): number {
    return this.delayMs || PUNCTUAL_MS;
  }

  /** Returns the run that the event belongs to, or null if the event needs no other key to confirm its time. */
  private meetKey(time: number, keys: readonly (number | null)[], at: number): KeyRun | null {
    const { state } = this;
    const key = keys[at];
    if (key === null) return null;
    state.run ??= {
      key,
      time: 0,
      confirmed: state.present,
      length: keys.every((each) => each === key) ? KEY_RUN_MAX : 0,
    };
    if (time - state.present <= AHEAD_MS_MAX) this.noteWitness(key);
    if (time <= state.present) return null;
    if (key !== state.run.key) state.run = { key, time, confirmed: Math.max(state.run.time, state.present), length: 0 };
    state.run.time = time;
    return state.run.length++ < KEY_RUN_MAX ? state.run : null;
  }

  private noteWitness(key: number): void {
    const { state } = this;
    state.witnesses ??= Array.from({ length: WITNESSES }, () => null);
    state.witnesses[key & (WITNESSES - 1)] = key;
    if (state.unwitnessed) state.unwitnessed--;
  }

  /** Whether the present must not follow this key's event to that time yet. If so, the event is counted. */
  private awaitsWitness(key: number, time: number): boolean {
    const { state } = this;
    if (time - state.present <= AHEAD_MS_MAX || state.witnesses === undefined) return false;
    const isWitness = state.witnesses[key & (WITNESSES - 1)] === key;
    state.unwitnessed = isWitness ? 0 : ((state.unwitnessed ?? 0) + 1) % UNWITNESSED_MAX;
    return state.unwitnessed > 0;
  }

  /** Without `delayMs`, only an event that is over a second ahead of the others is worth holding back. */
  private leavesOthers({ time, confirmed }: KeyRun): boolean {
    return time - Math.min(confirmed, this.state.present) > PUNCTUAL_MS && !this.isOfOutage(time);
  }

  /** Lets the run's last event wait for its own time, and moves the present only as far as another key has come. */
  private holdBack(
    run: KeyRun,
    timestamps: readonly number[],
    at: number,
    { appendedBy, keys }: EventCircumstances,
  ): number {
    const { state } = this;
    const reached = Math.min(run.time, run.confirmed, appendedBy);
    const isLeap = reached - state.present > this.toleranceMs;
    // Two fast devices in a row confirm each other, so the events behind them have a say too.
    const isDisputed = isLeap && this.timeOfNeighbours(reached, timestamps, endOfRun(run, keys!, at)) !== null;
    if (!isDisputed && !(isLeap && this.awaitsWitness(run.key, reached))) this.stepTo(reached);
    if (state.outages.length > 0) this.awaitBacklog(run.time, appendedBy);
    // Without `delayMs`, an event stays behind the one before it, unless that one is clearly ahead.
    const isBehindLast = this.delayMs === 0 && state.doubted > run.time && state.doubted - run.time <= PUNCTUAL_MS;
    const time = isBehindLast ? state.doubted : run.time;
    state.doubted = this.delayMs === 0 ? time : 0;
    return time;
  }

  /** Returns the earliest timestamp of the later events if they show that this time is ahead, and otherwise null. */
  private timeOfNeighbours(own: number, timestamps: readonly number[], at: number): number | null {
    const end = Math.min(timestamps.length, at + 1 + NEIGHBOURS);
    let [earliest, count, hasNext] = [own, 0, false];
    for (let i = at + 1; i < end; i++) {
      if (timestamps[i] < this.state.watermark || timestamps[i] >= own - this.toleranceMs) continue;
      earliest = Math.min(earliest, timestamps[i]);
      hasNext ||= i === at + 1;
      count++;
    }
    // One earlier event is as likely to be the wrong one. With `delayMs` that does not matter, since each gets its own time.
    const isAhead = this.delayMs > 0 ? count > 0 : count > 1 && (hasNext || 3 * count >= end - at - 1);
    return isAhead ? earliest : null;
  }

  /** The events of an outage come in any order, so one that is ahead of the others has no wrong clock. */
  private isOfOutage(time: number): boolean {
    const { outages, present } = this.state;
    return outages.some(({ from, until }) => present >= from - OLD_MS && time >= from && time <= until);
  }

  private isLeap(time: number): boolean {
    const { steps, stepMs, present } = this.state;
    return this.delayMs > 0 || (steps === STEPS_MIN && time - present > STEP_FACTOR * Math.max(stepMs, PUNCTUAL_MS));
  }

  private stepTo(time: number): void {
    const { state } = this;
    if (time <= state.present) return;
    if (state.steps > 0) state.stepMs = Math.max(time - state.present, Math.floor(0.9 * state.stepMs));
    state.steps = Math.min(state.steps + 1, STEPS_MIN);
    this.movePresent(time);
  }

  private movePresent(time: number): void {
    this.state.present = Math.max(this.state.present, time);
    this.passClock(time);
  }

  /** A delayed event of the last outage shows that its producer is still catching up. */
  private awaitBacklog(timestamp: number, appendedBy: number): void {
    const { outages } = this.state;
    const last = outages.at(-1)!;
    if (timestamp < last.from || appendedBy > last.until || appendedBy - timestamp <= this.toleranceMs) return;
    const until = Math.min(last.untilMax, appendedBy + PUNCTUAL_MS);
    if (until > last.until) this.state.outages = [...outages.slice(0, -1), { ...last, until }];
  }

  private moveWatermark(): void {
    const { state, delayMs } = this;
    const { outages } = state;
    let time = state.clock;
    let leftMs = delayMs;
    let at = outages.length - 1;
    // This goes back from the clock until `delayMs` of healthy time lie in between.
    for (; at >= 0 && time - outages[at].until < leftMs; at--) {
      leftMs -= Math.max(0, time - outages[at].until);
      time = Math.min(time, outages[at].from);
    }
    if (at >= 0) state.outages = outages.slice(at + 1);
    state.watermark = Math.max(state.watermark, Math.min(time - leftMs, state.present - delayMs));
    state.latest = Math.max(state.latest, state.watermark);
  }
}

/** Returns the position of the last known event of the run, which has the event at `at`. */
const endOfRun = ({ key, length }: KeyRun, keys: readonly (number | null)[], at: number): number => {
  let last = at;
  while (keys[last + 1] === key && length + last - at < KEY_RUN_MAX) last++;
  return last;
};

/** `other` is the later outage. If it was long, the partition is back only at its end. */
const merged = (one: Outage, other: Outage): Outage => ({
  from: Math.min(one.from, other.from),
  backAt: other.backAt - other.from > OLD_MS ? other.backAt : one.backAt,
  until: Math.max(one.until, other.until),
  untilMax: Math.max(one.untilMax, other.untilMax),
});
