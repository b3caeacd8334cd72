import type { Clock, NodeId } from '#kernel';
import type { Beat } from '#wire';
import type { ClusterMetadata } from './metadata.js';

/** Decisions also depend on time and on free space, so they are made at least this often. */
export const SETTLED_MS_MAX = 5_000;

type Inputs = Pick<ClusterMetadata, 'offset' | 'members'>;

/** Lets the leader of group 0 skip its pass over all partitions while the cluster is idle and the last pass found nothing to do. */
export class SettledState {
  private last: { readonly text: string; readonly atMs: number } | null = null;
  private present: string | null = null;

  constructor(private readonly clock: Pick<Clock, 'monotonicMs'>) {}

  /** Whether all nodes are up, and the metadata and the reported copies are as they were at the last call of `settle`. */
  holds({ offset, members }: Inputs, beats: ReadonlyMap<NodeId, Pick<Beat, 'logs' | 'views'>>): boolean {
    const areUp = [...members.nodes.values()].every(({ id, state }) => state === 'gone' || beats.has(id));
    this.present = areUp
      ? JSON.stringify([offset, [...beats].map(([id, { logs, views }]) => [id, logs, views])])
      : null;
    const { last } = this;
    if (last?.text === this.present && this.clock.monotonicMs() - last.atMs < SETTLED_MS_MAX) return true;
    this.last = null;
    return false;
  }

  /** Notes that a pass has found nothing to do in the state that `holds` saw last. */
  settle(): void {
    if (this.present !== null) this.last = { text: this.present, atMs: this.clock.monotonicMs() };
  }
}
