import { randomBytes } from 'node:crypto';
import type { Socket } from 'node:net';
import { partitionOf } from '#kernel';
import type { LogTopic } from '#command-log';
import type { Address } from '#platform';
import type { Reply } from '#redis';
import type { ReadableView } from '#view-reads';
import type { Access } from '../access/access.js';
import type { ProtocolServices } from '../protocol/protocol-services.js';
import { Arrival } from './arrival.js';
import { BlockedClients } from './blocked-clients.js';
import type { Plan } from './commands/command.js';
import { COMMAND_TABLE } from './commands/command-table.js';
import { areLoaded, createDatabase, isUnused, replyWithoutEntries, seemsUnused } from './databases.js';
import { KeyspaceEvents } from './keyspace-events.js';
import { crossSlot, replyOf } from './errors.js';
import { RedisConnection } from './redis-connection.js';
import type { RedisSession } from './redis-session.js';
import { Scripts, type ScriptParts } from './scripts/scripts.js';
import { Sentinel } from './sentinel.js';
import { Tracking } from './tracking/tracking.js';
import { TrafficCounts } from './traffic-counts.js';
import { Subscriptions } from './subscriptions.js';

/** A projection or a derived view is read under its own name, and refuses writes under it. */
const databaseOf = ({ view, topic }: ReadableView): LogTopic =>
  topic.name === view ? topic : { ...topic, name: view };

export interface RedisSettings {
  readonly port: number;
  /** The address at which clients on other machines reach this node. */
  readonly advertised: Address;
  readonly connectionsMax: number;
  /** View names by database number. */
  readonly databases: readonly string[];
}

/** The state that all Redis clients of this gateway share. */
export class RedisServer {
  readonly connections = new Map<number, RedisConnection>();
  readonly commands = COMMAND_TABLE;
  readonly subscriptions: Subscriptions;
  readonly blocked: BlockedClients;
  readonly sentinel: Sentinel;
  readonly scripts: Scripts;
  readonly tracking: Tracking;
  readonly keyspaceEvents = new KeyspaceEvents(this);
  readonly startedMs: number;
  /** Tells this run of the gateway from all others. */
  readonly runId = randomBytes(20).toString('hex');
  readonly counts: TrafficCounts;
  private lastConnectionId = 0;
  private wasLoaded = false;
  isDraining = false;

  constructor(
    readonly services: ProtocolServices,
    readonly access: Access,
    readonly settings: RedisSettings,
    scriptParts: ScriptParts,
  ) {
    this.subscriptions = new Subscriptions(services);
    this.blocked = new BlockedClients(services);
    this.sentinel = new Sentinel(this);
    this.scripts = new Scripts(this, scriptParts);
    this.tracking = new Tracking(this);
    this.counts = new TrafficCounts(services.time.clock);
    this.startedMs = services.time.clock.monotonicMs();
  }

  accept(socket: Socket): void {
    this.counts.totals.connections++;
    const id = ++this.lastConnectionId;
    this.connections.set(id, new RedisConnection(id, this, socket));
    socket.once('close', () => this.connections.delete(id));
  }

  /** Whether the databases could not be read yet since this gateway's start. Clients hold back their commands meanwhile. */
  async isLoading(): Promise<boolean> {
    if (!this.wasLoaded && (await areLoaded(this))) this.wasLoaded = true;
    return !this.wasLoaded;
  }

  /** The topic of the view that a database number stands for. An unused database gets its topic now. @throws (rejects) TidelineError `unknown-view` */
  database({ database, user }: Pick<RedisSession, 'database' | 'user'>): LogTopic | Promise<LogTopic> {
    if (seemsUnused(this, database)) return createDatabase(this, database, user);
    const name = this.settings.databases[database];
    const known = this.services.topics.knownView(name);
    return known === null ? this.services.topics.readable(name).then(databaseOf) : databaseOf(known);
  }

  partitions({ database }: RedisSession): number {
    return this.services.topics.knownView(this.settings.databases[database])?.topic.partitions ?? 1;
  }

  /** Checks that all keys are in one partition, `given` if set, and returns it, or null without keys. @throws RedisError `CROSSSLOT` */
  onePartition(keys: readonly Buffer[], session: RedisSession, given: number | null = null): number | null {
    const partitions = this.partitions(session);
    if (partitions === 1) return 0;
    const partition = given ?? (keys.length === 0 ? null : partitionOf(keys[0], partitions));
    if (keys.some((key) => partitionOf(key, partitions) !== partition)) throw crossSlot();
    return partition;
  }

  /** Runs one command while its connection runs no other. It rejects only if the database does not exist. */
  async execute(plan: Plan, session: RedisSession): Promise<Reply> {
    if (plan.does === 'answer') return plan.reply;
    if (plan.does === 'script') return this.scripts.runOne(plan, session);
    if (plan.does === 'wait') {
      try {
        return await plan.run();
      } catch (error) {
        return replyOf(error, { wrote: true });
      }
    }
    plan.tracked?.client.hold();
    if (plan.does === 'read' && seemsUnused(this, session.database) && (await isUnused(this, session.database))) {
      this.counts.totals.misses += plan.calls.length;
      return replyWithoutEntries(plan);
    }
    const arrival = new Arrival(this.services, session.user, await this.database(session), session);
    arrival.add(plan);
    const [reply] = await arrival.replies();
    return reply;
  }

  /**
   * Answers the commands that are running, begins no others, and closes all connections. Clients send their unanswered commands to another
   * node, so these must not have run. And no client gets an error of the stop, which a job queue would take for the failure of a job.
   */
  drain(): boolean {
    this.isDraining = true;
    return [...this.connections.values()].filter((connection) => !connection.endIfIdle()).length === 0;
  }

  close(): void {
    this.sentinel.close();
    this.subscriptions.close();
    for (const connection of this.connections.values()) if (!connection.endIfIdle()) connection.close();
  }
}
