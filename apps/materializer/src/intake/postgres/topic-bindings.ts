import {
  logTopicOf,
  type BookmarkedLog,
  type ClusterAdmin,
  type CommandLog,
  type TopicDescription,
} from '#command-log';
import { LEVEL_OF, VIEW_LIMIT_NAMES, toTidelineError, type FollowedTopic } from '#kernel';
import { followedTopicOf, followsPostgres, type DeclaredTopic } from '#views';
import { NO_BOOKMARK, POSTGRES_WRITER, type NodeProblem } from '#wire';
import { ensureStateTopic } from '../fenced-record.js';
import type { Intake } from '../intake.js';
import { hasRecords } from '../topic-records.js';

/** A node's readiness waits this long for the source to give the changes of its topics, so that no event after that is missed. */
const FOLLOW_TIMEOUT_MS = 5_000;
const WAY_OUT = 'Take postgres out of its declaration, give it another name, or delete it and run: tideline apply FILE';

/** Returns the cluster's level from which the intake takes this declaration. A node of an earlier release would ignore these options. */
export const levelOf = ({ keys, isFiltered, timeZone = 'UTC' }: FollowedTopic): number =>
  timeZone !== 'UTC' ? LEVEL_OF.tableZones : keys || isFiltered ? LEVEL_OF.tableOptions : 0;

export interface BindingParts {
  /** The kind of the node's source. */
  readonly kind: string;
  readonly log: CommandLog;
  readonly bookmarks: BookmarkedLog;
  readonly cluster: Pick<ClusterAdmin, 'describe' | 'refresh' | 'controller'>;
  readonly intake: Pick<Intake, 'followTopic'>;
}

/** Binds the declared topics that follow a source, on a node that has the source. A topic that has had another writer is never bound. */
export class TopicBindings {
  /** Why a topic is not bound, by the group of its first partition. */
  private readonly obstacles = new Map<number, { readonly reason: string; readonly isFinal: boolean }>();
  /** The groups of the topics that the intake is known to follow. */
  private readonly followed = new Set<number>();

  constructor(private readonly parts: BindingParts) {}

  /** Returns what the topic is created with. The topic of the intake's state comes first. */
  async settingsOf(declared: DeclaredTopic): Promise<{ readonly intake?: string }> {
    if (!followsPostgres(declared)) return {};
    await ensureStateTopic(this.parts.cluster);
    return { intake: this.parts.kind };
  }

  /** Binds those of the topics that exist, and tells the intake of them. @throws (rejects) TidelineError that passes by itself */
  async bind(declared: readonly DeclaredTopic[]): Promise<void> {
    const { cluster, intake } = this.parts;
    for (const { follows, topic } of this.existing(declared))
      if (topic.intake === undefined) await this.bindOne(follows, topic);
    const tell = async ({ follows, topic }: ReturnType<typeof this.existing>[number]): Promise<void> => {
      const [{ group }] = topic.partitions;
      if (topic.intake === undefined || this.followed.has(group) || cluster.describe().clusterId === '') return;
      if (cluster.describe().level < levelOf(follows)) return;
      await intake.followTopic({ follows: JSON.stringify(follows), timeoutMs: FOLLOW_TIMEOUT_MS, isForwarded: false });
      this.followed.add(group);
    };
    // The intake reports its own problems, and the next round tells it again.
    await Promise.allSettled(this.existing(declared).map(tell));
  }

  problemsOf(declared: readonly DeclaredTopic[]): NodeProblem[] {
    return this.existing(declared).flatMap(({ follows, topic: { name, partitions, intake } }) => {
      const waits =
        levelOf(follows) === LEVEL_OF.tableZones
          ? `topic ${name} has postgres.timeZone, so its declaration takes effect once all nodes run 0.7.0 or later`
          : `topic ${name} has postgres.where or postgres.keys, so its declaration takes effect once all nodes run 0.6.0 or later`;
      if (this.parts.cluster.describe().level < levelOf(follows))
        return { code: 'intake-unbound', view: '', detail: waits };
      const obstacle = this.obstacles.get(partitions[0].group);
      const detail = `topic ${name} is declared to follow PostgreSQL, and does not: ${obstacle?.reason}`;
      return obstacle === undefined || intake !== undefined ? [] : { code: 'intake-unbound', view: '', detail };
    });
  }

  private existing(declared: readonly DeclaredTopic[]): { follows: FollowedTopic; topic: TopicDescription }[] {
    const { topics } = this.parts.cluster.describe();
    return declared.filter(followsPostgres).flatMap((each) => {
      const topic = topics.find(({ name }) => name === each.name);
      return topic === undefined ? [] : { follows: followedTopicOf(each)!, topic };
    });
  }

  private async bindOne(follows: FollowedTopic, topic: TopicDescription): Promise<void> {
    const { cluster, kind } = this.parts;
    const [{ group }] = topic.partitions;
    if (this.obstacles.get(group)?.isFinal) return;
    try {
      const obstacle = await this.obstacleTo(follows, topic);
      if (obstacle !== null)
        return void this.obstacles.set(group, { reason: `${obstacle}. ${WAY_OUT}`, isFinal: true });
      await ensureStateTopic(this.parts.cluster);
      await cluster.controller.bindTopic({ group, intake: kind });
      await cluster.refresh();
    } catch (thrown) {
      const { retriable, message } = toTidelineError(thrown);
      if (retriable) throw thrown;
      this.obstacles.set(group, { reason: message, isFinal: false });
    }
  }

  private async obstacleTo({ kind }: FollowedTopic, described: TopicDescription): Promise<string | null> {
    const { log, bookmarks, cluster } = this.parts;
    const { name: topic, id, partitions, view } = logTopicOf(cluster.describe().clusterId, described);
    if (kind === 'table' && (view.kind === 'none' || VIEW_LIMIT_NAMES.some((limit) => view[limit] !== null)))
      return 'it has no view, or one with expiry or eviction';
    for (let partition = 0; partition < partitions; partition++) {
      const target = { topic, id, partition };
      await log.barrier(target, { isUntimed: true });
      if ((await bookmarks.bookmark(target, POSTGRES_WRITER)).sequence !== NO_BOOKMARK.sequence)
        return 'it was removed from the intake';
    }
    return (await hasRecords(log, { name: topic, id, partitions })) ? 'it has records of other writers' : null;
  }
}
