import { isRelation, type Arrow, type Graph } from './graph';

type Step = readonly [from: string, to: string];

const along = ({ from, to }: Arrow): Step => [from, to];
const against = ({ from, to }: Arrow): Step => [to, from];

/** Returns a function that gives the ids that any number of steps lead to, with those at the start. */
const reachBy = (steps: readonly Step[]): ((start: readonly string[]) => Set<string>) => {
  const next = new Map<string, string[]>();
  for (const [from, to] of steps) next.set(from, [...(next.get(from) ?? []), to]);
  return (start) => {
    const reached = new Set(start);
    for (const id of reached) for (const to of next.get(id) ?? []) reached.add(to);
    return reached;
  };
};

const within = ({ boxes, arrows }: Graph, ids: ReadonlySet<string>): Graph => ({
  boxes: boxes.filter(({ id }) => ids.has(id)),
  arrows: arrows.filter(({ from, to }) => ids.has(from) && ids.has(to)),
});

/** Keeps the boxes whose names contain the text, with all that flows to them and from them, and with their own parents and children. */
export const around = (graph: Graph, text: string): Graph => {
  const wanted = text.trim().toLowerCase();
  if (wanted === '') return graph;
  const found = graph.boxes.filter(({ name }) => name.toLowerCase().includes(wanted)).map(({ id }) => id);
  const flows = graph.arrows.filter((arrow) => !isRelation(arrow));
  const reached = [along, against].flatMap((step) => [...reachBy(flows.map(step))(found)]);
  const related = graph.arrows
    .filter(isRelation)
    .map(along)
    .filter((ends) => ends.some((id) => found.includes(id)));
  return within(graph, new Set([...reached, ...related.flat()]));
};

/** Returns the connected parts, the largest first, and the boxes that have no arrow. */
export const partsOf = (graph: Graph): { readonly parts: readonly Graph[]; readonly alone: Graph } => {
  const reach = reachBy([...graph.arrows.map(along), ...graph.arrows.map(against)]);
  const joined = new Set<string>();
  const parts: Graph[] = [];
  for (const { from } of graph.arrows) {
    if (joined.has(from)) continue;
    const ids = reach([from]);
    for (const id of ids) joined.add(id);
    parts.push(within(graph, ids));
  }
  return {
    parts: parts.sort((a, b) => b.boxes.length - a.boxes.length),
    alone: { boxes: graph.boxes.filter(({ id }) => !joined.has(id)), arrows: [] },
  };
};
