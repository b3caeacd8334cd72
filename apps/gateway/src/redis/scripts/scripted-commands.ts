import { TidelineError, emptyKey, isHiddenKey } from '#kernel';
import { MissingCopy, mayGrowView, type ApplyResult, type CopiesSize, type EntryCopies } from '#maps';
import {
  SCRIPT_MEMORY_BYTES_MAX,
  ScriptStopped,
  outOfMemory,
  type Interpreter,
  type Reply,
  type ScriptCall,
  type ScriptHost,
} from '#redis';
import type { User } from '../../access/user.js';
import { checked, keysOf } from '../commands/checked-plan.js';
import { planPut, recordOf, type EntryPlan, type KeyedRecord, type Plan } from '../commands/command.js';
import { RefusedCommand, argumentErrorReply, errorReply, replyOfResult } from '../errors.js';
import type { RedisServer } from '../redis-server.js';
import { RedisSession } from '../redis-session.js';
import type { TrackedCommand } from '../tracking/tracked-command.js';
import { OutsideAnswers } from './outside-answers.js';
import type { PartitionCopies } from './partition-copies.js';
import { ReplyBudget } from '../reply-budget.js';

/** Commands that `redis.call` has beside those on entries. */
const ALLOWED = new Set(
  'ping echo time role info select publish spublish pubsub keys scan dbsize randomkey memory'.split(' '),
);
const NOT_ALLOWED = 'ERR This Redis command is not allowed from script';

/** Limits of one job. Views apply all its writes without a pause. */
const ENTRIES_MAX = 100_000;
const ABSENT_KEYS_MAX = 6 * ENTRIES_MAX;
const WRITES_MAX = 200_000;
/** No further job joins a group that has this many bytes of writes and copies, or this many keys. */
const GROUP_BYTES = 4 * 1024 * 1024;
const GROUP_ENTRIES = 4096;
/** The memory of a message beside its text. */
const KEPT_BYTES = 256;

const EMPTY_KEY = emptyKey().message;
const ALL_KEYS = [Buffer.from('keys'), Buffer.from('*')];

/* The scripts of a job queue are not its user's own, so the remedies name the queue's calls. */
const WORK_IN_PARTS =
  "Do the work in parts: BullMQ's queue.clean(0, 0, state) removes all jobs of that state, in several scripts";

const tooMuch = (excess: string): ScriptStopped => new ScriptStopped('size', excess, WORK_IN_PARTS);
const tooManyKeys = (): ScriptStopped => tooMuch(`used more than ${ENTRIES_MAX} keys`);

const MAKE_ROOM =
  "Make the entry or the request smaller: BullMQ's queue.clean(0, 0, state) removes jobs, and queue.trimEvents(count) events";

/**
 * Stops the job if a command has failed at a limit that Redis lacks. No script expects such an error, and it would leave the script half
 * done. @throws ScriptStopped
 */
const stopAtLimit = ({ code, message }: Pick<ApplyResult, 'code' | 'message'>): void => {
  if (code === 'record-too-large' || code === 'key-too-large')
    throw new ScriptStopped('size', `met a limit (${message})`, MAKE_ROOM);
  if (message === EMPTY_KEY) throw new ScriptStopped('size', `met a limit (${message})`);
};

const replyOf = (result: ApplyResult): Reply => {
  if (!result.ok) stopAtLimit(result);
  return replyOfResult(result);
};

const isFlush = (plan: Plan): boolean => plan.does === 'write' && plan.records[0].key === null;

type WaitPlan = Extract<Plan, { readonly does: 'wait' }>;

/** A stub client for sessions without a connection. */
export const NO_CLIENT = {
  remoteAddress: '',
  localAddress: '',
  unreadBytes: 0,
  unsentBytes: 0,
  push: () => undefined,
  pushAfterReplies: () => undefined,
  close: () => undefined,
};

export interface ScriptPlace {
  readonly user: User;
  readonly database: number;
  readonly partition: number;
}

/** Creates the session for a script's commands. They are planned as within MULTI, so none blocks. */
export const scriptSession = (server: RedisServer, { user, database, partition }: ScriptPlace): RedisSession => {
  const session = new RedisSession(0, server, NO_CLIENT);
  session.become(user);
  session.database = database;
  session.beginTransaction(partition);
  return session;
};

/** Carries out the commands of one group's jobs on copies of entries, in the name of a user. */
export class ScriptedCommands implements ScriptHost {
  readonly owner: string;
  readonly runMsMax: number;
  /** The bytes of the replies of this job's scripts. */
  replyBytes = 0;
  /** The digest of the script that began last. */
  digest = '';
  private readonly session: RedisSession;
  private readonly copies: EntryCopies;
  /** Messages to publish once the writes are in the log. */
  private readonly published: (() => void)[] = [];
  private readonly answers: OutsideAnswers;
  /** The memory of this job's messages. */
  private keptBytes = 0;
  private tracked: TrackedCommand | undefined;
  /** Whether the first command that has changed an entry in this job is one that may grow the view. */
  private beganByGrowing = false;
  /** The state before this job. */
  private before!: CopiesSize & { readonly published: number };

  constructor(
    private readonly server: RedisServer,
    private readonly place: ScriptPlace,
    private readonly partition: PartitionCopies,
    private readonly interpreter: Interpreter,
  ) {
    this.session = scriptSession(server, place);
    this.answers = new OutsideAnswers(this.session);
    this.copies = partition.copies;
    this.owner = place.user.name;
    this.runMsMax = server.services.limits.scriptMsMax;
  }

  end(): void {
    this.session.end();
  }

  /** Whether the group should be appended before another job runs. */
  get isFull(): boolean {
    const { entries, absent, logBytes, valueBytes } = this.copies.size;
    return entries + absent > GROUP_ENTRIES || logBytes + valueBytes + this.keptBytes > GROUP_BYTES;
  }

  /** Whether the job has changed an entry or published a message. */
  get hasEffects(): boolean {
    return this.hasChanges || this.published.length > this.before.published;
  }

  private get hasChanges(): boolean {
    return this.copies.size.steps > this.before.steps;
  }

  /**
   * The growth by which the job is judged at `--memory-max`, or null if it needs no room. As in Redis, a job that begins by removing or
   * moving data may go on to write: that is how the workers of a queue take a job and store its result.
   */
  get growth(): EntryCopies['growth'] | null {
    const growth = this.hasChanges && this.beganByGrowing ? this.copies.growth : null;
    return growth !== null && growth.bytes > 0 ? growth : null;
  }

  /** Begins a job. */
  begin(tracked?: TrackedCommand): void {
    this.tracked = tracked;
    this.copies.mark();
    const { entries, absent, steps, logBytes, valueBytes } = this.copies.size;
    this.before = { entries, absent, steps, logBytes, valueBytes, published: this.published.length };
    this.answers.clear();
    this.replyBytes = 0;
    this.keptBytes = 0;
  }

  /** Undoes the job's changes, and keeps what it has fetched. */
  restart(): void {
    this.copies.revert();
    this.published.length = this.before.published;
    this.replyBytes = 0;
    this.keptBytes = 0;
  }

  /** Leaves no trace of the job. */
  abandon(): void {
    this.restart();
    this.copies.abandon();
  }

  publish(): void {
    for (const send of this.published) send();
  }

  get isTurnOver(): boolean {
    return this.server.scripts.turns.isOver;
  }

  pause(): Promise<void> {
    return this.server.scripts.turns.next();
  }

  /** Returns the error with a remedy, if the job has run out of time or memory while it worked on many keys. */
  withRemedy(error: ScriptStopped): ScriptStopped {
    const { entries, absent } = this.copies.size;
    const hasManyKeys = entries + absent - this.before.entries - this.before.absent > GROUP_ENTRIES;
    return hasManyKeys && error.remedy === '' ? new ScriptStopped(error.reason, error.excess, WORK_IN_PARTS) : error;
  }

  /** @throws (rejects) ScriptStopped · ScriptInterrupted · TidelineError if an entry cannot be read */
  runScript(call: ScriptCall): Promise<Reply> {
    this.digest = call.script.digest;
    return this.interpreter.run(call, this);
  }

  /** Runs a command of a transaction. It pauses, because there may be thousands. @throws (rejects) as `runScript` */
  async runCommand(plan: EntryPlan): Promise<Reply> {
    if (this.isTurnOver) await this.pause();
    if (!isFlush(plan)) return this.fetching(() => this.execute(plan));
    // With the keys at hand, the flush has nothing to wait for.
    await this.answers.ask(ALL_KEYS);
    return this.fetching(() => this.flush() as Reply);
  }

  /** The version of an entry that WATCH compares. @throws (rejects) TidelineError */
  versionOf(key: Buffer): Promise<number> {
    return this.fetching(() => this.copies.versionOf(key));
  }

  /** Repeats `use` until it has all its entries. @throws (rejects) ScriptStopped · TidelineError */
  async fetching<Result>(use: () => Result): Promise<Result> {
    for (;;) {
      try {
        const result = use();
        this.checkSize();
        return result;
      } catch (error) {
        if (!(error instanceof MissingCopy)) throw error;
        await this.partition.fetch(error.keys);
      }
    }
  }

  /** Carries out a command for `redis.call`. */
  call(command: readonly Buffer[], isReadOnly: boolean): Reply | Promise<void> {
    const name = command[0].toString('latin1').toLowerCase();
    const known = this.server.commands.get(name);
    if (known === undefined) return errorReply('ERR Unknown Redis command called from script');
    const { kind, shape } = known;
    const args = command.slice(1);
    if (args.length < shape.argsMin || args.length > shape.argsMax) {
      return errorReply('ERR Wrong number of args calling Redis command from script');
    }
    const isOfEntries = kind === 'read' || kind === 'write' || kind === 'blocking';
    if (!isOfEntries && !ALLOWED.has(name)) return errorReply(NOT_ALLOWED);
    const publishes = name === 'publish' || name === 'spublish';
    if (isReadOnly && (kind === 'write' || kind === 'blocking' || publishes)) {
      return errorReply('ERR Write commands are not allowed from read-only scripts.');
    }
    let reply: Reply | Promise<void>;
    try {
      const plan = checked(known.plan(args, this.session), this.session);
      if (plan.does === 'answer') reply = plan.reply;
      else if (isFlush(plan)) reply = this.flush();
      else if (plan.does === 'read' || plan.does === 'write') reply = this.execute(plan);
      else if (plan.does === 'script') reply = plan.runNow?.(this) ?? errorReply(NOT_ALLOWED);
      else if (publishes) reply = this.publishLater(args, plan);
      else reply = ALLOWED.has(name) ? this.answers.ask(command) : errorReply(NOT_ALLOWED);
    } catch (error) {
      if (error instanceof MissingCopy) return this.partition.fetch(error.keys);
      if (error instanceof ScriptStopped) throw error;
      if (error instanceof TidelineError) stopAtLimit(error);
      if (name === 'select' && error instanceof RefusedCommand) return errorReply('ERR a script works on one database');
      reply = argumentErrorReply(name, error);
    }
    if ('tag' in reply) this.checkSize();
    return reply;
  }

  /** Carries out a command on entries for a job of the gateway's own, such as SORT. @throws MissingCopy · ScriptStopped */
  callNow([name, ...args]: readonly Buffer[]): Reply {
    const known = this.server.commands.get(name.toString('latin1'))!;
    try {
      return this.execute(checked(known.plan(args, this.session), this.session) as EntryPlan);
    } catch (error) {
      if (error instanceof MissingCopy || error instanceof ScriptStopped) throw error;
      if (error instanceof TidelineError) stopAtLimit(error);
      return argumentErrorReply(known.name, error);
    }
  }

  private publishLater([channel, message]: readonly Buffer[], { run }: WaitPlan): Reply {
    this.published.push(() => void Promise.resolve(run()).catch(() => undefined));
    this.keptBytes += KEPT_BYTES + channel.length + message.length;
    return { tag: 'integer', value: 0 };
  }

  /** Carries out FLUSHDB by deleting the keys of the view, and those that the group has written. @throws MissingCopy */
  private flush(): Reply | Promise<void> {
    const stored = this.answers.ask(ALL_KEYS);
    if (!('tag' in stored) || stored.tag !== 'list') return stored;
    if (stored.value.length > ENTRIES_MAX) throw tooManyKeys();
    const keys = stored.value.flatMap((key) => (key.tag === 'bytes' ? key.value : []));
    const own = this.copies.keys.filter((key) => !isHiddenKey(key));
    const records = [...keys, ...own].map((key) => recordOf(key, 'del'));
    return this.execute(planPut(records));
  }

  /** @throws ScriptStopped */
  private checkSize(): void {
    const { before } = this;
    const { entries, absent, steps, logBytes, valueBytes } = this.copies.size;
    if (entries - before.entries > ENTRIES_MAX) throw tooManyKeys();
    if (absent - before.absent > ABSENT_KEYS_MAX) throw tooMuch(`used more than ${ABSENT_KEYS_MAX} absent keys`);
    if (steps - before.steps > WRITES_MAX) throw tooMuch(`made more than ${WRITES_MAX} writes`);
    if (valueBytes - before.valueBytes + this.keptBytes + this.answers.bytes > SCRIPT_MEMORY_BYTES_MAX)
      throw outOfMemory();
    if (logBytes - before.logBytes <= GROUP_BYTES) return;
    const { transactionBytesMax } = this.server.services.writes;
    if (logBytes - before.logBytes > transactionBytesMax) {
      throw tooMuch(`wrote more than ${transactionBytesMax} bytes`);
    }
  }

  /** @throws MissingCopy before anything has changed · RedisError · ScriptStopped */
  private execute(plan: EntryPlan): Reply {
    const keys = keysOf(plan);
    this.checkPlace(keys);
    if (keys.length > 1) this.copies.ensureCopied(keys);
    this.tracked?.add(plan);
    if (plan.does === 'read') {
      // The view's limit on a result is enough for a single call.
      const budget = plan.calls.length > 1 ? new ReplyBudget() : null;
      return plan.combine(
        plan.calls.map((call) => {
          const reply = replyOf(this.copies.read(call));
          return budget?.checked(reply) ?? reply;
        }),
      );
    }
    if (!this.hasChanges) this.beganByGrowing = plan.records.some(mayGrowView);
    return plan.combine(plan.records.map((record) => replyOf(this.copies.apply(record as KeyedRecord))));
  }

  /** Undeclared keys are checked, too, because a key in another partition cannot be written atomically. @throws RedisError `CROSSSLOT` */
  private checkPlace(keys: readonly Buffer[]): void {
    this.server.onePartition(keys, this.session, this.place.partition);
  }
}
