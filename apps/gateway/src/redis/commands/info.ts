import { machine, release, totalmem, type } from 'node:os';
import { VERSION, logTimeNow } from '#kernel';
import type { Reply } from '#redis';
import type { ViewPartitionStats, ViewStats } from '#views';
import { result } from '#wire';
import type { RedisServer } from '../redis-server.js';
import type { RedisSession } from '../redis-session.js';
import { command, wait } from './command.js';

/** The version of Redis whose protocol and commands the gateway has. */
export const REDIS_VERSION = '7.2.0';

type Section = Readonly<Record<string, string | number>>;

/** Returns a size as Redis shows it to people, such as `1.50M`. */
const humanBytes = (bytes: number): string => {
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), 5);
  return power === 0 ? `${bytes}B` : `${(bytes / 1024 ** power).toFixed(2)}${'BKMGTP'[power]}`;
};

/** Returns each size in bytes, and under a second name for people. */
const sizes = (bytes: Readonly<Record<string, number>>): Section =>
  Object.fromEntries(
    Object.entries(bytes).flatMap(([name, value]) => [
      [name, value],
      [`${name}_human`, humanBytes(value)],
    ]),
  );

const serverSection = ({ settings, services, startedMs, runId }: RedisServer): Section => {
  const { clock } = services.time;
  const uptimeSeconds = Math.floor((clock.monotonicMs() - startedMs) / 1000);
  return {
    redis_version: REDIS_VERSION,
    tideline_version: VERSION,
    redis_mode: 'standalone',
    os: `${type()} ${release()} ${machine()}`,
    arch_bits: /64|s390x/.test(process.arch) ? 64 : 32,
    process_id: process.pid,
    run_id: runId,
    tcp_port: settings.port,
    server_time_usec: logTimeNow(clock) * 1000,
    uptime_in_seconds: uptimeSeconds,
    uptime_in_days: Math.floor(uptimeSeconds / 86_400),
  };
};

/** Monitors compare `used_memory` with `maxmemory`, so both are those of the views that `--memory-max` limits. */
const memorySection = async ({ scripts, services }: RedisServer): Promise<Section> => {
  const rss = process.memoryUsage.rss();
  const { bytes: used, bytesMax } = (await services.hostMemory.fullest()) ?? { bytes: rss, bytesMax: 0 };
  return {
    ...sizes({
      used_memory: used,
      used_memory_rss: rss,
      used_memory_peak: Math.max(used, rss, process.resourceUsage().maxRSS * 1024),
      total_system_memory: totalmem(),
      maxmemory: bytesMax,
    }),
    maxmemory_policy: 'noeviction',
    mem_fragmentation_ratio: '1.00',
    number_of_cached_scripts: scripts.known.count,
  };
};

const sumOf = (
  views: readonly (ViewStats | undefined)[],
  name: keyof NonNullable<ViewPartitionStats['expiryCounts']>,
): number =>
  views
    .flatMap((view) => view?.partitions ?? [])
    .reduce((sum, { expiryCounts }) => sum + (expiryCounts?.[name] ?? 0), 0);

const statsSection = ({ counts, subscriptions, tracking }: RedisServer, databases: Databases): Section => {
  const { totals } = counts;
  const rates = counts.rates();
  return {
    total_connections_received: totals.connections,
    total_commands_processed: totals.commands,
    instantaneous_ops_per_sec: Math.round(rates.commands),
    total_net_input_bytes: totals.inputBytes,
    total_net_output_bytes: totals.outputBytes,
    instantaneous_input_kbps: (rates.inputBytes / 1024).toFixed(2),
    instantaneous_output_kbps: (rates.outputBytes / 1024).toFixed(2),
    rejected_connections: totals.rejectedConnections,
    expired_keys: sumOf(databases, 'expired'),
    evicted_keys: sumOf(databases, 'evicted'),
    keyspace_hits: totals.hits,
    keyspace_misses: totals.misses,
    pubsub_channels: subscriptions.namesOf('channel'),
    pubsub_patterns: subscriptions.namesOf('pattern'),
    pubsubshard_channels: subscriptions.namesOf('shard'),
    total_error_replies: totals.errors,
    ...tracking.stats,
  };
};

/** The figures of the views, by database number. */
type Databases = readonly (ViewStats | undefined)[];

/** Redis has `avg_ttl=0` until it has an estimate. */
const keyspaceSection = (databases: Databases): Section =>
  Object.fromEntries(
    databases.flatMap((view, db) =>
      view?.entries ? [[`db${db}`, `keys=${view.entries},expires=${sumOf([view], 'expiring')},avg_ttl=0`]] : [],
    ),
  );

const cpuSection = (): Section => {
  const { system, user } = process.cpuUsage();
  return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) };
};

const ALL_SECTIONS = new Set(['all', 'default', 'everything']);

const describe = async (asked: readonly string[], session: RedisSession): Promise<Reply> => {
  const { server, user } = session;
  const { settings, services } = server;
  const isWanted = (title: string): boolean =>
    asked.length === 0 || asked.some((name) => ALL_SECTIONS.has(name) || name === title.toLowerCase());
  // ioredis leaves a node whose first INFO has another role than the one it asked Sentinel for, and a node serves in both roles.
  const hasRole = session.hasAskedInfo || asked.length > 0 || !session.libraryName.startsWith('ioredis');
  const isLoading = isWanted('Persistence') && (await server.isLoading());
  // A client that waits for the end of loading asks again, and checks the role then.
  session.hasAskedInfo ||= !isLoading;
  const stats = !isLoading && ['Stats', 'Keyspace'].some(isWanted) ? await services.reads.stats(user) : [];
  const databases = settings.databases.map((name) => stats.find(({ view }) => view === name));
  const sections: Readonly<Record<string, Section>> = {
    Server: serverSection(server),
    Clients: {
      connected_clients: server.connections.size,
      maxclients: settings.connectionsMax,
      blocked_clients: server.blocked.count,
      tracking_clients: server.tracking.clients.size,
    },
    Memory: isWanted('Memory') ? await memorySection(server) : {},
    Persistence: { loading: Number(isLoading), aof_enabled: 1, rdb_changes_since_last_save: 0 },
    Stats: statsSection(server, databases),
    Replication: { ...(hasRole && { role: 'master' }), connected_slaves: 0 },
    CPU: cpuSection(),
    Cluster: { cluster_enabled: 0 },
    Keyspace: keyspaceSection(databases),
  };
  const lines = Object.entries(sections)
    .filter(([title]) => isWanted(title))
    .map(([title, fields]) =>
      [`# ${title}`, ...Object.entries(fields).map(([name, value]) => `${name}:${value}`), ''].join('\r\n'),
    );
  return result.text(lines.join('\r\n'));
};

export const info = command('server', '[section…]', (names, session) =>
  wait(() =>
    describe(
      names.map((name) => name.toString().toLowerCase()),
      session,
    ),
  ),
);
