import type { ScriptCalls } from '#command-log';
import { ByteWriter, NO_NODE, TidelineError, toTidelineError, type NodeId } from '#kernel';
import type { ScriptIdentity, ScriptRunRequest } from '#wire';
import { writeReply, type Reply } from '#redis';
import { checked, keysOf } from '../commands/checked-plan.js';
import { TRY_AGAIN, argumentErrorReply, errorReply } from '../errors.js';
import type { RedisServer } from '../redis-server.js';
import type { RedisSession, WatchedKey } from '../redis-session.js';
import { isOutage } from './outages.js';
import { scriptSession } from './scripted-commands.js';
import { transactionJob, type ScriptPlan } from './transaction-job.js';
import type { EntryPlan } from '../commands/command.js';

/** How often a forwarded script checks that its node still leads. A node that hangs does not close its connections. */
const LEADER_CHECK_MS = 1_000;

/** Scripts as a client has sent them. */
export interface SentScripts {
  readonly commands: readonly (readonly Buffer[])[];
  readonly isTransaction: boolean;
  readonly watched: readonly WatchedKey[];
}

/** The view and partition of a script's entries. */
export interface ScriptTarget {
  readonly view: string;
  readonly partition: number;
}

/** Forwards scripts to the leader of their partition, and runs those that other nodes forward. */
export class LeaderScripts implements ScriptCalls {
  constructor(private readonly server: RedisServer) {}

  /** Runs scripts that another node has forwarded. */
  async run(request: ScriptRunRequest): Promise<{ reply: Buffer }> {
    return { reply: await this.answer(request) };
  }

  /**
   * Returns null if the scripts must run here, because this node leads, no leader is known, or the leader runs no such scripts.
   * @throws (rejects) TidelineError with the outcome of this attempt
   */
  async send(
    sent: SentScripts & { readonly identity: ScriptIdentity | null },
    target: ScriptTarget,
    session: RedisSession,
  ): Promise<Reply | null> {
    const { calls, localNode } = this.server.services.scriptPorts;
    const { node } = this.server.services.topics.leaderOf({ topic: target.view, partition: target.partition });
    if (calls === undefined || localNode === undefined || node === NO_NODE || node === localNode.id) return null;
    const request = { ...target, user: session.user.name, version: session.version, ...sent };
    const run = async (commands: SentScripts['commands']): Promise<Buffer> => {
      const answer = calls.run({ ...request, commands: commands.map((words) => ({ words })) });
      return (await (sent.identity === null ? answer : this.whileLeading(node, target, answer))).reply;
    };
    try {
      let reply = await run(sent.commands);
      if (reply.subarray(0, NOSCRIPT.length).equals(NOSCRIPT))
        reply = await run(sent.commands.map((words) => this.withText(words)));
      return reply.equals(MOVED) ? errorReply(TRY_AGAIN) : { tag: 'raw', value: reply };
    } catch (thrown) {
      const error = toTidelineError(thrown);
      if (error.outcome === 'unknown' || isOutage(error)) throw error;
      return null;
    }
  }

  /** @throws (rejects) TidelineError `leadership-lost` if another node leads the partition before the answer has come */
  private whileLeading<Answer>(
    node: NodeId,
    { view, partition }: ScriptTarget,
    answer: Promise<Answer>,
  ): Promise<Answer> {
    const { topics, time } = this.server.services;
    return new Promise((resolve, reject) => {
      const check = (): void => {
        const leader = topics.leaderOf({ topic: view, partition }).node;
        if (leader === node || leader === NO_NODE) cancel = time.scheduler.after(LEADER_CHECK_MS, check);
        else reject(new TidelineError('leadership-lost', `node ${node} has not answered, and leads no more`));
      };
      let cancel = time.scheduler.after(LEADER_CHECK_MS, check);
      void answer.then(resolve, reject).finally(() => cancel());
    });
  }

  /** Turns EVALSHA into EVAL with the script's text. */
  private withText([name, digest, ...args]: readonly Buffer[]): readonly Buffer[] {
    const command = name.toString('latin1').toLowerCase();
    if (!command.startsWith('evalsha')) return [name, digest, ...args];
    const script = this.server.scripts.known.find(digest.toString('latin1').toLowerCase());
    if (script === undefined) return [name, digest, ...args];
    return [Buffer.from(command.replace('sha', '')), script.source, ...args];
  }

  /** @throws (rejects) TidelineError `unknown-view` · `unauthorized`: nothing was run · an outage, with its outcome */
  private async answer({
    view,
    partition,
    user,
    version,
    commands,
    isTransaction,
    watched,
    identity,
  }: ScriptRunRequest): Promise<Buffer> {
    const { server } = this;
    const database = server.settings.databases.indexOf(view);
    if (database < 0) throw new TidelineError('unknown-view', `${view} is no database of this node`);
    const session = scriptSession(server, { user: server.access.userOfNode(user, 'redis'), database, partition });
    const protocol = version === 3 ? 3 : 2;
    let reply: Reply;
    try {
      const plans = commands.map(({ words: [name, ...args] }) => {
        const known = server.commands.get(name.toString('latin1').toLowerCase());
        if (known === undefined) throw new TidelineError('unknown-command', 'the nodes run different versions');
        return checked(known.plan(args, session), session) as EntryPlan | ScriptPlan;
      });
      const [first] = plans;
      const job = isTransaction || first.does !== 'script' ? transactionJob(plans, watched) : first.job;
      const keys = [...watched.map(({ key }) => key), ...plans.flatMap(keysOf)];
      reply = await server.scripts.runHere({ job, keys, identity, version: protocol }, { view, partition }, session);
    } catch (error) {
      if (error instanceof TidelineError) throw error;
      reply = argumentErrorReply('eval', error);
    } finally {
      session.end();
    }
    const writer = new ByteWriter(256);
    writeReply(writer, reply, protocol);
    return writer.finish();
  }
}

const NOSCRIPT = Buffer.from('-NOSCRIPT');
const MOVED = Buffer.from(`-${TRY_AGAIN}\r\n`);
