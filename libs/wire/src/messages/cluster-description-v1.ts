import {
  CONSISTENCIES,
  FIRST_PROGRAM,
  LEVEL_OF,
  LINEARIZABLE_READS,
  SPLIT_KEYS,
  TidelineError,
  VIEW_DEFAULTS,
  VIEW_LIMIT_NAMES,
  isViewLimit,
  type PartitionId,
  type Program,
  type Retention,
  type TopicReads,
  type ViewLimit,
  type ViewSettings,
} from '#kernel';
import {
  bool,
  choice,
  groupId,
  joined,
  list,
  message,
  nodeId,
  offset,
  optional,
  optionalField,
  since,
  term,
  text,
  u32,
  u64,
  varint,
  type Codec,
  type Decoded,
} from '../codec.js';

const SETTINGS_KNOWN = 2 ** (VIEW_LIMIT_NAMES.length + 1) - 1;

/** u8 bits: 1 archive, then one for each limit in VIEW_LIMIT_NAMES that is set; then u64 for each of those. */
const viewSettings: Codec<ViewSettings> = {
  bytesMin: 1,
  write(writer, settings) {
    let bits = settings.archive ? 1 : 0;
    for (const [i, name] of VIEW_LIMIT_NAMES.entries()) if (settings[name] !== null) bits |= 2 << i;
    writer.u8(bits);
    for (const name of VIEW_LIMIT_NAMES) {
      const value = settings[name];
      if (value !== null) writer.u64(value);
    }
  },
  read(reader) {
    const bits = reader.u8();
    if ((bits & ~SETTINGS_KNOWN) !== 0) throw new TidelineError('malformed-frame', `view settings ${bits}`);
    const limits: Partial<Record<ViewLimit, number>> = {};
    for (const [i, name] of VIEW_LIMIT_NAMES.entries()) {
      if ((bits & (2 << i)) === 0) continue;
      const value = reader.u64();
      if (!isViewLimit(name, value)) throw new TidelineError('malformed-frame', `${name} of a view is ${value}`);
      limits[name] = value;
    }
    return { ...VIEW_DEFAULTS, ...limits, archive: (bits & 1) !== 0 };
  },
};

const addressPairs = list<[service: string, address: string], readonly [string, string]>({
  bytesMin: 2,
  write: (writer, [service, address]) => writer.string(service).string(address),
  read: (reader) => [reader.string(), reader.string()],
});

/** The addresses of a node by service. A special property name such as `__proto__` stays an ordinary entry. */
export const addresses: Codec<Readonly<Record<string, string>>> = {
  bytesMin: 1,
  write: (writer, byService) => addressPairs.write(writer, Object.entries(byService)),
  read: (reader) => Object.fromEntries(addressPairs.read(reader)),
};

const partition = message({
  partition: varint as Codec<PartitionId>,
  group: groupId,
  /** NO_NODE when none is known. */
  leader: nodeId,
  term,
  replicas: list(nodeId),
  learners: list(nodeId),
  /** Nodes that host its views. */
  hosts: list(nodeId),
  /** Nodes that build its views, to host them when a move is done. */
  nextHosts: list(nodeId),
});

export type PartitionDescriptionMessage = Decoded<typeof partition>;

/** The limits are absent for the retention `state`. */
const retentionLimits = optional(message({ ms: optional(u64), bytes: optional(u64) }));
const retention: Codec<Retention> = {
  bytesMin: retentionLimits.bytesMin,
  write: (writer, value) => retentionLimits.write(writer, value === 'state' ? null : value),
  read: (reader) => retentionLimits.read(reader) ?? 'state',
};

const reads: Codec<TopicReads> = message({ consistency: choice(...CONSISTENCIES), maxLagMs: optional(u32) });

const topicSettings = {
  copies: varint,
  retention,
  regions: since(LEVEL_OF.regions, list(text), []),
  spread: since(LEVEL_OF.regions, bool, false),
  reads: since(LEVEL_OF.regions, reads, LINEARIZABLE_READS),
  view: joined(message({ kind: choice('map', 'none') }), viewSettings),
};
export const newTopic = { name: text, partitions: varint, ...topicSettings };
export const topicChanges = {
  copies: optional(varint),
  retention: optional(retention),
  regions: since(LEVEL_OF.regions, optional(list(text)), null),
  spread: since(LEVEL_OF.regions, optional(bool), null),
  reads: since(LEVEL_OF.regions, optional(reads), null),
};

/** Values by the names of Kafka's configs, as the member `configs`, which is present only if there are any. */
const configsMember = <Value>(values: Codec<Value>): Codec<{ readonly configs?: Readonly<Record<string, Value>> }> => {
  const pairs = since(LEVEL_OF.kafkaTopics, list(message({ name: text, value: values })), []);
  return {
    bytesMin: pairs.bytesMin,
    write: (writer, { configs = {} }) =>
      pairs.write(
        writer,
        Object.entries(configs).map(([name, value]) => ({ name, value })),
      ),
    read(reader) {
      const read = pairs.read(reader).map(({ name, value }) => [name, value] as const);
      return read.length === 0 ? {} : { configs: Object.fromEntries(read) };
    },
  };
};
export const topicConfigs = configsMember(text);
export const configChanges = configsMember(optional(text));

export const expiredTo = optionalField(LEVEL_OF.expiredTo, 'expiredTo', text);
/** Null removes the setting. */
export const expiredToChange = optionalField(LEVEL_OF.expiredTo, 'expiredTo', optional(text));
/** When `expiredTo` was set, if not with the topic's creation, ms since the epoch. Entries that were removed earlier are not sent. */
const expiredSince = optionalField(LEVEL_OF.expiredTo, 'expiredSince', u64);

export const compact = optionalField(LEVEL_OF.compaction, 'compact', bool);

/** The kind of source whose intake alone writes the topic. */
export const intake = optionalField(LEVEL_OF.intakes, 'intake', text);

/** See TtlChange in libs/kernel. */
const ttlChange = optionalField(
  LEVEL_OF.changedTtl,
  'ttlChange',
  message({ atMs: u64, firstMs: optional(u64), formerMs: optional(u64) }),
);

/** See TopicChanges in libs/kernel. */
export const partitionsChange = joined(
  optionalField(LEVEL_OF.splits, 'partitions', varint),
  optionalField(LEVEL_OF.splits, 'unordered', bool),
);

const split = joined(
  message({ from: varint, to: varint, fences: list(offset), atMs: u64, keys: choice(...SPLIT_KEYS) }),
  optionalField(LEVEL_OF.splitTargets, 'level', varint),
);

/** `nextPartitions` is present while the topic grows to that count. */
const lineage = joined(
  optionalField(LEVEL_OF.splits, 'splits', list(split)),
  optionalField(LEVEL_OF.splits, 'nextPartitions', varint),
);

const topic = joined(
  joined(message({ name: text, ...topicSettings, partitions: list(partition) }), lineage),
  joined(joined(joined(topicConfigs, compact), joined(expiredTo, expiredSince)), joined(ttlChange, intake)),
);
export type TopicDescriptionMessage = Decoded<typeof topic>;

export const program: Codec<Program> = since(
  LEVEL_OF.programs,
  message({ version: text, level: varint }),
  FIRST_PROGRAM,
);

const node = message({
  id: nodeId,
  region: text,
  /** True if the describing node is connected to this node, or is this node. */
  alive: bool,
  addresses,
  /** The program that the node itself reports, or else the one in the metadata. */
  program,
});
export type NodeDescriptionMessage = Decoded<typeof node>;

const clusterState = message({
  clusterId: text,
  node: nodeId,
  /** The offset up to which the describing node has applied group 0. A newer description of the topics has a higher one. */
  metadataOffset: offset,
  /** The id of the next group. Lower ids belong to partitions of existing or deleted topics. */
  nextGroup: groupId,
  nodes: list(node),
  topics: list(topic),
  /** The level of the cluster (libs/kernel level.ts). */
  level: since(LEVEL_OF.programs, varint, FIRST_PROGRAM.level),
});

/** `medianMs` is the median of the nodes' clocks, in ms since the epoch. It is absent until the describing node has heard another clock. */
const withMedian = joined(clusterState, optionalField(LEVEL_OF.clockMedian, 'medianMs', u64));

/** `hasUsers` is absent while the cluster has none. It is for processes that load releases, and do not follow the metadata. */
const withUsers = joined(withMedian, optionalField(LEVEL_OF.releases, 'hasUsers', bool));
/** The nodes that the metadata has as away, if there are any. Unlike `alive`, that is the same on all nodes, and covers one that stands still. */
const withAway = joined(withUsers, optionalField(LEVEL_OF.releases, 'awayNodes', list(nodeId)));
/** The nodes that host views, beginning with the one that has been up longest. It is absent unless a log node hosts no views. */
export const clusterDescription = joined(withAway, optionalField(LEVEL_OF.hostsByAge, 'hostsByAge', list(nodeId)));
export type ClusterDescriptionMessage = Decoded<typeof clusterDescription>;
