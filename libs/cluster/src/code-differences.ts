import type { NodeId } from '#kernel';
import type { ClusterStatus, ServedCode } from '#wire';

/** Nodes take a release within two seconds of each other, and their beats tell of it up to a second later. */
export const CODE_SETTLES_MS = 4_000;
const NAMES_SHOWN_MAX = 10;

const titleOf = ({ kind, name }: ServedCode): string => `${kind} ${name}`;

/** Since when one node has served the code of each of its views and topics, without a missed beat. */
export class CodeAges {
  private served = new Map<string, { readonly code: ServedCode; readonly sinceMs: number }>();
  private lastMs = 0;

  note(served: readonly ServedCode[], atMs: number): void {
    const entries = served.map((code) => {
      const before = this.served.get(titleOf(code));
      return [titleOf(code), before?.code.hash === code.hash ? before : { code, sinceMs: atMs }] as const;
    });
    this.served = new Map(entries);
    this.lastMs = atMs;
  }

  get settled(): ServedCode[] {
    return [...this.served.values()].flatMap(({ code, sinceMs }) =>
      this.lastMs - sinceMs >= CODE_SETTLES_MS ? code : [],
    );
  }
}

const nodesText = (nodes: readonly NodeId[]): string => `${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.join(', ')}`;

/** Returns one problem for each way in which the nodes' code divides them. A node that lacks a view is not compared for it. Pure. */
export const differingCodeProblems = (
  settled: ReadonlyMap<NodeId, readonly ServedCode[]>,
): ClusterStatus['problems'] => {
  const all = [...settled]
    .toSorted(([a], [b]) => a - b)
    .flatMap(([node, served]) => served.map((code) => ({ node, code })));
  const differing = [...Map.groupBy(all, ({ code }) => titleOf(code))].flatMap(([title, holders]) => {
    const sides = [...Map.groupBy(holders, ({ code }) => code.hash).values()].toSorted((a, b) => a.length - b.length);
    return sides.length < 2
      ? []
      : { title, sides: sides.map((side) => nodesText(side.map(({ node }) => node))).join(' and on ') };
  });
  return Array.from(
    Map.groupBy(differing, ({ sides }) => sides),
    ([sides, found]) => {
      const shown = found.slice(0, NAMES_SHOWN_MAX).map(({ title }) => title);
      const more = found.length > shown.length ? ` and ${found.length - shown.length} more` : '';
      const detail = `different code runs on ${sides}, for ${shown.join(', ')}${more}. Finish the deployment, or give all nodes the same --views`;
      return { code: 'views-differ', detail };
    },
  );
};
