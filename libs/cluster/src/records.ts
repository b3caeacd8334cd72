import {
  FIRST_PROGRAM,
  SPLIT_KEYS,
  TOPIC_NAME_PATTERN,
  allowsTrimming,
  asGroupId,
  asNodeId,
  asTerm,
  partitionBytesOf,
  topicSettingsOf,
  withConfigs,
  type GroupId,
  type NodeId,
  type Program,
  type Split,
  type Term,
  type TopicConfigs,
  type TopicSettings,
  type TtlChange,
  type WithConfigs,
  type WithSplits,
} from '#kernel';
import type { Beat, NodeState, RecordInput } from '#wire';
import { isDeepStrictEqual } from 'node:util';

/*
 * The records of group 0. Values are JSON; a tombstone deletes a topic, and with it the places of its partitions.
 *
 *     topic/<name>    TopicEntry       node/<id>   NodeRecord       level        {"level": 2}: what all nodes understand; without it 1
 *     place/<group>   Place            cluster     ClusterRecord    user/<name>  see libs/access
 *     backup          {"time": …}: the log time of the last complete backup
 *
 * Records with other keys, and values that do not parse, are ignored. Unknown fields of an object are dropped.
 */

export const recordOf = (key: string, value: object): RecordInput => ({
  key: Buffer.from(key),
  value: Buffer.from(JSON.stringify(value)),
});

const parseObject = (json: string): Record<string, unknown> | null => {
  try {
    const value = JSON.parse(json) as unknown;
    return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : null;
  } catch {
    return null;
  }
};

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0;

const isNumberUpTo = (value: unknown, max: number): value is number => isCount(value) && value >= 1 && value <= max;

/* ---- topics ---- */

/** A split that is announced and not published yet (splits.ts). */
export interface Growth {
  /** The groups of the new partitions, which clients do not see yet. */
  readonly children: readonly GroupId[];
  readonly keys: Split['keys'];
  /** True once parents may have fences, so that the split can only go forward. */
  readonly isFencing: boolean;
}

export interface TopicEntry extends Omit<TopicSettings, 'partitions'>, WithConfigs, WithSplits {
  readonly name: string;
  /** The Raft group of each partition. Groups are never reused, so the first one distinguishes the topic from a later one of its name. */
  readonly partitions: readonly GroupId[];
  /**
   * Present if an earlier release wrote the record of a topic that `isTrimmedMap`. Kafka's clients were told that such a topic keeps every
   * key, and may have asked for that. Setting its retention again clears the mark.
   */
  readonly wasCalledCompact?: true;
  /** When `expiredTo` got its value, ms since 1970; absent if that was at the topic's creation. */
  readonly expiredSince?: number;
  /** Present if the view's TTL is not the one that the topic was created with, or has not always been. */
  readonly ttlChange?: TtlChange;
  /** The kind of source whose intake alone writes the topic. */
  readonly intake?: string;
  /** Present while nodes publish the topic to Kafka (published-topics.ts). */
  readonly isPublished?: true | undefined;
  readonly growth?: Growth;
  /** Present from the publication of a split until its views have snapshots. */
  readonly isSettling?: true;
}

/** Returns the groups of a topic, those of an announced split included. */
export const groupsOf = ({ partitions, growth }: TopicEntry): readonly GroupId[] =>
  growth === undefined ? partitions : [...partitions, ...growth.children];

/** Whether the topic's copies must stay where they are, and its logs must not be trimmed. */
export const isBeingSplit = ({ growth, isSettling }: TopicEntry): boolean =>
  growth !== undefined || isSettling === true;

/** Whether the topic has a view, and a log from which the records of live keys may be trimmed. */
export const isTrimmedMap = ({ view, retention }: Pick<TopicSettings, 'view' | 'retention'>): boolean =>
  view.kind === 'map' && allowsTrimming(retention);

export const TOPIC_KEY_PREFIX = 'topic/';
const GROUP_MAX = 0xffff_ffff;

export const topicKey = (name: string): string => `${TOPIC_KEY_PREFIX}${name}`;

export const settingsOf = ({
  partitions,
  copies,
  retention,
  regions,
  spread,
  reads,
  view,
  expiredTo,
  compact,
}: TopicEntry): TopicSettings => ({
  ...(compact && { compact }),
  ...(expiredTo !== undefined && { expiredTo }),
  partitions: partitions.length,
  copies,
  retention,
  regions,
  spread,
  reads,
  view,
});

/** Names of the settings in which two topics differ. */
export const differencesOf = (one: TopicSettings, other: TopicSettings): string[] =>
  (Object.keys({ ...one, ...other }) as (keyof TopicSettings)[]).filter(
    (name) => !isDeepStrictEqual(one[name], other[name]),
  );

const isSplit = (value: unknown): value is Split => {
  const { from, to, fences, atMs, keys } = (value ?? {}) as Record<string, unknown>;
  const hasFences = Array.isArray(fences) && fences.length === from && fences.every(isCount);
  return hasFences && isCount(to) && isCount(atMs) && SPLIT_KEYS.includes(keys as 'free');
};

const isGrowth = (value: unknown): value is Growth => {
  const { children, keys, isFencing } = (value ?? {}) as Record<string, unknown>;
  const hasChildren = Array.isArray(children) && children.every((group) => isNumberUpTo(group, GROUP_MAX));
  return hasChildren && typeof isFencing === 'boolean' && SPLIT_KEYS.includes(keys as 'free');
};

/** A size that Kafka's clients have set is that of each partition, so the topic's size follows the count. */
const retentionAt = ({ retention, partitions }: TopicSettings, configs: TopicConfigs): TopicSettings['retention'] => {
  const each = partitionBytesOf(configs);
  if (retention === 'state' || retention.bytes === null || each === null) return retention;
  return { ...retention, bytes: Math.min(Math.max(retention.bytes, each * partitions), Number.MAX_SAFE_INTEGER) };
};

const isTtlChange = (value: unknown): value is TtlChange => {
  const { atMs, firstMs, formerMs } = (value ?? {}) as Record<string, unknown>;
  return isCount(atMs) && [firstMs, formerMs].every((ms) => ms === null || isCount(ms));
};

export const parseTopicEntry = (json: string): TopicEntry | null => {
  const {
    name,
    partitions,
    configs,
    expiredSince,
    ttlChange,
    splits,
    growth,
    isSettling,
    intake,
    isPublished,
    ...given
  } = parseObject(json) ?? {};
  if (typeof name !== 'string' || !TOPIC_NAME_PATTERN.test(name)) return null;
  if (!Array.isArray(partitions) || !partitions.every((group) => isNumberUpTo(group, GROUP_MAX))) return null;
  const settings = topicSettingsOf({ ...given, partitions: partitions.length });
  if (typeof settings === 'string') return null;
  const texts = Object.entries(configs ?? {}).filter(([, value]) => typeof value === 'string');
  const kept = Object.fromEntries(texts) as TopicConfigs;
  return {
    ...settings,
    retention: retentionAt(settings, kept),
    name,
    partitions: partitions.map(asGroupId),
    ...(isCount(expiredSince) && { expiredSince }),
    ...(Array.isArray(splits) && splits.every(isSplit) && { splits }),
    ...(isTtlChange(ttlChange) && { ttlChange }),
    ...(typeof intake === 'string' && { intake }),
    ...(isPublished === true && { isPublished }),
    ...(isGrowth(growth) && { growth }),
    ...(isSettling === true && { isSettling }),
    ...withConfigs(kept),
    ...(configs === undefined && isTrimmedMap(settings) && { wasCalledCompact: true }),
  };
};

/* ---- places ---- */

/** Where the copies of a partition are. Copies have names, see `copyName`; the name of a copy in `first` is the id of its node. */
export interface Place {
  /** The voters that the partition's log began with. */
  readonly first: readonly NodeId[];
  /** Number of copies that were added since: the next one is `copyName(node, added + 1)`. */
  readonly added: number;
  readonly voters: readonly NodeId[];
  /** The learners, by region. */
  readonly far: Readonly<Record<string, readonly NodeId[]>>;
  /** Ids of the nodes without logs that host the views. Empty: all such nodes do. */
  readonly hosts: readonly NodeId[];
  /** Copies that are being added, and those that are deleted when the added ones vote; null: no copy moves. */
  readonly move: {
    readonly in: readonly NodeId[];
    readonly out: readonly NodeId[];
    /** The learners after the move; if absent, they stay as they are. */
    readonly far?: Place['far'];
  } | null;
  /** Set when most voters were lost: this copy becomes the only voter in this term. A log that has reached the term has been revived. */
  readonly revived?: { readonly copy: NodeId; readonly term: Term };
}

const PLACE_KEY = /^place\/([1-9][0-9]{0,9})$/;
const COPY_NAME_MAX = 0x7fff_ffff;

export const placeKey = (group: GroupId): string => `place/${group}`;

/** The group in the key of a place; null for other keys. */
export const groupOfPlaceKey = (key: string): GroupId | null => {
  const [, group] = PLACE_KEY.exec(key) ?? [];
  return group === undefined ? null : asGroupId(Number(group));
};

const parseNames = (value: unknown): NodeId[] | null =>
  Array.isArray(value) && value.every((name) => isNumberUpTo(name, COPY_NAME_MAX)) ? value.map(asNodeId) : null;

const parseFar = (value: unknown): Place['far'] | null => {
  if (typeof value !== 'object' || value === null) return null;
  const learners = Object.entries(value).map(([region, names]) => [region, parseNames(names)] as const);
  return learners.some(([, names]) => names === null) ? null : (Object.fromEntries(learners) as Place['far']);
};

/** Returns an empty object for an absent value, and null for one that does not parse. */
const parseRevival = (value: unknown): Pick<Place, 'revived'> | null => {
  if (value === undefined) return {};
  const { copy, term } = (value ?? {}) as Record<string, unknown>;
  if (!isNumberUpTo(copy, COPY_NAME_MAX) || !isNumberUpTo(term, GROUP_MAX)) return null;
  return { revived: { copy: asNodeId(copy), term: asTerm(term) } };
};

export const parsePlace = (json: string): Place | null => {
  const record = parseObject(json) ?? {};
  const { added = 0, far = {}, move = null } = record;
  const first = parseNames(record['first']);
  const voters = parseNames(record['voters']);
  const hosts = parseNames(record['hosts'] ?? []);
  if (!first?.length || !voters?.length || hosts === null || !isCount(added)) return null;
  if (typeof move !== 'object') return null;
  const learners = parseFar(far);
  const revived = parseRevival(record['revived']);
  if (learners === null || revived === null) return null;
  const place = { first, added, voters, far: learners, hosts, ...revived };
  if (move === null) return { ...place, move };
  const { in: coming, out: going, far: later } = move as Record<string, unknown>;
  const [into, outOf] = [parseNames(coming), parseNames(going)];
  if (into === null || outOf === null) return null;
  const next = later === undefined ? undefined : parseFar(later);
  if (next === null) return null;
  return { ...place, move: { in: into, out: outOf, ...(next && { far: next }) } };
};

/* ---- nodes ---- */

export interface NodeRecord {
  readonly id: NodeId;
  /** Id of the node's data directory; empty for a configured node that was never heard from. */
  readonly directory: string;
  /** host:port by service. */
  readonly addresses: Readonly<Record<string, string>>;
  readonly region: string;
  readonly zone: string;
  readonly holds: Beat['holds'];
  readonly state: NodeState;
  /**
   * The operator's request, or null if the node stays. `drained` and `removed` move the node's copies elsewhere, and a `removed` node is
   * then `gone`. A node that was lost with its region is `gone` and `lost`, and the cluster continues without its votes.
   */
  readonly leaving: 'drained' | 'removed' | 'lost' | null;
  /** When the node came into this state, ms since 1970. */
  readonly since: number;
  /** The program that the node ran at its last beat. */
  readonly program: Program;
}

const NODE_KEY_PREFIX = 'node/';
const NODE_ID_MAX = 65_535;

export const nodeKey = (id: NodeId): string => `${NODE_KEY_PREFIX}${id}`;

export const recordOfNode = (node: NodeRecord): RecordInput => recordOf(nodeKey(node.id), node);

const parseProgram = (value: unknown): Program => {
  const { version, level } = (value ?? {}) as Record<string, unknown>;
  return typeof version === 'string' && isCount(level) ? { version, level } : FIRST_PROGRAM;
};

/** Returns null for other keys, too. */
export const parseNodeRecord = (key: string, json: string): NodeRecord | null => {
  if (!key.startsWith(NODE_KEY_PREFIX)) return null;
  const record = parseObject(json) ?? {};
  const { id, directory, addresses, region, zone, holds, state, leaving = null, since } = record;
  if (!isNumberUpTo(id, NODE_ID_MAX) || nodeKey(asNodeId(id)) !== key || !isCount(since)) return null;
  if (typeof directory !== 'string' || typeof region !== 'string' || typeof zone !== 'string') return null;
  if (state !== 'up' && state !== 'away' && state !== 'draining' && state !== 'gone') return null;
  if (!Array.isArray(holds) || !holds.every((part) => part === 'log' || part === 'views')) return null;
  if (typeof addresses !== 'object' || addresses === null) return null;
  if (!Object.values(addresses).every((address) => typeof address === 'string')) return null;
  if (leaving !== null && leaving !== 'drained' && leaving !== 'removed' && leaving !== 'lost') return null;
  const place = { addresses: { ...addresses }, region, zone };
  return {
    id: asNodeId(id),
    directory,
    ...place,
    holds,
    state,
    leaving,
    since,
    program: parseProgram(record['program']),
  };
};

/* ---- the cluster ---- */

/** The settings of the whole cluster. */
export interface ClusterRecord {
  /** A node that is away for longer is lost: its copies are replaced, and logs are no longer kept for it. 0: no node is ever lost. */
  readonly replaceAfterMs: number;
  /** Bytes a second that a node receives of copies that are added to it; 0: no limit. */
  readonly moveRateBytes: number;
  /** Region whose copies vote, unless a topic names another. null: all nodes have been in one region so far. */
  readonly home: string | null;
}

export const CLUSTER_DEFAULTS: ClusterRecord = {
  replaceAfterMs: 10 * 60_000,
  moveRateBytes: 50 * 1024 ** 2,
  home: null,
};
export const CLUSTER_KEY = 'cluster';
export const LEVEL_KEY = 'level';
export const BACKUP_KEY = 'backup';

export const parseClusterRecord = (json: string): ClusterRecord | null => {
  const { replaceAfterMs, moveRateBytes, home } = { ...CLUSTER_DEFAULTS, ...parseObject(json) };
  if (!isCount(replaceAfterMs) || !isCount(moveRateBytes)) return null;
  return { replaceAfterMs, moveRateBytes, home: typeof home === 'string' && home !== '' ? home : null };
};

/** The home is left out while there is none: programs before level 3 do not know it. */
export const recordOfCluster = ({ home, ...settings }: ClusterRecord): RecordInput =>
  recordOf(CLUSTER_KEY, home === null ? settings : { ...settings, home });

/** Returns null for a value that is no time. */
export const parseBackupTime = (json: string): number | null => {
  const { time } = parseObject(json) ?? {};
  return isCount(time) ? time : null;
};

/** Returns 0 for a value that is no level. */
export const parseLevel = (json: string): number => {
  const { level } = parseObject(json) ?? {};
  return isCount(level) ? level : 0;
};
