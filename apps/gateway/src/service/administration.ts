import type { Action } from '#access';
import type { ClusterAdmin, Target } from '#command-log';
import {
  LEVEL_OF,
  TidelineError,
  assertLevel,
  ownerOfPartials,
  disclosedJson,
  type NodeId,
  type ClusterProblem,
} from '#kernel';
import type { MetricsHistory, NodeHistory } from '#platform';
import { checkPartition } from '#view-reads';
import { type PartitionHealth, type ViewQuery, type ViewUpkeep } from '#views';
import type { ActiveProducer } from '#wire';
import { type TopicDirectory } from './topic-directory.js';
import { SYSTEM_USER, type User } from '../access/user.js';

/** Requests of operators to the cluster and to the hosts of views. */
export class Administration {
  constructor(
    private readonly parts: {
      /** Null if the log is not a Tideline cluster. */
      readonly cluster: ClusterAdmin | null;
      readonly views: ViewQuery;
      readonly topics: TopicDirectory;
      readonly joinSecret: () => string | null;
      /** The metrics of this process; null where it keeps none. */
      readonly history: MetricsHistory | null;
      /** The id of the log node in this process, or null if there is none. */
      readonly ownNode: NodeId | null;
    },
  ) {}

  /** Returns the cluster's admin port if the user has the right. @throws TidelineError `forbidden` · `method-not-allowed` */
  cluster(user: User, action: 'monitor' | 'admin'): ClusterAdmin {
    user.allowEverywhere(action);
    if (this.parts.cluster) return this.parts.cluster;
    throw new TidelineError('method-not-allowed', 'the log behind this gateway is not a cluster of ours');
  }

  /** Returns a node's last hour of metrics; null means this process. @throws (rejects) `forbidden` · `not-a-member` · `not-found` … */
  async history(user: User, node: NodeId | null): Promise<NodeHistory & { readonly node: NodeId | null }> {
    user.allowEverywhere('monitor');
    const { history, ownNode } = this.parts;
    if (node !== null && node !== ownNode) {
      const answer = await this.cluster(user, 'monitor').historyOf(node);
      return { node, ...(JSON.parse(answer.toString()) as NodeHistory) };
    }
    if (history === null) throw new TidelineError('not-found', 'this process keeps no metric samples');
    return { node: ownNode, ...history.read() };
  }

  /** Lists the idempotent producers of a partition. @throws (rejects) `forbidden` · `unknown-topic` · `unknown-partition` … */
  async producers(user: User, target: Target): Promise<readonly ActiveProducer[]> {
    user.allowAll('read', target.topic);
    checkPartition(await this.parts.topics.topic(target.topic), target.partition);
    const cluster = this.cluster(SYSTEM_USER, 'monitor');
    assertLevel(cluster.describe(), LEVEL_OF.logAdministration, 'the list of producers');
    return cluster.producersOf(target);
  }

  /** The secret is for admins only: it lets a node join, and nodes have all rights. @throws TidelineError `forbidden` · `not-found` */
  joinSecret(user: User): string {
    user.allowEverywhere('admin');
    const secret = this.parts.joinSecret();
    if (secret !== null) return secret;
    throw new TidelineError(
      'not-found',
      'nodes know each other by certificates here, or by nothing: there is no secret',
    );
  }

  /** Returns the port that manages a view's snapshots. @throws (rejects) TidelineError `forbidden` · `unknown-view` · `not-found` */
  async upkeep(user: User, view: string, action: Action = 'admin'): Promise<ViewUpkeep> {
    user.allowAll(action, view);
    const { topics, views } = this.parts;
    if ((await topics.current(view)).topic.derived)
      throw new TidelineError(
        'bad-request',
        `view ${view} is derived: it has no snapshots, and is built from its sources`,
      );
    if (views.upkeep) return views.upkeep;
    throw new TidelineError('not-found', 'the host of the views keeps no snapshots');
  }

  /** Names the projections whose states may be wrong, because earlier releases gave them rejected writes. */
  async projectionProblems(): Promise<ClusterProblem[]> {
    const projections = await this.parts.views.projections().catch(() => []);
    return projections
      .filter(({ missedOutcomes }) => missedOutcomes)
      .map(({ view, version, topic }) => ({
        code: 'projection-outdated',
        detail:
          `version ${version} of projection ${view} began before 0.3.0, and topic ${topic} has writes under conditions: it may have applied rejected transactions and missed conditional puts. ` +
          'Once all nodes are upgraded, raise its version to build it anew; that needs the whole log',
      }));
  }

  /** The health of the views that the user may know of. */
  async viewHealth(user: User): Promise<readonly PartitionHealth[]> {
    user.enter();
    const health = (await this.parts.views.upkeep?.health({ view: null })) ?? [];
    return disclosedJson(health, user.mayRead).filter(
      ({ view }) => ownerOfPartials(view) === null && user.mayKnow(view.split('@', 1)[0]),
    );
  }
}
