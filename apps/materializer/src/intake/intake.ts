import type { ClusterAdmin, ClusterDescription } from '#command-log';
import {
  INTAKE_TOPIC,
  KAFKA_INTAKE,
  TidelineError,
  pause,
  retryDelayMs,
  toTidelineError,
  unknownTopic,
  withheld,
} from '#kernel';
import type { FollowedTopic, IntakeSource, NodeId } from '#kernel';
import { isLasting, lastingRefusal, type DeclaredTopics } from '#views';
import { intakeServiceV1, type RequestCall } from '#wire';
import type { IntakeChangeRequest, IntakeDrainAnswer, IntakeDrainRequest, IntakeFollowRequest } from '#wire';
import type { IntakeStatus, IntakeTimeAnswer, IntakeTimeRequest, NodeProblem } from '#wire';
import { Subscription, combineLatest } from 'rxjs';
import type { IntakeRun } from './postgres/intake-run.js';
import { runnerOf } from './intake-runner.js';
import { PostgresIntake } from './postgres/postgres-intake.js';
import { IntakeState } from './postgres/intake-state.js';
import { KafkaIntake, type KafkaIntakeOptions } from './kafka/kafka-intake.js';
import { KafkaWrites } from './kafka/kafka-writes.js';
import type { TopicIntake } from './kafka/topic-intake.js';
import type { TopicRunParts } from './kafka/topic-run.js';
import { copyingText } from './postgres/run-topic.js';

const RETRY = { minMs: 2, maxMs: 100 };
/** A node that does not answer may have been replaced, so it gets this long before the caller looks again. */
const ATTEMPT_MS = 1_000;
/** The asked node's own timeout comes first, since its error has the reason. */
const ANSWER_SLACK_MS = 200;
const CHANGE_TIMEOUT_MS = 10_000;
const LOOK_EVERY_MS = 1_000;
const LOOKS_PER_PROGRESS = 5;

export interface IntakeOptions {
  /** Null on a node without `--postgres`. */
  readonly source: IntakeSource | null;
  /** Null on a node without `--kafka-follow`. */
  readonly kafka: KafkaIntakeOptions | null;
  readonly node: NodeId;
  readonly cluster: Pick<ClusterAdmin, 'changes' | 'describe' | 'controller' | 'untilApplied' | 'refresh' | 'catchUp'>;
  readonly declared: DeclaredTopics;
  readonly recordBytesMax: number;
  readonly logger: { log(line: string): void; warn(line: string): void };
}

/**
 * The intakes as every host has them. One node runs that of PostgreSQL, and one that of each topic which follows Kafka. The others send
 * their calls there. Two nodes that run the same intake fence each other.
 */
export class Intake {
  readonly kafka: KafkaIntake | null;
  readonly kafkaWrites: KafkaWrites | undefined;
  private readonly runs: PostgresIntake | null;
  private readonly subscription = new Subscription();

  constructor(private readonly parts: IntakeOptions & Omit<TopicRunParts, 'source'>) {
    const { source, kafka } = parts;
    this.runs = source && new PostgresIntake({ ...parts, source, say: (line) => parts.logger.log(line) });
    this.kafka = kafka && new KafkaIntake({ ...parts, ...kafka });
    this.kafkaWrites = kafka?.isWritable ? new KafkaWrites({ ...parts, ...kafka }, this) : undefined;
  }

  start(): void {
    const { runs, kafka } = this;
    const { cluster, declared, node } = this.parts;
    if (runs === null && kafka === null) return;
    const follow = (now: ClusterDescription | null): void => {
      runs?.follow(now && runnerOf(now, INTAKE_TOPIC) === node ? now : null);
      kafka?.follow(now);
    };
    this.subscription.add(this.logProblems());
    this.subscription.add(combineLatest([cluster.changes, declared.changes]).subscribe(([now]) => follow(now)));
    this.subscription.add(() => follow(null));
  }

  close(): void {
    this.subscription.unsubscribe();
  }

  /** One status for each source whose intake this node runs. */
  get statuses(): IntakeStatus[] {
    return [this.runs, this.kafka].flatMap((each) => each?.status ?? []);
  }

  get problems(): NodeProblem[] {
    const { cluster, node } = this.parts;
    const description = cluster.describe();
    const lacks = description.topics.flatMap(({ name, intake }) => {
      if (intake === undefined || runnerOf(description, intake === KAFKA_INTAKE ? name : INTAKE_TOPIC) !== node)
        return [];
      if (intake === KAFKA_INTAKE) return this.kafka?.names(name) ? [] : this.lackOfKafka(name);
      return this.runs === null ? this.lackOfSource : [];
    });
    const stops = [...new Set(lacks)].map((detail) => ({ code: 'intake-stopped', view: '', detail }));
    return [...stops, ...(this.runs?.problems ?? []), ...(this.kafka?.problems ?? [])];
  }

  /** See `intakeServiceV1.drainIntake`. */
  drainIntake(request: IntakeDrainRequest): Promise<IntakeDrainAnswer> {
    return this.atRunnerOfTopic(intakeServiceV1.drainIntake, request, {
      kafka: (intake, timeoutMs) => intake.drain(timeoutMs),
      postgres: (run) => run.drain(request.topic, null).then(() => ({ isDecoded: false })),
    });
  }

  /** See `intakeServiceV1.intakeTime`. */
  intakeTime(request: IntakeTimeRequest): Promise<IntakeTimeAnswer> {
    return this.atRunnerOfTopic(intakeServiceV1.intakeTime, request, {
      kafka: (intake, timeoutMs) => intake.time(request, timeoutMs),
      postgres: async (run) => ({ before: await run.drain(request.topic, request.wanted), partition: 0, reason: '' }),
    });
  }

  /** See `intakeServiceV1.followsKafka`. */
  async followsKafka({ topic }: { readonly topic: string }): Promise<boolean> {
    return this.kafka?.names(topic) === true;
  }

  /** See `intakeServiceV1.followTopic`. */
  followTopic(request: IntakeFollowRequest): Promise<void> {
    const follows = JSON.parse(request.follows) as FollowedTopic;
    return this.atRunner(intakeServiceV1.followTopic, request, (timeoutMs) => {
      this.runsHere.introduce(follows);
      return this.runsHere.within(timeoutMs, async (run) => run.assertFollows(follows.name));
    });
  }

  /** See `intakeServiceV1.changeIntake`. */
  async changeIntake(request: IntakeChangeRequest): Promise<readonly string[]> {
    const { action, topic } = request;
    const { topics } = await this.parts.cluster.controller.describe();
    if (topic !== null && !topics.some(({ name }) => name === topic)) throw unknownTopic(topic);
    if (!topics.some(({ name }) => name === INTAKE_TOPIC)) return [];
    const timed = { ...request, timeoutMs: CHANGE_TIMEOUT_MS };
    if (topics.some(({ name, intake }) => name === topic && intake === KAFKA_INTAKE)) {
      if (action === 'remove') return this.remove(topic);
      const accept = async (): Promise<string[]> => ((await this.kafkaHere(topic!).acceptGap()) ? [topic!] : []);
      return this.atRunner(intakeServiceV1.changeIntake, timed, accept, { attemptMs: CHANGE_TIMEOUT_MS, led: topic! });
    }
    const change = (): Promise<readonly string[]> => (action === 'remove' ? this.remove(topic) : this.acceptGap(topic));
    return this.atRunner(intakeServiceV1.changeIntake, timed, change, { attemptMs: CHANGE_TIMEOUT_MS });
  }

  /** Logs each problem when it appears, and the progress of a long copy. Returns the function that ends this. */
  private logProblems(): () => void {
    const { scheduler, logger } = this.parts;
    let [said, looks] = [new Set<string>(), 0];
    const look = (): void => {
      // A problem whose figures change is the same problem.
      const problems = new Map(this.problems.map(({ detail }) => [detail.replace(/\d+/g, ''), withheld(detail)]));
      for (const [name, detail] of problems) if (!said.has(name)) logger.warn(detail);
      said = new Set(problems.keys());
      const copied = this.runs?.status?.topics.find(({ state, rowsCopied }) => state === 'copying' && rowsCopied > 0);
      looks = copied === undefined ? 0 : looks + 1;
      if (copied !== undefined && looks % LOOKS_PER_PROGRESS === 0) logger.log(copyingText(copied));
      cancel = scheduler.after(LOOK_EVERY_MS, look);
    };
    let cancel = scheduler.after(LOOK_EVERY_MS, look);
    return () => cancel();
  }

  private get lackOfSource(): string {
    return `topics follow PostgreSQL, and node ${this.parts.node}, which runs the intake, has no --postgres. Give it to all nodes, or end that with: tideline intake remove`;
  }

  private lackOfKafka(topic: string): string {
    return `topic ${topic} follows Kafka, and node ${this.parts.node}, which runs its intake, lacks it in --kafka-follow. Give that to all nodes, or end it with: tideline intake remove ${topic}`;
  }

  private kafkaHere(topic: string): TopicIntake {
    if (!this.kafka?.names(topic)) throw lastingRefusal(this.lackOfKafka(topic));
    return this.kafka.of(topic);
  }

  private get runsHere(): PostgresIntake {
    if (this.runs === null) throw lastingRefusal(this.lackOfSource);
    return this.runs;
  }

  private acceptGap(topic: string | null): Promise<readonly string[]> {
    return this.runsHere.between(async () => {
      const state = await IntakeState.read(this.parts, this.parts.source!.kind);
      const gaps = state.topics.filter(({ follows, gap }) => gap !== null && (topic ?? follows.name) === follows.name);
      for (const each of gaps) each.gap = null;
      await state.save();
      return gaps.map(({ follows }) => follows.name);
    });
  }

  private async remove(topic: string | null): Promise<readonly string[]> {
    const { cluster } = this.parts;
    const bound = (await cluster.controller.describe()).topics.filter(({ intake }) => intake !== undefined);
    const removed = bound.filter(({ name }) => (topic ?? name) === name);
    for (const { partitions } of removed)
      await cluster.controller.bindTopic({ group: partitions[0].group, intake: null });
    await cluster.untilApplied((await cluster.controller.describe()).metadataOffset);
    await cluster.refresh();
    const ofPostgres = bound.filter(({ intake }) => intake !== KAFKA_INTAKE);
    const isOnlyKafka = removed.length > 0 && !removed.some((each) => ofPostgres.includes(each));
    if (!isOnlyKafka && ofPostgres.every((each) => removed.includes(each)))
      await (this.runs?.release() ?? Promise.reject(new Error('this node has no --postgres'))).catch((cause: Error) => {
        const way =
          'A node with --postgres drops it as soon as it can; otherwise drop it with pg_drop_replication_slot';
        throw lastingRefusal(`no topic follows PostgreSQL now, but its slot is not dropped: ${cause.message}. ${way}`);
      });
    return removed.map(({ name }) => name);
  }

  private async atRunnerOfTopic<Request extends IntakeDrainRequest, Answer>(
    call: RequestCall<Request, Answer, never>,
    request: NoInfer<Request>,
    here: {
      kafka(intake: TopicIntake, timeoutMs: number): Promise<NoInfer<Answer>>;
      postgres(run: IntakeRun): Promise<NoInfer<Answer>>;
    },
  ): Promise<Answer> {
    const { log, cluster } = this.parts;
    const { topic } = request;
    const sourceOf = (): string | undefined => log.topics.find(({ name }) => name === topic)?.intake;
    // The caller may have learnt of the binding first.
    if (sourceOf() === undefined) await cluster.catchUp();
    const source = sourceOf();
    if (source === undefined) throw new TidelineError('not-ready', `topic ${topic} follows no source now`);
    const isKafka = source === KAFKA_INTAKE;
    const answer = (timeoutMs: number): Promise<Answer> =>
      (isKafka ? here.kafka(this.kafkaHere(topic), timeoutMs) : this.runsHere.within(timeoutMs, here.postgres)).catch(
        (cause: unknown) => {
          const { code, message, details } = toTidelineError(cause);
          throw new TidelineError(code, message, { cause, details: { ...details, source } });
        },
      );
    return this.atRunner(call, request, answer, isKafka ? { led: topic } : {});
  }

  /** The runner is that of the topic `led`. */
  private async atRunner<Request extends { readonly isForwarded: boolean }, Answer>(
    call: RequestCall<Request, Answer, never>,
    request: NoInfer<Request> & { readonly timeoutMs: number },
    here: (timeoutMs: number) => Promise<NoInfer<Answer>>,
    { attemptMs = ATTEMPT_MS, led = INTAKE_TOPIC }: { readonly attemptMs?: number; readonly led?: string } = {},
  ): Promise<Answer> {
    const { cluster, hosts, node, clock, scheduler } = this.parts;
    const untilMs = clock.monotonicMs() + request.timeoutMs;
    const leftMs = (): number => Math.max(0, Math.ceil(untilMs - clock.monotonicMs()));
    let reason = 'no node runs the intake';
    for (let attempts = 0; ; attempts++) {
      const runner = runnerOf(cluster.describe(), led);
      const timeoutMs = Math.min(leftMs(), attemptMs);
      try {
        if (runner === node) return await here(leftMs());
        if (request.isForwarded) throw new TidelineError('not-leader', 'another node runs the intake now');
        if (runner !== null)
          return await hosts.ask(
            runner,
            call,
            { ...request, timeoutMs, isForwarded: true },
            timeoutMs + ANSWER_SLACK_MS,
          );
      } catch (thrown) {
        const error = toTidelineError(thrown);
        if (request.isForwarded || isLasting(error) || !(error.retriable || error.code === 'connection-lost'))
          throw error;
        // The last attempt may be too short to learn the reason.
        if (error.code === 'not-ready' || attempts === 0) reason = error.message;
      }
      if (leftMs() === 0) throw new TidelineError('not-ready', reason);
      await pause(scheduler, Math.min(leftMs(), retryDelayMs(attempts, RETRY)));
    }
  }
}
