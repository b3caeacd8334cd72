import type { MetadataLeader } from '#cluster';
import { abortCommand, type OpenTransaction } from '#kernel';
import type { Group, ReplicaNode } from '#replica';
import type { NodeProblem } from '#wire';

/** A transaction that holds reads is a problem from this age on. By default a read waits longer before it fails. */
const HOLDING_MS_MIN = 3_000;
/** The other problems of a node must fit into its beat too. */
const PROBLEMS_MAX = 50;
const PLACES_SHOWN = 3;

/** Returns the age of the partition's oldest transaction with open records, or 0. */
export const openMsOf = ({ state, currentLogTime }: Group): number => {
  const held = state.transactions.heldAt(state.lastOffset);
  return held === null ? 0 : Math.max(0, currentLogTime - held.transaction.since);
};

/** Returns Kafka's transactions that lie before an acknowledged write of the partition, and have not ended in time. */
const holdersOf = ({ state: { transactions, lastOffset }, currentLogTime }: Group): OpenTransaction[] => {
  const viewOffset = transactions.heldAt(lastOffset)?.viewOffset ?? 0;
  return transactions.open.filter(
    ({ isRound, firstOffset, since }) =>
      !isRound && firstOffset > 0 && firstOffset <= viewOffset && currentLogTime - since >= HOLDING_MS_MIN,
  );
};

/** The transactions across partitions in the logs of one node. */
export class NodeTransactions {
  constructor(
    private readonly node: ReplicaNode,
    private readonly local: { readonly leader: MetadataLeader | null },
  ) {}

  /** One problem for each transaction that holds reads of partitions that this node leads, oldest first. The console splits off its command. */
  get problems(): NodeProblem[] {
    const found = new Map<string, { readonly since: number; readonly places: string[] }>();
    for (const { hosted, topic, partition } of this.partitions()) {
      for (const { transactionalId: id, since } of hosted.isLeader ? holdersOf(hosted) : []) {
        if (!found.has(id)) found.set(id, { since, places: [] });
        found.get(id)!.places.push(`${topic}/${partition}`);
      }
    }
    const oldest = [...found].toSorted(([, a], [, b]) => a.since - b.since).slice(0, PROBLEMS_MAX);
    return oldest.map(([id, { since, places }]) => {
      const more = places.length > PLACES_SHOWN ? ` and ${places.length - PLACES_SHOWN} more` : '';
      const detail =
        `reads of ${places.slice(0, PLACES_SHOWN).join(', ')}${more} wait for a transaction that has been open since ${new Date(since).toISOString()}. ` +
        `Its producer or its timeout ends it, or: ${abortCommand(id)}`;
      return { code: 'transaction-open', view: '', detail };
    });
  }

  /** Returns the size of all aborted ranges, and of the open records in the topics that views are built from. */
  bytes(hasViews: (topic: string) => boolean): number {
    let bytes = 0;
    for (const { hosted, topic } of this.partitions())
      bytes += hasViews(topic) ? hosted.state.transactions.bytes : hosted.state.transactions.aborted.bytes;
    return bytes;
  }

  /** Yields the partitions that have had transactions. */
  private *partitions(): Generator<{ readonly hosted: Group; readonly topic: string; readonly partition: number }> {
    for (const { name: topic, partitions } of this.local.leader?.follower.metadata.topics.values() ?? []) {
      for (const [partition, group] of partitions.entries()) {
        const hosted = this.node.group(group);
        if (hosted?.state.transactions.isEmpty === false) yield { hosted, topic, partition };
      }
    }
  }
}
