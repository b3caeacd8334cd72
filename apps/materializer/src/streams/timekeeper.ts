import { viewOffsetOf, type Barrier } from '#command-log';
import {
  LEVEL_OF,
  TidelineError,
  asOffset,
  pause,
  retryDelayMs,
  toTidelineError,
  waitsFor,
  logTimeNow,
  type Offset,
} from '#kernel';
import type { StreamClock, StreamProjection, TopicWriters } from '#views';
import type { TimeAnswer, TimeMode, TimeSettings } from '#wire';
import { standbyMsOf, type WriterIdentity } from '../partition/sending/bookmarked-writer.js';
import { HOLDUPS } from '../partition/holdups.js';
import type { AwaitedInput, PartitionHost, StreamPartition, StreamTime } from '../partition/hosted-partition.js';
import type { Arrivals } from './arrivals.js';
import { DeclaredTime } from './declared-time.js';
import type { LeastTime, Marks, TimeNeed } from './marks.js';
import { TimeNotes } from './time-notes.js';

/** One attempt waits this long for the partition to apply its log. */
export const PATIENCE_MS = 100;
/** The least time between two attempts for waiting events, and for timers. */
const EVENTS_EVERY_MS = 10;
const TIMERS_EVERY_MS = 100;
/** The pause after attempts that have achieved nothing. */
const STUCK = { minMs: 2, maxMs: 500 };
const STUCK_READ = { minMs: 1, maxMs: 100 };
/** An input that has not been asked for this long no longer counts as awaited. */
const INPUT_KNOWN_MS = 5_000;
/** A timer is looked at this often, since log time may leap. */
const SLEEP_MS_MAX = 5_000;
/** The log times of partitions differ by less than this while all clocks are right. */
const CLOCKS_APART_MS = 5_000;

/** Why a partition's time gets no further. The reason is a phrase, and is empty if it is not known. */
export type Holdup = Pick<TimeAnswer, 'reason' | 'awaitsProducers'>;

const NO_HOLDUP: Holdup = { reason: '', awaitsProducers: false };

export interface TimekeeperParts {
  readonly writers: TopicWriters;
  readonly marks: Marks;
  readonly arrivals: Arrivals;
}

/**
 * Moves the time of one partition of a stream, by marks and time notes in its source. It does so only on demand: for its own waiting events
 * and timers, for a later stream, or for a default read. A read only asks sooner, and never gets a time that the others would not get. A
 * stream that goes by log time needs no help for its timers, since Expiry asks the log for its time.
 *
 * A stream of 0.4.0 has no clock until a note ends that rule. It then keeps its clock, which the methods that need one get as a parameter.
 */
export class Timekeeper implements StreamTime {
  private input: (AwaitedInput & Holdup & { readonly notedAtMs: number; readonly wanted: number }) | null = null;
  /** Why the partition's own log holds the time back. */
  private own = NO_HOLDUP;
  /** The log time below which the source gets no further event. */
  private eventsFrom = 0;
  private readonly stream: StreamProjection;
  private readonly notes: TimeNotes;
  private readonly declared: DeclaredTime;
  private isWorking = false;
  private hasAppendedLast = false;
  private wake: { readonly atMs: number; readonly cancel: () => void } | null = null;

  constructor(
    private readonly hosted: StreamPartition,
    private readonly identity: Pick<WriterIdentity, 'hostsBefore'>,
    private readonly host: PartitionHost,
    private readonly parts: TimekeeperParts,
  ) {
    this.stream = hosted.stream;
    this.notes = new TimeNotes(host, hosted.target, this.stream.definition.name);
    this.declared = new DeclaredTime(hosted, identity, host, parts);
  }

  get awaitedInput(): (AwaitedInput & Holdup) | null {
    const { input } = this;
    return input !== null && this.host.clock.monotonicMs() - input.notedAtMs < INPUT_KNOWN_MS ? input : null;
  }

  private get isBehindStreams(): boolean {
    return this.stream.clock?.mode === 'marks' || this.parts.marks.hasInputs(this.hosted.target.topic);
  }

  /** The stream of a topic that follows PostgreSQL stays a history, since the database goes on while the cluster is down. */
  get isBehindIntake(): boolean {
    return this.host.log.topics.some(({ id, intake }) => intake !== undefined && id === this.hosted.target.id);
  }

  /**
   * Decides by which rule a partition begins that has applied nothing. A stream with its own time appends a note before its first turn, so a
   * turn without a note is that of an earlier release. Returns false if the log must be read again.
   * @throws (rejects) TidelineError `not-ready` below the level
   */
  async begin({ hasTurn }: { readonly hasTurn: boolean }): Promise<boolean> {
    const { stream, hosted } = this;
    if (!stream.isUndecided) return true;
    const note = await this.notes.last();
    if (note?.followsFirstRule === false) stream.beginOwnTime(note.firstSettings);
    if (note !== null || hasTurn) return true;
    const { settings: firstSettings, behindMs } = this.declared;
    if (firstSettings === undefined && behindMs > 0)
      throw new TidelineError(
        'not-ready',
        'a new stream behind a topic with delayMs begins once all nodes run 0.6.0 or later',
      );
    if (hosted.level >= LEVEL_OF.streamTime) {
      await this.notes.append({
        mode: this.isBehindStreams ? 'marks' : 'history',
        time: 0,
        followsFirstRule: false,
        firstSettings,
      });
      return false;
    }
    const { isStateless, target } = stream.definition;
    if (isStateless && !this.parts.writers.graph.leadsToState(target)) return true;
    throw new TidelineError(
      'not-ready',
      'a new stream that has or leads to a state begins once all nodes run 0.5.0 or later',
    );
  }

  /** Looks after the partition's own waiting events and timers until it is closed. */
  follow(): void {
    const { hosted } = this;
    hosted.subscriptions.add(hosted.applied.subscribe(() => void this.work()));
    hosted.subscriptions.add(() => this.wake?.cancel());
    const redeclare = (): void => {
      this.declared.forget();
      void this.work();
    };
    hosted.subscriptions.add(this.host.declared?.changes.subscribe(redeclare));
    void this.work();
  }

  /** See `StreamProjection.sentBefore`. */
  sentBefore(): number {
    return this.stream.sentBefore(this.eventsFrom);
  }

  get holdup(): Holdup {
    const { awaitedInput: input } = this;
    if (input === null) return this.own;
    const { stream, partition, reason, awaitsProducers } = input;
    return { reason: `it waits for ${stream}, partition ${partition}${reason && `: ${reason}`}`, awaitsProducers };
  }

  lacks(offset: Offset): boolean {
    const { stream } = this;
    const isTimeBehind = stream.passage.isCatchingUp && stream.offset <= offset;
    return isTimeBehind || (stream.waiting.firstOffset <= offset && this.declared.behindMs === 0);
  }

  async release(offset: Offset, timeoutMs: number, { onlyWaits } = { onlyWaits: false }): Promise<void> {
    const { hosted, host, stream } = this;
    const untilMs = host.clock.monotonicMs() + timeoutMs;
    for (let attempts = 0; this.lacks(offset) && !hosted.isClosed; attempts++) {
      if (hosted.haltedError !== null) throw hosted.haltedError;
      if (attempts > 0) await pause(host.scheduler, retryDelayMs(attempts, STUCK_READ));
      const wanted = stream.waiting.latestUpTo(offset);
      if (!this.lacks(offset)) return;
      if (host.clock.monotonicMs() >= untilMs) {
        const why = this.holdup.reason || (hosted.lastingStall ?? 'its events wait');
        throw new TidelineError('not-ready', `view ${hosted.source.view}, partition ${hosted.partition}: ${why}`);
      }
      if (!onlyWaits && !stream.passage.isCatchingUp) await this.advance({ wanted, isForRead: true });
    }
  }

  /** Makes one attempt to get the time beyond the wanted one. Never rejects. */
  async advance(need: TimeNeed): Promise<void> {
    try {
      const { clock } = this.stream;
      if (clock === null) return await this.endFirstRule();
      if (this.declared.isUnnoted) await this.noteSettings(clock);
      await (this.isBehindStreams ? this.mark(clock, need) : this.advanceFirst(clock, need));
    } catch (thrown) {
      this.own = { ...NO_HOLDUP, reason: toTidelineError(thrown).message };
    }
  }

  private async mark(clock: StreamClock, need: TimeNeed): Promise<void> {
    const { hosted, stream, parts } = this;
    if (Math.min(clock.mark, stream.waiting.earliest) > need.wanted) return;
    const least = await parts.marks.least(hosted.target.topic, need);
    this.noteInput(least, need);
    await this.applied(await parts.marks.append(hosted.target, least.before, Math.min(need.wanted, stream.nextDue)));
    this.own = clock.rule?.hasProducers === true ? this.holdupAt(clock, clock.logTime) : NO_HOLDUP;
  }

  /** Notes the input that holds the time back, or that none does. A wait ends at the time that it began for, since a busy stream always wants more. */
  noteInput({ before, input }: LeastTime, { wanted }: Pick<TimeNeed, 'wanted'>): void {
    const notedAtMs = this.host.clock.monotonicMs();
    const goesOn = this.awaitedInput !== null && before <= this.input!.wanted;
    const wait = goesOn ? this.input! : { sinceMs: notedAtMs, wanted };
    this.input = before > wanted || input === null ? null : { ...wait, ...input, notedAtMs };
  }

  private async advanceFirst(clock: StreamClock, need: TimeNeed): Promise<void> {
    this.own = NO_HOLDUP;
    if (clock.mode === 'history' && clock.time < need.wanted)
      await (this.isBehindIntake ? this.advanceWithIntake(clock, need) : this.advanceHistory(clock, need));
    if (clock.mode === 'live') await this.advanceLive(clock, need);
  }

  private async advanceLive(clock: StreamClock, { wanted }: TimeNeed): Promise<void> {
    const { stream, host } = this;
    // A barrier with a time appends a record to an idle log, which a long wait for another input must not repeat.
    const isUntimed = clock.watermarkAt(this.eventsFrom) >= wanted && this.eventsFrom >= wanted;
    const barrier = await this.untilEnd({ isUntimed });
    if (barrier === null) return;
    const isAtEnd = barrier.held === undefined;
    // After an outage, only a barrier with a time makes the leader record it.
    this.eventsFrom = Math.max(this.eventsFrom, isAtEnd && !isUntimed ? barrier.time : clock.logTime);
    if (!isAtEnd) return;
    this.own = this.holdupAt(clock, this.eventsFrom);
    const isAfterOutage = this.own !== NO_HOLDUP;
    if (!isAfterOutage && wanted - this.eventsFrom > CLOCKS_APART_MS)
      this.own = { ...NO_HOLDUP, reason: HOLDUPS.clocks(this.hosted.target.topic, wanted - this.eventsFrom) };
    // A new leader's log time is ahead for a moment. After a handover, the stream goes by the clocks' median meanwhile.
    const clockTime = Math.min(logTimeNow(host.clock), barrier.time);
    const { resumesAt = null, settings } = clock.rule ?? {};
    const isResumed = resumesAt !== null && settings?.delayMs === 0 && resumesAt <= clockTime && isAfterOutage;
    if (isResumed && clock.time < Math.min(wanted, clockTime)) await this.note('live', clockTime);
    // Timers and waiting events run only when a batch comes.
    else if (stream.nextDue <= Math.min(wanted, clock.watermarkAt(this.eventsFrom))) await this.note('live');
  }

  private holdupAt(clock: StreamClock, logTime: number): Holdup {
    const leftMs = clock.heldUntil - logTime;
    return leftMs > 0
      ? { ...NO_HOLDUP, reason: HOLDUPS.outage(`topic ${this.hosted.target.topic}`, leftMs) }
      : NO_HOLDUP;
  }

  /** The note follows the records that the intake has answered for. */
  private async advanceWithIntake(clock: StreamClock, { wanted }: TimeNeed): Promise<void> {
    const { hosted, parts } = this;
    const { topic } = hosted.target;
    const delayMs = clock.rule?.settings.delayMs ?? 0;
    const { before } = await parts.marks.askIntake(topic, { wanted: wanted + delayMs, isForRead: false });
    if (before <= wanted + delayMs)
      this.own = { reason: `the intake of topic ${topic} is behind`, awaitsProducers: true };
    if ((await this.untilEnd({ isUntimed: true })) !== null && before - delayMs > clock.time)
      await this.note('history', before);
  }

  private async advanceHistory(clock: StreamClock, { wanted }: TimeNeed): Promise<void> {
    const { hosted, parts } = this;
    const { topic } = hosted.target;
    const barrier = await this.untilEnd({ isUntimed: true });
    if (barrier === null || barrier.held !== undefined || clock.mode !== 'history' || clock.time >= wanted) return;
    const present = await parts.arrivals.presentOf(topic, parts.writers.graph, clock.heldUntil);
    if (present === 'live') return this.note('live');
    this.own = { reason: HOLDUPS.history(topic), awaitsProducers: true };
    if (present - (clock.rule?.settings.delayMs ?? 0) > clock.time) await this.note('history', present);
  }

  /** A partition that is behind may have such a note ahead of it. */
  private async noteSettings(clock: StreamClock): Promise<void> {
    const { declared } = this;
    const barrier = await this.untilEnd({ isUntimed: true });
    if (barrier === null || barrier.held !== undefined || !declared.isUnnoted) return;
    const settings = declared.settings!;
    await this.note(clock.mode, 0, settings);
    if (this.hasAppendedLast) declared.noted(settings);
  }

  /** A stream of 0.4.0 is live. A partition that is behind may have a note ahead of it. */
  private async endFirstRule(): Promise<void> {
    const { hosted, stream } = this;
    if (hosted.level < LEVEL_OF.streamTime || (await this.untilEnd({ isUntimed: true })) === null) return;
    if (stream.clock === null) await this.note(this.isBehindStreams ? 'marks' : 'live');
  }

  private async note(mode: TimeMode, time = 0, settings?: TimeSettings): Promise<void> {
    await this.applied(await this.notes.append({ mode, time, settings, followsFirstRule: this.stream.clock === null }));
  }

  /** Returns a barrier that the partition has applied, or null if it is behind. */
  private async untilEnd(options: { readonly isUntimed: boolean }): Promise<Barrier | null> {
    const { target } = this.hosted;
    const barrier = await this.host.log.barrier(target, options);
    if (barrier.held !== undefined) {
      const { message } = waitsFor(target, barrier.held.transaction);
      this.own = { reason: HOLDUPS.transaction(`topic ${target.topic}`, message), awaitsProducers: true };
    }
    return (await this.reaches(viewOffsetOf(barrier))) ? barrier : null;
  }

  /** `offset` is that of a batch which this host has appended, or 0. */
  private async applied(offset: Offset): Promise<void> {
    this.hasAppendedLast = offset > 0;
    await this.reaches(offset);
  }

  private reaches(offset: number): Promise<boolean> {
    const { hosted } = this;
    if (hosted.view.offset >= offset || hosted.isClosed) return Promise.resolve(hosted.view.offset >= offset);
    return new Promise((resolve) =>
      hosted.waiters.add(asOffset(offset), PATIENCE_MS, (error) => resolve(error === null)),
    );
  }

  /** Returns the time that the partition itself needs now, or null. It is 0 if it only needs a note. */
  private ownNeed(): number | null {
    const { hosted, stream } = this;
    if (hosted.isClosed || stream.halt !== null || hosted.view.fence !== null) return null;
    return stream.clock === null ? 0 : (this.dueTime(stream.clock) ?? (this.declared.isUnnoted ? 0 : null));
  }

  /** Arranges to be called again for a timer or an event that is not due yet. */
  private dueTime(clock: StreamClock): number | null {
    const { hosted, host, stream } = this;
    const { waiting, nextDue } = stream;
    const { behindMs } = this.declared;
    if (waiting.events > 0 && behindMs === 0) return waiting.latestUpTo(Infinity);
    if (nextDue === Infinity || (clock.goesByLogTime && waiting.events === 0)) return null;
    const reachable = Math.floor(Math.max(hosted.estimatedTime, logTimeNow(host.clock))) - behindMs;
    const dueMs = nextDue - reachable;
    // A history must end once its events are recent, however far off the first timer is.
    if ((clock.mode === 'history' && !this.isBehindIntake) || dueMs <= 0)
      return Math.max(nextDue, Math.min(waiting.latestUpTo(Infinity), reachable));
    // After a crash, a stream takes all the time since its log's last batch for an outage, and waits that much longer. So while `delayMs`
    // holds events back, this host makes an idle log append a batch now and then.
    const isIdle = hosted.estimatedTime - clock.logTime > Math.max(SLEEP_MS_MAX, behindMs / 10);
    if (isIdle && dueMs <= behindMs && clock.time < reachable) return reachable;
    const atMs = host.clock.monotonicMs() + Math.min(dueMs, SLEEP_MS_MAX);
    if (atMs < (this.wake?.atMs ?? Infinity)) {
      this.wake?.cancel();
      const wakeUp = (): void => {
        this.wake = null;
        void this.work();
      };
      this.wake = { atMs, cancel: host.scheduler.after(Math.min(dueMs, SLEEP_MS_MAX), wakeUp) };
    }
    return null;
  }

  /**
   * Whether the marks move only as fast as a clock, and are far from the next event or timer. An input's log time is then behind the
   * others', perhaps for hours, and a mark every few ms would only fill the log.
   */
  private awaitsClocks(markBefore: number): boolean {
    const { clock, nextDue, waiting } = this.stream;
    if (clock?.mode !== 'marks' || clock.mark === markBefore || clock.mark - markBefore > CLOCKS_APART_MS) return false;
    return Math.min(nextDue, waiting.earliest) - clock.mark > CLOCKS_APART_MS && this.ownNeed() !== null;
  }

  /** The first host does the work. The others stand by while the time moves. */
  private async work(): Promise<void> {
    const { hosted, host, stream } = this;
    if (this.isWorking) return;
    this.isWorking = true;
    const progress = (): string => `${stream.clock?.mode} ${stream.clock?.mark} ${stream.clock?.time}`;
    let [seen, seenAtMs, failures] = [progress(), host.clock.monotonicMs(), 0];
    for (let wanted = this.ownNeed(); wanted !== null; wanted = this.ownNeed()) {
      const standbyMs = this.hasAppendedLast ? 0 : standbyMsOf(this.identity);
      // A partition that is behind may find what it needs further on in its log.
      const isOwnTurn = hosted.backlog.isEmpty && host.clock.monotonicMs() - seenAtMs >= standbyMs;
      const everyMs = stream.waiting.events > 0 && this.declared.behindMs === 0 ? EVENTS_EVERY_MS : TIMERS_EVERY_MS;
      const markBefore = stream.clock?.mark ?? 0;
      if (isOwnTurn) await this.advance({ wanted, isForRead: false });
      const isStuck = seen === progress();
      if (!isStuck) [seen, seenAtMs] = [progress(), host.clock.monotonicMs()];
      failures = isStuck && isOwnTurn ? failures + 1 : 0;
      const restMs = isOwnTurn || !hosted.backlog.isEmpty ? EVENTS_EVERY_MS : standbyMs / 4;
      const isForTimers = everyMs === TIMERS_EVERY_MS && this.ownNeed() !== null;
      const stuckMs = this.awaitsClocks(markBefore) ? STUCK.maxMs : failures && retryDelayMs(failures, STUCK);
      await pause(host.scheduler, Math.max(isForTimers ? everyMs : restMs, stuckMs));
    }
    if (stream.clock?.mode === 'marks' && !stream.definition.isStateless) this.input = null;
    this.isWorking = false;
  }
}
