import {
  META_GROUP,
  NO_NODE,
  RepeatWindow,
  TidelineError,
  asNodeId,
  errorOfCall,
  isRegionUnreachable,
  isTidelineError,
  lastAttemptMsMin,
  retryDelayMs,
  toTidelineError,
  type Clock,
  type GroupId,
  type NodeId,
  type Offset,
  type Rng,
  type Scheduler,
} from '#kernel';
import type { DeadlineWheel } from '#net';
import type { ClusterDescription } from './cluster-admin.js';
import { NO_CLUSTER, type ClusterMap } from './cluster-map.js';
import type { Target } from './command-log.js';
import type { LogNode } from './log-node.js';
import { sharedRequest } from './shared-request.js';

/** The most `not-leader` hints that are followed without a pause, so that two nodes that point at each other cause no busy loop. */
const HINTS_FOLLOWED_MAX = 3;
/** The longest time for which a node that lags delays the acknowledgement of a change of the metadata. */
const APPLIED_WAIT_MS = 2_000;
const APPLIED_PAUSE = { minMs: 2, maxMs: 100 };

/** The target for group 0, which belongs to no topic. */
export const METADATA: Target = { topic: '__meta', partition: 0 };

export interface Call<T> {
  readonly timeoutMs: number;
  /** A fixed time limit per attempt, which may exceed the rest of `timeoutMs`. By default an attempt ends within `timeoutMs`. */
  readonly attemptMs?: number;
  /** The time for one more search after an attempt without an answer, since a leader that hangs may have a successor by then. */
  readonly afterSilenceMs?: number;
  /** True if an attempt whose outcome is unknown may be repeated. */
  readonly repeatable: boolean;
  /** True for a write that is repeatable only while the cluster remembers its idempotency key. */
  readonly hasKey?: boolean;
  /** False if `sequence-gap` is left to the caller, which knows when the previous batch has arrived. Default true. */
  readonly retriesSequenceGaps?: boolean;
  /** `attempt` counts the attempts that reached a node, from 0. */
  readonly run: (node: LogNode, group: GroupId, attempt: number) => Promise<T>;
}

/**
 * Finds each partition's leader, follows it when it changes, and retries calls where that is safe.
 *
 *     append ──► leader known? ──no──► refresh, pause
 *                  │ yes                         ▲
 *                  ▼                             │ not-leader (hint: at once), connection lost, overloaded …
 *                LogNode.append ─────────────────┘
 *
 * If one attempt has an unknown outcome, the call's outcome is unknown even if a later attempt is rejected.
 */
export class LeaderCalls {
  private readonly clock: Clock;
  private readonly rng: Rng;
  private readonly map: ClusterMap;
  /** Close listeners of the calls that wait for their next attempt, and of tails. */
  private readonly closeListeners = new Set<() => void>();
  isClosed = false;

  constructor(
    private readonly parts: {
      readonly map: ClusterMap;
      readonly clock: Clock;
      readonly scheduler: Scheduler;
      readonly rng: Rng;
      readonly deadlines: DeadlineWheel;
      readonly attemptTimeoutMs: number;
      /** Asks the leader of the metadata. */
      readonly describe: () => Promise<ClusterDescription>;
    },
  ) {
    this.clock = parts.clock;
    this.rng = parts.rng;
    this.map = parts.map;
  }

  /** Runs the call on the partition's leader until it succeeds, fails for good, or its time is over. */
  async onLeader<T>(asked: Target, call: Call<T>): Promise<T> {
    this.assertOpen();
    const deadline = this.clock.monotonicMs() + call.timeoutMs;
    const target = await this.lookUp(asked);
    const window = call.hasKey === true ? new RepeatWindow(this.clock, call.timeoutMs) : null;
    let inDoubt = false;
    let reached = 0;
    let hints = 0;
    for (let attempt = 0; ;) {
      const remainingMs = deadline - this.clock.monotonicMs();
      let error: TidelineError;
      window?.beginAttempt();
      try {
        return await this.attempt(
          target,
          call.attemptMs ?? (call.repeatable ? Math.min(remainingMs, this.parts.attemptTimeoutMs) : remainingMs),
          (node, group) => call.run(node, group, reached++),
        );
      } catch (thrown) {
        error = toTidelineError(thrown);
      }
      if (error.code === 'timeout' && call.afterSilenceMs !== undefined)
        return this.onLeader(target, { timeoutMs: call.afterSilenceMs, repeatable: call.repeatable, run: call.run });
      if (error.outcome === 'unknown') inDoubt = true;
      window?.noteFailure(error);
      if (isRegionUnreachable(error)) void this.map.refresh();
      if (!this.mayRepeat(error, call)) throw errorOfCall(error, inDoubt, false);
      const leftMs = deadline - this.clock.monotonicMs();
      const spareMs = leftMs - (inDoubt || call.attemptMs !== undefined ? 0 : lastAttemptMsMin(call.timeoutMs));
      if (namesLeader(error) && hints < HINTS_FOLLOWED_MAX && spareMs > 0) {
        hints++;
        continue;
      }
      hints = 0;
      void this.map.refresh();
      // A batch that overtook its predecessor waits only for that batch's retry, not for an election.
      const pauseMs = error.code === 'sequence-gap' ? 1 : retryDelayMs(attempt++, { rng: this.rng });
      const isTooLate = pauseMs >= spareMs;
      if (leftMs > 0) await this.sleep(isTooLate ? leftMs : pauseMs);
      if (this.isClosed)
        throw errorOfCall(new TidelineError('shutting-down', 'the command log is closed'), inDoubt, false);
      if (isTooLate || this.clock.monotonicMs() >= deadline) throw errorOfCall(error, inDoubt, true);
    }
  }

  /** Returns the delay before a barrier request is retried, or null for no retry. */
  retryAfterMs(error: TidelineError, attempt: number): number | null {
    if (isRegionUnreachable(error)) void this.map.refresh();
    if (this.isClosed || !error.retriable || isRegionUnreachable(error)) return null;
    if (namesLeader(error) && attempt < HINTS_FOLLOWED_MAX) return 0;
    void this.map.refresh();
    return retryDelayMs(attempt, { rng: this.rng });
  }

  private mayRepeat(error: TidelineError, { repeatable, retriesSequenceGaps = true }: Call<unknown>): boolean {
    if (error.code === 'sequence-gap' && !retriesSequenceGaps) return false;
    // An unreachable region, an open transaction or a full disk is unlikely to clear within the timeout, so the call fails at once.
    if (isRegionUnreachable(error) || error.code === 'transaction-open') return false;
    return error.retriable && error.code !== 'storage-full' && (repeatable || error.outcome === 'rejected');
  }

  async attempt<T>(target: Target, timeoutMs: number, run: (node: LogNode, group: GroupId) => Promise<T>): Promise<T> {
    const partition = target === METADATA ? null : this.map.partition(target);
    const group = partition?.group ?? META_GROUP;
    const region = partition && this.map.regionOutOfReach(partition);
    if (region !== null) {
      const message = `region ${region}, where ${target.topic} votes, cannot be reached from here`;
      throw new TidelineError('no-leader', message, { details: { region } });
    }
    const node = this.map.leaderNode(group, partition);
    if (node === null) {
      throw noLeader(target);
    }
    try {
      return await this.within(timeoutMs, run(node, group));
    } catch (thrown) {
      const hint = isTidelineError(thrown) ? leaderIn(thrown) : null;
      if (hint !== null) {
        this.map.learnNotLeader(group, node.id, hint);
        if (hint === NO_NODE && partition !== null) throw noLeader(target);
      } else if (target === METADATA && toTidelineError(thrown).retriable) {
        // Descriptions do not name the leader of group 0, so a failing one is forgotten here.
        this.map.learnNotLeader(group, node.id, NO_NODE);
      }
      throw thrown;
    }
  }

  /** Rejects with an unknown outcome when a call that was sent has no answer in time. */
  within<T>(timeoutMs: number, answer: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const forget = this.parts.deadlines.after(timeoutMs, () => {
        reject(new TidelineError('timeout', `no answer within ${Math.round(timeoutMs)} ms`));
      });
      answer.then(
        (value) => {
          forget();
          resolve(value);
        },
        (thrown: unknown) => {
          forget();
          reject(toTidelineError(thrown));
        },
      );
    });
  }

  /**
   * Resolves with the target and its topic's id, so that retries cannot reach a later topic of the same name. An unknown partition is
   * looked up at the leader of the metadata, because other nodes may lag. If no node has described the cluster yet, it resolves anyway and
   * leaves that to the retries. Errors: `unknown-topic` · `unknown-partition` · `no-leader` …
   */
  async lookUp(target: Target): Promise<Target> {
    if (target === METADATA) return target;
    if (!this.map.has(target) && this.map.current === NO_CLUSTER) await this.map.refresh();
    if (!this.map.has(target) && this.map.current !== NO_CLUSTER) {
      await this.refreshTopics();
      this.map.partition(target);
    }
    return this.map.identified(target);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        cancel();
        this.closeListeners.delete(wake);
        resolve();
      };
      const cancel = this.parts.scheduler.after(ms, wake);
      this.closeListeners.add(wake);
    });
  }

  /** Calls the listener when the log is closed. Returns a function that removes the listener. */
  onClose(listener: () => void): () => void {
    if (this.isClosed) listener();
    this.closeListeners.add(listener);
    return () => this.closeListeners.delete(listener);
  }

  close(): void {
    this.isClosed = true;
    for (const listener of this.closeListeners) listener();
  }

  assertOpen(): void {
    if (this.isClosed) throw new TidelineError('shutting-down', 'the command log is closed');
  }

  /** Refreshes the topics from the leader of the metadata. */
  readonly refreshTopics = sharedRequest(() =>
    this.parts.describe().then((description) => this.map.learnTopics(description)),
  );

  /** See `ClusterAdmin.untilApplied`. */
  async untilApplied(offset: Offset): Promise<void> {
    const deadline = this.clock.monotonicMs() + APPLIED_WAIT_MS;
    const waits = this.map.logNodes.map(async (node) => {
      for (let attempt = 0; !this.isClosed && this.clock.monotonicMs() < deadline; attempt++) {
        const description = await this.map.describe(node, deadline - this.clock.monotonicMs());
        if (description === null || description.metadataOffset >= offset) return;
        await this.sleep(retryDelayMs(attempt, APPLIED_PAUSE));
      }
    });
    await Promise.all(waits);
  }
}

const noLeader = ({ topic, partition }: Target): TidelineError =>
  new TidelineError('no-leader', `no leader of ${topic}/${partition} is known`);

/** Returns the leader hint in an error: NO_NODE if the answering node knows no leader, null if the error is of another kind. */
const leaderIn = ({ code, details: { leader } }: TidelineError): NodeId | null => {
  if (typeof leader === 'number') return asNodeId(leader);
  return code === 'not-leader' ? NO_NODE : null;
};

const namesLeader = (error: TidelineError): boolean => (leaderIn(error) ?? NO_NODE) !== NO_NODE;
