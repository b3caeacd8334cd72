import { isTidelineError, partitionOf, pause, randomBelow, toTidelineError } from '#kernel';
import type { ReadPoint } from '#views';
import { ScriptInterrupted, ScriptStopped, type Interpreter, type Reply } from '#redis';
import { TRY_AGAIN, errorReply, replyOf } from '../errors.js';
import type { RedisServer } from '../redis-server.js';
import type { TrackedCommand } from '../tracking/tracked-command.js';
import { PartitionCopies } from './partition-copies.js';
import { ScriptedCommands, type ScriptPlace } from './scripted-commands.js';

/** A script with its arguments, or a transaction that has scripts. It may run several times. @throws (rejects) as ScriptedCommands */
export type ScriptJob = (commands: ScriptedCommands) => Promise<Reply>;

export interface ScriptWork {
  readonly job: ScriptJob;
  readonly tracked?: TrackedCommand | undefined;
}

interface Waiting extends ScriptPlace, ScriptWork {
  /** The keys that the script has declared. */
  readonly keys: readonly Buffer[];
  readonly answer: (reply: Reply) => void;
}

/**
 * The most scripts in one group, and the time within which they must start. Appending a group takes the same time whatever its size, about
 * 50 ms on a busy machine. But the longer a group runs, the more likely other clients change its entries.
 */
const GROUP_SCRIPTS_MAX = 256;
const GROUP_MS = 100;
const GROUP_MS_AFTER_CONFLICT = 10;
/** The most by which the read point of a script's copies may precede its arrival. The log must then confirm the copies. */
const POINT_AGE_MS_MAX = 25;
const WAITING_MAX = 100_000;
/** The most attempts of a script whose entries are changed by writers outside this queue. */
const CONFLICTS_MAX = 20;
const PAUSE_MS_MAX = 10;

const BUSY = 'BUSY the entries of the script were changed by others again and again; it has had no effect';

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
 */
export class ScriptQueue {
  private readonly waiting: Waiting[] = [];
  private isRunning = false;
  /** The end of the last group's append, and the monotonic time at which it was sent. Null if that group appended nothing. */
  private lastAppend: { readonly at: ReadPoint; readonly sentMs: number } | null = null;

  constructor(
    private readonly server: RedisServer,
    private readonly interpreter: Interpreter,
    readonly view: string,
    readonly partition: number,
  ) {}

  /** Never rejects. */
  submit(
    { user, database, partition }: ScriptPlace,
    { job, tracked, keys }: ScriptWork & Pick<Waiting, 'keys'>,
  ): Promise<Reply> {
    if (this.waiting.length >= WAITING_MAX) return Promise.resolve(errorReply('BUSY too many scripts wait'));
    return new Promise((answer) => {
      this.waiting.push({ user, database, partition, job, tracked, keys, answer });
      if (!this.isRunning) void this.work();
    });
  }

  private async work(): Promise<void> {
    this.isRunning = true;
    // The wait lets scripts that are submitted together form one group.
    await Promise.resolve();
    while (this.waiting.length > 0) {
      const group = this.firstGroup();
      const replies = await this.runGroup(group).catch((error: unknown) =>
        group.map(() => replyOf(error, { wrote: false })),
      );
      for (const [i, { answer }] of this.waiting.splice(0, replies.length).entries()) answer(replies[i]);
    }
    this.isRunning = false;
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
    for (let attempts = 1; ; attempts++) {
      const { replies, isDone } = await this.attempt(group, attempts === 1);
      if (isDone) return replies;
      const isLast = attempts >= CONFLICTS_MAX || clock.monotonicMs() > retriesEndMs;
      if (isLast && replies.length === 1) return [errorReply(BUSY)];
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
    return this.firstGroup();
  }

  /** Runs the first waiting scripts and appends their changes. Unless it is done, it has had no effect. */
  private async attempt(
    given: readonly Waiting[],
    isFirstAttempt: boolean,
  ): Promise<{ readonly replies: readonly Reply[]; readonly isDone: boolean }> {
    const { services, scripts } = this.server;
    const { clock } = services.time;
    const { partition, openedMs } = await this.open(isFirstAttempt);
    let group = given;
    const commands = new ScriptedCommands(this.server, group[0], partition, this.interpreter);
    const replies: Reply[] = [];
    let isDone = false;
    try {
      scripts.turns.beginIfIdle();
      const endsMs = clock.monotonicMs() + (isFirstAttempt ? GROUP_MS : GROUP_MS_AFTER_CONFLICT);
      while (replies.length < group.length) {
        replies.push(await this.runOne(group[replies.length], commands));
        const nowMs = clock.monotonicMs();
        if (commands.isFull || nowMs > endsMs) break;
        const mayGrow = isFirstAttempt && partition.hasChanges && nowMs - openedMs <= POINT_AGE_MS_MAX;
        if (mayGrow && replies.length === group.length) group = await this.groupWithArrivals();
      }
      const sentMs = clock.monotonicMs();
      isDone = await partition.tryCommit(group[0].user);
      if (isDone && partition.end !== null) this.lastAppend = { at: partition.end, sentMs };
      if (isDone) commands.publish();
      return { replies, isDone };
    } catch (error) {
      const isTooLarge = isTidelineError(error, 'record-too-large') || isTidelineError(error, 'request-too-large');
      isDone = !isTooLarge || replies.length === 1 || toTidelineError(error).outcome === 'unknown';
      const reply = isTidelineError(error, 'cross-partition') ? errorReply(TRY_AGAIN) : replyOf(error, { wrote: true });
      return { replies: replies.map(() => reply), isDone };
    } finally {
      commands.end();
      if (isDone) for (let i = 0; i < replies.length; i++) group[i].tracked?.report(() => partition.access);
    }
  }

  /** Never rejects. A job that fails has no effect. */
  private async runOne({ job, user, tracked, keys }: Waiting, commands: ScriptedCommands): Promise<Reply> {
    if (this.haveMoved(keys)) return errorReply(TRY_AGAIN);
    const { clock } = this.server.services.time;
    const retriesEndMs = clock.monotonicMs() + this.retriesMs;
    commands.begin(tracked);
    for (;;) {
      try {
        const reply = await job(commands);
        if (!this.haveMoved(keys)) return reply;
        // Commands have failed since this node learned of the split, so the job may have done half of its work.
        commands.abandon();
        return errorReply(TRY_AGAIN);
      } catch (thrown) {
        const isInterrupted = thrown instanceof ScriptInterrupted;
        if (isInterrupted && clock.monotonicMs() <= retriesEndMs) {
          commands.restart();
          continue;
        }
        commands.abandon();
        const error = isInterrupted ? new ScriptStopped('time', `waited for entries for ${this.retriesMs} ms`) : thrown;
        if (!(error instanceof ScriptStopped))
          return this.haveMoved(keys) ? errorReply(TRY_AGAIN) : replyOf(error, { wrote: false });
        this.server.scripts.report.stopped({ view: this.view, user: user.name, digest: commands.digest }, error);
        return errorReply(error.message);
      }
    }
  }

  /** Whether a split has taken one of the keys to another partition. */
  private haveMoved(keys: readonly Buffer[]): boolean {
    const topic = this.server.services.topics.known(this.view);
    return topic?.splits !== undefined && keys.some((key) => partitionOf(key, topic.partitions) !== this.partition);
  }
}
