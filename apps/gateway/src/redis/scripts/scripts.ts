import { LEVEL_OF, TidelineError, partitionOf, pause, retryDelayMs } from '#kernel';
import { abilitiesOf, type LogTopic } from '#command-log';
import type { Interpreter, Reply } from '#redis';
import type { ScriptIdentity } from '#wire';
import { RedisError, TRY_AGAIN, isTryAgain } from '../errors.js';
import type { RedisServer } from '../redis-server.js';
import type { RedisSession } from '../redis-session.js';
import { KnownScripts } from './known-scripts.js';
import { LeaderScripts, type ScriptTarget, type SentScripts } from './leader-scripts.js';
import { failureReply, isOutage } from './outages.js';
import { RecentTimes } from './recent-times.js';
import { ScriptIdentities } from './receipts.js';
import { ScriptQueue, type ScriptAttempt, type ScriptWork } from './script-queue.js';
import { ScriptTurns } from './script-turns.js';
import type { ScriptReport } from './stopped-scripts.js';
import type { ScriptPlan } from './transaction-job.js';

/**
 * The time for which a script is repeated while nodes are away. Job queues take an error for the failure of their job, and by then the
 * job's lock has expired, so that they run it again instead.
 */
const OUTAGE_MS_MAX = 60_000;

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
  private readonly identities: ScriptIdentities;
  private readonly times: RecentTimes;
  /** The reply to each connection's last script. */
  private readonly lastReplies = new WeakMap<RedisSession, Promise<Reply>>();

  readonly leader: LeaderScripts;
  readonly turns: ScriptTurns;
  readonly report: ScriptReport;

  constructor(
    private readonly server: RedisServer,
    private readonly parts: ScriptParts,
  ) {
    this.identities = new ScriptIdentities(server.services.rng);
    this.times = new RecentTimes(server.services);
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

  /** Runs a job and never rejects. `sent` is its form for the leader, or null if it must run here. */
  run(work: ScriptWork, sent: SentScripts | null, session: RedisSession): Promise<Reply> {
    work.tracked?.client.hold();
    // Only the node that runs a script learns which keys it has used.
    const forwarded = work.tracked === undefined ? sent : null;
    const reply = this.repeat(work, forwarded, session, this.lastReplies.get(session));
    this.lastReplies.set(session, reply);
    return reply;
  }

  /** Tries a job until it has a reply. It is repeated only after `earlier`, so that the scripts of a connection keep their order. */
  private async repeat(
    { job, keys, tracked }: ScriptWork,
    sent: SentScripts | null,
    session: RedisSession,
    earlier: Promise<Reply> | undefined,
  ): Promise<Reply> {
    const { level, time, rng } = this.server.services;
    const { version } = session;
    const endsMs = time.clock.monotonicMs() + OUTAGE_MS_MAX;
    /** The identity of an attempt that may have taken effect, or still may. */
    let inDoubt = null as ScriptIdentity | null;
    let mayForward = true;
    for (let outages = 0; ;) {
      let identity = inDoubt;
      let isStarted = false;
      try {
        level.assert(LEVEL_OF.scripts, 'scripts');
        const topic = await this.server.database(session);
        const target = { view: topic.name, partition: keys.length === 0 ? 0 : partitionOf(keys[0], topic.partitions) };
        if (inDoubt !== null && partitionOf(inDoubt.key, topic.partitions) !== target.partition)
          throw new TidelineError('repartitioned', 'the database has gained partitions during a failover');
        if (identity === null && this.needsIdentity(target))
          identity = this.identities.take(target.partition, topic.partitions, await this.times.of(target));
        isStarted = true;
        const ofLeader =
          sent !== null && mayForward && (await this.leader.send({ ...sent, identity }, target, session));
        const reply = ofLeader || (await this.runHere({ job, keys, tracked, identity, version }, target, session));
        isStarted = false;
        if (identity?.isRepeated === false) this.identities.release(identity, target.partition, topic.partitions);
        if (!isTryAgain(reply)) return reply;
        await this.untilGrown(topic, keys, session);
      } catch (error) {
        if (error instanceof TidelineError && 'isScriptOld' in error.details) this.times.clear();
        const isUnknown = isStarted && error instanceof TidelineError && error.outcome === 'unknown';
        if (isUnknown && identity === null) return failureReply(error, true);
        if (isUnknown) inDoubt = { ...identity!, isRepeated: true };
        // A database that this gateway does not find is not waited for.
        const repeats = isOutage(error) && (isStarted || error.retriable);
        if (repeats) await Promise.all([earlier, pause(time.scheduler, retryDelayMs(outages++, { rng }))]);
        if (!repeats || session.ended || time.clock.monotonicMs() > endsMs)
          return failureReply(error, inDoubt !== null);
        // A leader that is stopping or has died stays known for a while, so every other attempt runs here.
        mayForward = !mayForward;
      }
    }
  }

  /** A node on its own takes its clients' connections with it when it fails. Only a topic of this cluster can have receipts. */
  private needsIdentity({ view: name, partition }: ScriptTarget): boolean {
    const { level, topics, ownNode } = this.server.services;
    const topic = topics.known(name);
    const isAlone = topics.nodeCount === 1 && topics.leaderOf({ topic: name, partition }).node === ownNode;
    return !isAlone && level.has(LEVEL_OF.scriptReceipts) && topic !== null && abilitiesOf(topic).hasOutcomes;
  }

  /** Waits for the split that has stopped a job. @throws (rejects) RedisError `CROSSSLOT` · `TRYAGAIN` if this node knows of none */
  private async untilGrown(
    { name, partitions }: LogTopic,
    keys: readonly Buffer[],
    session: RedisSession,
  ): Promise<void> {
    const { topics } = this.server.services;
    if (topics.known(name)?.nextPartitions !== undefined) await topics.untilPartitions(name, partitions + 1);
    this.server.onePartition(keys, session);
    if ((topics.known(name)?.partitions ?? 0) <= partitions) throw new RedisError(TRY_AGAIN);
  }

  /** @throws (rejects) TidelineError */
  async runHere(
    attempt: ScriptAttempt,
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
    return queue.submit({ user, database, partition }, attempt);
  }
}
