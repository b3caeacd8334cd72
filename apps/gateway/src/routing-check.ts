import { isCutOff, type ClusterDescription, type LogPorts } from '#command-log';
import type { Clock } from '#kernel';
import { ELECTION_GRACE_MS, FaultJudge, type CheckResult } from '#platform';

/** The level rises within two beats of the last node's start. A node waits no longer than this for it, whatever holds it back. */
export const LEVEL_WAIT_MS_MAX = 10_000;
const PARTITIONS_NAMED_MAX = 5;

/**
 * The readiness check `routing`: the topics are known and, in our own cluster, no partition has lost its leader. Once the node has
 * started, only the loss of most log nodes makes it unready.
 *
 * A node that starts also waits for a level that is about to rise, since it would reject scripts and consumer groups until then. A node that has been
 * ready does not: the last step of an upgrade would else take all nodes out of their load balancer at once.
 */
export class RoutingCheck {
  private waitsForLevelUntilMs: number | null = null;
  private readonly judge: FaultJudge;

  constructor(
    private readonly ports: Pick<LogPorts, 'log' | 'cluster'>,
    private readonly clock: Clock,
  ) {
    this.judge = new FaultJudge(clock, ELECTION_GRACE_MS);
  }

  check(): CheckResult {
    const { topics } = this.ports.log;
    const cluster = this.ports.cluster?.describe();
    const isOwn = cluster !== undefined && !reachesMajority(cluster);
    if (topics.length === 0) return this.judge.failed({ isOwn, detail: 'the log has not named its topics yet' });
    const leaderless = cluster ? partitionsWithoutLeader(cluster) : [];
    if (cluster && leaderless.length > 0) {
      const detail = `no leader of ${leaderless.slice(0, PARTITIONS_NAMED_MAX).join(', ')}`;
      // A region that is cut off stays ready for the reads that it can answer.
      if (!isCutOff(cluster)) return this.judge.failed({ isOwn, detail, progress: leaderless.length });
      return this.judge.passed(`${detail}: writes and linearizable reads are refused`);
    }
    const nowMs = this.clock.monotonicMs();
    this.waitsForLevelUntilMs ??= nowMs + LEVEL_WAIT_MS_MAX;
    if (cluster && nowMs < this.waitsForLevelUntilMs && isLevelAboutToRise(cluster))
      return { ok: false, detail: 'the nodes have not agreed on the level of the cluster yet' };
    this.waitsForLevelUntilMs = nowMs;
    return this.judge.passed(`${topics.length} topics`);
  }
}

/** A partition in term 0 is new and on other nodes: its leader comes with the answer to the next beat. */
const partitionsWithoutLeader = ({ topics }: ClusterDescription): string[] =>
  topics.flatMap(({ name, partitions }) =>
    partitions.filter(({ leader, term }) => leader === 0 && term > 0).map(({ partition }) => `${name}/${partition}`),
  );

const isLevelAboutToRise = ({ level, nodes }: ClusterDescription): boolean =>
  nodes.length > 0 && nodes.every(({ alive, program }) => alive && program.level > level);

const reachesMajority = ({ nodes }: ClusterDescription): boolean => {
  const logs = nodes.filter(({ addresses }) => addresses['log'] !== undefined);
  return logs.filter(({ alive }) => alive).length * 2 > logs.length;
};
