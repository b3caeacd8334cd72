import { NO_NODE, type NodeId } from '#kernel';
import type { Beat } from '#wire';

/** The time for which the report of a gateway without a node counts. It reports every two seconds. */
const REPORT_MS = 7_000;
const REPORTS_MAX = 100;

export interface DeclaringProcess {
  /** NO_NODE for gateways without a node. */
  readonly node: NodeId;
  readonly constraints: readonly string[];
}

/** The constraints that the cluster's processes declare. Nodes tell theirs in beats, and a separate gateway whenever it asks. */
export class DeclaredConstraints {
  /** The time of the last report of each different list, by its JSON. */
  private readonly reportedAtMs = new Map<string, number>();

  note(constraints: readonly string[], nowMs: number): void {
    const list = JSON.stringify(constraints);
    if (this.reportedAtMs.size < REPORTS_MAX || this.reportedAtMs.has(list)) this.reportedAtMs.set(list, nowMs);
  }

  /** A node that only holds logs reads no declarations, and is left out. */
  all(beats: ReadonlyMap<NodeId, Beat>, nowMs: number): DeclaringProcess[] {
    for (const [list, atMs] of this.reportedAtMs) if (nowMs - atMs > REPORT_MS) this.reportedAtMs.delete(list);
    return [
      ...[...beats].flatMap(([node, { holds, constraints = [] }]) =>
        holds.includes('views') ? { node, constraints } : [],
      ),
      ...Array.from(this.reportedAtMs.keys(), (list) => ({ node: NO_NODE, constraints: JSON.parse(list) as string[] })),
    ];
  }
}
