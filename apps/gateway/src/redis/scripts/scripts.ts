import { LEVEL_OF, partitionOf } from '#kernel';
import type { Interpreter, Reply } from '#redis';
import { TRY_AGAIN, replyOf } from '../errors.js';
import type { RedisServer } from '../redis-server.js';
import type { RedisSession } from '../redis-session.js';
import { KnownScripts } from './known-scripts.js';
import { LeaderScripts, type ScriptTarget, type SentScripts } from './leader-scripts.js';
import { ScriptQueue, type ScriptWork } from './script-queue.js';
import { ScriptTurns } from './script-turns.js';
import type { ScriptReport } from './stopped-scripts.js';
import type { ScriptPlan } from './transaction-job.js';

/** The parts that the simulator replaces. */
export interface ScriptParts {
  readonly loadInterpreter: () => Promise<Interpreter>;
  readonly report: ScriptReport;
}

export class Scripts {
  readonly known = new KnownScripts();
  private interpreter: Promise<Interpreter> | null = null;
  /** Queues of scripts by `view/partition`. */
  private readonly queues = new Map<string, ScriptQueue>();

  readonly leader: LeaderScripts;
  readonly turns: ScriptTurns;
  readonly report: ScriptReport;

  constructor(
    private readonly server: RedisServer,
    private readonly parts: ScriptParts,
  ) {
    this.leader = new LeaderScripts(server);
    this.turns = new ScriptTurns(server.services.time);
    this.report = parts.report;
  }

  /** Loads the interpreter on first use. */
  load(): Promise<Interpreter> {
    this.interpreter ??= this.parts.loadInterpreter();
    return this.interpreter;
  }

  runOne(plan: ScriptPlan, session: RedisSession): Promise<Reply> {
    return this.run(plan, { commands: [plan.sent], isTransaction: false, watched: [] }, session);
  }

  /** Runs a job and never rejects. `keys` are its declared keys. `sent` is its form for the leader, or null if it must run here. */
  async run(
    work: ScriptWork & Pick<ScriptPlan, 'keys'>,
    sent: SentScripts | null,
    session: RedisSession,
  ): Promise<Reply> {
    const { keys, tracked } = work;
    tracked?.client.hold();
    try {
      this.server.services.level.assert(LEVEL_OF.scripts, 'scripts');
      for (;;) {
        const { name: view, partitions } = await this.server.database(session);
        const target = { view, partition: keys.length === 0 ? 0 : partitionOf(keys[0], partitions) };
        // Only the node that runs a script learns which keys it has used.
        const ofLeader = sent === null || tracked !== undefined ? null : await this.leader.send(sent, target, session);
        const reply = ofLeader ?? (await this.runHere(work, target, session));
        if (reply.tag !== 'error' || reply.value !== TRY_AGAIN) return reply;
        const { topics } = this.server.services;
        if (topics.known(view)?.nextPartitions !== undefined) await topics.untilPartitions(view, partitions + 1);
        this.server.onePartition(keys, session);
        if ((topics.known(view)?.partitions ?? 0) <= partitions) return reply;
      }
    } catch (error) {
      return replyOf(error, { wrote: false });
    }
  }

  /** @throws (rejects) TidelineError */
  async runHere(
    work: ScriptWork & Pick<ScriptPlan, 'keys'>,
    { view, partition }: ScriptTarget,
    { user, database }: RedisSession,
  ): Promise<Reply> {
    const interpreter = await this.load();
    const id = `${view}/${partition}`;
    let queue = this.queues.get(id);
    if (queue === undefined) {
      queue = new ScriptQueue(this.server, interpreter, view, partition);
      this.queues.set(id, queue);
    }
    return queue.submit({ user, database, partition }, work);
  }
}
