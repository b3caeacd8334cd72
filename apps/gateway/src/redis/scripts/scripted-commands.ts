import { MissingCopy, type EntryCopies } from '#views';
import type { User } from '../../access/user.js';
import { replyOfResult } from '../arrival.js';
import { checked } from '../commands/checked-plan.js';
import type { EntryPlan, Plan } from '../commands/command.js';
import type { Interpreter } from '../lua/script-interpreter.js';
import { RedisError, argumentErrorReply, errorReply } from '../errors.js';
import type { RedisServer } from '../redis-server.js';
import { RedisSession } from '../redis-session.js';
import type { Reply } from '../resp-writer.js';
import type { ScriptJob } from './script-queue.js';

/** Thrown for a command that needs the whole view. The command runs outside the script, which then restarts with the answer. */
export class NeedsViewAnswer extends Error {
  constructor(
    readonly question: string,
    readonly run: () => Promise<Reply> | Reply,
  ) {
    super('the script needs an answer from the view');
  }
}

/** Commands that `redis.call` has beside those on entries. */
const ALLOWED = new Set(['ping', 'echo', 'time', 'publish', 'spublish', 'keys', 'scan', 'dbsize', 'randomkey', 'role']);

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

/** Carries out commands on copies of entries, in the name of a user. */
export class ScriptedCommands {
  private readonly session: RedisSession;
  /** Messages to publish once the writes are in the log. */
  private published: (() => void)[] = [];
  private readonly answers = new Map<string, Reply>();

  constructor(
    private readonly server: RedisServer,
    private readonly place: ScriptPlace,
    private readonly copies: EntryCopies,
    readonly interpreter: Interpreter,
  ) {
    this.session = scriptSession(server, place);
  }

  end(): void {
    this.session.end();
  }

  /** Marks the present state and returns a function that goes back to it. */
  mark(): () => void {
    this.copies.mark();
    const before = this.published.length;
    return () => {
      this.copies.revert();
      this.published = this.published.slice(0, before);
    };
  }

  remember({ question }: NeedsViewAnswer, answer: Reply): void {
    this.answers.set(question, answer);
  }

  publish(): void {
    for (const send of this.published) send();
  }

  /** Carries out a command for `redis.call` and returns the reply. @throws MissingCopy · NeedsViewAnswer */
  call(command: readonly Buffer[], isReadOnly: boolean): Reply {
    const name = command[0].toString('latin1').toLowerCase();
    const known = this.server.commands.get(name);
    if (known === undefined) return errorReply('ERR Unknown Redis command called from script');
    const { kind, shape } = known;
    const args = command.slice(1);
    if (args.length < shape.argsMin || args.length > shape.argsMax) {
      return errorReply('ERR Wrong number of args calling Redis command from script');
    }
    const isOfEntries = kind === 'read' || kind === 'write' || kind === 'blocking';
    if (!isOfEntries && !ALLOWED.has(name)) return errorReply('ERR This Redis command is not allowed from script');
    if (isReadOnly && ['write', 'blocking', 'pubsub'].includes(kind)) {
      return errorReply('ERR Write commands are not allowed from read-only scripts.');
    }
    try {
      const plan = checked(known.plan(args, this.session), this.session);
      return this.runPlan(name, args, plan);
    } catch (error) {
      if (error instanceof MissingCopy || error instanceof NeedsViewAnswer) throw error;
      return argumentErrorReply(name, error);
    }
  }

  private runPlan(name: string, args: readonly Buffer[], plan: Plan): Reply {
    if (plan.does === 'answer') return plan.reply;
    if (plan.does === 'script') return this.runJob(plan.job);
    if (plan.does !== 'wait') return this.execute(plan);
    if (name === 'publish' || name === 'spublish') {
      this.published.push(() => void Promise.resolve(plan.run()).catch(() => undefined));
      return { tag: 'integer', value: 0 };
    }
    if (!ALLOWED.has(name)) return errorReply('ERR This Redis command is not allowed from script');
    const question = [name, ...args.map((arg) => arg.toString('latin1'))].join('\0');
    const answer = this.answers.get(question);
    if (answer === undefined) throw new NeedsViewAnswer(question, plan.run);
    return answer;
  }

  /** Runs a job nested in another one. @throws as its steps */
  runJob({ steps, combine }: ScriptJob): Reply {
    return combine(steps.map((step) => step(this)));
  }

  /** The version of an entry that WATCH compares. @throws MissingCopy */
  versionOf(key: Buffer): number {
    return this.copies.versionOf(key);
  }

  /** @throws MissingCopy */
  execute(plan: EntryPlan): Reply {
    if (plan.does === 'read') {
      for (const { key, otherKeys } of plan.calls) this.checkPlace([key, ...otherKeys]);
      return plan.combine(plan.calls.map((call) => replyOfResult(this.copies.read(call))));
    }
    return plan.combine(
      plan.records.map(({ key, ...record }) => {
        if (key === null) throw new RedisError('ERR This Redis command is not allowed from script');
        this.checkPlace([key]);
        return replyOfResult(this.copies.apply({ key, ...record }));
      }),
    );
  }

  /** Undeclared keys are checked, too, because a key in another partition cannot be written atomically. @throws RedisError `CROSSSLOT` */
  private checkPlace(keys: readonly Buffer[]): void {
    this.server.onePartition(keys, this.session, this.place.partition);
  }
}
