import { TidelineError, isReservedName, nodeOfCopy, roughByteSize, type GroupId, type NodeId } from '#kernel';
import type { Beat } from '#wire';
import type { ClusterMetadata } from './metadata.js';
import { keptCopies, viewHostsOf } from './places.js';
import type { NodeRecord, TopicEntry } from './records.js';
import { regionsOf } from './regions.js';
import { ReportedCopies } from './reports.js';
import { memoryLeftOf } from './room.js';
import { handoversOf } from './view-handover.js';

/* How nodes leave: which requests are refused, and when a node has nothing left that the cluster needs. Pure. */

/** The answer to a removed node: its data directory is of no use any more. */
export const removedNode = ({ id, region, leaving }: Pick<NodeRecord, 'id' | 'region' | 'leaving'>): TidelineError => {
  const why =
    leaving === 'lost'
      ? `which was given up when a region was lost (tideline cluster recover), and what it took since is in no other log`
      : 'which was removed from the cluster';
  const start = `start with another, empty one to join as a new node${leaving === 'lost' && region !== '' ? ` of region ${region}` : ''}`;
  const message = `this data directory is that of node ${id}, ${why}: ${start}`;
  return new TidelineError('directory-foreign', message, { details: { removed: id } });
};

/** An operator's request for a node: keep its copies, give them away, leave the cluster, or be replaced because its disk is lost. */
export type NodeWish = 'stay' | 'drain' | 'remove' | 'replace';

export interface NodesNow {
  readonly metadata: ClusterMetadata;
  /** The last beat of each node that is up. */
  readonly beats: ReadonlyMap<NodeId, Beat>;
}

/** The node's record after the request, or null if nothing would change. @throws TidelineError with advice */
export const decideNodeChange = (id: NodeId, wish: NodeWish, now: NodesNow): NodeRecord | null => {
  const node = now.metadata.members.nodes.get(id);
  const isEnding = wish === 'remove' || wish === 'replace';
  if (node?.state === 'gone' && isEnding) return null;
  if (node === undefined || node.state === 'gone') {
    const why = node === undefined ? `there is no node ${id}` : `node ${id} was removed`;
    throw new TidelineError('not-a-member', `${why}: tideline cluster status lists the nodes`);
  }
  if (wish === 'replace') {
    if (now.beats.has(id)) {
      const message = `node ${id} is up, so its disk is not lost: tideline cluster remove ${id} takes its replicas away first`;
      throw new TidelineError('node-up', message);
    }
    checkMajorities(id, now);
    return { ...node, state: 'gone' };
  }
  const leaving = { stay: null, drain: 'drained', remove: 'removed' } as const;
  if (node.leaving === leaving[wish]) return null;
  if (wish === 'remove' && !now.beats.has(id)) {
    const message = `node ${id} does not answer: start it, so that its replicas can be moved; if its disk is lost: tideline cluster replace ${id}`;
    throw new TidelineError('node-away', message);
  }
  if (wish !== 'stay') (node.holds.includes('log') ? checkRoom : checkOtherHosts)(node, now, wish);
  const state = !now.beats.has(id) ? 'away' : wish === 'stay' ? 'up' : 'draining';
  return { ...node, state, leaving: leaving[wish] };
};

/** The partitions that have a copy on the node, with the nodes of all their copies. */
const partitionsOn = (id: NodeId, { metadata }: NodesNow) =>
  metadata.partitions
    .map(({ group, topic, name, place }) => ({ group, topic, name, nodes: place.voters.map(nodeOfCopy) }))
    .filter(({ nodes }) => nodes.includes(id));

/** @throws TidelineError when a partition would lose the majority of its copies. */
const checkMajorities = (id: NodeId, now: NodesNow): void => {
  const without = partitionsOn(id, now).filter(
    ({ nodes }) => nodes.filter((node) => node !== id && now.beats.has(node)).length * 2 <= nodes.length,
  );
  if (without.length === 0) return;
  const names = without.slice(0, NAMED_MAX).map(({ name }) => name);
  const more = without.length > names.length ? ` and ${without.length - names.length} more` : '';
  throw new TidelineError(
    'majority-lost',
    `most replicas of ${names.join(', ')}${more} would be given up: start the other nodes that are away first. If those replicas are lost for good, delete their topics first`,
    { details: { partitions: without.map(({ name }) => name).slice(0, LISTED_MAX) } },
  );
};

const NAMED_MAX = 5;
const LISTED_MAX = 1000;

/** The copies that a topic keeps when an operator leaves so many nodes. Nobody can alter a topic of the system, so it shrinks as the metadata do. */
export const copiesAmong = ({ name, copies }: Pick<TopicEntry, 'name' | 'copies'>, nodes: number): number =>
  isReservedName(name) && nodes < copies ? 1 : copies;

/** The other nodes that are up and are to stay. */
const stayingBeside = (id: NodeId, { metadata, beats }: NodesNow): NodeRecord[] =>
  [...metadata.members.nodes.values()].filter((node) => node.id !== id && node.leaving === null && beats.has(node.id));

/** @throws TidelineError when the nodes that stay cannot take the copies. */
const checkRoom = ({ id }: NodeRecord, now: NodesNow): void => {
  const { members } = now.metadata;
  const staying = stayingBeside(id, now).filter(({ holds }) => holds.includes('log'));
  const copies = partitionsOn(id, now)
    .toSorted((a, b) => b.nodes.length - a.nodes.length)
    .map((copy) => {
      const { voting } = regionsOf(copy.topic, members);
      const takers = staying.filter(({ region }) => voting?.includes(region) ?? true);
      // A topic may have been given fewer replicas a moment ago.
      return { ...copy, voting, takers, needed: Math.min(copy.nodes.length, copiesAmong(copy.topic, takers.length)) };
    })
    .filter(({ nodes, takers, needed }) => takers.filter((node) => nodes.includes(node.id)).length < needed);
  const homeless = copies.find(({ needed, takers }) => needed > takers.length);
  if (homeless !== undefined) {
    const { name, topic, takers, voting, needed } = homeless;
    const where = voting === null ? '' : ` in ${voting.length === 1 ? 'region' : 'regions'} ${voting.join(', ')}`;
    const message =
      `${name} has ${needed} replicas, and without node ${id} there ${takers.length === 1 ? 'is 1 node' : `are ${takers.length} nodes`}${where}: ` +
      `start another node with --join, or: tideline topic alter ${topic.name} --replicas ${needed > 3 ? 3 : 1}`;
    throw new TidelineError('no-room', message, { details: { missing: 'nodes' } });
  }
  const others = [...new Set(copies.flatMap(({ takers }) => takers))];
  const reported = new ReportedCopies(now.beats);
  // Snapshots of views are about as large as the views.
  const bytes = sum(copies.map(({ group }) => (reported.log(id, group)?.bytes ?? 0) + reported.viewBytes(id, group)));
  checkBytes(id, 'disk', bytes, sum(others.map((node) => now.beats.get(node.id)!.disk.free)));
  const moving = copies.map(({ takers, nodes, ...copy }) => ({
    ...copy,
    takers: takers.filter((node) => !nodes.includes(node.id)),
  }));
  checkMemory(id, moving, reported);
};

/** @throws TidelineError when a node without logs has no successor for its views. */
const checkOtherHosts = ({ id }: NodeRecord, now: NodesNow, wish: NodeWish): void => {
  const { partitions, members } = now.metadata;
  const staying = stayingBeside(id, now).filter(({ holds }) => holds.includes('views'));
  const materializers = staying.filter(({ holds }) => !holds.includes('log'));
  const hosted = partitions
    .map((partition) => ({ ...partition, hosts: viewHostsOf(partition.place, members.nodes).hosts }))
    .filter(({ hosts }) => hosts.includes(id));
  const alone = hosted.filter(({ hosts }) => staying.every((node) => !hosts.includes(node.id)));
  // Topics that name no hosts are on every materializer, so the last one cannot be emptied, only removed.
  const [homeless] = materializers.length > 0 ? [] : wish === 'drain' ? hosted : alone;
  if (homeless !== undefined) {
    const message = `node ${id} hosts the views of ${homeless.name}, and no other materializer could: start one with --join and the same --views`;
    throw new TidelineError('no-room', message, { details: { missing: 'nodes' } });
  }
  const moving = alone.map((partition) => ({ ...partition, takers: materializers }));
  checkMemory(id, moving, new ReportedCopies(now.beats));
};

interface MovingViews {
  readonly group: GroupId;
  readonly name: string;
  /** The nodes that could host the views next. */
  readonly takers: readonly NodeRecord[];
}

/** @throws TidelineError when the views of one partition fit on no node, or those of all do not fit on all nodes. */
const checkMemory = (id: NodeId, moving: readonly MovingViews[], reported: ReportedCopies): void => {
  const roomOf = ({ id: node }: NodeRecord): number => memoryLeftOf(reported.beats.get(node)!).toLimit;
  for (const { group, name, takers } of moving) {
    const bytes = reported.viewBytes(id, group);
    const most = Math.max(0, ...takers.map(roomOf));
    if (bytes <= most) continue;
    const sizes = `${roughByteSize(bytes)}, and no node that could host them has more than ${roughByteSize(most)} left (--memory-max)`;
    throw new TidelineError('no-room', `the views of ${name} take ${sizes}: start a larger node with --join`, {
      details: { missing: 'memory' },
    });
  }
  const takers = [...new Set(moving.flatMap((each) => each.takers))];
  checkBytes(id, 'memory', sum(moving.map(({ group }) => reported.viewBytes(id, group))), sum(takers.map(roomOf)));
};

const checkBytes = (id: NodeId, missing: 'disk' | 'memory', bytes: number, free: number): void => {
  if (bytes <= free) return;
  const sizes = `${roughByteSize(bytes)} of ${missing}, and the other nodes have ${roughByteSize(free)}`;
  const message = `the replicas of node ${id} need ${sizes}: start another node with --join`;
  throw new TidelineError('no-room', message, { details: { missing } });
};

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0);

/** Records that mark nodes as gone which were to be removed, and now have no copy, no view to hand over and no vote on the metadata. */
export const emptiedNodes = ({ metadata, beats }: NodesNow, metadataVoters: readonly NodeId[]): NodeRecord[] => {
  const leaving = [...metadata.members.nodes.values()].filter(
    ({ state, leaving: wish }) => wish === 'removed' && state !== 'gone',
  );
  if (leaving.length === 0) return [];
  const used = new Set([
    ...[...metadata.places.values()].flatMap(keptCopies).map(nodeOfCopy),
    ...handoversOf(metadata, new ReportedCopies(beats)).map(({ from }) => from),
    ...metadataVoters,
  ]);
  return leaving.filter(({ id }) => !used.has(id)).map((node) => ({ ...node, state: 'gone' }));
};
