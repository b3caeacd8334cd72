import type { ClusterAdmin, ClusterDescription } from '#command-log';
import { INTAKE_TOPIC, TidelineError, pause, retryDelayMs, toTidelineError, unknownTopic, withheld } from '#kernel';
import type { FollowedTopic, IntakeSource, NodeId } from '#kernel';
import { isLasting, lastingRefusal, type DeclaredTopics } from '#views';
import { intakeServiceV1, type RequestCall } from '#wire';
import type { IntakeChangeRequest, IntakeDrainAnswer, IntakeDrainRequest, IntakeFollowRequest } from '#wire';
import type { IntakeStatus, NodeProblem } from '#wire';
import { Subscription, combineLatest } from 'rxjs';
import { IntakeRuns } from './intake-runs.js';
import { IntakeState } from './intake-state.js';
import type { TargetParts } from './intake-target.js';
import { copyingText } from './run-topic.js';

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
  readonly node: NodeId;
  readonly cluster: Pick<ClusterAdmin, 'changes' | 'describe' | 'controller' | 'untilApplied' | 'refresh'>;
  readonly declared: DeclaredTopics;
  readonly recordBytesMax: number;
  readonly logger: { log(line: string): void; warn(line: string): void };
}

/** Returns the node that runs the intakes: the leader of their topic, or its first living host if that leader hosts no views. */
const runnerIn = ({ topics, nodes }: ClusterDescription): NodeId | null => {
  const { leader, hosts = [] } = topics.find(({ name }) => name === INTAKE_TOPIC)?.partitions[0] ?? {};
  const described = nodes.find(({ id }) => id === leader);
  if (described === undefined || 'view' in described.addresses) return described?.id ?? null;
  return hosts.find((host) => nodes.some(({ id, alive }) => id === host && alive)) ?? null;
};

/** The intake as every host has it. One node runs it, and the others send their calls there. Two that both run it fence each other. */
export class Intake {
  private readonly runs: IntakeRuns | null;
  private readonly subscription = new Subscription();

  constructor(private readonly parts: IntakeOptions & TargetParts) {
    const { source } = parts;
    this.runs = source && new IntakeRuns({ ...parts, source, say: (line) => parts.logger.log(line) });
  }

  start(): void {
    const { runs } = this;
    const { cluster, declared, node } = this.parts;
    if (runs === null) return;
    this.subscription.add(this.logProblems());
    const changes = combineLatest([cluster.changes, declared.changes]);
    this.subscription.add(changes.subscribe(([now]) => runs.follow(runnerIn(now) === node ? now : null)));
    this.subscription.add(() => runs.follow(null));
  }

  close(): void {
    this.subscription.unsubscribe();
  }

  /** Null unless this node runs the intake. */
  get status(): IntakeStatus | null {
    return this.runs?.status ?? null;
  }

  get problems(): NodeProblem[] {
    const { cluster, node } = this.parts;
    if (this.runs !== null) return this.runs.problems;
    const description = cluster.describe();
    const isNeeded = runnerIn(description) === node && description.topics.some(({ intake }) => intake !== undefined);
    return isNeeded ? [{ code: 'intake-stopped', view: '', detail: this.lackOfSource }] : [];
  }

  /** See `intakeServiceV1.drainIntake`. */
  drainIntake(request: IntakeDrainRequest): Promise<IntakeDrainAnswer> {
    const { topic, wanted } = request;
    return this.atRunner(intakeServiceV1.drainIntake, request, async (timeoutMs) => {
      const { runsHere, parts } = this;
      const before = await runsHere
        .within(timeoutMs, (run) => run.drain(topic, wanted))
        .catch((thrown: unknown) => {
          const { code, message, details } = toTidelineError(thrown);
          throw new TidelineError(code, message, {
            cause: thrown,
            details: { ...details, source: parts.source!.kind },
          });
        });
      return { before };
    });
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
    const change = (): Promise<readonly string[]> => (action === 'remove' ? this.remove(topic) : this.acceptGap(topic));
    return this.atRunner(intakeServiceV1.changeIntake, timed, change, CHANGE_TIMEOUT_MS);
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
      const copied = this.status?.topics.find(({ state, rowsCopied }) => state === 'copying' && rowsCopied > 0);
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

  private get runsHere(): IntakeRuns {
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
    if (removed.length === bound.length)
      await (this.runs?.release() ?? Promise.reject(new Error('this node has no --postgres'))).catch((cause: Error) => {
        const way =
          'A node with --postgres drops it as soon as it can; otherwise drop it with pg_drop_replication_slot';
        throw lastingRefusal(`no topic follows PostgreSQL now, but its slot is not dropped: ${cause.message}. ${way}`);
      });
    return removed.map(({ name }) => name);
  }

  private async atRunner<Request extends { readonly isForwarded: boolean }, Answer>(
    call: RequestCall<Request, Answer, never>,
    request: NoInfer<Request> & { readonly timeoutMs: number },
    here: (timeoutMs: number) => Promise<NoInfer<Answer>>,
    attemptMs = ATTEMPT_MS,
  ): Promise<Answer> {
    const { cluster, hosts, node, clock, scheduler } = this.parts;
    const untilMs = clock.monotonicMs() + request.timeoutMs;
    const leftMs = (): number => Math.max(0, Math.ceil(untilMs - clock.monotonicMs()));
    let reason = 'no node runs the intake';
    for (let attempts = 0; ; attempts++) {
      const runner = runnerIn(cluster.describe());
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
