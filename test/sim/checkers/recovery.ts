import type { GroupId, NodeId } from '#kernel';
import { must } from '../violation.js';

interface Acknowledged {
  readonly value: string;
  readonly by: NodeId;
  readonly atMs: number;
}

interface Acknowledger {
  readonly id: NodeId;
  readonly region: string;
}

/**
 * 43: after a recovery from a lost region, no node of that region acknowledges a write once it has met the surviving nodes.
 * No offset is used twice, and writes that the survivors acknowledge after the recovery are kept.
 */
export class RecoveryChecker {
  private readonly acknowledgements = new Map<GroupId, Map<number, Acknowledged>>();
  private readonly lastMs = new Map<GroupId, number>();
  private readonly begun = new Set<NodeId>();
  private givenUp: ReadonlySet<NodeId> = new Set();
  isRecovered = false;
  private recoveredMs = 0;
  /** Tells whether a node has had time to meet the surviving nodes. */
  haveMet: (node: NodeId) => boolean = () => false;

  begin(nodes: readonly Acknowledger[]): void {
    for (const { id } of nodes) this.begun.add(id);
  }

  recovered(nodes: readonly NodeId[], atMs: number): void {
    if (!this.isRecovered) this.recoveredMs = atMs;
    this.isRecovered = true;
    this.givenUp = new Set([...this.givenUp, ...nodes]);
  }

  isGivenUp(node: NodeId): boolean {
    return this.begun.has(node) || this.givenUp.has(node);
  }

  get count(): number {
    return [...this.acknowledgements.values()].reduce((sum, { size }) => sum + size, 0);
  }

  lastAckMs(group: GroupId): number {
    return this.lastMs.get(group) ?? 0;
  }

  acknowledged({ id }: Acknowledger, group: GroupId, offset: number, value: string, atMs: number): void {
    const before = this.acknowledgements.get(group) ?? new Map<number, Acknowledged>();
    this.acknowledgements.set(group, before);
    const other = before.get(offset);
    must(
      other === undefined || other.value === value,
      43,
      () =>
        `offset ${offset} of group ${group} is ${value} by node ${id}, and was ${other!.value} by node ${other!.by}`,
    );
    must(
      !this.givenUp.has(id) || !this.haveMet(id),
      43,
      () => `node ${id} is gone, has met the others, and acknowledges offset ${offset} of group ${group}`,
    );
    before.set(offset, { value, by: id, atMs });
    this.lastMs.set(group, atMs);
  }

  /** `records` is the group's final log, by offset. */
  ends(group: GroupId, records: ReadonlyMap<number, string>): void {
    for (const [offset, { value, by, atMs }] of this.acknowledgements.get(group) ?? []) {
      const found = records.get(offset);
      must(
        found === undefined || found === value,
        43,
        () => `offset ${offset} of group ${group} was ${value} and is ${found} in the end`,
      );
      const mayBeLost = this.isRecovered && (this.begun.has(by) || atMs < this.recoveredMs);
      must(
        found !== undefined || mayBeLost,
        43,
        () => `offset ${offset} of group ${group}, ${value}, was acknowledged by node ${by} and is missing in the end`,
      );
    }
  }
}
