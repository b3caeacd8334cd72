import type { GroupId, NodeId, Offset } from '#kernel';
import { THINGS, type Place } from '../place.js';
import { must } from '../violation.js';
import type { TopicFoldersChecker } from './topic-folders.js';

/** The longest time from the decision to trim to the trim itself. */
const DECIDED_MS_MAX = 3000;

interface Disks {
  readonly queue: { readonly now: number };
  readonly machines: readonly {
    readonly id: NodeId;
    /** Null while the machine is down. */
    readonly controller: {
      readonly metadata: { readonly members: { readonly nodes: ReadonlyMap<NodeId, unknown> } };
    } | null;
    readonly disk: { files(suffix: string): string[] };
    /** A node cannot know at once that a fault has removed a snapshot. */
    readonly snapshotFiles: { readonly removed: ReadonlySet<string> };
    /** Whether the machine has lost its first disk. */
    readonly hasLostFirstDisk: boolean;
  }[];
  readonly things: readonly Place[];
  readonly topicFolders: Pick<TopicFoldersChecker, 'hosts' | 'hostsBefore'>;
}

/** 34: a log is trimmed only as far as snapshots reach on a majority of its view's hosts. A single host needs two such snapshots. */
export class NeededLogsChecker {
  /** The number of trims seen. */
  trims = 0;

  /** The time at which the metadata first knew all machines; null until then. */
  private completeSinceMs: number | null = null;

  constructor(private readonly world: Disks) {}

  /** Whether the metadata knew all machines when the trim was decided. A node that has never reported is no host. */
  private get isComplete(): boolean {
    const { machines, queue } = this.world;
    const knows = ({ controller }: Disks['machines'][number]): boolean =>
      controller !== null && machines.every(({ id }) => controller.metadata.members.nodes.has(id));
    if (this.completeSinceMs === null && machines.some(knows)) this.completeSinceMs = queue.now;
    return this.completeSinceMs !== null && queue.now - this.completeSinceMs >= DECIDED_MS_MAX;
  }

  trimmed(group: GroupId, node: NodeId, baseOffset: Offset): void {
    const { things, topicFolders } = this.world;
    const place = things.find((thing) => thing.group === group);
    if (place === undefined) return;
    this.trims++;
    if (!this.isComplete) return;
    const reaching = (id: NodeId): number => {
      const { disk, snapshotFiles, hasLostFirstDisk } = this.world.machines[id - 1];
      const snapshots = snapshotsOf([...disk.files('.snap'), ...snapshotFiles.removed], place.partition);
      return hasLostFirstDisk ? Number.POSITIVE_INFINITY : snapshots.filter((offset) => offset >= baseOffset).length;
    };
    const keep = (hosts: readonly NodeId[]): boolean =>
      hosts.length === 1 ? reaching(hosts[0]) >= 2 : hosts.filter((id) => reaching(id) > 0).length > hosts.length / 2;
    const now = topicFolders.hosts(group);
    // The trim may have been decided before copies moved.
    const before = topicFolders.hostsBefore(group, this.world.queue.now - DECIDED_MS_MAX);
    must(keep(now) || keep(before), 34, () => {
      const counts = now.map((id) => `${id}: ${reaching(id)}`).join(', ');
      return `node ${node} trims ${THINGS}/${place.partition} to ${baseOffset}, which snapshots of hosts reach: ${counts}`;
    });
  }
}

/** Offsets of the snapshots of a partition among the files of a disk. */
const snapshotsOf = (files: readonly string[], partition: number): number[] =>
  files.flatMap((path) => {
    const found = SNAPSHOT.exec(path);
    return found !== null && Number(found[1]) === partition ? [Number(found[2])] : [];
  });

const SNAPSHOT = new RegExp(`/${THINGS}-(\\d+)/(\\d+)\\.snap$`);
