import { Users } from '#access';
import {
  FIRST_PROGRAM,
  META_GROUP,
  NO_OFFSET,
  additionOfCopy,
  asGroupId,
  asOffset,
  type GroupId,
  type LogTime,
  type NodeId,
  type Offset,
} from '#kernel';
import { batchLastOffset, batchLogTime, decodeRecords, forEachBatch, type ClusterStatus } from '#wire';
import { RecentEvents } from './events.js';
import { keptCopies } from './places.js';
import {
  BACKUP_KEY,
  CLUSTER_DEFAULTS,
  CLUSTER_KEY,
  LEVEL_KEY,
  TOPIC_KEY_PREFIX,
  groupOfPlaceKey,
  groupsOf,
  parseBackupTime,
  parseClusterRecord,
  parseLevel,
  parseNodeRecord,
  parsePlace,
  parseTopicEntry,
  type ClusterRecord,
  type NodeRecord,
  type Place,
  type TopicEntry,
} from './records.js';

/** Offset and log time of the batch that a record is in. */
interface Position {
  readonly offset: Offset;
  readonly logTime: LogTime;
}

export interface Partition {
  readonly group: GroupId;
  readonly topic: TopicEntry;
  /** Topic and number, such as orders/0. */
  readonly name: string;
  readonly place: Place;
}

/**
 * The state that the committed records of group 0 add up to, see records.ts. Pure: the same batches give the same metadata on every node.
 * Group 0 is never trimmed, so its log is applied from the beginning.
 */
export class ClusterMetadata {
  private readonly entries = new Map<string, TopicEntry>();
  private readonly names = new Set<string>();
  /** The partitions of all topics, each with the offset of the record that created it. */
  private readonly creations = new Map<GroupId, Offset>();
  private readonly placed = new Map<GroupId, Place>();
  /** The copies of each partition, each with the offset of the first record that named it. */
  private readonly namings = new Map<GroupId, Map<NodeId, Offset>>();
  /** The value of `partitions` until the next record is applied. */
  private listed: readonly Partition[] | null = null;
  private lastGroup = 0;
  private appliedOffset = NO_OFFSET;
  private readonly recent = new RecentEvents();
  readonly members = new Members();
  readonly users = new Users();

  /** Offset of the last record that marked a node as lost with its region. */
  lostAt = NO_OFFSET;
  /** The log time of the last complete backup; null if none is recorded. */
  lastBackupAt: number | null = null;

  /** The last offset that has been applied. */
  get offset(): Offset {
    return this.appliedOffset;
  }

  /** Topics by name, in order of creation. */
  get topics(): ReadonlyMap<string, TopicEntry> {
    return this.entries;
  }

  get places(): ReadonlyMap<GroupId, Place> {
    return this.placed;
  }

  /** The partitions of all topics. */
  get partitions(): readonly Partition[] {
    return (this.listed ??= [...this.entries.values()].flatMap((topic) =>
      topic.partitions.flatMap((group, number) => {
        const place = this.placed.get(group);
        return place === undefined ? [] : [{ group, topic, name: `${topic.name}/${number}`, place }];
      }),
    ));
  }

  /** The children of the splits that are not published yet. */
  get comingPartitions(): Partition[] {
    return [...this.entries.values()].flatMap((topic) =>
      (topic.growth?.children ?? []).flatMap((group, i) => {
        const place = this.placed.get(group);
        return place === undefined
          ? []
          : [{ group, topic, name: `${topic.name}/${topic.partitions.length + i}`, place }];
      }),
    );
  }

  /** The topic whose first partition is this group. */
  topicOf(firstGroup: GroupId): TopicEntry | undefined {
    for (const topic of this.entries.values()) if (topic.partitions[0] === firstGroup) return topic;
    return undefined;
  }

  /** Whether a topic has this partition. */
  hasGroup(group: GroupId): boolean {
    return this.creations.has(group);
  }

  /** Whether there is or was a topic of that name. */
  knows(name: string): boolean {
    return this.names.has(name);
  }

  /** Offset of the first record that named this copy. */
  copyNamedAt(group: GroupId, name: NodeId): Offset | undefined {
    return this.namings.get(group)?.get(name);
  }

  /** Whether a node keeps the folder of this copy. It also does if the group or name is not assigned yet, since that record is still to come. */
  keeps({ group, name }: { readonly group: GroupId; readonly name: NodeId }): boolean {
    if (group === META_GROUP || group >= this.nextGroup) return true;
    const place = this.placed.get(group);
    if (place === undefined) return this.hasGroup(group);
    return keptCopies(place).includes(name) || additionOfCopy(name) > place.added;
  }

  /** The group of the next partition. No group is used again, not even one of a deleted topic. */
  get nextGroup(): GroupId {
    return asGroupId(this.lastGroup + 1);
  }

  /** The last events, newest first. */
  get events(): ClusterStatus['events'] {
    return this.recent.newestFirst;
  }

  /** Applies a run of committed batches, apart from those that have been applied before. Returns whether a topic or a place changed. */
  apply(batches: Uint8Array): boolean {
    let changed = false;
    forEachBatch(batches, (at) => {
      const lastOffset = batchLastOffset(batches, at);
      if (lastOffset <= this.appliedOffset) return;
      this.listed = null;
      const position = { offset: asOffset(lastOffset), logTime: batchLogTime(batches, at) };
      for (const { key, value } of decodeRecords(batches, at)) {
        if (key !== null && this.applyRecord(key.toString(), value, position)) changed = true;
      }
      this.appliedOffset = asOffset(lastOffset);
    });
    return changed;
  }

  private applyRecord(key: string, value: Buffer | null, position: Position): boolean {
    const { offset, logTime } = position;
    const member = this.members.applyRecord(key, value);
    if (member !== null) this.recent.noteMember(member, logTime);
    if (member !== null && 'leaving' in member && member.leaving === 'lost') this.lostAt = offset;
    this.users.applyRecord(key, value, offset);
    if (key === BACKUP_KEY) this.lastBackupAt = value && parseBackupTime(value.toString());
    const group = groupOfPlaceKey(key);
    if (group !== null) return this.applyPlace(group, value, position);
    if (!key.startsWith(TOPIC_KEY_PREFIX)) return false;
    const name = key.slice(TOPIC_KEY_PREFIX.length);
    const before = this.entries.get(name);
    if (value === null) {
      this.recent.noteTopic(before, null, logTime);
      this.dropGroups(before, []);
      return this.entries.delete(name);
    }
    const entry = parseTopicEntry(value.toString());
    if (entry === null || entry.name !== name) return false;
    this.recent.noteTopic(before, entry, logTime);
    this.entries.set(name, entry);
    this.names.add(name);
    this.dropGroups(before, groupsOf(entry));
    for (const partition of groupsOf(entry)) {
      if (!this.creations.has(partition)) this.creations.set(partition, offset);
      this.lastGroup = Math.max(this.lastGroup, partition);
    }
    return true;
  }

  /** Forgets the groups of a deleted topic or of a cancelled split. */
  private dropGroups(before: TopicEntry | undefined, kept: readonly GroupId[]): void {
    for (const group of before === undefined ? [] : groupsOf(before).slice(kept.length)) {
      this.creations.delete(group);
      this.placed.delete(group);
      this.namings.delete(group);
    }
  }

  private applyPlace(group: GroupId, value: Buffer | null, { offset, logTime }: Position): boolean {
    const place = value === null ? null : parsePlace(value.toString());
    if (place === null || !this.creations.has(group)) return false;
    const earlier = this.placed.get(group);
    if (earlier !== undefined) this.recent.notePlace(this.partitionName(group), earlier, place, logTime);
    this.placed.set(group, place);
    const before = this.namings.get(group);
    this.namings.set(group, new Map(keptCopies(place).map((name) => [name, before?.get(name) ?? offset])));
    return true;
  }

  private partitionName(group: GroupId): string {
    const topic = [...this.entries.values()].find((each) => groupsOf(each).includes(group))!;
    return `${topic.name}/${groupsOf(topic).indexOf(group)}`;
  }
}

/** The nodes of the cluster, its settings and its level. */
export class Members {
  private readonly records = new Map<NodeId, NodeRecord>();
  private settings: ClusterRecord | null = null;
  private commonLevel = FIRST_PROGRAM.level;

  get nodes(): ReadonlyMap<NodeId, NodeRecord> {
    return this.records;
  }

  /** All nodes with a record, and the configured ones that were never heard from. */
  withConfigured(configured: Iterable<NodeId>): NodeRecord[] {
    const ids = new Set([...configured, ...this.records.keys()]);
    return [...ids].map((id) => this.records.get(id) ?? neverHeardFrom(id));
  }

  withDirectory(directory: string): NodeRecord | undefined {
    return [...this.records.values()].find((node) => node.directory === directory);
  }

  /** The level that all nodes understand, see libs/kernel/src/level.ts. */
  get level(): number {
    return this.commonLevel;
  }

  get cluster(): ClusterRecord {
    return this.settings ?? CLUSTER_DEFAULTS;
  }

  /** Whether the settings have been recorded. */
  get isSet(): boolean {
    return this.settings !== null;
  }

  /** Returns the record of a node or of the settings, and null for any other. */
  applyRecord(key: string, value: Buffer | null): NodeRecord | ClusterRecord | null {
    if (value === null) return null;
    const json = value.toString();
    if (key === LEVEL_KEY) this.commonLevel = Math.max(this.commonLevel, parseLevel(json));
    if (key === CLUSTER_KEY) {
      const settings = parseClusterRecord(json);
      this.settings = settings ?? this.settings;
      return settings;
    }
    const node = parseNodeRecord(key, json);
    if (node !== null) this.records.set(node.id, node);
    return node;
  }
}

const neverHeardFrom = (id: NodeId): NodeRecord => ({
  id,
  directory: '',
  addresses: {},
  region: '',
  zone: '',
  holds: ['log'],
  state: 'up',
  leaving: null,
  since: 0,
  program: FIRST_PROGRAM,
});
