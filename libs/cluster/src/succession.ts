import { LEVEL_OF, additionOfCopy, nodeOfCopy, type GroupId, type NodeId } from '#kernel';
import type { RecordInput } from '#wire';
import type { ClusterMetadata } from './metadata.js';
import { BACKUP_KEY, LEVEL_KEY, nodeKey, placeKey, recordOf, type Place } from './records.js';
import { recordOfTopic } from './topics.js';

/** The node that continues a cluster's logs alone, after a restore or a salvage. */
export interface Successor {
  readonly node: NodeId;
  /** The name of its copy of each partition. */
  readonly copies: ReadonlyMap<GroupId, NodeId>;
  /** The members of group 0, of which some may have no record. */
  readonly configured: readonly NodeId[];
  readonly wallMs: number;
}

/**
 * The records after which all other nodes are gone, and the successor has the only copy of every partition. Topics and users stay as they
 * are, so moves bring the partitions to their numbers of copies, and to their regions, as nodes join. A split that is not published is cancelled. Pure.
 */
export const successionRecords = (
  { members, places, topics, lastBackupAt }: ClusterMetadata,
  { node, copies, configured, wallMs }: Successor,
): RecordInput[] => [
  recordOf(LEVEL_KEY, { level: Math.max(members.level, LEVEL_OF.backups) }),
  // The new cluster has no backup yet.
  ...(lastBackupAt === null ? [] : [{ key: Buffer.from(BACKUP_KEY), value: null }]),
  ...members.withConfigured(configured.map(nodeOfCopy)).flatMap((record) => {
    if (record.id !== node && record.state === 'gone') return [];
    const state = record.id === node ? 'up' : 'gone';
    return [recordOf(nodeKey(record.id), { ...record, state, leaving: null, since: wallMs })];
  }),
  ...[...topics.values()].flatMap(({ growth, ...topic }) => (growth === undefined ? [] : [recordOfTopic(topic)])),
  ...[...copies].map(([group, name]) => {
    const { revived: _revived, ...place } = places.get(group)!;
    const added = Math.max(place.added, additionOfCopy(name));
    const alone: Place = { ...place, added, voters: [name], far: {}, hosts: [], move: null };
    return recordOf(placeKey(group), alone);
  }),
];
