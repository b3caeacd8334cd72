import { GROUPS_TOPIC, LEVEL_OF, isTidelineError, type GivenTopicSettings } from '#kernel';
import type { LogTopic, PartitionLeader, Target } from '#command-log';
import type { Entry } from '#maps';
import { LINEARIZABLE } from '#view-reads';
import { SYSTEM_USER } from '../access/user.js';
import type { ClusterLevel } from './cluster-level.js';
import type { ReadPath } from './reads/read-path.js';
import type { TopicDirectory } from './topic-directory.js';

const PAGE_ENTRIES = 1_000;
const PAGE_BYTES = 4 * 1024 * 1024;
const SETTINGS: GivenTopicSettings = { partitions: 1, copies: 3, retention: 'state', view: { kind: 'map' } };

/** The topic of consumer groups, whose log also gives out the ids of producers. The node that leads it coordinates the groups. */
export class GroupsTopic {
  readonly target: Target = { topic: GROUPS_TOPIC, partition: 0 };

  constructor(
    private readonly parts: { readonly topics: TopicDirectory; readonly level: ClusterLevel; readonly reads: ReadPath },
  ) {}

  /** Creates the topic on first use. @throws (rejects) TidelineError `unsupported-version` while a node is too old · `no-leader` … */
  async open(): Promise<LogTopic> {
    const { topics, level } = this.parts;
    const known = topics.known(GROUPS_TOPIC);
    if (known !== null) return known;
    level.assert(LEVEL_OF.groups, 'consumer groups');
    await topics.create(SYSTEM_USER, GROUPS_TOPIC, SETTINGS);
    return topics.topic(GROUPS_TOPIC);
  }

  /** Whether the topic exists. The check does not create it. */
  async exists(): Promise<boolean> {
    const { topics } = this.parts;
    if (topics.known(GROUPS_TOPIC) !== null) return true;
    try {
      await topics.topic(GROUPS_TOPIC);
      return true;
    } catch (error) {
      if (isTidelineError(error, 'unknown-topic')) return false;
      throw error;
    }
  }

  /** Returns the entries whose keys begin with the prefix. Each page is read linearizably. */
  async entries(prefix: string): Promise<Entry[]> {
    if (!(await this.exists())) return [];
    const found: Entry[] = [];
    const selection = { kind: 'scan', prefix: Buffer.from(prefix) } as const;
    const page = { selection, limit: PAGE_ENTRIES, bytesMax: PAGE_BYTES, values: true, partition: 0 };
    for (let after: Buffer | null = null; ;) {
      const { entries, more } = await this.parts.reads.scan(
        SYSTEM_USER,
        GROUPS_TOPIC,
        { ...page, after },
        LINEARIZABLE,
      );
      found.push(...entries);
      const last = entries.at(-1);
      if (!more || last === undefined) return found;
      after = last.key;
    }
  }

  /** The last known leader of the topic's partition. */
  get leader(): PartitionLeader {
    return this.parts.topics.leaderOf(this.target);
  }
}
