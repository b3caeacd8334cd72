import type { ClusterDescription } from '#command-log';
import {
  TidelineError,
  isTidelineError,
  pause,
  retryDelayMs,
  toTidelineError,
  waitAtMost,
  type FollowedTopic,
} from '#kernel';
import { followedTopicOf, isLasting, lastingRefusal, type DeclaredTopics } from '#views';
import type { IntakeStatus, NodeProblem } from '#wire';
import { IntakeRun, type RunEnd, type RunParts } from './intake-run.js';
import { IntakeState } from './intake-state.js';

const RETRY = { minMs: 20, maxMs: 2_000 };
/** Readers have a refusing source asked again at most this often. */
const HURRY_MS = 100;
const REPEATS_MAX = 4;
const DRAIN_RETRY = { minMs: 2, maxMs: 50 };
/** Other failures than the source's refusal are reported once this many runs in a row have had one. */
const FAILURES_REPORTED = 4;
/** A run that has followed the source for this many seconds has got past what made earlier ones fail. */
const PROVEN_TICKS = 2;

export interface PostgresIntakeParts extends Omit<RunParts, 'followsOf'> {
  readonly declared: Pick<DeclaredTopics, 'byName'>;
}

type Failure = Exclude<RunEnd, string> & { readonly count: number };

/** The runs of an intake on this node, one after the other, while it is the node's turn. */
export class PostgresIntake {
  private run: IntakeRun | null = null;
  private lastShown: IntakeRun | null = null;
  private failure: Failure | null = null;
  /** The bound topics with their declarations, whose change restarts the run; null while it is another node's turn. */
  private basis: string | null = null;
  private isLooping = false;
  private attempts = 0;
  /** The number of the last attempt that has failed. */
  private failedAttempt = 0;
  private hurry: () => void = () => undefined;
  /** Runs and changes of the state take turns. */
  private lastTurn: Promise<unknown> = Promise.resolve();
  /** The declarations that other nodes have sent. */
  private readonly introduced = new Map<string, FollowedTopic>();
  private description: ClusterDescription | null = null;

  constructor(private readonly parts: PostgresIntakeParts) {}

  /** Takes the cluster's description while it is this node's turn, and null otherwise. It is also called when the declarations change. */
  follow(description: ClusterDescription | null): void {
    const { parts } = this;
    const bound = description?.topics.filter(({ intake }) => intake === parts.source.kind);
    const basis = bound?.map(({ name, partitions }) => [partitions[0].group, this.followsOf(name, null)]);
    const before = this.basis;
    this.description = description;
    this.basis = basis === undefined ? null : JSON.stringify(basis);
    if (this.basis === before) return;
    if (this.basis === null) this.lastShown = this.failure = null;
    this.run?.restart();
    this.hurry();
    void this.loop();
  }

  introduce(follows: FollowedTopic): void {
    if (this.shown?.topicNamed(follows.name) !== undefined) return;
    this.introduced.set(follows.name, follows);
    this.follow(this.description);
  }

  followsOf(name: string, stored: FollowedTopic | null): FollowedTopic | null {
    const declared = this.parts.declared.byName.get(name);
    return (declared && followedTopicOf(declared)) ?? stored ?? this.introduced.get(name) ?? null;
  }

  /** Resolves with the result of `use` on a run, and tries again on later runs while that is not ready. */
  async within<Result>(timeoutMs: number, use: (run: IntakeRun) => Promise<Result>): Promise<Result> {
    const { clock, scheduler, source } = this.parts;
    const untilMs = clock.monotonicMs() + timeoutMs;
    const attemptsBefore = this.attempts;
    for (let tries = 0; ; tries++) {
      let error = new TidelineError('not-ready', 'the intake is starting');
      if (this.basis === null) throw new TidelineError('not-leader', 'another node runs the intake now');
      try {
        const used = this.run && use(this.run).then((result) => ({ result }));
        const inTime = used && (await waitAtMost(scheduler, untilMs - clock.monotonicMs(), used));
        if (inTime) return (inTime as Awaited<NonNullable<typeof used>>).result;
        if (used) error = new TidelineError('not-ready', `the intake has not caught up with ${source.label}`);
      } catch (thrown) {
        error = toTidelineError(thrown);
      }
      if (isLasting(error)) throw error;
      const { stoppage } = this;
      // The cause of an earlier refusal may be gone, so only that of a later attempt counts.
      if (this.failure?.isRefusal && this.failedAttempt > attemptsBefore && stoppage) throw lastingRefusal(stoppage);
      const leftMs = untilMs - clock.monotonicMs();
      if (leftMs <= 0) throw new TidelineError('not-ready', stoppage ? `${error.message}; ${stoppage}` : error.message);
      if (this.failure?.isRefusal) this.hurry();
      await pause(scheduler, Math.min(leftMs, retryDelayMs(tries, DRAIN_RETRY)));
    }
  }

  /**
   * Ends the present run, and does the work before the next one begins. The work is repeated if its save fails the bookmark: the last save of
   * that run may still be under way, and a bookmark that is read just after an append may be outdated.
   */
  between<Result>(work: () => Promise<Result>): Promise<Result> {
    const done = this.inTurn(async () => {
      for (let failures = 0; ; failures++) {
        try {
          return await work();
        } catch (error) {
          if (!isTidelineError(error, 'condition-failed') || failures === REPEATS_MAX) throw error;
          await pause(this.parts.scheduler, retryDelayMs(failures, RETRY));
        }
      }
    });
    this.run?.restart();
    return done;
  }

  /** Resolves when the source keeps nothing for the intake. No topic may be bound. */
  release(): Promise<void> {
    return this.between(async () => {
      const end = await this.attempt();
      if (typeof end !== 'string') throw end.error;
    });
  }

  /** The last run that has known its topics. */
  private get shown(): IntakeRun | null {
    return this.basis !== null && this.run?.isFenced ? this.run : this.lastShown;
  }

  /** Why the intake as a whole does not go on, or null. */
  private get stoppage(): string | null {
    const { failure, run, parts } = this;
    const isMended = run?.isFollowing && (failure?.isRefusal || run.ticks >= PROVEN_TICKS);
    const isReported = failure !== null && !isMended && (failure.isRefusal || failure.count >= FAILURES_REPORTED);
    const why = run?.holdup ?? (isReported ? failure.error.message : null);
    return why === null ? null : `the intake of ${parts.source.label} is held up: ${why}`;
  }

  get problems(): NodeProblem[] {
    const { shown, stoppage } = this;
    const topics = shown?.topics ?? [];
    const gaps = topics
      .filter(({ stored }) => stored.gap !== null)
      .map(({ stored: { follows, gap } }) => ({
        code: 'intake-gap',
        detail: `topic ${follows.name} may lack events: ${gap}. To accept that: tideline intake accept-gap ${follows.name}`,
      }));
    const undeclared = topics
      .filter(({ follows }) => !this.isDeclared(follows.name))
      .map(({ follows: { name } }) => ({
        code: 'intake-unbound',
        detail: `topic ${name} follows ${this.parts.source.label}, and is not declared so. To end that: tideline intake remove ${name}`,
      }));
    const stops = [stoppage, ...topics.map(({ problem }) => problem)].flatMap((detail) =>
      detail === null ? [] : { code: 'intake-stopped', detail },
    );
    return [...stops, ...gaps, ...undeclared, ...(shown?.lag.warnings ?? [])].map((each) => ({ ...each, view: '' }));
  }

  get status(): IntakeStatus | null {
    const { shown, run, parts } = this;
    if (shown === null || shown.topics.length === 0) return null;
    const state = this.stoppage !== null ? 'stopped' : run?.isFollowing ? 'following' : 'starting';
    const { kind: source, label } = parts.source;
    return { source, label, state, ...shown.lag.figures, topics: shown.topics.map(({ status }) => status) };
  }

  private isDeclared(name: string): boolean {
    const declared = this.parts.declared.byName.get(name);
    return declared !== undefined && followedTopicOf(declared) !== null;
  }

  private inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    const done = this.lastTurn.then(work);
    this.lastTurn = done.catch(() => undefined);
    return done;
  }

  private async loop(): Promise<void> {
    const { scheduler } = this.parts;
    if (this.isLooping) return;
    this.isLooping = true;
    while (this.basis !== null) {
      const { basis } = this;
      const end = await this.inTurn(() => this.attempt());
      if (end === 'idle' && this.basis === basis) break;
      if (typeof end === 'string' || this.basis === null) continue;
      const delayMs = retryDelayMs(this.failure!.count - 1, RETRY);
      const hurried = new Promise<void>((resolve) => (this.hurry = resolve));
      await pause(scheduler, Math.min(delayMs, HURRY_MS));
      if (delayMs > HURRY_MS) await waitAtMost(scheduler, delayMs - HURRY_MS, hurried);
    }
    this.isLooping = false;
  }

  private async attempt(): Promise<RunEnd> {
    const { parts, basis } = this;
    const attempt = ++this.attempts;
    let end: RunEnd;
    let isProven = false;
    try {
      const state = await IntakeState.read(parts, parts.source.kind);
      if (this.basis !== basis || basis === null) return 'restart';
      const run = (this.run = new IntakeRun(
        { ...parts, followsOf: (name, stored) => this.followsOf(name, stored) },
        state,
      ));
      end = await run.ended;
      isProven = run.ticks >= PROVEN_TICKS;
      if (run.hasFollowed && this.failure?.isRefusal) this.failure = null;
    } catch (thrown) {
      end = { error: toTidelineError(thrown), isRefusal: false };
    }
    this.lastShown = this.basis === null ? null : this.shown;
    this.run = null;
    if (isProven || end === 'idle') this.failure = null;
    if (typeof end === 'string' || this.basis === null) return end;
    this.failure = { ...end, count: (this.failure?.count ?? 0) + 1 };
    this.failedAttempt = attempt;
    return end;
  }
}
