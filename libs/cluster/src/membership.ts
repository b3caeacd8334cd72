import { NO_NODE, TidelineError, asNodeId, type NodeId, type Program } from '#kernel';
import type { Configuration, ConfigurationTarget } from '#raft';
import type { Membership } from '#storage';
import type { Admission, Newcomer } from '#wire';
import { isDeepStrictEqual } from 'node:util';
import type { Members } from './metadata.js';
import type { NodeRecord } from './records.js';
import type { Reports } from './reports.js';

/*
 * Which nodes the cluster has: how they join, which are up, which vote on the metadata, and which programs may take part. Pure.
 */

/* ---- new nodes ---- */

/** An address that a new node was told to join, and the node that answers there. */
export interface Neighbour {
  readonly address: string;
  /** null: no node answers. The clusterId of a node that is new as well is empty. */
  readonly hello: { readonly directory: string; readonly clusterId: string } | null;
  /** The name stands for several machines, and any of them may answer. */
  readonly isShared: boolean;
}

/** The way of a new node into a cluster. */
export type Entry =
  | { readonly kind: 'join'; readonly address: string }
  /** The node founds a cluster. `founders` are the directories of all founders, in the order of the list. */
  | { readonly kind: 'found'; readonly founders: readonly string[] }
  | { readonly kind: 'wait'; readonly reason: string };

const wait = (reason: string): Entry => ({ kind: 'wait', reason });

/**
 * Decides how a new node enters a cluster. It joins if any neighbour belongs to one. Among new nodes with the same list, only the first
 * founds a cluster, and only when all others have answered that they are new; so one cluster results, whatever the order of starts. A node
 * recognises itself by its directory id, not by its address. Pure.
 */
export const decideEntry = (directory: string, neighbours: readonly Neighbour[]): Entry => {
  const member = neighbours.find(({ hello }) => hello !== null && hello.clusterId !== '');
  if (member !== undefined) return { kind: 'join', address: member.address };
  const shared = neighbours.find(({ isShared }) => isShared);
  if (shared !== undefined)
    return wait(
      `${shared.address} stands for several nodes, and none has a cluster yet: start one of them without --join`,
    );
  const silent = neighbours.filter(({ hello }) => hello === null).map(({ address }) => address);
  if (silent.length > 0) return wait(`${silent.join(', ')} ${silent.length === 1 ? 'does' : 'do'} not answer yet`);
  const [first] = neighbours;
  if (first.hello!.directory === directory)
    return { kind: 'found', founders: [...new Set(neighbours.map(({ hello }) => hello!.directory))] };
  const isListed = neighbours.some(({ hello }) => hello!.directory === directory);
  return wait(
    isListed
      ? `${first.address} is about to found the cluster`
      : `${neighbours.map(({ address }) => address).join(', ')} have no cluster yet: start one of them without --join`,
  );
};

/** Founders get the first ids, in the order of the list. */
export const foundersOf = (directories: readonly string[]): ReadonlyMap<string, NodeId> =>
  new Map(directories.map((directory, i) => [directory, asNodeId(i + 1)]));

/** The answer to a new node that gets this id, from a node with this membership. */
export const admissionOf = (node: NodeId, { clusterId, firstVoters, founders }: Membership): Admission => ({
  node,
  clusterId,
  firstVoters,
  founders: [...founders].map(([directory, id]) => ({ directory, node: id })),
});

/** The membership that the admitted node keeps in its data directory. */
export const membershipOf = ({ node, clusterId, firstVoters, founders }: Admission): Membership => ({
  nodeId: node,
  clusterId,
  firstVoters,
  founders: new Map(founders.map((founder) => [founder.directory, founder.node])),
});

/* ---- liveness ---- */

export interface MembersNow {
  readonly members: Members;
  /** Voters and learners of group 0, and the founders: they are nodes of the cluster whether they were heard from or not. */
  readonly configured: readonly NodeId[];
  readonly reports: Reports;
}

/** Records of the nodes that are new, changed, away or back; none if the metadata is up to date. */
export const decideMembers = (
  { members, configured, reports }: MembersNow,
  { newcomers, nowMs }: { readonly newcomers: readonly Newcomer[]; readonly nowMs: number },
): NodeRecord[] => {
  const { nodes } = members;
  const decided = new Map<NodeId, NodeRecord>();
  const idOf = new Map([...nodes.values()].map(({ directory, id }) => [directory, id]));
  let lastId = Math.max(...nodes.keys(), ...configured, 0);
  const arriving = newcomers.map((newcomer) => ({ node: NO_NODE, ...newcomer }));
  for (const { node, directory, addresses, region, zone, holds, program } of [...arriving, ...reports.running]) {
    const id = node === NO_NODE ? (idOf.get(directory) ?? asNodeId(++lastId)) : node;
    const known = nodes.get(id);
    idOf.set(directory, id);
    // The id of a removed node is never used again.
    if (known?.state === 'gone') continue;
    const leaving = known?.leaving ?? null;
    const state = leaving === null ? 'up' : 'draining';
    const since = known?.state === state ? known.since : nowMs;
    decided.set(id, { id, directory, addresses, region, zone, holds, state, leaving, since, program });
  }
  for (const known of members.withConfigured(configured)) {
    const { id } = known;
    if (decided.has(id) || known.state === 'gone' || !reports.isAway(known.directory)) continue;
    decided.set(id, { ...known, state: 'away', since: known.state === 'away' ? known.since : nowMs });
  }
  return [...decided.values()].filter((record) => !isDeepStrictEqual(record, nodes.get(record.id)));
};

/** Removed nodes and those away for too long. While half of a region is away, the network is at fault and none of them is lost. */
export const lostNodes = ({ nodes, cluster }: Members, nowMs: number): ReadonlySet<NodeId> => {
  const left = [...nodes.values()].filter(({ state }) => state !== 'gone');
  const regions = cluster.home === null ? [null] : [...new Set(left.map(({ region }) => region))];
  const isLost = ({ since }: NodeRecord): boolean =>
    cluster.replaceAfterMs > 0 && nowMs - since >= cluster.replaceAfterMs;
  const lost = regions.flatMap((name) => {
    const near = left.filter(({ region }) => name === null || region === name);
    const away = near.filter(({ state }) => state === 'away');
    return away.length * 2 >= near.length ? [] : away.filter(isLost);
  });
  const gone = [...nodes.values()].filter(({ state }) => state === 'gone');
  return new Set([...lost, ...gone].map(({ id }) => id));
};

/* ---- voters of the metadata ---- */

/** All nodes with logs are members of group 0, so the limit on a Raft group's members applies. */
export const LOG_NODES_MAX = 64;
const METADATA_VOTERS = 3;

/** One or three nodes vote on the metadata, never two, whose majority would be both. */
export const votersAmong = (nodes: readonly NodeId[]): NodeId[] =>
  nodes.slice(0, nodes.length < METADATA_VOTERS ? 1 : METADATA_VOTERS);

interface MetadataMembersNow {
  readonly configuration: Configuration;
  readonly nodes: ReadonlyMap<NodeId, NodeRecord>;
  /** The region whose nodes vote, as far as it has three; null if regions do not matter. */
  readonly home: string | null;
  readonly lost: ReadonlySet<NodeId>;
}

/**
 * The next members of group 0, or null for no change. One or three nodes vote, and every other node with a log is a learner. A newcomer
 * becomes a learner first, so a change may take two steps. Copies of group 0 are named by their node ids, since a node never gets a second
 * one.
 */
export const decideMetadataMembers = ({
  configuration,
  nodes,
  home,
  lost,
}: MetadataMembersNow): ConfigurationTarget | null => {
  const { voters, outgoing, learners } = configuration;
  if (outgoing.length > 0) return null;
  const members = [...voters, ...learners];
  const wanted = [...nodes.values()]
    .filter(({ holds, state }) => holds.includes('log') && state !== 'gone')
    .map(({ id }) => id);
  // A founder that was never heard from has no record yet.
  const belongs = (id: NodeId): boolean => wanted.includes(id) || !nodes.has(id);
  const newcomers = wanted.filter((id) => !members.includes(id));
  if (newcomers.length > 0) return { voters, learners: [...learners, ...newcomers] };
  const isUp = (id: NodeId): boolean => nodes.get(id)?.state === 'up';
  const isLeaving = (id: NodeId): boolean => lost.has(id) || (nodes.get(id)?.leaving ?? null) !== null;
  const staying = voters.filter(belongs);
  const isFar = (id: NodeId): boolean => home !== null && nodes.get(id)?.region !== home;
  const able = [...staying.filter((id) => !isLeaving(id)), ...learners.filter(isUp)];
  const regionOf = (id: NodeId): string => nodes.get(id)?.region ?? '';
  const first = able.toSorted((a, b) => Number(isFar(a)) - Number(isFar(b)));
  const oneOfEach = first.filter((id, i) => first.findIndex((other) => regionOf(other) === regionOf(id)) === i);
  // An operator who removes one of the last three nodes leaves one voter, which must be up.
  const remaining = wanted.filter((id) => nodes.get(id)!.leaving !== 'removed');
  const isShrinking = remaining.length < METADATA_VOTERS && remaining.length > 0 && remaining.every(isUp);
  const isRemoved = (id: NodeId): boolean =>
    nodes.get(id)?.leaving === 'removed' && nodes.get(id)?.state === 'draining';
  const next = votersAmong([
    // With three regions the metadata survive the loss of any one.
    ...(home !== null && oneOfEach.length >= METADATA_VOTERS ? oneOfEach : []),
    ...able.filter((id) => !isFar(id)),
    ...able.filter(isFar),
    // Nodes that leave vote only where there are no others.
    ...staying.filter((id) => isLeaving(id) && !(isShrinking && isRemoved(id))),
  ]);
  const others = members.filter((id) => belongs(id) && !next.includes(id));
  const isUnchanged =
    next.every((id) => voters.includes(id)) && next.length === voters.length && others.length === learners.length;
  return isUnchanged ? null : { voters: next, learners: others };
};

/* ---- programs ---- */

/**
 * The highest level that all nodes understand, but never below the cluster's. The level does not rise while a node is away: that node may
 * return with its old program, which the new level would lock out. `own` is the deciding node.
 */
export const decideLevel = (
  { members, configured, reports }: MembersNow,
  own: { readonly id: NodeId; readonly program: Program },
): number => {
  const nodes = members.withConfigured(configured).filter(({ state }) => state !== 'gone');
  const levels = nodes.map(({ id, directory }) => {
    if (id === own.id) return own.program.level;
    return reports.isAway(directory) ? 0 : (reports.beatOf(directory)?.program.level ?? 0);
  });
  return Math.max(members.level, nodes.length === 0 ? 0 : Math.min(...levels));
};

/** Why a program cannot take part in the cluster, or null if it can. */
export const outdatedProgram = (program: Program, members: Members, node?: NodeId): TidelineError | null => {
  const { level, nodes } = members;
  if (program.level >= level) return null;
  const newer = [...nodes.values()].map((record) => record.program).find((each) => each.level >= level);
  const needed = newer === undefined ? 'a later version' : `Tideline ${newer.version} or later`;
  const message =
    `this node runs Tideline ${program.version}, which does not understand what its cluster writes: ` +
    `start ${needed} with the same data directory; nothing in it is lost`;
  // Nodes of 0.1.0 stop only on this code together with the detail `removed`.
  const details = { level, ...(node !== undefined && { removed: node }) };
  return new TidelineError('directory-foreign', message, { details });
};
