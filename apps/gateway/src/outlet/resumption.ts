import type { LogExtent, LogTopic } from '#command-log';
import type { SinkPosition } from '#kafka-log';
import { asOffset } from '#kernel';
import type { OutletGap, OutletPosition, OutletState } from './outlet-states.js';

/*
 * Decides where an outlet goes on, and which gaps lie before that. Pure. Kafka keeps a position as a group's offset, which is the
 * position's `end`, with this metadata:
 *
 *     CLUSTER_ID TOPIC_ID TARGET_ID NEXT VIEW_BELOW COUNT
 */

type Owner = Pick<OutletState, 'clusterId' | 'topicId' | 'targetId'>;

export const sinkPositionOf = (owner: Owner, { next, viewBelow, count, end }: OutletPosition): SinkPosition => ({
  offset: end,
  text: [owner.clusterId, owner.topicId, owner.targetId, next, viewBelow, count].join(' '),
});

const parse = ({ offset: end, text }: SinkPosition): (Owner & { readonly position: OutletPosition }) | null => {
  const [, clusterId, topicId, targetId, ...numbers] = /^(\S+) (\S+) (\S+) (\d+) (\d+) (\d+)$/.exec(text) ?? [];
  if (numbers.length === 0) return null;
  const [next, viewBelow, count] = numbers.map((number) => asOffset(Number(number)));
  return { clusterId, topicId, targetId, position: { next, viewBelow, count, end } };
};

/** Returns the ids of the clusters that have stored these positions for this topic of Kafka. */
export const clustersOf = (positions: readonly SinkPosition[], targetId: string): string[] =>
  positions.map(parse).flatMap((owner) => (owner?.targetId === targetId ? owner.clusterId : []));

/** Returns the position before all that a reader of the partition gets. */
export const firstPosition = ({ compaction }: LogTopic, extent: LogExtent): OutletPosition => {
  const { firstOffset, trimmedRecordsEnd = firstOffset, deletedBefore = asOffset(1) } = extent;
  const inLog = asOffset(Math.max(trimmedRecordsEnd, deletedBefore));
  return { next: compaction ? deletedBefore : inLog, viewBelow: inLog, count: 0, end: 0 };
};

export interface Findings {
  readonly clusterId: string;
  readonly topic: LogTopic;
  readonly state: OutletState;
  /** The id of Kafka's topic; null if there is none. */
  readonly targetId: string | null;
  readonly inKafka: ReadonlyMap<number, SinkPosition>;
}

const RESTORED =
  'this cluster was restored, or a restored one has taken over, so Kafka may have records that this one lacks. Only one of them may go on';
const REPLACED = "Kafka's topic was deleted or replaced. Going on publishes again all that our topic still has";
const RECREATED =
  "Kafka's topic has the records of a deleted topic of this name. Going on adds those of the present one";
const FORGOTTEN = 'Kafka has lost the position. Going on may repeat the records of the last seconds before that';
const SPLIT =
  "it has gained partitions. Going on leaves a key's earlier records in another partition than its later ones";

/** Returns the gaps that forbid even a claim, which would fence the rightful writer. */
export const gapsOfOwner = ({ clusterId, topic, state, targetId, inKafka }: Findings): OutletGap[] => {
  const owners: Owner[] = [...inKafka.values()].flatMap((stored) => parse(stored) ?? []);
  const ofTarget = owners.filter((owner) => owner.targetId === targetId);
  return [
    ...([state, ...ofTarget].some((owner) => owner.clusterId !== clusterId) ? [{ reason: RESTORED }] : []),
    ...(ofTarget.some((owner) => owner.topicId !== topic.id) ? [{ reason: RECREATED }] : []),
    ...(state.targetId !== null && state.targetId !== targetId ? [{ reason: REPLACED }] : []),
    ...state.gaps.filter(({ isLasting }) => isLasting),
  ];
};

/** Whether the gap is a refused record that the partition has not passed. */
export const isAhead = ({ remedy, isLasting }: OutletGap, positions: readonly OutletPosition[]): boolean =>
  !isLasting && remedy?.next !== undefined && remedy.next > positions[remedy.partition].next;

/** Returns the positions that hold once the gaps are accepted. `firsts` has each partition's `firstPosition`. */
export const resumption = (
  findings: Findings,
  firsts: readonly OutletPosition[],
): { readonly positions: OutletPosition[]; readonly gaps: OutletGap[] } => {
  const { topic, state, targetId, inKafka } = findings;
  const reasons = new Set<string>();
  const isBegun = state.targetId === targetId;
  const isReplaced = !isBegun && state.targetId !== null;
  const positions = firsts.map((first, partition): OutletPosition => {
    const copy = (isReplaced ? undefined : state.positions[partition]) ?? first;
    const stored = inKafka.has(partition) ? parse(inKafka.get(partition)!) : null;
    if (stored?.targetId === targetId && stored.topicId === topic.id && stored.position.count >= copy.count)
      return isBegun && stored.position.count === copy.count ? copy : stored.position;
    if (isBegun && partition < state.positions.length) reasons.add(FORGOTTEN);
    return copy;
  });
  for (const gap of isBegun ? state.gaps : []) {
    if (!gap.isAccepted || !(gap.isLasting || isAhead(gap, positions))) continue;
    const { partition, ...change } = gap.remedy!;
    // A run that has stood still may know an acceptance that another run has used already.
    if (positions[partition].count === state.positions[partition].count)
      positions[partition] = { ...positions[partition], ...change };
  }
  const hasParents = topic.splits?.some(({ fences }) => fences.some((fence, i) => positions[i].next < fence));
  if (isBegun ? state.positions.length < topic.partitions : hasParents) reasons.add(SPLIT);
  return { positions, gaps: [...gapsOfOwner(findings), ...Array.from(reasons, (reason) => ({ reason }))] };
};
