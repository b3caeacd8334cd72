import { Inject, type OnModuleInit } from '@nestjs/common';
import { LEVEL_OF, META_GROUP, NO_NODE, waitAtMost, type GroupId, type Offset } from '#kernel';
import { ELECTION_GRACE_MS, FaultJudge, HealthRegistry, MetricsHistory, PLATFORM, type Platform } from '#platform';
import type { Group } from '#replica';
import { LogProcess } from './log-process.js';
import { openMsOf } from './node-transactions.js';

const METADATA = '__meta';
/** A probe of readiness waits this long for the leader of the metadata. */
const ASK_MS_MAX = 250;

interface NamedGroup {
  readonly id: GroupId;
  readonly topic: string;
  readonly partition: string;
}

/** Functions that read the metrics of a partition from its group. */
const PARTITION_METRICS = {
  tideline_raft_has_leader: ({ leader }: Group) => (leader === NO_NODE ? 0 : 1),
  tideline_raft_is_leader: (group: Group) => Number(group.isLeader),
  tideline_raft_leader_changes_total: ({ counters }: Group) => counters.leaderChanges,
  tideline_raft_term: (group: Group) => group.term,
  tideline_raft_commit_offset: (group: Group) => group.commitOffset,
  tideline_raft_proposals_committed_total: ({ counters }: Group) => counters.proposalsCommitted,
  tideline_raft_proposals_failed_total: ({ counters }: Group) => counters.proposalsFailed,
  tideline_raft_proposals_committed: ({ counters }: Group) => counters.proposalsCommitted,
  tideline_raft_proposals_failed: ({ counters }: Group) => counters.proposalsFailed,
  tideline_raft_proposals_pending: (group: Group) => group.appends.pending,
  tideline_storage_bytes_written_total: ({ counters }: Group) => counters.bytesPersisted,
  tideline_storage_segments: (group: Group) => group.log.segmentCount,
};

/** These exist only for partitions that have had transactions. */
const TRANSACTION_METRICS = {
  tideline_transactions_open: ({ state }: Group) => state.transactions.open.length,
  tideline_transactions_open_seconds: (group: Group) => openMsOf(group) / 1000,
  tideline_transactions_bytes: ({ state }: Group) => state.transactions.bytes,
};

/** Starts and stops the log with the app, and reports on it. */
export class LogService implements OnModuleInit {
  /** The groups as of an offset of the metadata. */
  private named: { readonly offset: Offset | undefined; readonly groups: readonly NamedGroup[] } | null = null;
  /** The end of the metadata at a time after this node's start, once their leader has told it. */
  private startOffset: Offset | null = null;
  private asking: Promise<unknown> | null = null;

  constructor(
    @Inject(LogProcess) private readonly log: LogProcess,
    @Inject(HealthRegistry) private readonly health: HealthRegistry,
    @Inject(PLATFORM) private readonly platform: Platform,
    @Inject(MetricsHistory) private readonly history: MetricsHistory,
  ) {
    platform.stop.at('handOver', () => log.handOver());
    platform.stop.at('views', () => log.handOver());
    platform.stop.at('logs', (withinMs) => log.close(withinMs));
  }

  async onModuleInit(): Promise<void> {
    const { log } = this;
    const leaders = new FaultJudge(log.environment.clock, ELECTION_GRACE_MS);
    this.health.register('leader', async () => {
      const hasCurrentRecord = await this.hasMetadataOfStart();
      const groups = this.groups().filter(({ id }) => log.isVoter(id));
      const without = groups.filter(({ id }) => (log.node.group(id)?.leader ?? NO_NODE) === NO_NODE);
      // A node that knows the leader of the metadata is with the majority, so a partition without a leader has none for any node.
      const isOwn = without.some(({ id }) => id === META_GROUP);
      if (log.topics.length === 0) return leaders.failed({ isOwn, detail: 'the topics are not known yet' });
      if (log.awaitsFirstTopics())
        return leaders.failed({
          isOwn,
          detail: 'the topics of --topics are being created',
          progress: log.topics.length,
        });
      if (without.length === 0 && (!hasCurrentRecord || log.record?.state === 'away'))
        return leaders.failed({ isOwn, detail: 'the cluster may still count this node as away' });
      if (without.length === 0) return leaders.passed(`${groups.length} partitions`);
      const names = without.map(({ topic, partition }) => `${topic}/${partition}`);
      return leaders.failed({ isOwn, detail: `no leader of ${names.join(', ')}` });
    });
    this.health.register('replicas', () => log.replicasCheck);
    this.health.register('storage', () => {
      const repairing = new Set(log.node.damagedCopies.map(({ group }) => group));
      const names = (picked: (id: GroupId) => boolean): string =>
        this.groups()
          .filter(({ id }) => picked(id))
          .map(({ topic, partition }) => `${topic}/${partition}`)
          .join(', ');
      const unopened = names((id) => log.lostCopies.has(id));
      if (unopened !== '') return { ok: false, detail: `cannot be opened: ${unopened}` };
      if (repairing.size > 0)
        return { ok: false, detail: `damaged, being repaired from peers: ${names((id) => repairing.has(id))}` };
      const failing = (id: GroupId): boolean => (log.node.group(id)?.checkpoints.saveError ?? null) !== null;
      const unsaved = names(failing);
      if (unsaved !== '') return { ok: false, detail: `checkpoints cannot be written, tried again: ${unsaved}` };
      const { diskProblem } = log.node;
      // A running replica serves all offsets but the damaged ones, so its node stays in service.
      const damaged = names((id) => (log.node.group(id)?.log.damaged.length ?? 0) > 0);
      if (diskProblem === null) return { ok: true, detail: damaged ? `partly damaged: ${damaged}` : 'no damage found' };
      return { ok: false, detail: diskProblem.message, ...(!log.beats.isAloneWith('disk-full') && { shared: true }) };
    });
    // This check never fails, because expiry depends on log time alone.
    this.health.register('clock', () => ({
      ok: true,
      detail: log.clocks.difference ?? 'log time agrees with the clock',
    }));
    this.health.register('cluster', () => {
      const { preferred, problems } = log.otherClusters;
      return { ok: preferred === null, detail: problems[0] ?? '--join names no other cluster' };
    });
    this.report();
    log.local.metricsHistory = this.history;
    await log.start();
    log.otherClusters.start();
  }

  /** A restarted node knows the leader before it has the metadata that were written meanwhile, which may count it as away. */
  private async hasMetadataOfStart(): Promise<boolean> {
    const { node, commandLog, environment, follower } = this.log;
    const metadata = node.group(META_GROUP);
    // A node in a region that is cut off has nobody to ask, and serves what it has.
    if (!metadata || metadata.leader === NO_NODE) return true;
    if (metadata.isLeader) this.startOffset ??= metadata.commitOffset;
    if (this.startOffset === null) {
      this.asking ??= commandLog.controller.describe().then(
        ({ metadataOffset }) => (this.startOffset ??= metadataOffset),
        () => (this.asking = null),
      );
      await waitAtMost(environment.scheduler, ASK_MS_MAX, this.asking);
    }
    return this.startOffset !== null && follower !== null && follower.metadata.offset >= this.startOffset;
  }

  private groups(): readonly NamedGroup[] {
    const offset = this.log.follower?.metadata.offset;
    if (this.named !== null && this.named.offset === offset) return this.named.groups;
    const topics = this.log.topics.flatMap(({ name, partitions }) =>
      partitions.map((id, partition) => ({ id, topic: name, partition: String(partition) })),
    );
    this.named = { offset, groups: [{ id: META_GROUP, topic: METADATA, partition: '0' }, ...topics] };
    return this.named.groups;
  }

  private report(): void {
    const { log } = this;
    const { metrics, stop } = this.platform;
    const untilStop = (...removals: (() => void)[]): void => removals.forEach((remove) => stop.at('views', remove));
    metrics.keepWhileExisting('topic', () => this.groups().map(({ topic }) => topic));
    for (const [name, valueOf] of Object.entries({ ...PARTITION_METRICS, ...TRANSACTION_METRICS })) {
      const isOfAll = name in PARTITION_METRICS;
      untilStop(
        metrics.collect(name as keyof typeof PARTITION_METRICS, (series) => {
          for (const { id, topic, partition } of this.groups()) {
            const group = log.node.group(id);
            if (group && (isOfAll || !group.state.transactions.isEmpty))
              series.set({ topic, partition }, valueOf(group));
          }
        }),
      );
    }
    untilStop(
      metrics.collect('tideline_raft_peer_rtt_seconds', (series) => {
        for (const peer of log.node.peerIds) {
          const rttMs = log.node.peerRttMs(peer);
          if (rttMs !== null) series.set({ peer: String(peer) }, rttMs / 1000);
        }
      }),
      metrics.collect('tideline_raft_frames_dropped_total', (series) => series.set({}, log.network.framesDropped)),
      metrics.collect('tideline_journal_syncs_total', (series) => series.set({}, log.disk.journal.counters.writes)),
      metrics.collect('tideline_journal_appends_total', (series) => series.set({}, log.disk.journal.counters.appends)),
      metrics.collect('tideline_backup_last_success_timestamp_seconds', (series) => {
        const { members, lastBackupAt } = log.follower?.metadata ?? {};
        if ((members?.level ?? 0) >= LEVEL_OF.lastBackup) series.set({}, (lastBackupAt ?? 0) / 1000);
      }),
      metrics.collect('tideline_cluster_problems', (series) => {
        for (const { code } of log.local.leader?.problems ?? []) series.set({ code }, 1);
      }),
    );
  }
}

/** Returns the labels of a group's metrics, or null if its topic is not known. */
export const partitionOf = (log: LogProcess, group: GroupId): { topic: string; partition: string } | null => {
  if (group === META_GROUP) return { topic: METADATA, partition: '0' };
  for (const { name, partitions } of log.topics) {
    const partition = partitions.indexOf(group);
    if (partition >= 0) return { topic: name, partition: String(partition) };
  }
  return null;
};
