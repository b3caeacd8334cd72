import { Graph as Layered, layout, type EdgeLabel, type GraphLabel, type NodeLabel, type Point } from '@dagrejs/dagre';
import { arrowId, type Graph } from './graph';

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

/** Joins the points by curves that leave and arrive in the direction of the flow. */
const pathOf = (points: readonly Point[], isDownward: boolean): string =>
  points
    .map(({ x, y }, i) => {
      if (i === 0) return `M${x},${y}`;
      const last = points[i - 1];
      const [middleX, middleY] = [(last.x + x) / 2, (last.y + y) / 2];
      return isDownward
        ? `C${last.x},${middleY} ${x},${middleY} ${x},${y}`
        : `C${middleX},${last.y} ${middleX},${y} ${x},${y}`;
    })
    .join('');

/** Lays a graph out from left to right, or downward. The result depends on no name's length and no figure. */
export const layoutOf = ({ boxes, arrows }: Graph, box: Size, isDownward: boolean): Layout => {
  const graph = new Layered<GraphLabel, NodeLabel, EdgeLabel>({ multigraph: true });
  const gaps = isDownward ? { nodesep: 12, ranksep: 52 } : { nodesep: 22, ranksep: 60 };
  graph.setGraph({ rankdir: isDownward ? 'TB' : 'LR', ...gaps, edgesep: 12, marginx: 2, marginy: MARGIN });
  // The library keeps names as members of objects, so it gets numbers in the place of users' names.
  const names = new Map(boxes.map(({ id }, i) => [id, `n${i}`]));
  for (const name of names.values()) graph.setNode(name, { ...box });
  const edges = arrows.map(({ from, to, label }, i) => {
    const edge = { v: names.get(from)!, w: names.get(to)!, name: `e${i}` };
    graph.setEdge(edge, label === null ? {} : { ...LABEL, labelpos: 'c' });
    return edge;
  });
  layout(graph, { useDynamic: false });

  const [along, across] = isDownward ? (['y', 'x'] as const) : (['x', 'y'] as const);
  const half = (isDownward ? box.height : box.width) / 2;
  const centreOf = (name: string): Point => graph.node(name) as Point;
  /** Returns the middle of the side that faces the point. */
  const sideOf = (name: string, toward: Point): Point => {
    const { x, y } = centreOf(name);
    const centre = { x, y };
    return { ...centre, [along]: centre[along] + Math.sign(toward[along] - centre[along]) * half };
  };
  const lines = edges.map((edge, i) => {
    const { points = [], x, y } = graph.edge(edge);
    const inner = points.slice(1, -1);
    const middle = arrows[i].label === null ? null : { x: x!, y: y! };
    const isShort = inner.length === 1 && middle === null;
    const ends = [sideOf(edge.v, inner[0]), ...(isShort ? [] : inner), sideOf(edge.w, inner.at(-1)!)];
    return [arrowId(arrows[i]), { path: pathOf(edge.v === edge.w ? points : ends, isDownward), middle }] as const;
  });
  const corners = [...names]
    .map(([id, name]) => [id, { x: centreOf(name).x - box.width / 2, y: centreOf(name).y - box.height / 2 }] as const)
    .sort(([, a], [, b]) => a[along] - b[along] || a[across] - b[across]);
  const { width = 0, height = 0 } = graph.graph();
  return { width, height, corners: new Map(corners), lines: new Map(lines) };
};
