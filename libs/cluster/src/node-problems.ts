import type { NodeId, ProblemCode } from '#kernel';
import type { Beat, ClusterStatus } from '#wire';

/* The problems that nodes report of themselves: which ones a node has alone, and how the status names them. Pure. */

const codesOf = ({ problems = [], logs }: Beat): Set<string> =>
  new Set([...problems.map(({ code }) => code), ...(logs.some(({ state }) => state === 'full') ? ['disk-full'] : [])]);

/** Returns the codes of the node's problems that at most half of the nodes of its kind have. Only these may take it out of service. */
export const ownProblemsOf = (beat: Beat, beats: ReadonlyMap<NodeId, Beat>): string[] => {
  const codes = [...codesOf(beat)];
  if (codes.length === 0) return [];
  const alike = [...beats.values()].filter(({ holds }) => String(holds) === String(beat.holds)).map(codesOf);
  return codes.filter((code) => alike.filter((each) => each.has(code)).length * 2 <= alike.length);
};

/** The codes that say why a view does not go on. */
export const VIEW_STOPS: ReadonlySet<string> = new Set([
  'view-halted',
  'view-rejected',
  'view-stalled',
  'view-unbuildable',
  'view-waiting',
]);

/** One problem for all nodes that report the same code for the same view, in the words of the first. One that another explains is left out. */
export const reportedProblems = (beats: ReadonlyMap<NodeId, Beat>): ClusterStatus['problems'] => {
  const found = new Map<string, { readonly code: ProblemCode; readonly detail: string; readonly nodes: Set<NodeId> }>();
  const all = [...beats.values()].flatMap(({ problems = [] }) => problems);
  const stopped = new Set(all.filter(({ code }) => VIEW_STOPS.has(code)).map(({ view }) => view));
  for (const [id, { problems = [] }] of [...beats].toSorted(([a], [b]) => a - b)) {
    for (const { code, view, detail, causes = [] } of problems) {
      if (causes.some((cause) => stopped.has(cause))) continue;
      const key = view === '' ? `${code} ${detail}` : `${code}/${view}`;
      if (!found.has(key)) found.set(key, { code, detail, nodes: new Set() });
      found.get(key)!.nodes.add(id);
    }
  }
  return [...found.values()].map(({ code, detail, nodes }) => ({
    code,
    detail: `${nodes.size === 1 ? 'node' : 'nodes'} ${[...nodes].join(', ')}: ${detail}`,
  }));
};
