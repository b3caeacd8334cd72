import { viewOffsetOf, type Barrier } from '#command-log';
import { LEVEL_OF, TidelineError, asOffset, pause, retryDelayMs, toTidelineError, type Offset } from '#kernel';
import type { StreamProjection, TopicWriters } from '#views';
import type { TimeAnswer, TimeMode } from '#wire';
import { standbyMsOf, type WriterIdentity } from '../partition/bookmarked-writer.js';
import type { AwaitedInput, HostedPartition, PartitionHost, StreamTime } from '../partition/hosted-partition.js';
import type { FirstTopics } from './first-topics.js';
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
/** A read has waited for the election already, so it waits only for the first of the appends that producers repeat afterwards. */
const RETRIES_PASSED_BY_READS_MS = 2_500;
/** A timer is looked at this often, since the wall clock may jump. */
const SLEEP_MS_MAX = 5_000;

/** Why a partition's time gets no further. The reason is a phrase, and is empty if it is not known. */
export type Holdup = Pick<TimeAnswer, 'reason' | 'awaitsProducers'>;

const NO_HOLDUP: Holdup = { reason: '', awaitsProducers: false };

export interface TimekeeperParts {
  readonly writers: TopicWriters;
  readonly marks: Marks;
  readonly firstTopics: FirstTopics;
}

/**
 * Moves the time of one partition of a stream, by marks and time notes in its source. It does so only on demand: for its own waiting events
 * and timers, for a later stream, or for a default read. A live stream needs neither, since Expiry asks the log for its time.
 */
export class Timekeeper implements StreamTime {
  private input: (AwaitedInput & Holdup & { readonly notedAtMs: number; readonly wanted: number }) | null = null;
  /** Why the partition's own log holds the time back. */
  private own = NO_HOLDUP;
  /** The log time below which the source gets no further event. */
  private eventsFrom = 0;
  private readonly stream: StreamProjection;
  private readonly notes: TimeNotes;
  private isWorking = false;
  private hasAppendedLast = false;
  private wake: { readonly atMs: number; readonly cancel: () => void } | null = null;

  constructor(
    private readonly hosted: HostedPartition,
    private readonly identity: Pick<WriterIdentity, 'hostsBefore'>,
    private readonly host: PartitionHost,
    private readonly parts: TimekeeperParts,
  ) {
    this.stream = hosted.stream!;
    this.notes = new TimeNotes(host, hosted.target, this.stream.definition.name);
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
    if (note?.followsFirstRule === false) stream.beginOwnTime();
    if (note !== null || hasTurn) return true;
    if (hosted.level >= LEVEL_OF.streamTime) {
      await this.notes.append({ mode: this.isBehindStreams ? 'marks' : 'history', time: 0, followsFirstRule: false });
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
    void this.work();
  }

  /** See `StreamProjection.sentBefore`. */
  sentBefore(claimed = 0): number {
    return this.stream.sentBefore(Math.max(this.eventsFrom, claimed));
  }

  get holdup(): Holdup {
    const { awaitedInput: input } = this;
    if (input === null) return this.own;
    const { stream, partition, reason, awaitsProducers } = input;
    return { reason: `it waits for ${stream}, partition ${partition}${reason && `: ${reason}`}`, awaitsProducers };
  }

  async release(offset: Offset, timeoutMs: number): Promise<void> {
    const { hosted, host, stream } = this;
    const untilMs = host.clock.monotonicMs() + timeoutMs;
    for (let attempts = 0; stream.waiting.firstOffset <= offset && !hosted.isClosed; attempts++) {
      if (hosted.haltedError !== null) throw hosted.haltedError;
      if (attempts > 0) await pause(host.scheduler, retryDelayMs(attempts, STUCK_READ));
      const wanted = stream.waiting.latestUpTo(offset);
      if (wanted < 0) return;
      if (host.clock.monotonicMs() >= untilMs) {
        const why = this.holdup.reason || (hosted.lastingStall ?? 'its events wait');
        throw new TidelineError('not-ready', `view ${hosted.source.view}, partition ${hosted.partition}: ${why}`);
      }
      await this.advance({ wanted, isForRead: true });
    }
  }

  /** Makes one attempt to get the time beyond the wanted one. Returns whether a live source has no further event up to now. Never rejects. */
  async advance(need: TimeNeed): Promise<boolean> {
    try {
      if (this.stream.clock === null) await this.endFirstRule();
      else if (this.isBehindStreams) await this.mark(need);
      else return await this.advanceFirst(need);
    } catch (thrown) {
      this.own = { ...NO_HOLDUP, reason: toTidelineError(thrown).message };
    }
    return false;
  }

  private async mark(need: TimeNeed): Promise<void> {
    const { hosted, stream, parts } = this;
    if (Math.min(stream.clock!.mark, stream.waiting.earliest) > need.wanted) return;
    const least = await parts.marks.least(hosted.target.topic, need);
    this.noteInput(least, need);
    this.own = NO_HOLDUP;
    const needed = Math.min(need.wanted, stream.waiting.earliest, hosted.view.nextExpiry() ?? Infinity);
    await this.applied(await parts.marks.append(hosted.target, least.before, needed));
  }

  /** Notes the input that holds the time back, or that none does. A wait ends at the time that it began for, since a busy stream always wants more. */
  noteInput({ before, input }: LeastTime, { wanted }: Pick<TimeNeed, 'wanted'>): void {
    const notedAtMs = this.host.clock.monotonicMs();
    const goesOn = this.awaitedInput !== null && before <= this.input!.wanted;
    const wait = goesOn ? this.input! : { sinceMs: notedAtMs, wanted };
    this.input = before > wanted || input === null ? null : { ...wait, ...input, notedAtMs };
  }

  private async advanceFirst(need: TimeNeed): Promise<boolean> {
    const { hosted, stream } = this;
    const clock = stream.clock!;
    this.own = NO_HOLDUP;
    if (clock.mode === 'history' && clock.time <= need.wanted)
      await (this.isBehindIntake ? this.advanceWithIntake(need) : this.advanceHistory(need));
    if (clock.mode !== 'live') return false;
    // A barrier with a time appends a record to an idle log, which a long wait for another input must not repeat.
    const isUntimed = this.eventsFrom > need.wanted;
    const barrier = await this.untilEnd({ isUntimed });
    if (barrier === null) return false;
    const isRetrying = barrier.time < clock.retriesUntil - (need.isForRead ? RETRIES_PASSED_BY_READS_MS : 0);
    if (isRetrying) this.own = { ...NO_HOLDUP, reason: 'producers may still repeat their appends after an election' };
    else if (barrier.held === undefined) {
      this.eventsFrom = Math.max(this.eventsFrom, barrier.time);
      // Timers run only when a batch comes.
      if ((hosted.view.nextExpiry() ?? Infinity) <= Math.min(need.wanted, barrier.time)) await this.note('live');
    }
    return !isRetrying;
  }

  /** The note follows the records that the intake has answered for. */
  private async advanceWithIntake({ wanted }: TimeNeed): Promise<void> {
    const { hosted, stream, parts } = this;
    const { topic } = hosted.target;
    const { before } = await parts.marks.askIntake(topic, { wanted, isForRead: false });
    if (before <= wanted) this.own = { reason: `the intake of topic ${topic} is behind`, awaitsProducers: true };
    if ((await this.untilEnd({ isUntimed: true })) !== null && before > stream.clock!.time)
      await this.note('history', before);
  }

  private async advanceHistory({ wanted, isForRead }: TimeNeed): Promise<void> {
    const { hosted, stream, parts } = this;
    const { topic } = hosted.target;
    const clock = stream.clock!;
    const barrier = await this.untilEnd({ isUntimed: true });
    if (barrier === null || barrier.held !== undefined || clock.mode !== 'history' || clock.time > wanted) return;
    const state = await parts.firstTopics.stateOf(parts.writers.graph.firstTopicsWith(topic));
    if (state === 'over' || (state === 'quiet' && clock.endsRecently)) await this.note('live');
    else if (state !== 'loading' && isForRead) await this.note('history', wanted + 1);
    else {
      const reason = `old events are being loaded, and topic ${topic} has no later one in this partition`;
      this.own = { reason, awaitsProducers: true };
    }
  }

  /** A stream of 0.4.0 is live. A partition that is behind may have a note ahead of it. */
  private async endFirstRule(): Promise<void> {
    const { hosted, stream } = this;
    if (hosted.level < LEVEL_OF.streamTime || (await this.untilEnd({ isUntimed: true })) === null) return;
    if (stream.clock === null) await this.note(this.isBehindStreams ? 'marks' : 'live');
  }

  private async note(mode: TimeMode, time = 0): Promise<void> {
    await this.applied(await this.notes.append({ mode, time, followsFirstRule: this.stream.clock === null }));
  }

  /** Returns a barrier that the partition has applied, or null if it is behind. */
  private async untilEnd(options: { readonly isUntimed: boolean }): Promise<Barrier | null> {
    const { target } = this.hosted;
    const barrier = await this.host.log.barrier(target, options);
    if (barrier.held !== undefined)
      this.own = { reason: `a transaction is open in topic ${target.topic}`, awaitsProducers: true };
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

  /** Returns the time that the partition itself needs now, or null. Arranges to be called again for a later timer. */
  private ownNeed(): number | null {
    const { hosted, host, stream } = this;
    const { clock, waiting } = stream;
    if (hosted.isClosed || stream.halt !== null || hosted.view.fence !== null) return null;
    if (clock === null) return 0;
    if (waiting.events > 0) return waiting.latestUpTo(Infinity);
    const due = hosted.view.nextExpiry();
    if (due === null || clock.mode === 'live') return null;
    const dueMs = due - Math.max(hosted.estimatedTime, host.clock.wallMs());
    // A history must end once its events are recent, however far off the first timer is.
    if ((clock.mode === 'history' && !this.isBehindIntake) || dueMs <= 0) return due;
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
      const everyMs = stream.waiting.events > 0 ? EVENTS_EVERY_MS : TIMERS_EVERY_MS;
      if (isOwnTurn) await this.advance({ wanted, isForRead: false });
      const isStuck = seen === progress();
      if (!isStuck) [seen, seenAtMs] = [progress(), host.clock.monotonicMs()];
      failures = isStuck && isOwnTurn ? failures + 1 : 0;
      const restMs = isOwnTurn || !hosted.backlog.isEmpty ? EVENTS_EVERY_MS : standbyMs / 4;
      const isForTimers = everyMs === TIMERS_EVERY_MS && this.ownNeed() !== null;
      await pause(host.scheduler, Math.max(isForTimers ? everyMs : restMs, failures && retryDelayMs(failures, STUCK)));
    }
    if (stream.clock?.mode === 'marks' && !stream.definition.isStateless) this.input = null;
    this.isWorking = false;
  }
}
