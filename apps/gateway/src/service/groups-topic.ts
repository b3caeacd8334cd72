import { GROUPS_TOPIC, LEVEL_OF, type GivenTopicSettings } from '#kernel';
import type { LogTopic, PartitionLeader, Target } from '#command-log';
import { SYSTEM_USER } from '../access/user.js';
import type { ClusterLevel } from './cluster-level.js';
import type { TopicDirectory } from './topic-directory.js';

const SETTINGS: GivenTopicSettings = { partitions: 1, copies: 3, retention: 'state', view: { kind: 'map' } };

/** The topic of consumer groups, whose log also gives out the ids of producers. The node that leads it coordinates the groups. */
export class GroupsTopic {
  readonly target: Target = { topic: GROUPS_TOPIC, partition: 0 };

  constructor(private readonly parts: { readonly topics: TopicDirectory; readonly level: ClusterLevel }) {}

  /** Creates the topic on first use. @throws (rejects) TidelineError `unsupported-version` while a node is too old · `no-leader` … */
  async open(): Promise<LogTopic> {
    const { topics, level } = this.parts;
    const known = topics.known(GROUPS_TOPIC);
    if (known !== null) return known;
    level.assert(LEVEL_OF.groups, 'consumer groups');
    await topics.create(SYSTEM_USER, GROUPS_TOPIC, SETTINGS);
    return topics.topic(GROUPS_TOPIC);
  }

  /** The last known leader of the topic's partition. */
  get leader(): PartitionLeader {
    return this.parts.topics.leaderOf(this.target);
  }
}
