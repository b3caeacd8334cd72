import { LEVEL_OF, partitionOf } from '#kernel';
import { replyOf } from '../errors.js';
import type { Interpreter } from '../lua/script-interpreter.js';
import type { RedisServer } from '../redis-server.js';
import type { RedisSession } from '../redis-session.js';
import type { Reply } from '../resp-writer.js';
import { KnownScripts } from './known-scripts.js';
import { LeaderScripts, type ScriptTarget, type SentScripts } from './leader-scripts.js';
import { ScriptQueue, type ScriptJob } from './script-queue.js';
import type { ScriptPlan } from './transaction-job.js';

const loadLua = async (): Promise<Interpreter> =>
  (await import('../lua/script-interpreter.js')).ScriptInterpreter.load();

export class Scripts {
  readonly known = new KnownScripts();
  private interpreter: Promise<Interpreter> | null = null;
  /** Queues of scripts by `view/partition`. */
  private readonly queues = new Map<string, ScriptQueue>();

  private readonly leader: LeaderScripts;

  constructor(
    private readonly server: RedisServer,
    private readonly loadInterpreter = loadLua,
  ) {
    this.leader = new LeaderScripts(server);
  }

  /** Loads the interpreter on first use. */
  load(): Promise<Interpreter> {
    this.interpreter ??= this.loadInterpreter();
    return this.interpreter;
  }

  runOne({ job, keys, sent }: ScriptPlan, session: RedisSession): Promise<Reply> {
    return this.run(job, keys, { commands: [sent], isTransaction: false, watched: [] }, session);
  }

  /** Runs a job and never rejects. `keys` are its declared keys. `sent` is its form for the leader, or null if it must run here. */
  async run(job: ScriptJob, keys: readonly Buffer[], sent: SentScripts | null, session: RedisSession): Promise<Reply> {
    try {
      this.server.services.level.assert(LEVEL_OF.scripts, 'scripts');
      const { name: view, partitions } = await this.server.database(session);
      const target = { view, partition: keys.length === 0 ? 0 : partitionOf(keys[0], partitions) };
      const reply = sent === null ? null : await this.leader.send(sent, target, session);
      return reply ?? (await this.runHere(job, target, session));
    } catch (error) {
      return replyOf(error, { wrote: false });
    }
  }

  /** @throws (rejects) TidelineError */
  async runHere(job: ScriptJob, { view, partition }: ScriptTarget, { user, database }: RedisSession): Promise<Reply> {
    const interpreter = await this.load();
    const id = `${view}/${partition}`;
    let queue = this.queues.get(id);
    if (queue === undefined) {
      queue = new ScriptQueue(this.server, interpreter, view, partition);
      this.queues.set(id, queue);
    }
    return queue.submit({ user, database, partition }, job);
  }
}
