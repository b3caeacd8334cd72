import { originOf } from '#command-log';
import { TidelineError, type NodeId } from '#kernel';

/** The value of `fill` while the target may have rows that the partition lacks. */
export const SWEEP = -1;

/** The part of a partition that the target has. */
export interface Progress {
  /** The target has the partition's entries, except for keys that have changed or expired after this offset. */
  readonly offset: number;
  /** During a refill, that holds only for the keys below this cursor of `scanHashes`, or for none with `SWEEP`. Otherwise null. */
  readonly fill: number | null;
}

/** The log that offsets refer to, and the count by which its keys are placed. */
export interface Lineage {
  /** The id of the writing cluster comes last, after those of the clusters that it was restored from. */
  readonly clusters: readonly string[];
  readonly topicId: string;
  readonly partitions: number;
}

/** The text that a sink stores for a partition is this object as JSON. */
export interface OutletPosition extends Lineage, Progress {
  /** The hash of the declaration, and the fingerprint of the target, that the rows were written under. */
  readonly code: string;
  readonly fingerprint: string;
  /** The node that holds the partition; 0: none. */
  readonly node: NodeId;
  /** Counts the writes, so that each changes the text. */
  readonly writes: number;
}

/** Returns null for a text that no outlet has written. */
export const positionOf = (text: string | null | undefined): OutletPosition | null => {
  try {
    const position = JSON.parse(text ?? '') as OutletPosition;
    return typeof position.clusters[0] === 'string' && typeof position.offset === 'number' ? position : null;
  } catch {
    return null;
  }
};

export const isOfLineage = (position: OutletPosition | null, lineage: Lineage): position is OutletPosition =>
  position?.topicId === lineage.topicId &&
  position.partitions === lineage.partitions &&
  position.clusters.at(-1) === lineage.clusters.at(-1);

/**
 * Returns `clusters` for the positions that this cluster writes. A restored cluster takes the target from the one that it continues.
 * @throws TidelineError `bad-request` if the target belongs to another cluster, since the two would delete each other's rows
 */
export const clustersAfter = (stored: readonly OutletPosition[], own: string, advice: string): readonly string[] => {
  const last = stored.map(({ clusters }) => clusters).reduce((a, b) => (a.length < b.length ? b : a), []);
  const owner = last.at(-1) ?? own;
  if (owner === own) return last.length === 0 ? [own] : last;
  if (originOf(owner) === originOf(own) && !last.includes(own)) return [...last, own];
  throw new TidelineError('bad-request', `cluster ${owner} writes there. If that cluster is gone for good: ${advice}`);
};
