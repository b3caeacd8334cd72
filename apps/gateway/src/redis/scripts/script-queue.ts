import {
  LEVEL_OF,
  isTidelineError,
  partitionOf,
  pause,
  randomBelow,
  toTidelineError,
  type TidelineError,
} from '#kernel';
import { HOLD_MS_MAX } from '#command-log';
import type { ReadPoint } from '#views';
import { ScriptInterrupted, ScriptStopped, type Interpreter, type Reply, type RespVersion } from '#redis';
import type { ScriptIdentity } from '#wire';
import { RedisError, TRY_AGAIN, errorReply, isTryAgain, replyOf } from '../errors.js';
import type { RedisServer } from '../redis-server.js';
import type { TrackedCommand } from '../tracking/tracked-command.js';
import { failureReply, isOutage, withOutcome } from './outages.js';
import { PartitionCopies } from './partition-copies.js';
import { newScriptKey } from './receipts.js';
import { ScriptedCommands, type ScriptPlace } from './scripted-commands.js';

/** A script with its arguments, or a transaction that has scripts. It may run several times. @throws (rejects) as ScriptedCommands */
export type ScriptJob = (commands: ScriptedCommands) => Promise<Reply>;

export interface ScriptWork {
  readonly job: ScriptJob;
  /** The keys that the script has declared. */
  readonly keys: readonly Buffer[];
  readonly tracked?: TrackedCommand | undefined;
}

export interface ScriptAttempt extends ScriptWork {
  /** Null if the script leaves no receipt. */
  readonly identity: ScriptIdentity | null;
  /** The protocol of the client, in which a receipt has the reply. */
  readonly version: RespVersion;
}

interface Waiting extends ScriptPlace, ScriptAttempt {
  readonly answer: (reply: Reply) => void;
  readonly fail: (outage: TidelineError) => void;
}

/**
 * The most scripts in one group, and the time within which they must start. Appending a group takes the same time whatever its size, about
 * 50 ms on a busy machine. But the longer a group runs, the more likely other clients change its entries.
 */
const GROUP_SCRIPTS_MAX = 256;
const GROUP_MS = 100;
const GROUP_MS_AFTER_CONFLICT = 10;
/**
 * The most by which the read point of a script's copies may precede its arrival. The log must then confirm the copies. Time stands still at
 * that point while the script runs, so on a busy partition its PTTL may be too high by this much.
 */
const POINT_AGE_MS_MAX = 25;
const WAITING_MAX = 100_000;
/** The most attempts of a script whose entries are changed by writers outside this queue. */
const CONFLICTS_MAX = 20;
const PAUSE_MS_MAX = 10;
/** At `--memory-max`, scripts may add this much in all to entries that exist. A queue is paused that way before it is deleted. */
const SPARE_BYTES = 64 * 1024;

const BUSY = new RedisError('BUSY the entries of the script were changed by others again and again');
const TOO_MANY = new RedisError('BUSY too many scripts wait');

/** The result of one run of a group of scripts. A run that is not done has had no effect. */
interface GroupAttempt {
  readonly replies: readonly Reply[];
  readonly isDone: boolean;
}

/** The reply to a script that this run has not changed anything for. */
const refusalOf = ({ identity }: ScriptAttempt, error: unknown): Reply =>
  failureReply(error, identity?.isRepeated === true);

/** A tracking client has groups of its own, because it recognises its writes by their offsets. */
const mayShareGroup = (a: Waiting, b: Waiting): boolean =>
  a.user === b.user && a.database === b.database && a.tracked?.client === b.tracked?.client;

/**
 * Queues the scripts of one partition. Scripts that arrive during an append run as a group, each on the state that the earlier ones left.
 * A group is one batch in the log: guards with the versions of all entries read, then a record with the steps of each changed entry.
 *
 *     copies at a barrier ─► scripts, one after the other ─► [guard · steps of a · steps of b] ─► replies
 *              ▲                                                        │ an entry has another version
 *              └────────────────────────────────────────────────────────┘
 *
 * The guards prove that the copies were current, so a group that writes depends on no barrier. A busy queue therefore begins where its last
 * append ended, and lets scripts join a group that is running. If such a group writes nothing, a barrier checks its copies afterwards.
 * After a conflict the leader holds back the partition's other appends, so that plain commands on the same keys cannot starve a script.
 */
export class ScriptQueue {
  private readonly waiting: Waiting[] = [];
  private isRunning = false;
  private spareBytes = SPARE_BYTES;
  /** The end of the last group's append, and the monotonic time at which it was sent. Null if that group appended nothing. */
  private lastAppend: { readonly at: ReadPoint; readonly sentMs: number } | null = null;

  constructor(
    private readonly server: RedisServer,
    private readonly interpreter: Interpreter,
    readonly view: string,
    readonly partition: number,
  ) {}

  /** @throws (rejects) TidelineError for which `isOutage` holds. Its outcome is that of this attempt. */
  submit({ user, database, partition }: ScriptPlace, attempt: ScriptAttempt): Promise<Reply> {
    if (this.waiting.length >= WAITING_MAX) return Promise.resolve(refusalOf(attempt, TOO_MANY));
    const { job, tracked, keys, identity, version } = attempt;
    return new Promise((answer, fail) => {
      this.waiting.push({ user, database, partition, job, tracked, keys, identity, version, answer, fail });
      if (!this.isRunning) void this.work();
    });
  }

  private async work(): Promise<void> {
    this.isRunning = true;
    // The wait lets scripts that are submitted together form one group.
    await Promise.resolve();
    while (this.waiting.length > 0) {
      const group = this.firstGroup();
      try {
        const replies = await this.runGroup(group);
        for (const [i, { answer }] of this.waiting.splice(0, replies.length).entries()) answer(replies[i]);
      } catch (error) {
        // In an outage all scripts go back to their gateways, or later ones would overtake those that are repeated.
        if (isOutage(error)) this.failFirst(this.waiting.length, withOutcome(error, 'rejected'));
        else for (const each of this.waiting.splice(0, group.length)) each.answer(refusalOf(each, error));
      }
    }
    this.isRunning = false;
  }

  private failFirst(count: number, outage: TidelineError): void {
    for (const { fail } of this.waiting.splice(0, count)) fail(outage);
  }

  private firstGroup(): readonly Waiting[] {
    const first = this.waiting.slice(0, GROUP_SCRIPTS_MAX);
    const others = first.findIndex((each) => !mayShareGroup(each, first[0]));
    return others < 0 ? first : first.slice(0, others);
  }

  /**
   * Returns the replies to the first waiting scripts, which may be fewer or more than the group. A group that keeps conflicting or is too large is halved, so that
   * a script fails only when it has run alone. @throws (rejects) TidelineError if the partition cannot be read
   */
  private async runGroup(all: readonly Waiting[]): Promise<readonly Reply[]> {
    const { services } = this.server;
    const { clock, scheduler } = services.time;
    const retriesEndMs = clock.monotonicMs() + this.retriesMs;
    let group = all;
    let tookMs = Infinity;
    for (let attempts = 1; ; attempts++) {
      const beganMs = clock.monotonicMs();
      // A script that outlasts a hold would delay the other writers in vain.
      const holds = tookMs < HOLD_MS_MAX;
      const { replies, isDone } = await (holds ? this.attemptAlone(group) : this.attempt(group, attempts === 1));
      if (isDone) return replies;
      tookMs = Math.min(tookMs, clock.monotonicMs() - beganMs);
      const isLast = attempts >= CONFLICTS_MAX || clock.monotonicMs() > retriesEndMs;
      if (isLast && replies.length === 1) return [refusalOf(group[0], BUSY)];
      if (attempts === 1 && !isLast) continue;
      group = group.slice(0, Math.ceil(replies.length / 2));
      await pause(scheduler, 1 + randomBelow(services.rng, PAUSE_MS_MAX));
    }
  }

  /** A script begins again only within this time of its first attempt. */
  private get retriesMs(): number {
    return 2 * this.server.services.limits.scriptMsMax;
  }

  /** Returns the copies for a group, and the monotonic time of their read point. @throws (rejects) TidelineError */
  private async open(isFirstAttempt: boolean): Promise<{ partition: PartitionCopies; openedMs: number }> {
    const { services } = this.server;
    const { lastAppend } = this;
    const nowMs = services.time.clock.monotonicMs();
    this.lastAppend = null;
    return isFirstAttempt && lastAppend !== null && nowMs - lastAppend.sentMs <= POINT_AGE_MS_MAX
      ? { partition: PartitionCopies.behind(services, this, lastAppend.at), openedMs: lastAppend.sentMs }
      : { partition: await PartitionCopies.open(services, this), openedMs: nowMs };
  }

  /** Returns the first group once the commands that have reached this node's sockets are read. */
  private async groupWithArrivals(): Promise<readonly Waiting[]> {
    const { scheduler } = this.server.services.time;
    // Sockets are read between two turns of the event loop.
    await new Promise<void>((resolve) => scheduler.defer(() => scheduler.defer(resolve)));
    this.server.scripts.turns.beginIfIdle();
    return this.firstGroup();
  }

  /** Runs an attempt while the leader holds back other appends. If it does not, the attempt may succeed all the same. */
  private async attemptAlone(group: readonly Waiting[]): Promise<GroupAttempt> {
    const { scriptPorts, level, topics, rng } = this.server.services;
    const { holds } = scriptPorts;
    const topic = topics.known(this.view);
    if (holds === undefined || topic === null || !level.has(LEVEL_OF.scriptReceipts)) return this.attempt(group, false);
    const target = { topic: this.view, partition: this.partition };
    const key = newScriptKey(rng, this.partition, topic.partitions);
    await holds.hold(target, key).catch(() => undefined);
    try {
      return await this.attempt(group, false, key);
    } finally {
      holds.release(target, key).catch(() => undefined);
    }
  }

  /** Runs the first waiting scripts and appends their changes. @throws (rejects) TidelineError: the scripts that still wait had no effect */
  private async attempt(given: readonly Waiting[], isFirstAttempt: boolean, holdKey?: Buffer): Promise<GroupAttempt> {
    const { services, scripts } = this.server;
    const { clock } = services.time;
    const { partition, openedMs } = await this.open(isFirstAttempt);
    let group = given;
    const commands = new ScriptedCommands(this.server, group[0], partition, this.interpreter);
    const replies: Reply[] = [];
    let isDone = false;
    let isSent = false;
    let joinsKeys = false;
    try {
      scripts.turns.beginIfIdle();
      const endsMs = clock.monotonicMs() + (isFirstAttempt ? GROUP_MS : GROUP_MS_AFTER_CONFLICT);
      while (replies.length < group.length) {
        const waiting = group[replies.length];
        const reply = await this.runOne(waiting, commands);
        joinsKeys ||= waiting.keys.length > 1 || partition.copies.changedEntries > 1;
        replies.push(await this.withReceipt(group, replies.length, reply, { commands, partition }));
        const nowMs = clock.monotonicMs();
        if (commands.isFull || nowMs > endsMs) break;
        const mayGrow = isFirstAttempt && partition.hasChanges && nowMs - openedMs <= POINT_AGE_MS_MAX;
        if (mayGrow && replies.length === group.length) group = await this.groupWithArrivals();
      }
      const sentMs = clock.monotonicMs();
      isSent = partition.hasChanges;
      isDone = await partition.tryCommit(group[0].user, holdKey);
      if (isDone && partition.end !== null) this.lastAppend = { at: partition.end, sentMs };
      if (isDone) commands.publish();
      if (isDone && joinsKeys) await services.joinedKeys.note(this.view);
      return { replies, isDone };
    } catch (error) {
      const isInDoubt = isSent && toTidelineError(error).outcome === 'unknown';
      if (isOutage(error) && isInDoubt) this.failFirst(replies.length, error);
      if (isOutage(error) || replies.length === 0) throw error;
      const isTooLarge = isTidelineError(error, 'record-too-large') || isTidelineError(error, 'request-too-large');
      isDone = !isTooLarge || replies.length === 1 || isInDoubt;
      const replyTo = (waiting: Waiting): Reply => {
        if (isInDoubt) return failureReply(error, true);
        return isTidelineError(error, 'cross-partition') ? errorReply(TRY_AGAIN) : refusalOf(waiting, error);
      };
      return { replies: replies.map((_, i) => replyTo(group[i])), isDone };
    } finally {
      commands.end();
      if (isDone) for (let i = 0; i < replies.length; i++) group[i].tracked?.report(() => partition.access);
    }
  }

  /**
   * Adds the receipt of the script that has just run. If another attempt has taken effect, it undoes this one and returns that one's reply.
   * A repeated script leaves a receipt even if it has changed nothing, or its first attempt could still take effect after the reply.
   */
  private async withReceipt(
    group: readonly Waiting[],
    index: number,
    reply: Reply,
    { commands, partition }: { readonly commands: ScriptedCommands; readonly partition: PartitionCopies },
  ): Promise<Reply> {
    const { identity, version } = group[index];
    if (identity === null || isTryAgain(reply) || !(identity.isRepeated || commands.hasEffects)) return reply;
    if (!partition.copyReceiptNow(identity.key)) {
      const rest = group.slice(index + 1).filter((each) => !this.hasMoved(each));
      await partition.fetchReceipts([identity.key, ...rest.flatMap((each) => each.identity?.key ?? [])]);
    }
    const earlier = partition.earlierReply(identity);
    if (earlier === null) partition.addReceipt(identity, reply, version);
    else commands.abandon();
    return earlier ?? reply;
  }

  /** A job that fails has no effect. @throws (rejects) TidelineError for which `isOutage` holds */
  private async runOne(waiting: Waiting, commands: ScriptedCommands): Promise<Reply> {
    const { job, user, tracked } = waiting;
    commands.begin(tracked);
    if (this.hasMoved(waiting)) return errorReply(TRY_AGAIN);
    const { clock } = this.server.services.time;
    const retriesEndMs = clock.monotonicMs() + this.retriesMs;
    for (;;) {
      try {
        const reply = await job(commands);
        this.allowGrowth(commands);
        if (!this.hasMoved(waiting)) return reply;
        // Commands have failed since this node learned of the split, so the job may have done half of its work.
        commands.abandon();
        return errorReply(TRY_AGAIN);
      } catch (thrown) {
        const isInterrupted = thrown instanceof ScriptInterrupted;
        if (isInterrupted && clock.monotonicMs() <= retriesEndMs) {
          commands.restart();
          continue;
        }
        const cause = isInterrupted ? new ScriptStopped('time', `waited for entries for ${this.retriesMs} ms`) : thrown;
        const error = cause instanceof ScriptStopped ? commands.withRemedy(cause) : cause;
        commands.abandon();
        if (isOutage(error)) throw error;
        if (!(error instanceof ScriptStopped))
          return this.hasMoved(waiting) ? errorReply(TRY_AGAIN) : replyOf(error, { wrote: false });
        this.server.scripts.report.stopped({ view: this.view, user: user.name, digest: commands.digest }, error);
        return errorReply(error.message);
      }
    }
  }

  /** @throws TidelineError `storage-full` */
  private allowGrowth(commands: ScriptedCommands): void {
    const refusal = this.server.services.hostMemory.refusalOf({ topic: this.view, partition: this.partition });
    if (refusal === null) this.spareBytes = SPARE_BYTES;
    const growth = refusal && commands.growth;
    if (growth === null) return;
    if (growth.hasNewEntries || growth.bytes > this.spareBytes) throw refusal!;
    this.spareBytes -= growth.bytes;
  }

  /** Whether a split has taken one of the script's keys, or its receipt, to another partition. */
  private hasMoved({ keys, identity }: ScriptAttempt): boolean {
    const topic = this.server.services.topics.known(this.view);
    if (topic?.splits === undefined) return false;
    const all = identity === null ? keys : [identity.key, ...keys];
    return all.some((key) => partitionOf(key, topic.partitions) !== this.partition);
  }
}
