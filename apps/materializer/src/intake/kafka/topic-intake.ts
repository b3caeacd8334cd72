import { logTopicOf, type ClusterAdmin, type TopicDescription } from '#command-log';
import {
  KAFKA_INTAKE,
  LEVEL_OF,
  TidelineError,
  assertLevel,
  pause,
  retryDelayMs,
  toTidelineError,
  waitAtMost,
  type GroupId,
  type NodeId,
} from '#kernel';
import { lastingRefusal } from '#views';
import type { IntakeDrainAnswer, IntakeStatus, IntakeTimeAnswer, IntakeTimeRequest, NodeProblem } from '#wire';
import { ensureStateTopic } from '../fenced-record.js';
import { FollowedState, firstStateOf, stateAfterGap, type Followed, type Start } from './followed-state.js';
import { obstacleToMove } from './topic-move.js';
import { TopicRun, type TopicRunParts } from './topic-run.js';

const RETRY = { minMs: 20, maxMs: 1_000 };
const WAIT_RETRY = { minMs: 2, maxMs: 50 };
/** A failure is reported once it has lasted longer than an election. */
const REPORTED_AFTER_MS = 5_000;
/** A stream that wants a time gets an answer after this long. */
const TIME_PATIENCE_MS = 200;

export interface TopicIntakeParts extends TopicRunParts {
  readonly node: NodeId;
  readonly cluster: Pick<ClusterAdmin, 'describe' | 'controller' | 'refresh'>;
}

/**
 *     starting ──► running ──► gap, until it is accepted
 *        ▲ ▲─────────┘ a failure, with a pause
 *        └── unbound, while the topic cannot move to Kafka
 */
type Stage =
  | { readonly name: 'starting' }
  | { readonly name: 'running'; readonly run: TopicRun }
  | { readonly name: 'gap' | 'unbound'; readonly reason: string };

/** The runs of one topic's intake on this node, one after the other, while it is the node's turn. */
export class TopicIntake {
  private stage: Stage = { name: 'starting' };
  /** The last failure, and since when no run has made a pass. */
  private failure: { readonly reason: string; readonly sinceMs: number; readonly count: number } | null = null;
  private heardAt: number | null = null;
  private isClosed = false;

  constructor(
    private readonly parts: TopicIntakeParts,
    readonly name: string,
    readonly group: GroupId,
    private readonly start: Start | null,
  ) {
    void this.loop();
  }

  close(): void {
    this.isClosed = true;
    this.restart();
  }

  restart(): void {
    this.run?.stop(new TidelineError('not-ready', 'the intake is starting again'));
  }

  get problem(): NodeProblem | null {
    const { stage, name, stoppage } = this;
    const [code, detail] =
      stage.name === 'gap'
        ? ['intake-gap', `has stopped at a gap: ${stage.reason}. To go on after it: tideline intake accept-gap ${name}`]
        : stage.name === 'unbound'
          ? ['intake-unbound', `is in --kafka-follow, and does not follow Kafka: ${stage.reason}`]
          : ['intake-stopped', stoppage && `gets no records from Kafka: ${stoppage}`];
    return detail === null ? null : { code, view: '', detail: `topic ${name} ${detail}` };
  }

  get status(): IntakeStatus['topics'][number] {
    const { name, problem, run, stage } = this;
    const state = problem !== null ? 'stopped' : run?.passes ? 'following' : 'waiting';
    return {
      name,
      kind: 'topic',
      origin: name,
      state,
      rowsCopied: 0,
      rowsEstimate: null,
      hasGap: stage.name === 'gap',
    };
  }

  /** The time since the topic last had all records, in whole seconds. */
  get lagMs(): number | null {
    const heardAt = this.run?.state.heardAt ?? this.heardAt;
    return heardAt && 1000 * Math.floor(Math.max(0, this.parts.clock.wallMs() - heardAt) / 1000);
  }

  /** See `intakeServiceV1.drainIntake`. */
  drain(timeoutMs: number): Promise<IntakeDrainAnswer> {
    return this.within(timeoutMs, async (run) => {
      await run.drain({ isUrgent: true });
      return { isDecoded: run.state.findings.some((finding) => finding === 'decoded') };
    });
  }

  /** See `intakeServiceV1.intakeTime`. */
  time({ wanted, isForRead }: IntakeTimeRequest, timeoutMs: number): Promise<IntakeTimeAnswer> {
    return this.within(timeoutMs, async (run) => {
      const { time, state, lanes } = run;
      if (time.before > wanted) return { before: time.before, partition: 0, reason: '' };
      const { firstTopics, writers } = this.parts.streams();
      const history = state.isLive ? 'over' : await firstTopics.stateOf(writers.graph.firstTopicsWith(this.name));
      state.isLive ||= history === 'over';
      const drained = run.drain({ isUrgent: isForRead }).then(() => true);
      const isAtEnd = (await waitAtMost(this.parts.scheduler, TIME_PATIENCE_MS, drained)) === true;
      const holdup = !isAtEnd
        ? this.behindText
        : time.awaitsRetries
          ? "Kafka's producers may still repeat their records after an election"
          : history === 'loading'
            ? 'old events are being loaded'
            : '';
      // A read does not wait for an open transaction, or for a paused import. Other topics have the same rule.
      if (isForRead && holdup === '') return { before: Math.max(time.before, wanted + 1), partition: 0, reason: '' };
      const [{ partition = 0, end = null } = {}] = lanes.toSorted((a, b) => a.time - b.time);
      const isOpen = end !== null && end.written > end.stable;
      return { before: time.before, partition, reason: holdup || (isOpen ? 'a transaction is open in Kafka' : '') };
    });
  }

  /** Returns whether the topic had a gap. */
  async acceptGap(): Promise<boolean> {
    const { parts, name } = this;
    const store = await FollowedState.read(parts, name, this.group);
    if (!store.stored?.gap) return false;
    await store.save(await stateAfterGap(parts, name, store.stored));
    if (this.stage.name === 'gap') this.stage = { name: 'starting' };
    return true;
  }

  private get run(): TopicRun | null {
    return this.stage.name === 'running' ? this.stage.run : null;
  }

  private get stoppage(): string | null {
    const { run, parts } = this;
    const failure = run?.passes ? run.silence : (this.failure ?? run?.silence);
    if (failure && parts.clock.monotonicMs() - failure.sinceMs >= REPORTED_AFTER_MS) return failure.reason;
    return run?.lanes.find(({ target }) => target.holdup !== null)?.target.holdup ?? parts.source.problemOf(this.name);
  }

  private get behindText(): string {
    const { run, name } = this;
    const offsets = run?.lanes.reduce(
      (sum, { progress, end }) => sum + Math.max(0, (end?.stable ?? 0) + 1 - progress.next),
      0,
    );
    const why = this.stoppage ?? (run ? run.silence?.reason : this.failure?.reason);
    return `topic ${name} is ${offsets ? `${offsets} offsets ` : ''}behind Kafka${why ? `: ${why}` : ''}`;
  }

  private async within<Result extends object>(
    timeoutMs: number,
    use: (run: TopicRun) => Promise<Result>,
  ): Promise<Result> {
    const { clock, scheduler } = this.parts;
    const untilMs = clock.monotonicMs() + timeoutMs;
    for (let tries = 0; ; tries++) {
      if (this.isClosed) throw new TidelineError('not-leader', 'another node runs the intake now');
      if (this.stage.name === 'gap') throw lastingRefusal(this.problem!.detail);
      const used = this.run && use(this.run).catch(() => null);
      const result = used && (await waitAtMost(scheduler, untilMs - clock.monotonicMs(), used));
      if (result) return result as Result;
      const leftMs = untilMs - clock.monotonicMs();
      if (leftMs <= 0) throw new TidelineError('not-ready', this.behindText);
      await pause(scheduler, Math.min(Math.ceil(leftMs), retryDelayMs(tries, WAIT_RETRY)));
    }
  }

  private async loop(): Promise<void> {
    const { clock, scheduler } = this.parts;
    while (!this.isClosed) {
      try {
        this.stage = await this.attempt();
        this.failure = null;
      } catch (thrown) {
        const { sinceMs = clock.monotonicMs(), count = 0 } = (this.run?.passes ? null : this.failure) ?? {};
        this.failure = { reason: toTidelineError(thrown).message, sinceMs, count: count + 1 };
        this.heardAt = this.run?.state.heardAt ?? this.heardAt;
        this.stage = { name: 'starting' };
      }
      const isStarting = this.stage.name === 'starting';
      if (!this.isClosed)
        await pause(scheduler, isStarting ? retryDelayMs(this.failure?.count ?? 0, RETRY) : RETRY.maxMs);
    }
  }

  private async attempt(): Promise<Stage> {
    const { parts, name, group } = this;
    const { cluster, source, recordBytesMax } = parts;
    assertLevel(cluster.describe(), LEVEL_OF.intakes, 'topics that follow Kafka');
    await ensureStateTopic(cluster);
    const store = await FollowedState.read(parts, name, group);
    const { clusterId, topics } = await cluster.controller.describe();
    const described = topics.find(({ partitions }) => partitions[0].group === group);
    if (described === undefined) return { name: 'starting' };
    if (described.intake !== KAFKA_INTAKE) return this.move(described, store);
    const state: Followed = store.stored ?? (await firstStateOf(parts, this, this.start ?? 'earliest'));
    this.heardAt = state.heardAt;
    if ((state.gap?.recordBytesMax ?? Infinity) < recordBytesMax) state.gap = null;
    if (state.gap === null && (await source.ends(name)).topic.id !== state.sourceId) {
      state.gap = { reason: "Kafka's topic was deleted and created again, or is that of another cluster" };
      await store.save(state);
    }
    if (state.gap !== null) return { name: 'gap', reason: state.gap.reason };
    if (this.isClosed) return { name: 'starting' };
    const run = new TopicRun(parts, logTopicOf(clusterId, described), store, { ...state, wasBound: true });
    this.stage = { name: 'running', run };
    await run.run();
    return { name: 'starting' };
  }

  /** Binds a topic that exists. Its start is stored first, and only once, since the cluster's clients then write to Kafka. */
  private async move(topic: TopicDescription, store: FollowedState): Promise<Stage> {
    const { parts, start, group } = this;
    const reason = await obstacleToMove(parts, topic, { start, wasBound: store.stored?.wasBound === true });
    if (reason !== null) return { name: 'unbound', reason };
    if (store.stored === null) await store.save(await firstStateOf(parts, this, start ?? 'earliest'));
    await parts.cluster.controller.bindTopic({ group, intake: KAFKA_INTAKE });
    return { name: 'starting' };
  }
}
