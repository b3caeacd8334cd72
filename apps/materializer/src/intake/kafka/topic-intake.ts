import { logTopicOf, phraseOfTransaction } from '#command-log';
import type { ClusterAdmin, PartitionEnd, Target, TopicDescription } from '#command-log';
import {
  KAFKA_INTAKE,
  LEVEL_OF,
  RestartLoop,
  TidelineError,
  assertLevel,
  waitAtMost,
  logTimeNow,
  type ProblemCode,
} from '#kernel';
import type { AttemptEnd, GroupId, LoopAttempt, NodeId } from '#kernel';
import { lastingRefusal } from '#views';
import type { IntakeDrainAnswer, IntakeStatus, IntakeTimeAnswer, IntakeTimeRequest, NodeProblem } from '#wire';
import { HOLDUPS } from '../../partition/holdups.js';
import { ensureStateTopic } from '../fenced-record.js';
import type { FollowerLag, TopicFollower } from '../topic-follower.js';
import { FollowedState, firstStateOf, stateAfterGap, type Followed, type Start } from './followed-state.js';
import type { Lane } from './lane.js';
import { obstacleToMove } from './topic-move.js';
import { TopicRun, type TopicRunParts } from './topic-run.js';

const RETRY = { minMs: 20, maxMs: 1_000 };
/** A failure is reported once it has lasted longer than an election. */
const REPORTED_AFTER_MS = 5_000;
/** A stream that wants a time gets an answer after this long. */
const TIME_PATIENCE_MS = 200;
const NAMED_AFTER_MS = 1_000;
/** An idle intake asks Kafka once a second. */
const USUAL_LAG_MS = 1_000;

export interface TopicIntakeParts extends TopicRunParts {
  readonly node: NodeId;
  readonly cluster: Pick<ClusterAdmin, 'describe' | 'controller' | 'refresh'>;
}

/** No run begins while the topic has a gap that nobody has accepted, or while it cannot move to Kafka. */
interface Obstacle {
  readonly name: 'gap' | 'unbound';
  readonly reason: string;
}

/** The runs of one topic's intake on this node, one after the other, while it is the node's turn. */
export class TopicIntake implements TopicFollower {
  private readonly loop: RestartLoop<TopicRun>;
  private obstacle: Obstacle | null = null;
  private heardAt: number | null = null;
  /** The last transaction that has held the topic's time back. */
  private transaction: { readonly unnamed: string; phrase: string; askAtMs: number } | null = null;

  constructor(
    private readonly parts: TopicIntakeParts,
    readonly name: string,
    readonly group: GroupId,
    private readonly start: Start | null,
  ) {
    this.loop = new RestartLoop(parts, {
      retry: RETRY,
      attempt: (attempt) => this.attempt(attempt),
      stop: (run) => run.stop(new TidelineError('not-ready', 'the intake is starting again')),
      isLasting: () => false,
      isOverdue: (failure) => this.isOverdue(failure),
      hasRecovered: ({ passes }) => passes > 0,
    });
    this.loop.restart();
  }

  close(): void {
    this.loop.close();
  }

  restart(): void {
    this.loop.restart();
  }

  get problem(): NodeProblem | null {
    const { obstacle, name, stoppage } = this;
    const [code, detail]: [ProblemCode, string | null] =
      obstacle?.name === 'gap'
        ? [
            'intake-gap',
            `has stopped at a gap: ${obstacle.reason}. To go on after it: tideline intake accept-gap ${name}`,
          ]
        : obstacle?.name === 'unbound'
          ? ['intake-unbound', `is in --kafka-follow, and does not follow Kafka: ${obstacle.reason}`]
          : ['intake-stopped', stoppage && `gets no records from Kafka: ${stoppage}`];
    return detail === null ? null : { code, view: '', detail: `topic ${name} ${detail}` };
  }

  get status(): IntakeStatus['topics'][number] {
    const { name, problem, loop, obstacle } = this;
    const state = problem !== null ? 'stopped' : loop.run?.passes ? 'following' : 'waiting';
    return {
      name,
      kind: 'topic',
      origin: name,
      state,
      rowsCopied: 0,
      rowsEstimate: null,
      hasGap: obstacle?.name === 'gap',
    };
  }

  /** The time since the topic last had all records, in whole seconds. It grows while a transaction is open. */
  get lagMs(): number | null {
    const { run } = this.loop;
    const heardAt = run ? Math.min(run.state.heardAt, run.time.lacksSince) : this.heardAt;
    return heardAt && 1000 * Math.floor(Math.max(0, logTimeNow(this.parts.clock) - heardAt) / 1000);
  }

  get lag(): FollowerLag {
    const isBehind = !this.loop.run?.passes || (this.lagMs ?? 0) > USUAL_LAG_MS;
    return { isBehind, hasProblem: this.problem !== null, refusal: null };
  }

  drain(timeoutMs: number): Promise<IntakeDrainAnswer> {
    return this.within(timeoutMs, async (run) => {
      await run.drain({ isUrgent: true });
      return { isDecoded: run.state.findings.some((finding) => finding === 'decoded') };
    });
  }

  time({ wanted, isForRead, timeoutMs }: IntakeTimeRequest): Promise<IntakeTimeAnswer> {
    return this.within(timeoutMs, async (run) => {
      const { time, state, lanes } = run;
      if (time.before > wanted) return { before: time.before, partition: 0, reason: '' };
      const { arrivals, writers } = this.parts.streams();
      // While Kafka is away or the intake is behind, our log is quiet although the history goes on.
      const isWatched = run.passes > 0 && logTimeNow(this.parts.clock) - state.heardAt < REPORTED_AFTER_MS;
      if (!state.isLive && isWatched)
        time.meetPresent(await arrivals.presentOf(this.name, writers.graph, time.heldUntil));
      const drained = run.drain({ isUrgent: isForRead }).then(() => true);
      const isAtEnd = (await waitAtMost(this.parts.scheduler, TIME_PATIENCE_MS, drained)) === true;
      const slowest = lanes.toSorted((a, b) => a.time.watermark - b.time.watermark).at(0);
      const reason = time.before > wanted ? '' : isAtEnd ? this.holdupOf(slowest!, state) : this.behindText;
      return { before: time.before, partition: slowest?.partition ?? 0, reason };
    });
  }

  private holdupOf({ end, time, partition }: Lane, { isLive, sourceId: id }: Followed): string {
    if (end !== null && end.written > end.stable)
      return HOLDUPS.transaction('Kafka', this.transactionAt({ topic: this.name, id, partition }, end));
    const leftMs = time.heldUntil - logTimeNow(this.parts.clock);
    return leftMs > 0 ? HOLDUPS.outage('Kafka', leftMs) : isLive ? '' : HOLDUPS.history(this.name);
  }

  /** Describes an open transaction. Finding its name asks every broker, so that is done once, and only for one that lasts. */
  private transactionAt(target: Target, end: PartitionEnd): string {
    const { clock, source } = this.parts;
    const unnamed = phraseOfTransaction(target.partition, { offset: end.stable });
    if (this.transaction?.unnamed !== unnamed)
      this.transaction = { unnamed, phrase: unnamed, askAtMs: clock.monotonicMs() + NAMED_AFTER_MS };
    const { transaction } = this;
    if (clock.monotonicMs() >= transaction.askAtMs) {
      transaction.askAtMs = Infinity;
      void source.openTransactionOf(target, end).then((phrase) => (transaction.phrase = phrase));
    }
    return transaction.phrase;
  }

  async acceptGap(): Promise<boolean> {
    const { parts, name } = this;
    const store = await FollowedState.read(parts, name, this.group);
    if (!store.stored?.gap) return false;
    await store.save(await stateAfterGap(parts, name, store.stored));
    if (this.obstacle?.name === 'gap') this.obstacle = null;
    return true;
  }

  private isOverdue({ sinceMs }: { readonly sinceMs: number }): boolean {
    return this.parts.clock.monotonicMs() - sinceMs >= REPORTED_AFTER_MS;
  }

  private get stoppage(): string | null {
    const { parts } = this;
    const { run, problem } = this.loop;
    if (problem !== null) return problem.message;
    if (run?.silence && this.isOverdue(run.silence)) return run.silence.reason;
    return run?.lanes.find(({ target }) => target.holdup !== null)?.target.holdup ?? parts.source.problemOf(this.name);
  }

  private get behindText(): string {
    const { run, failure } = this.loop;
    const offsets = run?.lanes.reduce(
      (sum, { progress, end }) => sum + Math.max(0, (end?.stable ?? 0) + 1 - progress.next),
      0,
    );
    const why = this.stoppage ?? (run ? run.silence?.reason : failure?.error.message);
    return `topic ${this.name} is ${offsets ? `${offsets} offsets ` : ''}behind Kafka${why ? `: ${why}` : ''}`;
  }

  private within<Result>(timeoutMs: number, use: (run: TopicRun) => Promise<Result>): Promise<Result> {
    const check = (): void => {
      if (this.loop.isClosed) throw new TidelineError('not-leader', 'another node runs the intake now');
      if (this.obstacle?.name === 'gap') throw lastingRefusal(this.problem!.detail);
    };
    return this.loop.within(timeoutMs, { check, use, timeoutText: () => this.behindText });
  }

  private async attempt(attempt: LoopAttempt<TopicRun>): Promise<AttemptEnd> {
    this.obstacle = await this.runOnce(attempt).catch((error: unknown) => {
      this.heardAt = this.loop.run?.state.heardAt ?? this.heardAt;
      this.obstacle = null;
      throw error;
    });
    this.loop.forgetFailure();
    return { pauseMs: this.obstacle === null ? RETRY.minMs : RETRY.maxMs };
  }

  private async runOnce(attempt: LoopAttempt<TopicRun>): Promise<Obstacle | null> {
    const { parts, name, group } = this;
    const { cluster, source, recordBytesMax } = parts;
    assertLevel(cluster.describe(), LEVEL_OF.intakes, 'topics that follow Kafka');
    await ensureStateTopic(cluster);
    const store = await FollowedState.read(parts, name, group);
    const { clusterId, topics } = await cluster.controller.describe();
    const described = topics.find(({ partitions }) => partitions[0].group === group);
    if (described === undefined) return null;
    if (described.intake !== KAFKA_INTAKE) return this.move(described, store);
    const state: Followed = store.stored ?? (await firstStateOf(parts, this, this.start ?? 'earliest'));
    this.heardAt = state.heardAt;
    if ((state.gap?.recordBytesMax ?? Infinity) < recordBytesMax) state.gap = null;
    if (state.gap === null && (await source.ends(name)).topic.id !== state.sourceId) {
      state.gap = { reason: "Kafka's topic was deleted and created again, or is that of another cluster" };
      await store.save(state);
    }
    if (state.gap !== null) return { name: 'gap', reason: state.gap.reason };
    if (attempt.isOutdated) return null;
    const run = new TopicRun(parts, logTopicOf(clusterId, described), store, { ...state, wasBound: true });
    this.obstacle = null;
    attempt.begin(run);
    await run.run();
    return null;
  }

  /** Binds a topic that exists. Its start is stored first, and only once, since the cluster's clients then write to Kafka. */
  private async move(topic: TopicDescription, store: FollowedState): Promise<Obstacle | null> {
    const { parts, start, group } = this;
    const reason = await obstacleToMove(parts, topic, { start, wasBound: store.stored?.wasBound === true });
    if (reason !== null) return { name: 'unbound', reason };
    if (store.stored === null) await store.save(await firstStateOf(parts, this, start ?? 'earliest'));
    await parts.cluster.controller.bindTopic({ group, intake: KAFKA_INTAKE });
    return null;
  }
}
