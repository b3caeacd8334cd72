import { LEVEL_OF, NO_OFFSET, type PartitionId, type ProblemCode } from '#kernel';
import {
  bool,
  choice,
  groupId,
  joined,
  list,
  logTime,
  message,
  nodeId,
  nothing,
  offset,
  optional,
  optionalField,
  since,
  term,
  text,
  u32,
  u64,
  varint,
} from '../codec.js';
import type { Codec, Decoded } from '../codec.js';
import { requestCall } from '../service-call.js';
import {
  addresses,
  clusterDescription,
  configChanges,
  compact,
  expiredTo,
  expiredToChange,
  intake,
  newTopic,
  partitionsChange,
  program,
  topicChanges,
  topicConfigs,
} from './cluster-description-v1.js';
import { intakeStatus } from './intake-service-v1.js';
import { outletStatus } from './outlet-status-v1.js';

/**
 * The service of the leader of group 0, version 1, on the port of the log service. Other nodes answer `not-leader`.
 * Beats are not written to the log, and their offsets may be a second old.
 */

/** Free and total bytes. */
const room = message({ free: u64, size: u64 });

const logFigures = message({
  group: groupId,
  /** The copy's id in Raft configurations (libs/kernel copy-name.ts). */
  name: nodeId,
  /** damaged: the copy is being repaired from other copies. lost: its log cannot be opened. full: the node's disk is full. */
  state: choice('ready', 'damaged', 'lost', 'full'),
  logStartOffset: offset,
  /** The last offset in the log, committed or not. */
  endOffset: offset,
  bytes: u64,
  /** Present only if this copy leads. */
  leads: optional(message({ term, voters: list(nodeId), learners: list(nodeId) })),
  /** Present only if this copy knows no leader: its term, its last entry's term, and the voters in its log. `outgoing`: see libs/raft. */
  orphaned: since(
    LEVEL_OF.recovery,
    optional(message({ term, lastTerm: term, voters: list(nodeId), outgoing: list(nodeId) })),
    null,
  ),
});

/** `partitions` is the count of the log's last fence or birth, committed or not. It is absent if the log has none. */
export const logCopy = joined(logFigures, optionalField(LEVEL_OF.splitRegions, 'partitions', varint));
export type LogCopy = Decoded<typeof logCopy>;

const viewFigures = message({
  group: groupId,
  /**
   * building: the view is being built from a snapshot or the log, and does not answer yet. halted: it applies nothing until an operator
   * intervenes. archiving: it answers, but its archive is still being copied from another host.
   */
  state: choice('ready', 'building', 'halted', 'archiving'),
  /** The offset up to which the log is applied. */
  offset,
  /** Offsets of the snapshots on this node's disk, newest first. */
  snapshotOffsets: list(offset),
  bytes: u64,
});

/**
 * `sharedPercent` is present while the topic grows: how much of the view is copied into the shares of the new partitions. `isConverted` is
 * present if the newest snapshot can stand in for the log of a compacted topic. `lacks` is `source` if the last attempt to build the view
 * found neither its log nor a snapshot, and `archive` if the archive is incomplete. `handsOverTo` is the later version for which a stream
 * has stopped. The state of such a copy is `halted`, since it cannot stand in for one that runs.
 */
const viewCopy = joined(
  joined(viewFigures, optionalField(LEVEL_OF.splits, 'sharedPercent', varint)),
  joined(
    optionalField(LEVEL_OF.compaction, 'isConverted', bool),
    joined(
      optionalField(LEVEL_OF.nodeProblems, 'lacks', choice('source', 'archive')),
      optionalField(LEVEL_OF.streamReports, 'handsOverTo', varint),
    ),
  ),
);
export type ViewCopy = Decoded<typeof viewCopy>;

const view = message({ name: text, copies: list(viewCopy) });
export type ViewReport = Decoded<typeof view>;

/** A reason why a node's views could not follow a split of this topic. It does not apply if the new count divides that of `dividesTopic`. */
const splitObstacle = joined(
  message({ topic: text, reason: text }),
  optionalField(LEVEL_OF.splitTargets, 'dividesTopic', text),
);
export type SplitObstacle = Decoded<typeof splitObstacle>;

const nodeReport = message({
  node: nodeId,
  /** Id of the node's data directory. */
  directory: text,
  addresses,
  region: text,
  zone: text,
  holds: list(choice('log', 'views')),
  disk: room,
  memory: room,
  logs: list(logCopy),
  views: list(view),
  program,
  /** The offset up to which the node has acted on the metadata. */
  metadataOffset: since(LEVEL_OF.recovery, offset, NO_OFFSET),
  /** Present only if log time differs widely from the node's clock. */
  wrongClock: since(LEVEL_OF.clocksInBeats, optional(message({ logTime, clockTime: logTime })), null),
});

/** The `--memory-max` of a node that hosts views, and the limit on open files of one that holds logs. */
const nodeLimits = joined(
  optionalField(LEVEL_OF.nodeLimits, 'viewBytesMax', u64),
  optionalField(LEVEL_OF.nodeLimits, 'filesMax', u64),
);

/** The type keeps this release from reporting a code that the manual lacks. Any text is decoded, since a later release may have more codes. */
const problemCode = text as Codec<ProblemCode>;

/** A fault that only the node itself can see. `view` is empty unless it concerns one view. A stop of one of the views `causes` explains it. */
const nodeProblem = joined(
  message({ code: problemCode, view: text, detail: text }),
  optionalField<'causes', readonly string[]>(LEVEL_OF.streamReports, 'causes', list(text)),
);
export type NodeProblem = Decoded<typeof nodeProblem>;

/** The topics that the node's files declare, and whose writes gateways are to check. */
const checkedTopics = optionalField(LEVEL_OF.declaredTopics, 'checkedTopics', list(text));

/** The names of the constraints that the node's files declare. */
const constraints = optionalField(LEVEL_OF.constraints, 'constraints', list(text));

const viewTotals = joined(
  /** The projections and derived views that the node was started with, hosted or not. */
  optionalField(LEVEL_OF.nodeProblems, 'viewNames', list(text)),
  /** The bytes that count towards `--memory-max`: the copies, and also derived views and views that are being built. */
  joined(optionalField(LEVEL_OF.nodeProblems, 'viewBytes', u64), checkedTopics),
);

/** Present once the node has begun to stop. */
const isStopping = optionalField(LEVEL_OF.stoppingNodes, 'isStopping', bool);

/** The intakes that the node runs. */
const intakes = optionalField(LEVEL_OF.intakes, 'intakes', list(intakeStatus));

const outlets = optionalField(LEVEL_OF.intakes, 'outlets', list(outletStatus));

/** The topics of the node's `--kafka-publish`, and the offsets from which it needs the logs of those that it sends. */
const published = optionalField(
  LEVEL_OF.publishedTopics,
  'published',
  message({ topics: list(text), needs: list(message({ group: groupId, from: offset })) }),
);

/**
 * A derived view in the partitions of its first topic that the node hosts. A view that is not partitioned belongs to the first of them.
 * The state `halted` includes a view that is rejected. `obstacle` says why it has halted, or what its build waits for; it is empty while a
 * build makes progress.
 */
const derivedReport = message({
  name: text,
  copies: list(message({ group: groupId, state: choice('ready', 'building', 'halted') })),
  obstacle: text,
  /** The topics of its sources. A host that gives up a partition of one builds the view again. */
  topics: list(text),
});
export type DerivedReport = Decoded<typeof derivedReport>;

const derivedViews = optionalField(LEVEL_OF.derivedCopies, 'derivedViews', list(derivedReport));

/** A view or a declared topic, and a hash that is the same on all hosts which serve it by the same code. */
const codeReport = message({ kind: choice('view', 'topic'), name: text, hash: text });
export type ServedCode = Decoded<typeof codeReport>;

const gatewayCode = message({ address: text, code: list(codeReport) });
export type GatewayCode = Decoded<typeof gatewayCode>;

const servedCode = optionalField(LEVEL_OF.codePrints, 'servedCode', list(codeReport));

const beat = joined(
  joined(nodeReport, nodeLimits),
  joined(
    optionalField(LEVEL_OF.splits, 'splitObstacles', list(splitObstacle)),
    joined(
      optionalField(LEVEL_OF.nodeProblems, 'problems', list(nodeProblem)),
      joined(
        viewTotals,
        joined(
          isStopping,
          joined(constraints, joined(intakes, joined(outlets, joined(published, joined(derivedViews, servedCode))))),
        ),
      ),
    ),
  ),
);
export type Beat = Decoded<typeof beat>;

/** draining: its copies are moved away. gone: it was removed, and its id is never used again. */
const nodeState = choice('up', 'away', 'draining', 'gone');
export type NodeState = Decoded<typeof nodeState>;

const clusterReport = message({
  nodes: list(message({ id: nodeId, state: nodeState })),
  /** `neededFrom`: everything before this offset may be trimmed. */
  logs: list(message({ group: groupId, leader: nodeId, term, neededFrom: offset })),
  /** Rate limit for moving copies into one node, bytes per second. */
  moveRateBytes: u64,
});

/**
 * `ownProblems` are the codes of those problems of the node that at most half of the nodes of its kind have. `takeover` says what the node
 * has yet to get from an earlier member at its address. `sends` has the published topics that it is to send to Kafka.
 */
const beatAnswer = joined(
  clusterReport,
  joined(
    optionalField(LEVEL_OF.nodeProblems, 'ownProblems', list(text)),
    joined(
      optionalField(LEVEL_OF.nodeProblems, 'takeover', text),
      optionalField(LEVEL_OF.publishedTopics, 'sends', list(text)),
    ),
  ),
);
export type BeatAnswer = Decoded<typeof beatAnswer>;

const nodeStatus = message({
  id: nodeId,
  addresses,
  region: text,
  zone: text,
  state: nodeState,
  /** Time at which the node entered this state, ms since the epoch; null if unknown. */
  since: optional(u64),
  /** Numbers of partitions that the node leads and of copies that it holds. */
  leads: varint,
  copies: varint,
  /** Null, like `memory` and `disk`, if the node is away or has not reported yet. */
  viewBytes: optional(u64),
  memory: optional(room),
  disk: optional(room),
  /** Days until the disk is full at the recent rate; null if it is not filling or the rate is unknown. */
  fullInDays: optional(varint),
});
export type NodeStatus = Decoded<typeof nodeStatus>;

const partitionStatus = message({
  partition: varint as Codec<PartitionId>,
  leader: nodeId,
  replicas: list(nodeId),
  learners: list(nodeId),
  /** Nodes that serve the partition's view. */
  hosts: list(nodeId),
  /** The last reported end offset and size of each copy on a node that is up. */
  ends: list(message({ node: nodeId, offset, bytes: since(LEVEL_OF.logSizes, u64, 0) })),
});

const regionStatus = message({
  region: text,
  nodes: varint,
  /** Round-trip time from the answering node to the region's nearest node; null if not measured, as within the home region. */
  rttMs: optional(u32),
  /** The greatest lag of a copy in the region behind its leader; null if the region is away, has no copies, or the lag is unknown. */
  behindMs: optional(u32),
});
export type RegionStatus = Decoded<typeof regionStatus>;

/** A topic that gains partitions. `percent` is the progress of copying its views. */
const splitStatus = message({ topic: text, from: varint, to: varint, percent: varint, waitsFor: text });
export type SplitStatus = Decoded<typeof splitStatus>;

/** A stream that goes on in version `to`, while these nodes still have the version `from`. */
const streamHandover = message({ view: text, from: varint, to: varint, nodes: list(nodeId) });
export type StreamHandover = Decoded<typeof streamHandover>;

const clusterFigures = message({
  id: text,
  /** The node that answers. */
  node: nodeId,
  nodes: list(nodeStatus),
  topics: list(message({ name: text, copies: varint, partitions: list(partitionStatus) })),
  /** Copies being moved. `from` is null when a copy is added, `to` when one is removed. `percent` is the progress of the log. */
  moves: list(
    message({ topic: text, partition: varint, from: optional(nodeId), to: optional(nodeId), percent: varint }),
  ),
  problems: list(message({ code: problemCode, detail: text })),
  /** The latest events, newest first; `at` is log time. The list is empty if the leader of group 0 is not known. */
  events: list(message({ at: u64, code: text, detail: text })),
  /** Null if the leader of group 0 is not known. */
  replaceAfterMs: optional(u64),
  moveRateBytes: optional(u64),
  /** Region of the voting copies, unless a topic names another; empty if all nodes are in one region. */
  home: since(LEVEL_OF.regions, text, ''),
  /** The home region is first. The list is empty if all nodes are in one region. */
  regions: since(LEVEL_OF.regions, list(regionStatus), []),
});

/** The reports of the nodes that run intakes. Each topic is in one of them. */
const runningIntakes = optionalField(
  LEVEL_OF.intakes,
  'intakes',
  list(message({ node: nodeId, status: intakeStatus })),
);

/** `lastBackupAt` is the log time of the last complete backup: 0 if there is none, and absent if that is not known. */
const clusterStatus = joined(
  joined(clusterFigures, optionalField(LEVEL_OF.splits, 'splits', list(splitStatus))),
  joined(
    optionalField(LEVEL_OF.lastBackup, 'lastBackupAt', u64),
    joined(optionalField(LEVEL_OF.streamReports, 'handovers', list(streamHandover)), joined(runningIntakes, outlets)),
  ),
);
export type ClusterStatus = Decoded<typeof clusterStatus>;

/** A setting that is null keeps its value. */
const settings = message({
  replaceAfterMs: optional(u64),
  moveRateBytes: optional(u64),
  home: since(LEVEL_OF.regions, optional(text), null),
});
export type ClusterSettings = Decoded<typeof settings>;

/** A node that asks to join the cluster. */
const newcomer = message({
  directory: text,
  addresses,
  region: text,
  zone: text,
  holds: list(choice('log', 'views')),
  program,
});
export type Newcomer = Decoded<typeof newcomer>;

const membership = message({
  node: nodeId,
  clusterId: text,
  /** The first voters of group 0. */
  firstVoters: list(nodeId),
  founders: list(message({ directory: text, node: nodeId })),
});

/** Only a founder gets `level`. Any other node learns the level from the metadata. */
const admission = joined(membership, optionalField(LEVEL_OF.foundingLevel, 'level', varint));
export type Admission = Decoded<typeof admission>;

const userChange = message({
  name: text,
  /** Offset of the user record to replace, 0 for a new user. A mismatch gives `condition-failed`. */
  expected: offset,
  /** The user as JSON (libs/access); null removes the user. */
  record: optional(text),
});
export type UserChange = Decoded<typeof userChange>;

/** `reasons` forbid a node's stop for now. `unavailable` is what stops with the node however long one waits, since no other node has it. */
const stopVerdict = message({ reasons: list(text), unavailable: list(text) });
export type StopVerdict = Decoded<typeof stopVerdict>;

export const clusterServiceV1 = {
  beat: requestCall(0x0501, beat, beatAnswer),
  status: requestCall(0x0502, nothing, clusterStatus),
  alter: requestCall(0x0503, settings, nothing),
  /** Assigns the node an id, always the same for one directory. A cluster's founders know each other, and answer without a leader. */
  join: requestCall(0x0510, newcomer, admission),
  /** Returns once the wish is recorded. The status shows its progress. */
  changeNode: requestCall(
    0x0511,
    message({ node: nodeId, wish: choice('stay', 'drain', 'remove', 'replace') }),
    nothing,
  ),
  /** Declares these nodes lost with their region. They become `gone`, and the other regions continue without them. */
  giveUp: requestCall(0x0512, message({ nodes: list(nodeId), home: text }), nothing),
  /** Whether the others would go on without this node, by beats that arrive after the call. */
  mayStop: requestCall(0x0513, message({ node: nodeId }), stopVerdict),
  /** Describes the cluster with its current topics. */
  describe: requestCall(0x0504, nothing, clusterDescription),
  /** Returns once the topic is committed. Its partitions may have no leaders yet. */
  createTopic: requestCall(
    0x0505,
    joined(message(newTopic), joined(joined(topicConfigs, compact), expiredTo)),
    nothing,
  ),
  /** Creates the topic unless one of its name exists or has existed. It needs LEVEL_OF.declaredTopics. */
  ensureTopic: requestCall(
    0x0508,
    joined(message(newTopic), joined(joined(compact, expiredTo), intake)),
    message({ exists: bool }),
  ),
  /** Binds a topic to an intake, or unbinds it with null. It needs LEVEL_OF.intakes. */
  bindTopic: requestCall(0x050a, message({ group: groupId, intake: optional(text) }), nothing),
  /** The `checkedTopics` of all nodes' beats. A gateway that sends no beats tells its own code. It needs LEVEL_OF.declaredTopics. */
  checkedTopics: requestCall(0x0509, optionalField(LEVEL_OF.codePrints, 'gateway', gatewayCode), list(text)),
  /** The constraints of each process. A gateway that sends no beats tells its own. It needs LEVEL_OF.constraints. */
  declaredConstraints: requestCall(
    0x0514,
    message({ unreported: optional(list(text)) }),
    list(message({ node: nodeId, constraints: list(text) })),
  ),
  /** `alterTopic` and `deleteTopic` name a topic by the group of its first partition, which no later topic gets. */
  alterTopic: requestCall(
    0x0506,
    joined(
      message({ group: groupId, ...topicChanges }),
      joined(
        joined(joined(configChanges, compact), expiredToChange),
        joined(partitionsChange, optionalField(LEVEL_OF.splits, 'isTrial', bool)),
      ),
    ),
    nothing,
  ),
  /** Succeeds also if the topic is deleted already. */
  deleteTopic: requestCall(0x0507, message({ group: groupId }), nothing),
  /** Succeeds also if the user has this record already. */
  changeUser: requestCall(0x0520, userChange, nothing),
  /** Records the log time of a complete backup, unless a later one is recorded. */
  recordBackup: requestCall(0x0530, message({ time: logTime }), nothing),
} as const;
