import { TidelineError } from './errors.js';
import { PARTITIONS_MAX } from './key-hash.js';
import { topicNameProblem } from './names.js';
import type { ConfigChanges } from './topic-configs.js';
import { viewSettingsOf, type ViewSettings } from './view-settings.js';

/**
 * The records that a topic keeps at least. With limits, it keeps the records younger than `ms`, up to `bytes` for the whole topic; null
 * means no limit. With `state`, it keeps only the records that its views and lagging nodes still need.
 */
export type Retention = 'state' | { readonly ms: number | null; readonly bytes: number | null };

export const allowsTrimming = (retention: Retention): boolean =>
  retention === 'state' || retention.ms !== null || retention.bytes !== null;

/** The retention of a compacted topic that is given none. */
export const HISTORY_DEFAULT = { ms: 3_600_000, bytes: null } as const;

/** The room in which a view is rebuilt when its topic becomes compacted. The new view also has its records' details, and tombstones. */
export const CONVERSION_BYTES_PER_VIEW_BYTE = 1.25;

/** A segment spans this part of the retention, so that a log has few files, but at least 5 s and at most half a day. */
const SEGMENT_PART_OF_RETENTION = 1 / 4;
const SEGMENT_AGE_MS = { min: 5_000, max: 12 * 3_600_000 };

/**
 * Returns the age of its first record at which a segment is closed and a snapshot is due. Trimmed records then leave the disk within a day,
 * even if nothing is written after them. Returns null if the retention has no age limit.
 */
export const segmentAgeMsOf = (retention: Retention): number | null => {
  if (retention === 'state') return SEGMENT_AGE_MS.max;
  if (retention.ms === null) return null;
  const { min, max } = SEGMENT_AGE_MS;
  return Math.min(Math.max(retention.ms * SEGMENT_PART_OF_RETENTION, min), max);
};

export const CONSISTENCIES = ['linearizable', 'session', 'bounded', 'stale'] as const;

/** The default consistency of reads from the topic's views. */
export interface TopicReads {
  readonly consistency: (typeof CONSISTENCIES)[number];
  /** The greatest lag of a `bounded` read, ms; null for other consistencies. */
  readonly maxLagMs: number | null;
}

export const LINEARIZABLE_READS: TopicReads = { consistency: 'linearizable', maxLagMs: null };
const READ_LAG_MS_MAX = 600_000;

/** The settings that a topic is created with. */
export interface TopicSettings {
  readonly partitions: number;
  /** Copies of each partition. A cluster with fewer nodes keeps one on each node until it has grown. */
  readonly copies: number;
  readonly retention: Retention;
  /** Regions with copies; those in the first region vote. If empty, the home region votes and every other region has a learner. */
  readonly regions: readonly string[];
  /** True puts the voting copies in three regions instead of one, so that the topic survives the loss of any region. */
  readonly spread: boolean;
  readonly reads: TopicReads;
  readonly view: { readonly kind: 'map' | 'none' } & ViewSettings;
  /** The topic to which each entry is appended when it expires or is evicted. */
  readonly expiredTo?: string;
  /** Present if the topic is compacted (compaction.ts). Its retention is then the history, in which readers get every record. */
  readonly compact?: boolean;
}

/** The settings of a topic that can be changed later. A setting that is null or left out keeps its value. */
export interface TopicChanges {
  readonly copies?: number | null;
  readonly retention?: Retention | null;
  readonly regions?: readonly string[] | null;
  readonly spread?: boolean | null;
  readonly reads?: TopicReads | null;
  readonly compact?: boolean;
  /** Unlike the others, this setting is removed by null. */
  readonly expiredTo?: string | null;
  /** A multiple of the present count, to which the topic grows while it serves. The present count cancels a change that has not begun. */
  readonly partitions?: number;
  /** True lets a topic with neither view nor projection grow to any count. Its keys then lose their order. */
  readonly unordered?: boolean;
}

/** The changes as a user gives them. A retention replaces the whole old one, so a limit that it leaves out is none. */
export type GivenTopicChanges = Omit<TopicChanges, 'retention'> & {
  readonly retention?: GivenTopicSettings['retention'] | null;
  /** True splits a topic although Redis clients use several of its keys together, which ends their job queues. */
  readonly force?: boolean;
};

/** The changes that Kafka's admin calls can make. A new retention comes with the configs that it follows from. */
export interface ConfiguredTopicChanges extends TopicChanges {
  /** Whether `partitions` is only validated, and nothing is changed. */
  readonly isTrial?: boolean;
  readonly configs?: ConfigChanges;
}

/** The settings as a user gives them. Any setting may be left out, including nested ones. */
export interface GivenTopicSettings {
  /** The number of partitions. It can later grow to a multiple. Default 1. */
  readonly partitions?: number;
  /** Replicas of each partition: 1, 3 or 5. Default 3. A cluster with fewer nodes keeps one on each node until it has grown. */
  readonly copies?: number;
  /** The records to keep: by age, by the size of the whole topic, or with `state` only those that views need. Default: all. */
  readonly retention?: 'state' | { readonly ms?: number | null; readonly bytes?: number | null };
  /** The regions that hold replicas, with the voters in the first. Default: every region, with the voters in the home region. */
  readonly regions?: readonly string[];
  /** True puts the voting replicas in three regions, so that the topic survives the loss of any one. Default false. */
  readonly spread?: boolean;
  /** The consistency of reads that name none. Default `linearizable`. */
  readonly reads?: { readonly consistency: TopicReads['consistency']; readonly maxLagMs?: number | null };
  /** The limits of the topic's own view, which has each key's latest value. With the kind `none`, the topic is only a log. */
  readonly view?: { readonly kind?: 'map' | 'none' } & Partial<ViewSettings>;
  /** True gives readers every record within the retention (by default 1 hour), and before it the latest record of each live key. */
  readonly compact?: boolean;
  /**
   * The topic to which each entry is appended exactly once when it expires or is evicted.
   * - The record has the entry's key and last value. A hash is a JSON object, a list or set an array, and a sorted set `[{"member",
   *   "score"}]`; a Redis stream, and a collection with binary elements, stay as stored.
   * - Its type and the header `tideline-cause` are `expired` or `evicted`, and its timestamp is the log time of that. `tideline-topic`,
   *   `tideline-offset` and `content-type` are the entry's. A value above 8 MiB is left out, and `tideline-omitted-bytes` has its size.
   * - The entries of one partition reach each partition of the target in order. One that is given an expiry in the past is not reported.
   * - The target cannot be deleted while a topic names it, and circles are refused. The setting takes `admin` here and `write` there.
   * - While the target takes no writes, entries wait in memory as for an archive. Changing the setting drops those.
   * - A change applies to removals from then on. A view that is being written is rebuilt for it, which doubles its memory for a while.
   *   Entries may be missed if a node takes a snapshot before it has heard of the change.
   */
  readonly expiredTo?: string | null;
}

export const TOPIC_COPIES = [1, 3, 5] as const;
const COPIES_DEFAULT = 3;

/** Names of regions appear in files, messages and metrics. */
export const REGION_PATTERN = /^[a-zA-Z0-9._-]{1,64}$/;
/** Regions that one topic can name. */
export const TOPIC_REGIONS_MAX = 16;

/** Whether the nodes are in several regions. A node that has just joined has reported no region yet, and does not count. */
export const spansRegions = (nodes: readonly { readonly region: string }[]): boolean =>
  new Set(nodes.map(({ region }) => region).filter((region) => region !== '')).size > 1;

const areRegions = (value: unknown): value is string[] =>
  Array.isArray(value) &&
  value.length <= TOPIC_REGIONS_MAX &&
  value.every((region, i) => typeof region === 'string' && REGION_PATTERN.test(region) && value.indexOf(region) === i);

const readsOf = (value: unknown): TopicReads | string => {
  const { consistency, maxLagMs = null } = (value ?? {}) as Record<string, unknown>;
  if (!CONSISTENCIES.includes(consistency as 'stale')) return `reads are ${CONSISTENCIES.join(', ')}`;
  const isLag =
    typeof maxLagMs === 'number' && Number.isInteger(maxLagMs) && maxLagMs >= 0 && maxLagMs <= READ_LAG_MS_MAX;
  if (consistency === 'bounded' ? !isLag : maxLagMs !== null)
    return `bounded reads have maxLagMs, up to ${READ_LAG_MS_MAX}, and others have none`;
  return { consistency: consistency as TopicReads['consistency'], maxLagMs: maxLagMs as number | null };
};

const isLimit = (value: unknown): value is number | null =>
  value === null || (typeof value === 'number' && Number.isSafeInteger(value) && value >= 1);

/** Returns the settings with defaults filled in, or a message that says what is wrong. Unknown members are ignored. */
export const topicSettingsOf = (given: { readonly [name in keyof TopicSettings]?: unknown }):
  | TopicSettings
  | string => {
  const {
    partitions = 1,
    copies = COPIES_DEFAULT,
    compact = false,
    retention = compact === true ? HISTORY_DEFAULT : {},
    regions = [],
    spread = false,
    reads = LINEARIZABLE_READS,
    view = {},
    expiredTo = null,
  } = given;
  if (typeof partitions !== 'number' || !Number.isInteger(partitions) || partitions < 1 || partitions > PARTITIONS_MAX)
    return `partitions is a whole number from 1 to ${PARTITIONS_MAX}`;
  if (!TOPIC_COPIES.includes(copies as 1)) return `copies is ${TOPIC_COPIES.join(', ')}`;
  if (retention !== 'state' && (typeof retention !== 'object' || retention === null))
    return 'retention is state, or has ms and bytes';
  const { ms = null, bytes = null } = (retention === 'state' ? {} : retention) as Record<string, unknown>;
  if (!isLimit(ms) || !isLimit(bytes)) return 'a limit of retention is a whole number from 1, or null for none';
  if (!areRegions(regions)) return `regions are up to ${TOPIC_REGIONS_MAX} names, each once`;
  if (typeof spread !== 'boolean') return 'spread is true or false';
  if (spread && copies === 1) return 'a topic that is spread has 3 or 5 replicas';
  const readSettings = readsOf(reads);
  if (typeof readSettings === 'string') return readSettings;
  if (typeof view !== 'object' || view === null) return 'view is an object';
  const { kind = 'map', ...viewSettings } = view as Record<string, unknown>;
  if (kind !== 'map' && kind !== 'none') return "a view's kind is map or none";
  const settings = viewSettingsOf(viewSettings);
  if (typeof settings === 'string') return `a view's ${settings}`;
  if (expiredTo !== null && (typeof expiredTo !== 'string' || topicNameProblem(expiredTo) !== null))
    return 'expiredTo is the name of a topic, or null for none';
  if (expiredTo !== null && kind === 'none') return 'a topic without a view has no entries that could go to expiredTo';
  if (typeof compact !== 'boolean') return 'compact is true or false';
  if (compact && kind === 'none') return 'a compacted topic needs its view, which keeps the live keys';
  if (compact && retention === 'state')
    return 'the retention of a compacted topic is the length of its recent log: a time, not state';
  return {
    ...(expiredTo !== null && { expiredTo }),
    ...(compact && { compact }),
    partitions,
    copies: copies as number,
    retention: retention === 'state' ? retention : { ms, bytes },
    regions,
    spread,
    reads: readSettings,
    view: { kind, ...settings },
  };
};

export const unknownTopic = (name: string): TidelineError =>
  new TidelineError(
    'unknown-topic',
    `there is no topic ${name}: tideline topic list names all topics, tideline view list all views`,
    {
      details: { topic: name },
    },
  );

/** Returns the notice for a new topic whose records are trimmed while its view keeps their keys, or null for any other topic. */
export const keptKeysNotice = ({
  retention,
  view,
  compact,
}: Pick<TopicSettings, 'retention' | 'view' | 'compact'>): string | null => {
  const isBounded = [view.defaultTtlMs, view.maxIdleMs, view.maxEntries, view.maxBytes].some((limit) => limit !== null);
  if (compact || retention === 'state' || !allowsTrimming(retention) || view.kind === 'none' || isBounded) return null;
  return 'the retention removes records, but the view keeps every key in memory. To avoid that, create the topic with --ttl, or with --view none';
};
