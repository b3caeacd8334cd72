import { Graph as Layered, layout, type EdgeLabel, type GraphLabel, type NodeLabel, type Point } from '@dagrejs/dagre';
import { arrowId, type Graph } from './graph';

export type { Point };

export interface Size {
  readonly width: number;
  readonly height: number;
}

/** The places of a graph's boxes and arrows, in pixels. */
export interface Layout extends Size {
  /** The upper left corner of each box, by its id, in the order of the flow. */
  readonly corners: ReadonlyMap<string, Point>;
  /** The SVG path of each arrow and the middle of its label, by its id. */
  readonly lines: ReadonlyMap<string, { readonly path: string; readonly middle: Point | null }>;
}

const LABEL: Size = { width: 68, height: 30 };
/** Leaves room for the trouble that hangs below a box. */
const MARGIN = 14;

/** Joins the points by curves that leave and arrive horizontally. */
const pathOf = ([first, ...rest]: readonly Point[]): string => {
  const curves = rest.map(({ x, y }, i) => {
    const last = i === 0 ? first : rest[i - 1];
    const middleX = (last.x + x) / 2;
    return `C${middleX},${last.y} ${middleX},${y} ${x},${y}`;
  });
  return `M${first.x},${first.y}${curves.join('')}`;
};

/** Lays a graph out from left to right. The result depends on no name's length and no figure. */
export const layoutOf = ({ boxes, arrows }: Graph, box: Size): Layout => {
  const graph = new Layered<GraphLabel, NodeLabel, EdgeLabel>({ multigraph: true });
  graph.setGraph({ rankdir: 'LR', nodesep: 22, ranksep: 60, edgesep: 16, marginx: 2, marginy: MARGIN });
  // The library keeps names as members of objects, so it gets numbers in the place of users' names.
  const names = new Map(boxes.map(({ id }, i) => [id, `n${i}`]));
  for (const name of names.values()) graph.setNode(name, { ...box });
  const edges = arrows.map(({ from, to, label }, i) => {
    const edge = { v: names.get(from)!, w: names.get(to)!, name: `e${i}` };
    graph.setEdge(edge, label === null ? {} : { ...LABEL, labelpos: 'c' });
    return edge;
  });
  layout(graph, { useDynamic: false });

  const centreOf = (name: string): Point => graph.node(name) as Point;
  /** Returns the middle of the box's side that faces the point. */
  const sideOf = (name: string, toward: Point): Point => {
    const { x, y } = centreOf(name);
    return { x: x + (Math.sign(toward.x - x) * box.width) / 2, y };
  };
  const lines = edges.map((edge, i) => {
    const { points = [], x, y } = graph.edge(edge);
    const inner = points.slice(1, -1);
    const middle = arrows[i].label === null ? null : { x: x!, y: y! };
    // An arrow to the next column has nothing to go around, and is one curve.
    const bends = inner.length === 1 && middle === null ? [] : inner;
    const path = pathOf([sideOf(edge.v, inner[0]), ...bends, sideOf(edge.w, inner.at(-1)!)]);
    return [arrowId(arrows[i]), { path, middle }] as const;
  });
  const corners = [...names]
    .map(([id, name]) => [id, { x: centreOf(name).x - box.width / 2, y: centreOf(name).y - box.height / 2 }] as const)
    .sort(([, a], [, b]) => a.x - b.x || a.y - b.y);
  const { width = 0, height = 0 } = graph.graph();
  return { width, height, corners: new Map(corners), lines: new Map(lines) };
};
