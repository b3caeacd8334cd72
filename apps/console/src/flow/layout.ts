import { Graph as Layered, layout, type EdgeLabel, type GraphLabel, type NodeLabel, type Point } from '@dagrejs/dagre';
import { arrowId, type Graph } from './graph';

export type { Point };

export interface Size {
  readonly width: number;
  readonly height: number;
}

/** The places of a graph's boxes and arrows, in pixels. */
export interface Layout extends Size {
  readonly boxWidth: number;
  /** The upper left corner of each box, by its id, in the order of the flow. */
  readonly corners: ReadonlyMap<string, Point>;
  /** The SVG path of each arrow and the middle of its label, by its id. */
  readonly lines: ReadonlyMap<string, { readonly path: string; readonly middle: Point | null }>;
}

/** The width of the page, in pixels. */
export interface Room {
  readonly width: number;
  /** Whether the page has other pictures, which may stand beside this one. */
  readonly isShared: boolean;
}

const COLUMN_GAP = 60;
/** The space between pictures that stand side by side. It is also in flow.css. */
const PICTURE_GAP = 40;
/** A column with more boxes gives some to the columns on its right. */
const COLUMN_BOXES_MAX = 6;
const BOX_WIDTH_MAX = 280;
const LABEL: Size = { width: 68, height: 30 };
const LOOP_WIDTH = 130;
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

/** Draws a loop from the lower edge of a box through a point below it, and back. */
const loopOf = ({ x, y }: Point, edgeY: number): string => {
  const [left, right] = [x - LOOP_WIDTH / 2, x + LOOP_WIDTH / 2];
  return `M${left},${edgeY}C${left},${y} ${left},${y} ${x},${y}C${right},${y} ${right},${y} ${right},${edgeY}`;
};

interface Spacing {
  readonly gap: number;
  /** The least number of columns that the arrows to a box cross, by its id. The default is 1. */
  readonly reach: ReadonlyMap<string, number>;
}

const place = ({ boxes, arrows }: Graph, box: Size, { gap, reach }: Spacing): Layout => {
  const graph = new Layered<GraphLabel, NodeLabel, EdgeLabel>({ multigraph: true });
  graph.setGraph({ rankdir: 'LR', nodesep: 22, ranksep: gap, edgesep: 8, marginx: 2, marginy: MARGIN });
  // The library keeps names as members of objects, so it gets numbers in the place of users' names.
  const names = new Map(boxes.map(({ id }, i) => [id, `n${i}`]));
  for (const name of names.values()) graph.setNode(name, { ...box });
  const edges = arrows.map(({ from, to, label }, i) => {
    const edge = { v: names.get(from)!, w: names.get(to)!, name: `e${i}` };
    graph.setEdge(edge, { minlen: reach.get(to) ?? 1, ...(label !== null && { ...LABEL, labelpos: 'c' }) });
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
    if (edge.v === edge.w && middle !== null)
      return [arrowId(arrows[i]), { path: loopOf(middle, centreOf(edge.v).y + box.height / 2), middle }] as const;
    // An arrow to the next column has nothing to go around, and is one curve.
    const bends = inner.length === 1 && middle === null ? [] : [...inner];
    // A longer one bends across the whole first gap too, so that it does not cross those.
    if (inner.length > 1 && middle === null)
      bends[0] = { x: inner[1].x - (Math.sign(inner[1].x - inner[0].x) * box.width) / 2, y: inner[1].y };
    const path = pathOf([sideOf(edge.v, inner[0]), ...bends, sideOf(edge.w, inner.at(-1)!)]);
    return [arrowId(arrows[i]), { path, middle }] as const;
  });
  const corners = [...names]
    .map(([id, name]) => [id, { x: centreOf(name).x - box.width / 2, y: centreOf(name).y - box.height / 2 }] as const)
    .sort(([, a], [, b]) => a.x - b.x || a.y - b.y);
  const { width = 0, height = 0 } = graph.graph();
  return { width, height, boxWidth: box.width, corners: new Map(corners), lines: new Map(lines) };
};

const columnsOf = ({ corners }: Layout): number[] => [...new Set([...corners.values()].map(({ x }) => x))];

/** Spreads the boxes from which no arrow leads over the columns on their right, if their own column is tall. */
const reachOf = ({ arrows }: Graph, plain: Layout, spareColumns: number): Map<string, number> => {
  const sources = new Set(arrows.map(({ from }) => from));
  const columns = columnsOf(plain);
  const reach = new Map<string, number>();
  for (const [column, x] of columns.entries()) {
    const ids = [...plain.corners].flatMap(([id, corner]) => (corner.x === x ? [id] : []));
    const spread = Math.min(Math.ceil(ids.length / COLUMN_BOXES_MAX), columns.length - column + spareColumns);
    for (const [i, id] of ids.filter((each) => !sources.has(each)).entries()) reach.set(id, 1 + (i % spread));
  }
  return reach;
};

/** Lays a graph out from left to right, across the room's width. The result depends on no name's length and no figure. */
export const layoutOf = (graph: Graph, box: Size, room: Room): Layout => {
  const plain = place(graph, box, { gap: COLUMN_GAP, reach: new Map() });
  if (plain.width > room.width) return plain;
  const reach = reachOf(graph, plain, Math.floor((room.width - plain.width) / (box.width + COLUMN_GAP)));
  const spread = [...reach.values()].some((each) => each > 1) ? place(graph, box, { gap: COLUMN_GAP, reach }) : plain;
  const isBetter = spread.height < plain.height && spread.width <= room.width;
  const chosen = isBetter ? spread : plain;
  const abreast = room.isShared ? Math.floor((room.width + PICTURE_GAP) / (chosen.width + PICTURE_GAP)) : 1;
  const share = Math.floor((room.width + PICTURE_GAP) / abreast) - PICTURE_GAP;
  const columns = columnsOf(chosen).length;
  const spare = share - chosen.width;
  const width = Math.min(BOX_WIDTH_MAX, box.width + Math.floor(spare / (2 * columns - 1)));
  const gap = COLUMN_GAP + Math.floor((spare - columns * (width - box.width)) / Math.max(1, columns - 1));
  const wide = place(graph, { ...box, width }, { gap, reach: isBetter ? reach : new Map() });
  return wide.width <= share ? wide : chosen;
};
