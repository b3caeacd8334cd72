import { GROUPS_TOPIC, LEVEL_OF, asLogTime, isTidelineError, type GivenTopicSettings } from '#kernel';
import type { LogTopic, PartitionLeader, Target } from '#command-log';
import type { ApplyResult, Entry, KeyCommand } from '#maps';
import { LINEARIZABLE, type Consistency } from '#view-reads';
import type { ViewQuery } from '#views';
import { SYSTEM_USER } from '../access/user.js';
import type { ClusterLevel } from './cluster-level.js';
import type { ReadPath } from './reads/read-path.js';
import type { TopicDirectory } from './topic-directory.js';

const PAGE_ENTRIES = 1_000;
const PAGE_BYTES = 4 * 1024 * 1024;
const SETTINGS: GivenTopicSettings = { partitions: 1, copies: 3, retention: 'state', view: { kind: 'map' } };
/** A read at this time finds the entries that have expired too, as long as their host has them. */
const BEFORE_ANY_EXPIRY = asLogTime(1);

/** The topic of consumer groups, whose log also gives out the ids of producers. The node that leads it coordinates the groups. */
export class GroupsTopic {
  readonly target: Target = { topic: GROUPS_TOPIC, partition: 0 };

  constructor(
    private readonly parts: {
      readonly topics: TopicDirectory;
      readonly level: ClusterLevel;
      readonly reads: ReadPath;
      readonly views: ViewQuery;
    },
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
  async entries(prefix: string, { withExpired = false } = {}): Promise<Entry[]> {
    if (!(await this.exists())) return [];
    const found: Entry[] = [];
    const selection = { kind: 'scan', prefix: Buffer.from(prefix) } as const;
    const page = { selection, limit: PAGE_ENTRIES, bytesMax: PAGE_BYTES, values: true };
    for (let after: Buffer | null = null; ;) {
      const read = await this.readOf(LINEARIZABLE, { withExpired });
      const { entries, more } = await this.parts.views.page({ ...read, ...page, after });
      found.push(...entries);
      const last = entries.at(-1);
      if (!more || last === undefined) return found;
      after = last.key;
    }
  }

  /** Returns the key's entry, even if that has expired. The topic must exist. */
  async getWithExpired(key: Buffer, consistency = LINEARIZABLE): Promise<Entry | null> {
    return (await this.parts.views.get({ ...(await this.readOf(consistency, { withExpired: true })), key })).entry;
  }

  /** Runs a read command on an entry, even if that has expired. The topic must exist. */
  async askWithExpired(command: KeyCommand): Promise<ApplyResult> {
    const read = await this.readOf(LINEARIZABLE, { withExpired: true });
    return (await this.parts.views.readCommands({ ...read, commands: [command] })).results[0];
  }

  /** Returns the present log time of the topic, which must exist. */
  async now(): Promise<number> {
    const { points } = this.parts.reads;
    return (await points.timedPoint(GROUPS_TOPIC, 0, points.deadlineMs(undefined))).time!;
  }

  private async readOf(consistency: Consistency, { withExpired }: { readonly withExpired: boolean }) {
    const { points } = this.parts.reads;
    const deadlineMs = points.deadlineMs(undefined);
    const point = await points.pointFor(await this.parts.topics.topic(GROUPS_TOPIC), 0, consistency, deadlineMs);
    const at = withExpired ? { offset: point.offset, time: BEFORE_ANY_EXPIRY } : point;
    return { view: GROUPS_TOPIC, partition: 0, at, timeoutMs: points.remainingMs(deadlineMs) };
  }

  /** The last known leader of the topic's partition. */
  get leader(): PartitionLeader {
    return this.parts.topics.leaderOf(this.target);
  }
}
