import type { LogTopic, Target, TopicSource } from '#command-log';
import { TidelineError, asOffset, pause, retryDelayMs, toTidelineError, waitAtMost, logTimeNow } from '#kernel';
import type { DeclaredTopics, StreamGraph, TopicWriters } from '#views';
import { intakeWriterOf } from '#wire';
import { Subscription } from 'rxjs';
import { IntakeTarget, type TargetParts } from '../intake-target.js';
import { laneFrom, type Followed, type FollowedState } from './followed-state.js';
import { GapFound, endOfTail, gapAt, gapIn, lostAfter, withDeletions } from './gaps.js';
import { KafkaClock, type Ends } from './kafka-clock.js';
import { Lane, type Taken } from './lane.js';
import { appendRound, isTruncation, recordBytesOf } from './round.js';

/** The time between two passes while records come and no reader waits, and while none come. */
const BUSY_PASS_MS = 50;
const IDLE_PASS_MS = 1_000;
/** A record waits this long for its writer's read, which would otherwise need a second pass. */
const READER_MS = 5;
/** The time between two saves while the topic moves, and while it does not. */
const BUSY_SAVE_MS = 500;
const IDLE_SAVE_MS = 600_000;
const ROUND_BYTES = 1024 * 1024;
/** The bytes that a taken record counts beside its content. */
const RECORD_BYTES = 96;
/** The fetched bytes that a topic's lanes share, and the bounds of one lane's part. */
const CREDIT = { topicBytes: 32 * 1024 * 1024, bytesMin: 64 * 1024, bytesMax: 2 * 1024 * 1024 };
const ASK_RETRY = { minMs: 20, maxMs: 500 };
/** Producers learn of added partitions within five minutes. For twice that time, keys may be moving. */
const GROWTH_MS = 600_000;
/**
 * Meanwhile a record waits this long for its key's earlier ones in other partitions, and longer for those in open transactions. A default
 * read waits with it.
 */
const MOVE = { pauseMs: 50, pausesMax: 20 };

/** The part of HostedStreams that an intake works with. */
interface IntakeStreams {
  readonly writers: TopicWriters;
  readonly marks: { append(target: Target, before: number): Promise<unknown> };
  readonly arrivals: { presentOf(topic: string, graph: StreamGraph, heldUntil: number): Promise<number | 'live'> };
}

export interface TopicRunParts extends TargetParts {
  readonly source: TopicSource;
  readonly declared: DeclaredTopics;
  /** The streams are made after the intake, whose drains they call. */
  readonly streams: () => IntakeStreams;
}

/** The callers who wait for one pass. */
class Pass {
  end!: (error: Error | null) => void;
  readonly ended = new Promise<Error | null>((resolve) => (this.end = resolve));
  isWanted = false;
  isUrgent = false;
}

/**
 * One run of a topic's intake. It tails all of Kafka's partitions, and repeats a *pass*:
 *
 *  1. It asks Kafka for the ends, which also shows added partitions.
 *  2. It takes the records up to there, always the one with the least timestamp, and appends them in rounds.
 *  3. It answers the readers who came before step 1.
 *
 * So a key that moves to another partition keeps its order, and a backlog arrives in the order of time. A failed append ends the run.
 */
export class TopicRun {
  readonly lanes: Lane[] = [];
  readonly time: KafkaClock;
  /** Why Kafka does not tell its ends, and since when by the monotonic clock. */
  silence: { readonly reason: string; readonly sinceMs: number } | null = null;
  passes = 0;
  private nextPass = new Pass();
  private error: Error | null = null;
  private wake: () => void = () => undefined;
  private saved = { atMs: 0, isOutdated: false };
  private unmarkedBytes = 0;
  private readonly tails = new Subscription();

  constructor(
    private readonly parts: TopicRunParts,
    private readonly topic: LogTopic,
    private readonly store: FollowedState,
    readonly state: Followed,
  ) {
    this.time = new KafkaClock(this, parts.clock);
  }

  /** Resolves when a gap is stored. Otherwise it rejects, also after `stop`. */
  async run(): Promise<void> {
    let pass = this.nextPass;
    try {
      await this.begin();
      for (;;) {
        [pass, this.nextPass] = [this.nextPass, new Pass()];
        const beganMs = this.parts.clock.monotonicMs();
        await this.pass(pass);
        pass.end(null);
        await this.rest(beganMs);
      }
    } catch (thrown) {
      this.stop(thrown as Error);
      if (!(thrown instanceof GapFound)) throw thrown;
      const gap = await withDeletions(thrown.gap, this.parts.source, this.topic.name, this.state);
      await this.store.save({ ...this.state, gap });
    } finally {
      for (const { end } of [pass, this.nextPass]) end(new TidelineError('not-ready', 'the intake is starting again'));
    }
  }

  stop(error: Error): void {
    this.error ??= error;
    this.tails.unsubscribe();
    for (const { target } of this.lanes) target.close();
    this.wake();
  }

  /** Resolves when the topic has every record that Kafka had committed before the call. */
  async drain({ isUrgent }: { readonly isUrgent: boolean }): Promise<void> {
    const pass = this.nextPass;
    pass.isWanted = true;
    pass.isUrgent ||= isUrgent;
    this.wake();
    const error = await pass.ended;
    if (error !== null) throw error;
  }

  private async begin(): Promise<void> {
    const { lanes, time } = this;
    await this.addLanes();
    await this.save();
    // The first mark ends the log time of a stream that has run on the topic before it followed Kafka.
    await this.mark();
    const { ends } = await this.ask();
    for (const { partition, replayedTo } of lanes)
      if (replayedTo > ends[partition].written && lanes[partition].next <= replayedTo)
        throw lostAfter(partition, ends[partition].written);
    time.advance();
  }

  private async addLanes(): Promise<void> {
    const { parts, topic, state, lanes } = this;
    const { sourceId: id, findings, heardAt } = state;
    const creditBytes =
      Math.max(CREDIT.bytesMin, Math.min(CREDIT.bytesMax, CREDIT.topicBytes / state.lanes.length)) | 0;
    const first = lanes.length;
    const writers = state.lanes.slice(first).map((_, i) => intakeWriterOf(first + i));
    for (const target of await IntakeTarget.readAll(parts, topic, writers)) {
      const lane = new Lane(lanes.length, state.lanes[lanes.length], target, parts.declared.prepared.get(topic.name));
      lanes.push(lane);
      const { partition, next, term } = lane;
      const resumed = { term, findings, heardAtMs: heardAt };
      const tail = parts.source.tail({ topic: topic.name, id, partition }, asOffset(next), { creditBytes, resumed });
      this.tails.add(
        tail.subscribe({
          next: (chunk) => {
            const gap = parts.declared.prepared.get(topic.name)?.kind === 'events' ? gapIn(lane, chunk) : null;
            if (gap !== null) return this.stop(gap);
            try {
              lane.receive(chunk);
            } catch (thrown) {
              return this.stop(toTidelineError(thrown));
            }
            this.wake();
          },
          error: (error: unknown) => this.stop(endOfTail(lane, toTidelineError(error))),
        }),
      );
    }
  }

  private async pass({ isUrgent }: Pass): Promise<void> {
    const { lanes, state } = this;
    const { clock, scheduler } = this.parts;
    const declared = this.parts.declared.prepared.get(this.topic.name);
    if (declared?.delayMs !== lanes[0].declared?.delayMs || declared?.at !== lanes[0].declared?.at)
      throw new TidelineError('not-ready', "the topic's delayMs or at has changed");
    const due = await this.ask();
    const isBehind = ({ partition, next, end }: Lane): boolean =>
      next <= Math.min(end!.stable, due.ends[partition]?.stable ?? 0);
    const hides = ({ partition, end }: Lane): boolean => end!.stable < (due.ends[partition]?.written ?? 0);
    const hasRecords = lanes.some(isBehind);
    if (hasRecords && due.askedAt - state.grownAt < GROWTH_MS)
      for (let pauses = 0; pauses === 0 || (pauses < MOVE.pausesMax && lanes.some(hides)); pauses++) {
        await pause(scheduler, MOVE.pauseMs);
        await this.ask();
      }
    while (lanes.some(isBehind)) {
      const round = this.takeRound(isBehind);
      await this.append(round);
      if (round.length === 0 && lanes.some(isBehind) && lanes.some(isUnfetched)) await this.untilWoken(IDLE_PASS_MS);
      this.assertRuns();
    }
    state.heardAt = due.askedAt;
    this.time.advance();
    this.passes++;
    // A topic that has come to rest is saved soon. Otherwise, a later run could take Kafka's deletion of appended records for a gap.
    const saveMs = !this.saved.isOutdated ? IDLE_SAVE_MS : hasRecords || isUrgent ? BUSY_SAVE_MS : 0;
    if (clock.monotonicMs() - this.saved.atMs >= saveMs) this.saveAside();
  }

  /** Asks until Kafka answers. */
  private async ask(): Promise<Ends> {
    const { source, clock, scheduler } = this.parts;
    const { state } = this;
    const sinceMs = clock.monotonicMs();
    for (let failures = 0; ; failures++) {
      const askedAt = logTimeNow(clock);
      this.silence ??= { reason: 'Kafka does not answer', sinceMs };
      const answer = await source.ends(this.topic.name).catch(toTidelineError);
      this.assertRuns();
      // A broker that is behind may not know of added partitions yet.
      if (answer instanceof Error || answer.ends.length < state.lanes.length) {
        if (answer instanceof Error) this.silence = { reason: answer.message, sinceMs };
        await pause(scheduler, retryDelayMs(failures, ASK_RETRY));
        continue;
      }
      const { topic, ends } = answer;
      if (topic.id !== state.sourceId) throw new TidelineError('not-ready', 'Kafka has another topic of the name');
      this.silence = null;
      state.findings = [...new Set([...state.findings, ...(topic.external?.findings ?? [])])];
      if (ends.length > state.lanes.length) {
        while (state.lanes.length < ends.length)
          state.lanes.push({ ...laneFrom(1, state.base), time: Math.max(0, this.time.before - 1) });
        state.grownAt = askedAt;
        await this.addLanes();
      }
      const hasNews = this.time.meet(
        { ends, askedAt },
        { tookMs: clock.monotonicMs() - sinceMs, hasFailed: failures > 0 },
      );
      this.saved.isOutdated ||= hasNews;
      return { ends, askedAt };
    }
  }

  /** Merges the lanes until none is behind, the round is full, or a lane's next record is not fetched yet. */
  private takeRound(isBehind: (lane: Lane) => boolean): Taken[] {
    const { clock, recordBytesMax } = this.parts;
    const nowMs = logTimeNow(clock);
    const round: Taken[] = [];
    const lanes = this.lanes.filter(({ next, end }) => next <= end!.stable);
    for (let bytes = 0; ;) {
      let first: Lane | null = null;
      for (const lane of lanes) {
        const isFetched = lane.head(nowMs) !== null;
        if (lane.next > lane.end!.stable) continue;
        if (!isFetched) return round;
        if (first === null || lane.headTime < first.headTime) first = lane;
      }
      if (first === null || !(isBehind(first) || lanes.some(isBehind))) return round;
      const record = first.head(nowMs)!;
      const gap = gapAt(first, record, recordBytesMax);
      const own = RECORD_BYTES + (isTruncation(record) ? ROUND_BYTES : recordBytesOf(record));
      if (round.length > 0 && (gap !== null || bytes + own > ROUND_BYTES)) return round;
      if (gap !== null) throw gap;
      bytes += own;
      this.unmarkedBytes += own;
      this.time.meetRecord(first.time.state.present, own);
      round.push(first.take());
    }
  }

  private async append(round: readonly Taken[]): Promise<void> {
    const { lanes } = this;
    // A later run tells by the stored term that Kafka has other records where this run's were.
    const elected = lanes.filter(({ term, progress }) => term > progress.termMax);
    for (const { term, progress } of elected) progress.termMax = term;
    if (elected.length > 0) await this.save();
    if (round.length > 0) await appendRound(round);
    this.saved.isOutdated ||= lanes.some(({ next, progress }) => next !== progress.next);
    for (const lane of lanes) lane.settle();
    this.time.advance();
    if (this.unmarkedBytes < ROUND_BYTES / 2) return;
    await this.mark();
    if (this.parts.clock.monotonicMs() - this.saved.atMs >= BUSY_SAVE_MS) this.saveAside();
  }

  /** Streams ask for marks themselves. These ones keep the waiting events few when a stream is behind, or reads the log later. */
  private async mark(): Promise<void> {
    const { name: topic, id, partitions } = this.topic;
    const [{ marks }, before] = [this.parts.streams(), Math.max(1, this.time.before)];
    this.unmarkedBytes = 0;
    await Promise.all(
      Array.from({ length: partitions }, (_, partition) => marks.append({ topic, id, partition }, before)),
    );
  }

  private async rest(beganMs: number): Promise<void> {
    const { clock } = this.parts;
    for (let dueMs = beganMs + IDLE_PASS_MS; ;) {
      this.assertRuns();
      const { isUrgent, isWanted } = this.nextPass;
      const isBusy = isWanted || this.saved.isOutdated || this.lanes.some(({ fetched, next }) => fetched > next);
      if (isBusy) dueMs = Math.min(dueMs, Math.max(beganMs + BUSY_PASS_MS, clock.monotonicMs() + READER_MS));
      const leftMs = dueMs - clock.monotonicMs();
      if (isUrgent || leftMs <= 0) return;
      await this.untilWoken(Math.ceil(leftMs));
    }
  }

  private untilWoken(timeoutMs: number): Promise<unknown> {
    return waitAtMost(this.parts.scheduler, timeoutMs, new Promise<void>((resolve) => (this.wake = resolve)));
  }

  private save(): Promise<unknown> {
    this.saved = { atMs: this.parts.clock.monotonicMs(), isOutdated: false };
    return this.store.save(this.state);
  }

  private saveAside(): void {
    this.save().catch((error: Error) => this.stop(error));
  }

  private assertRuns(): void {
    if (this.error !== null) throw this.error;
  }
}

const isUnfetched = ({ fetched, next, end }: Lane): boolean => fetched <= next && next <= end!.stable;
