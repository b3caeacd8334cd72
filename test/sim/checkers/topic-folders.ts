import { ClusterMetadata, keptCopies } from '#cluster';
import { META_GROUP, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import type { Configuration } from '#raft';
import { batchHasBookmark, batchIsControl, decodeRecords, batchIsOfRound } from '#wire';
import type { CopyFolder } from '#storage';
import { decodeConfiguration } from '../configuration-of.js';
import type { Checker } from '../observer.js';
import { must } from '../violation.js';

/** A data directory. */
interface Folders {
  readonly membership: { readonly nodeId: number } | null;
  readonly directoryId: string;
  copies(): readonly CopyFolder[];
}

/**
 * 30: a group's number belongs to one topic, and a deleted copy of a partition never comes back. So the records of a deleted topic never
 * appear in a later topic of the same name.
 * 31: a copy's folder is kept while the committed configuration of the partition names the copy.
 * 32: a node deletes its copy only when the committed metadata no longer name it.
 */
export class TopicFoldersChecker implements Checker {
  private readonly metadata = new ClusterMetadata();
  private readonly used = new Set<GroupId>();
  private readonly hosting = new Map<GroupId, readonly NodeId[]>();
  private readonly hosted = new Map<GroupId, { readonly hosts: readonly NodeId[]; readonly untilMs: number }>();
  /** The newest committed configuration of each partition. */
  private readonly configurations = new Map<GroupId, Configuration>();
  /** The groups that have committed an entry. */
  private readonly begun = new Set<GroupId>();
  /** Copies that were deleted, by directory, group and name. */
  private readonly deleted = new Set<string>();
  /** The group of each value that was written to a short-lived topic. */
  private readonly groupOf = new Map<string, GroupId>();

  /** `isLasting` tells whether a group belongs to a topic that is never deleted. */
  constructor(
    private readonly isLasting: (group: GroupId) => boolean,
    private readonly nowMs: () => number,
  ) {}

  get deletions(): number {
    return this.deleted.size;
  }

  get places(): ClusterMetadata['places'] {
    return this.metadata.places;
  }

  /** Returns the nodes that host a partition's views, without those that build them for a move. */
  hosts(group: GroupId): readonly NodeId[] {
    return this.hosting.get(group) ?? [];
  }

  /** The hosts at that time, if they have changed since. */
  hostsBefore(group: GroupId, sinceMs: number): readonly NodeId[] {
    const { hosts, untilMs } = this.hosted.get(group) ?? { hosts: [], untilMs: 0 };
    return untilMs >= sinceMs ? hosts : [];
  }

  /** Whether a partition would have no copy without this node, or too few to tell which is right. */
  isNeeded(node: NodeId): boolean {
    return [...this.metadata.places.keys()].some((group) => this.hasCopy(node, group) && !this.canLoseCopy(group));
  }

  /** Whether the partition has never committed an entry, and cannot without this node. */
  waitsFor(node: NodeId, group: GroupId): boolean {
    return !this.begun.has(group) && this.hasCopy(node, group) && !this.canLoseCopy(group);
  }

  /** Whether the partition has at least three voters, also after the move under way. */
  canLoseCopy(group: GroupId): boolean {
    const { voters = [], move = null } = this.metadata.places.get(group) ?? {};
    return voters.filter((name) => move?.out.includes(name) !== true).length >= 3;
  }

  /** Whether the node is to have a copy of the partition. */
  hasCopy(node: number, group: GroupId): boolean {
    return this.namesOn(node, group).length > 0;
  }

  private namesOn(node: number | undefined, group: GroupId): NodeId[] {
    const place = this.metadata.places.get(group);
    return place === undefined ? [] : keptCopies(place).filter((name) => nodeOfCopy(name) === node);
  }

  committed: Checker['committed'] = ({ id }, { bytes }) => {
    this.begun.add(id);
    const configuration = decodeConfiguration(bytes!);
    if (configuration !== null) this.configurations.set(id, configuration);
    if (batchIsControl(bytes!)) return;
    if (id === META_GROUP) this.follow(bytes!);
    // The records of an aborted round are written again, perhaps after a split.
    else if (!this.isLasting(id) && !batchHasBookmark(bytes!) && !batchIsOfRound(bytes!)) {
      for (const { value } of decodeRecords(bytes!)) {
        if (value === null) continue;
        const text = String(value);
        const first = this.groupOf.get(text) ?? id;
        this.groupOf.set(text, first);
        must(first === id, 30, () => `${text} was written to group ${first}, and is in group ${id}, too`);
      }
    }
  };

  private follow(bytes: Uint8Array): void {
    const before = new Map(this.metadata.topics);
    this.metadata.apply(bytes);
    for (const [group, { voters }] of this.metadata.places) {
      const hosts = [...new Set(voters.map(nodeOfCopy))];
      const last = this.hosting.get(group);
      if (String(last) === String(hosts)) continue;
      if (last !== undefined) this.hosted.set(group, { hosts: last, untilMs: this.nowMs() });
      this.hosting.set(group, hosts);
    }
    for (const [name, { partitions }] of this.metadata.topics) {
      if (before.get(name)?.partitions[0] === partitions[0]) continue;
      for (const group of partitions) {
        must(!this.used.has(group), 30, () => `group ${group} of the new topic ${name} was another topic's`);
        this.used.add(group);
      }
    }
  }

  /** Checks a copy that the node is about to open or create. */
  opening({ membership, directoryId }: Folders, { group, name }: CopyFolder): void {
    must(
      !this.deleted.has(`${directoryId}/${group}/${name}`),
      30,
      () => `node ${membership?.nodeId} wants a copy of group ${group} again, which it had deleted`,
    );
  }

  deleting({ membership, directoryId }: Folders, { group, name }: CopyFolder): void {
    must(
      !this.namesOn(membership?.nodeId, group).includes(name),
      32,
      () => `node ${membership?.nodeId} deletes copy ${name} of group ${group}, which its place names`,
    );
    const { voters = [], outgoing = [] } = this.configurations.get(group) ?? {};
    must(
      !this.metadata.places.has(group) || ![...voters, ...outgoing].includes(name),
      31,
      () => `node ${membership?.nodeId} deletes copy ${name} of group ${group}, which votes`,
    );
    this.deleted.add(`${directoryId}/${group}/${name}`);
  }

  /** Whether the directory has the folders of exactly those partitions that are placed on the node. */
  isRight(directory: Folders): boolean {
    const named = [...this.metadata.places.keys()].filter((group) => this.hasCopy(directory.membership!.nodeId, group));
    const wanted = [META_GROUP, ...named].sort((a, b) => a - b);
    return String(directory.copies().map(({ group }) => group)) === String(wanted);
  }
}
