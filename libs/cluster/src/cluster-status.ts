import {
  GROUPS_TOPIC,
  INTAKE_TOPIC,
  KAFKA_INTAKE,
  LEVEL_OF,
  MEMORY_REMEDY,
  allowsTrimming,
  roughByteSize,
  isReservedName,
  NO_NODE,
  asPartitionId,
  nodeOfCopy,
  type GroupId,
  type NodeId,
} from '#kernel';
import type { Beat, ClusterStatus, OutletStatus, ViewCopy } from '#wire';
import { clockProblems } from './clock-difference.js';
import type { LogNeed } from './log-needs.js';
import { lostNodes } from './membership.js';
import type { ClusterMetadata, Members } from './metadata.js';
import { reportedProblems } from './node-problems.js';
import { unsentProblems } from './published-topics.js';
import { exchangesOf } from './places.js';
import type { NodeRecord } from './records.js';
import { regionsOf } from './regions.js';
import { ReportedCopies, type Reports } from './reports.js';
import { filledText, isDiskNearlyFull, isMemoryNearlyFull, mostToFree, reportedBytesOf, viewBytesOf } from './room.js';
import { lackedSplitProblems } from './split-regions.js';
import { splitStatuses } from './splits.js';
import { streamHandovers } from './stream-handovers.js';
import { predecessorsOf } from './takeover.js';
import { handoversOf } from './view-handover.js';
import { differingCodeProblems } from './code-differences.js';
import { viewProblems } from './view-problems.js';

const SERVING: readonly ViewCopy['state'][] = ['ready', 'archiving'];

type Problem = ClusterStatus['problems'][number];

interface KnownOfCluster {
  readonly clusterId: string;
  /** The node that answers. */
  readonly node: NodeId;
  readonly metadata: ClusterMetadata;
  readonly reports: Reports;
  readonly needs: ReadonlyMap<GroupId, LogNeed>;
  readonly regions: ClusterStatus['regions'];
  /** The members that came with an older copy of their data directory. A founder among them may have no record yet. */
  readonly refused: ReadonlySet<NodeId>;
  readonly nowMs: number;
}

/** The status of the cluster, by the committed metadata and by what the nodes have reported. Pure. */
export const clusterStatus = ({
  clusterId,
  node,
  metadata,
  reports,
  needs,
  regions,
  refused,
  nowMs,
}: KnownOfCluster): ClusterStatus => {
  const { members } = metadata;
  const beats = reports.beats(members);
  const reported = new ReportedCopies(beats);
  const leaders = reports.lastLeaders(members);
  const places = new Map<GroupId, string>();
  const splits = splitStatuses({ metadata, beats });
  const handovers = streamHandovers(beats);
  const topics = [...metadata.topics.values()].map(({ name, copies, partitions }) => ({
    name,
    copies,
    partitions: partitions.map((group, partition) => {
      places.set(group, `${name}/${partition}`);
      const leading = leaders.get(group);
      const serves = ({ views }: Beat): boolean =>
        views.some(
          (view) => view.name === name && view.copies.some((of) => of.group === group && SERVING.includes(of.state)),
        );
      return {
        partition: asPartitionId(partition),
        leader: leading?.leader ?? NO_NODE,
        replicas: (leading?.voters ?? metadata.places.get(group)?.voters ?? []).map(nodeOfCopy),
        learners: (leading?.learners ?? []).map(nodeOfCopy),
        hosts: [...beats].filter(([, beat]) => serves(beat)).map(([id]) => id),
        ends: [...beats].flatMap(([id, { logs }]) =>
          logs
            .filter((log) => log.group === group)
            .map(({ endOffset, bytes }) => ({ node: id, offset: endOffset, bytes })),
        ),
      };
    }),
  }));
  const nodes = [...members.nodes.values()].filter(({ state }) => state !== 'gone').sort((a, b) => a.id - b.id);
  const partitions = topics.flatMap((topic) => topic.partitions.map((each) => ({ topic: topic.name, ...each })));
  const intakes = runningIntakes(beats, (name) => partitions.find(({ topic }) => topic === name)?.leader);
  const outlets = outletsOf(beats);
  return {
    id: clusterId,
    node,
    nodes: nodes.map(({ id, directory, addresses, region, zone, state, since }) => {
      const beat = beats.get(id);
      return {
        id,
        addresses,
        region,
        zone,
        state,
        since,
        leads: partitions.filter(({ leader }) => leader === id).length,
        copies: partitions.filter(({ replicas, learners, hosts }) => [...replicas, ...learners, ...hosts].includes(id))
          .length,
        viewBytes: beat ? reportedBytesOf(beat) : null,
        memory: beat?.memory ?? null,
        disk: beat?.disk ?? null,
        fullInDays: beat ? reports.daysUntilFull(directory) : null,
      };
    }),
    topics,
    moves: [...movesOf(metadata, beats), ...viewMovesOf(metadata, reported)],
    ...(splits.length > 0 && { splits }),
    ...(handovers.length > 0 && { handovers }),
    ...(intakes.length > 0 && { intakes }),
    ...(outlets.length > 0 && { outlets }),
    ...(members.level >= LEVEL_OF.lastBackup && { lastBackupAt: metadata.lastBackupAt ?? 0 }),
    problems: [
      ...[...refused].map(outdatedProblem),
      ...nodes
        .filter(({ id, state }) => state === 'away' && !refused.has(id))
        .map((away) => awayProblem(away, metadata, nowMs)),
      ...noLeaderProblems(partitions, beats, { names: places, members }),
      ...missingCopyProblems(metadata, lostNodes(members, nowMs)),
      ...farVoterProblems(metadata),
      ...lackedSplitProblems(metadata, reports, nowMs),
      ...[...beats].flatMap(([id, beat]) => problemsOf(id, beat, places)),
      ...reportedProblems(beats),
      ...unsentProblems({ metadata, beats }),
      ...viewProblems(metadata, reported),
      ...differingCodeProblems(reports.settledCode(members)),
      ...fullDiskProblems(metadata, beats),
      ...clockProblems(beats, nowMs),
      ...heldLogProblems(metadata, needs),
      ...trimmedKeyProblems(metadata),
    ],
    events: metadata.events,
    ...members.cluster,
    home: members.cluster.home ?? '',
    regions,
  };
};

/**
 * The last beat of a node that has died still reports its intakes, so the report of the present leader counts. That is the leader of the
 * state topic for PostgreSQL, and of its own first partition for a topic that follows Kafka.
 */
const runningIntakes = (
  beats: ReadonlyMap<NodeId, Beat>,
  leaderOf: (topic: string) => NodeId | undefined,
): NonNullable<ClusterStatus['intakes']> => {
  const all = [...beats].flatMap(([node, { intakes = [] }]) => intakes.map((status) => ({ node, status })));
  const runners = new Map<string, NodeId>();
  const ledBy = (source: string, topic: string): string => (source === KAFKA_INTAKE ? topic : INTAKE_TOPIC);
  for (const { node, status } of all)
    for (const led of status.topics.map(({ name }) => ledBy(status.source, name)))
      if (!runners.has(led) || leaderOf(led) === node) runners.set(led, node);
  return all.flatMap(({ node, status }) => {
    const topics = status.topics.filter(({ name }) => runners.get(ledBy(status.source, name)) === node);
    return topics.length === 0 ? [] : { node, status: { ...status, topics } };
  });
};

const OUTLET_STATES_WORST_FIRST = ['stopped', 'filling', 'following'] as const;

/** Each host reports an outlet for its own partitions, so the worst state and the longest lag count. */
const outletsOf = (beats: ReadonlyMap<NodeId, Beat>): OutletStatus[] => {
  const byTopic = new Map<string, OutletStatus>();
  for (const report of [...beats.values()].flatMap(({ outlets = [] }) => outlets)) {
    const name = `${report.sink} ${report.topic}`;
    const known = byTopic.get(name) ?? report;
    const state = OUTLET_STATES_WORST_FIRST.find((each) => each === known.state || each === report.state)!;
    byTopic.set(name, { ...report, state, lagMs: Math.max(known.lagMs, report.lagMs) });
  }
  return [...byTopic.values()];
};

const movesOf = ({ partitions }: ClusterMetadata, beats: ReadonlyMap<NodeId, Beat>): ClusterStatus['moves'] =>
  partitions.flatMap(({ group, topic, place: { move } }) => {
    if (move === null) return [];
    const endOf = (node: NodeId | null): number =>
      (node !== null && beats.get(node)?.logs.find((log) => log.group === group)?.endOffset) || 0;
    const end = Math.max(1, ...[...beats.keys()].map(endOf));
    return exchangesOf(move).map(({ from, to }) => {
      const percent = Math.floor((endOf(to) / end) * 100);
      return { topic: topic.name, partition: topic.partitions.indexOf(group), from, to, percent };
    });
  });

/** The handovers of nodes without logs. The progress is that of the slowest view on the slowest remaining host. */
const viewMovesOf = (metadata: ClusterMetadata, reported: ReportedCopies): ClusterStatus['moves'] =>
  handoversOf(metadata, reported).map(({ partition: { group, topic }, from, remaining }) => {
    const offsetOn = (node: NodeId): number => {
      const offsets = reported.viewsOf(node, group).map(([, { offset }]) => offset);
      return offsets.length === 0 ? 0 : Math.min(...offsets);
    };
    const [to = null] = remaining.toSorted((a, b) => offsetOn(a) - offsetOn(b));
    const percent = to === null ? 0 : Math.floor((offsetOn(to) / Math.max(1, offsetOn(from), offsetOn(to))) * 100);
    return { topic: topic.name, partition: topic.partitions.indexOf(group), from, to, percent };
  });

/** One problem for all copies that are lost and that no other node takes. */
const missingCopyProblems = ({ partitions }: ClusterMetadata, lost: ReadonlySet<NodeId>): Problem[] => {
  const missing = partitions.flatMap(({ name, place: { voters, move } }) => {
    const left = voters.filter((copy) => !lost.has(nodeOfCopy(copy))).length;
    return move === null && left > 0 && left < voters.length
      ? [`${name} has ${left} of ${voters.length} replicas`]
      : [];
  });
  if (missing.length === 0) return [];
  const more = missing.length > 1 ? `, and ${missing.length - 1} more partitions lack some` : '';
  const detail = `${missing[0]}${more}: no node has room for another; start one more with --join`;
  return [{ code: 'copy-missing', detail }];
};

/** One problem for all topics whose copies cannot all vote at home. */
const farVoterProblems = ({ partitions, members }: ClusterMetadata): Problem[] => {
  const names = new Map<string, Set<string>>();
  for (const { topic, place } of partitions) {
    const { home } = regionsOf(topic, members);
    const isFar = (id: NodeId): boolean =>
      members.nodes.get(id) !== undefined && members.nodes.get(id)!.region !== home;
    if (home === null || topic.spread || place.move !== null || !place.voters.map(nodeOfCopy).some(isFar)) continue;
    names.set(home, (names.get(home) ?? new Set()).add(topic.name));
  }
  return [...names].map(([home, [first, ...more]]) => {
    const [which, vote] = more.length === 0 ? [first, 'votes'] : [`${first} and ${more.length} more`, 'vote'];
    const detail =
      `${which} ${vote} in other regions, too, which makes writes slower: region ${home} has too few nodes for all replicas; ` +
      `start more there with --region ${home}; with three regions a topic may stay so: tideline topic alter ${first} --spread`;
    return { code: 'home-too-small', detail };
  });
};

const outdatedProblem = (id: NodeId): Problem => ({
  code: 'directory-outdated',
  detail:
    `node ${id} came back with an older copy of its data directory, such as a restored snapshot, and takes no part: it lacks what it has acknowledged since. ` +
    `Put its newest disk back, or start it with an empty data directory, and then: tideline cluster replace ${id}`,
});

const awayProblem = (node: NodeRecord, metadata: ClusterMetadata, nowMs: number): Problem => {
  const { id, directory, since, leaving } = node;
  const code = 'node-away';
  const successor = [...metadata.members.nodes.values()].find(
    (each) => each.state !== 'gone' && predecessorsOf(each, [node]).length > 0,
  );
  if (successor !== undefined && leaving === 'removed')
    return {
      code,
      detail: `node ${successor.id} has come with an empty data directory to the address of node ${id}, and takes over from it`,
    };
  if (directory === '') return { code, detail: `node ${id} has not been heard from yet: start it` };
  const { replaceAfterMs } = metadata.members.cluster;
  const hasCopies = [...metadata.places.values()].some(({ voters }) => voters.map(nodeOfCopy).includes(id));
  const minutes = Math.ceil((since + replaceAfterMs - nowMs) / 60_000);
  const replace = `tideline cluster replace ${id}`;
  let copies = `others get its replicas in ${minutes} ${minutes === 1 ? 'minute' : 'minutes'}; at once: ${replace}`;
  if (!hasCopies) copies = `others have its replicas; if it will not come back: ${replace}`;
  else if (replaceAfterMs === 0) copies = `if its disk is lost: ${replace}`;
  else if (minutes <= 0) copies = 'others are to have its replicas now';
  const start = `start it again with its data directory, or look at its machine and its network`;
  return { code, detail: `node ${id} does not answer: ${start}; ${copies}` };
};

interface LedPartition {
  readonly topic: string;
  readonly partition: number;
  readonly leader: NodeId;
  readonly replicas: readonly NodeId[];
  readonly ends: ClusterStatus['topics'][number]['partitions'][number]['ends'];
}

/** One problem for all partitions without a leader that lack the same nodes. */
const noLeaderProblems = (
  partitions: readonly LedPartition[],
  beats: ReadonlyMap<NodeId, Beat>,
  { names, members }: { readonly names: ReadonlyMap<GroupId, string>; readonly members: Pick<Members, 'nodes'> },
): Problem[] => {
  const places = new Map<string, string[]>();
  for (const { topic, partition, leader, replicas, ends } of partitions) {
    if (leader !== NO_NODE) continue;
    const place = `${topic}/${partition}`;
    const isLost = (id: NodeId): boolean =>
      members.nodes.get(id)?.state === 'gone' ||
      beats.get(id)?.logs.some(({ group, state }) => state === 'lost' && names.get(group) === place) === true;
    const away = replicas.filter((id) => !beats.has(id) && !isLost(id));
    const lost = replicas.filter(isLost);
    const ways = [
      ...(away.length > 0 ? [`start node ${away.join(' or ')}`] : []),
      ...(lost.length > 0
        ? [
            'first run tideline verify on the data directory of a lost replica, which may name a way back. Otherwise create the topic anew, restore a backup, or make the disk with the last replica a new cluster: tideline salvage',
          ]
        : []),
    ];
    const help = (away.length + lost.length) * 2 < replicas.length ? '' : ways.join(', or ');
    // The partition was created a moment ago, and its nodes have not reported it yet.
    if (help === '' && ends.length === 0) continue;
    places.set(help, [...(places.get(help) ?? []), place]);
  }
  return [...places].map(([help, [first, ...more]]) => {
    const which = more.length === 0 ? first : `${first} and ${more.length} more`;
    const [has, takes] = more.length === 0 ? ['has', 'takes'] : ['have', 'take'];
    const stopsGroups = [first, ...more].includes(`${GROUPS_TOPIC}/0`);
    const also = stopsGroups
      ? `. All consumer groups, and transactions across partitions, wait for ${GROUPS_TOPIC}/0, which cannot be created anew`
      : '';
    const detail =
      help === ''
        ? `${which} ${has} no leader: one is being elected`
        : `${which} ${takes} no writes: most replicas are missing; ${help}${also}`;
    return { code: 'no-leader', detail };
  });
};

const problemsOf = (id: NodeId, beat: Beat, places: ReadonlyMap<GroupId, string>): Problem[] => {
  const { disk, memory, logs, views, problems: reported, viewBytesMax = Infinity } = beat;
  const problems: Problem[] = [];
  if (isDiskNearlyFull(disk)) {
    const usedPercent = Math.floor((1 - disk.free / disk.size) * 100);
    const room = `${(disk.free / 1024 ** 3).toFixed(1)} GiB are free`;
    const detail = `the disk of node ${id} is ${usedPercent} % full, ${room}: give it more room`;
    problems.push({ code: 'disk-nearly-full', detail });
  }
  const viewBytes = viewBytesOf(beat);
  const filled = `the views of node ${id} fill ${filledText(viewBytes, memory.size)}`;
  if (viewBytes >= viewBytesMax) {
    const refused = `writes that would grow them are refused at ${roughByteSize(viewBytesMax)} (--memory-max)`;
    problems.push({ code: 'memory-full', detail: `${filled}, and ${refused}. ${MEMORY_REMEDY}` });
  } else if (isMemoryNearlyFull(memory)) {
    const helps = 'start another node with --join, or raise --memory';
    const detail = `${filled}: the node takes no more replicas; ${helps}`;
    problems.push({ code: 'memory-nearly-full', detail });
  }
  for (const { group, state } of logs) {
    const place = places.get(group) ?? 'the metadata';
    if (state === 'lost') {
      const detail = `node ${id} cannot open its replica of ${place}. The reason is in that node's log output. To find the damage, run: tideline verify DATA_DIR`;
      problems.push({ code: 'copy-lost', detail });
    }
    if (state === 'damaged') {
      const detail = `the log of ${place} on node ${id} is damaged and is being repaired from the other nodes`;
      problems.push({ code: 'copy-damaged', detail });
    }
  }
  // Nodes before 0.4.0 report no problems of their own.
  for (const { name, copies } of reported === undefined ? views : []) {
    const halted = copies.filter(({ state }) => state === 'halted').map(({ group }) => places.get(group));
    if (halted.length === 0) continue;
    const detail = `view ${name} has halted on node ${id} at events of ${halted.join(', ')}: tideline view list says why`;
    problems.push({ code: 'view-halted', detail });
  }
  return problems;
};

const fullDiskProblems = ({ topics }: ClusterMetadata, beats: ReadonlyMap<NodeId, Beat>): Problem[] =>
  [...beats]
    .filter(([, { logs }]) => logs.some(({ state }) => state === 'full'))
    .map(([id, { logs }]) => {
      const bytes = new Map(logs.map((log) => [log.group, log.bytes]));
      const advice = mostToFree(topics.values(), (group) => bytes.get(group) ?? 0);
      return { code: 'disk-full', detail: `the disk of node ${id} is full, it takes no more records. ${advice}` };
    });

/** One problem for all logs that are not trimmed further for the same reason. */
const heldLogProblems = ({ partitions }: ClusterMetadata, needs: ReadonlyMap<GroupId, LogNeed>): Problem[] => {
  const held = new Map<string, string[]>();
  for (const { group, topic, name } of partitions) {
    const by = needs.get(group)?.heldBy ?? null;
    if (by !== null && allowsTrimming(topic.retention)) held.set(by, [...(held.get(by) ?? []), name]);
  }
  return [...held].map(([by, [first, ...more]]) => {
    const logs = more.length === 0 ? `the log of ${first} is` : `the logs of ${first} and ${more.length} more are`;
    return { code: 'log-held', detail: `${logs} not trimmed further, for 7 days at most: ${by}` };
  });
};

/** One problem for all topics that earlier releases described as compacted. It waits for the level at which its remedy is kept. */
const trimmedKeyProblems = ({ topics, members }: ClusterMetadata): Problem[] => {
  const names = [...topics.values()].flatMap(({ name, wasCalledCompact }) =>
    wasCalledCompact && !isReservedName(name) ? [name] : [],
  );
  if (names.length === 0 || members.level < LEVEL_OF.kafkaTopics) return [];
  const detail =
    `Kafka clients were told that these topics are compacted, but retention removes the records of their live keys: ${names.join(', ')}. ` +
    `If a consumer restores state from one: tideline topic alter ${names[0]} --compact; otherwise set its present retention again`;
  return [{ code: 'keys-trimmed', detail }];
};
