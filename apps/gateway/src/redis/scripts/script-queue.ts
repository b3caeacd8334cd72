import { LEVEL_OF, TidelineError, asLogTime, randomBelow, type ErrorCode } from '#kernel';
import { BUILT_IN_COMMANDS, EntryCopies, MissingCopy, copiedState, type ReadPoint } from '#views';
import { encodeGuard } from '#wire';
import { errorReply, replyOf } from '../errors.js';
import type { Interpreter } from '../lua/script-interpreter.js';
import { ScriptStopped } from '../lua/lua-state.js';
import type { RedisServer } from '../redis-server.js';
import type { Reply } from '../resp-writer.js';
import { NeedsViewAnswer, ScriptedCommands, type ScriptPlace } from './scripted-commands.js';

/** A script with its arguments, or a transaction that has scripts. */
export interface ScriptJob {
  /** The steps run in order, and restart from the first whenever data was missing. @throws ScriptStopped · MissingCopy · NeedsViewAnswer */
  readonly steps: readonly ((commands: ScriptedCommands) => Reply)[];
  /** Builds the job's reply from the replies of its steps. */
  readonly combine: (replies: readonly Reply[]) => Reply;
  /** Returns a reply that replaces the steps, or null if they should run. @throws MissingCopy */
  readonly reject?: (commands: ScriptedCommands) => Reply | null;
}

interface Waiting extends ScriptPlace {
  readonly job: ScriptJob;
  readonly answer: (reply: Reply) => void;
}

/**
 * The most scripts in one group, and the time within which they must start. Appending a group takes the same time whatever its size, about
 * 50 ms on a busy machine. But the longer a group runs, the more likely other clients change its entries.
 */
const GROUP_SCRIPTS_MAX = 256;
const GROUP_MS = 100;
const GROUP_MS_AFTER_CONFLICT = 10;
/** Scripts yield to the event loop after this time. */
const TURN_MS = 10;
const WAITING_MAX = 100_000;
/** The most attempts of a group whose entries are changed by writers outside this queue. */
const CONFLICTS_MAX = 20;
const PAUSE_MS_MAX = 10;
/** The most restarts of one script. Each entry that it has to fetch causes one. */
const RESTARTS_MAX = 10_000;

const BUSY = 'BUSY the entries of the script were changed by others again and again; it has had no effect';

/**
 * Queues the scripts of one partition. Scripts that arrive during an append run as a group, each on the state that the earlier ones left.
 * A group is one batch in the log: a guard with the versions of all entries read, then a record with the steps of each changed entry.
 *
 *     copies at a barrier ─► scripts, one after the other ─► [guard · steps of a · steps of b] ─► replies
 *              ▲                                                        │ an entry has another version
 *              └────────────────────────────────────────────────────────┘
 */
export class ScriptQueue {
  private readonly waiting: Waiting[] = [];
  private isRunning = false;
  /** The monotonic time at which the scripts next yield to the event loop. */
  private turnEndsMs = 0;

  constructor(
    private readonly server: RedisServer,
    private readonly interpreter: Interpreter,
    readonly view: string,
    readonly partition: number,
  ) {}

  /** Never rejects. */
  submit(place: ScriptPlace, job: ScriptJob): Promise<Reply> {
    if (this.waiting.length >= WAITING_MAX) return Promise.resolve(errorReply('BUSY too many scripts wait'));
    return new Promise((answer) => {
      this.waiting.push({ ...place, job, answer });
      if (!this.isRunning) void this.work();
    });
  }

  private async work(): Promise<void> {
    this.isRunning = true;
    // The wait lets scripts that are submitted together form one group.
    await Promise.resolve();
    while (this.waiting.length > 0) {
      const [{ user, database }] = this.waiting;
      const others = this.waiting.findIndex((each) => each.user !== user || each.database !== database);
      const group = this.waiting.splice(0, Math.min(GROUP_SCRIPTS_MAX, others < 0 ? Infinity : others));
      let answered: readonly Reply[];
      try {
        answered = await this.runGroup(group);
      } catch (error) {
        const reply = replyOf(error, { wrote: true });
        answered = group.map(() => reply);
      }
      for (const [i, reply] of answered.entries()) group[i].answer(reply);
      this.waiting.unshift(...group.slice(answered.length));
    }
    this.isRunning = false;
  }

  /** Returns the replies to a prefix of the group, which may be all of it. @throws (rejects) TidelineError */
  private async runGroup(group: readonly Waiting[]): Promise<readonly Reply[]> {
    const { reads } = this.server.services;
    for (let conflicts = 0; conflicts < CONFLICTS_MAX; conflicts++) {
      if (conflicts > 1) await this.pause();
      const at = await reads.copyPoint(this);
      const source = { copyNow: (keys: readonly Buffer[], to: EntryCopies) => this.copyNow(keys, to, at) };
      const allowsLarge = this.server.services.level.has(LEVEL_OF.largeCollections);
      const copies = new EntryCopies(BUILT_IN_COMMANDS, at.time ?? asLogTime(0), source, allowsLarge);
      const commands = new ScriptedCommands(this.server, group[0], copies, this.interpreter);
      try {
        const groupMs = conflicts === 0 ? GROUP_MS : GROUP_MS_AFTER_CONFLICT;
        const replies = await this.runOn(group, groupMs, { commands, copies, at });
        if (!(await this.tryCommit(group[0], copies))) continue;
        commands.publish();
        return replies;
      } finally {
        commands.end();
      }
    }
    return group.map(() => errorReply(BUSY));
  }

  private async runOn(group: readonly Waiting[], groupMs: number, run: Run): Promise<readonly Reply[]> {
    const replies: Reply[] = [];
    const { clock } = this.server.services.time;
    const endsMs = clock.monotonicMs() + groupMs;
    this.turnEndsMs = clock.monotonicMs() + TURN_MS;
    for (const { job } of group) {
      replies.push(await this.runOne(job, run));
      if (clock.monotonicMs() > endsMs) break;
    }
    return replies;
  }

  private async runOne(job: ScriptJob, { commands, copies, at }: Run): Promise<Reply> {
    for (let restarts = 0; restarts < RESTARTS_MAX; restarts++) {
      const takeBack = commands.mark();
      try {
        return job.reject?.(commands) ?? job.combine(await this.takeSteps(job, commands));
      } catch (error) {
        takeBack();
        if (error instanceof MissingCopy) await this.copy(error.keys, copies, at);
        else if (error instanceof NeedsViewAnswer) commands.remember(error, await error.run());
        else if (error instanceof ScriptStopped) return errorReply(error.message);
        else throw error;
      }
    }
    return errorReply(`ERR the script asks for more than ${RESTARTS_MAX} entries`);
  }

  /** Yields between steps, because a transaction may have thousands of scripts and the node must stay responsive. */
  private async takeSteps({ steps }: ScriptJob, commands: ScriptedCommands): Promise<readonly Reply[]> {
    const replies: Reply[] = [];
    const { clock, scheduler } = this.server.services.time;
    for (const step of steps) {
      if (clock.monotonicMs() > this.turnEndsMs) {
        await new Promise<void>((resolve) => void scheduler.after(0, resolve));
        this.turnEndsMs = clock.monotonicMs() + TURN_MS;
      }
      replies.push(step(commands));
    }
    return replies;
  }

  /** Copies entries synchronously from a local view. Code under the watchdog may be aborted at any point, so it must not touch the view. */
  private copyNow(keys: readonly Buffer[], copies: EntryCopies, at: ReadPoint): boolean {
    const { view, partition } = this;
    const copied = this.interpreter.isWatched
      ? null
      : this.server.services.reads.copiesNow({ view, partition, at }, keys);
    for (const [i, state] of copied?.states.entries() ?? []) copies.add(keys[i], state, copied!.position.offset);
    return copied !== null;
  }

  private async copy(keys: readonly Buffer[], copies: EntryCopies, at: ReadPoint): Promise<void> {
    const { view, partition } = this;
    const { results, position } = await this.server.services.reads.copies({ view, partition, at }, keys);
    for (const [i, { ok, code, message, value }] of results.entries()) {
      if (!ok) throw new TidelineError(code as ErrorCode, message);
      copies.add(keys[i], copiedState(value!), position.offset);
    }
  }

  /** Whether there was a moment at which all entries were as they were copied. */
  private async isConsistentSnapshot(copies: EntryCopies): Promise<boolean> {
    if (copies.isOfOneOffset) return true;
    const now = new EntryCopies(BUILT_IN_COMMANDS, copies.time);
    await this.copy(copies.keys, now, await this.server.services.reads.copyPoint(this));
    return copies.hasVersionsOf(now);
  }

  /** Appends the changes. Returns false, with no effect, if an entry has changed since it was copied. @throws (rejects) TidelineError */
  private async tryCommit({ user }: Waiting, copies: EntryCopies): Promise<boolean> {
    const { services } = this.server;
    const records = copies.records();
    if (records.length === 0) return this.isConsistentSnapshot(copies);
    const guard = { key: records[0].key, op: encodeGuard(copies.conditions(), records.length) };
    const target = { topic: this.view, partition: this.partition };
    const { results } = await services.writes.appendTo(user, target, [guard, ...records], true);
    if (results instanceof TidelineError) throw results;
    if (!results[0].ok) return false;
    const rejected = results.find(({ ok }) => !ok);
    if (rejected !== undefined) throw new TidelineError('internal', `a view has rejected steps: ${rejected.message}`);
    return true;
  }

  private pause(): Promise<void> {
    const { rng, time } = this.server.services;
    return new Promise((resolve) => {
      time.scheduler.after(1 + randomBelow(rng, PAUSE_MS_MAX), resolve);
    });
  }
}

interface Run {
  readonly commands: ScriptedCommands;
  readonly copies: EntryCopies;
  readonly at: ReadPoint;
}
