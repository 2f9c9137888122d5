import { forceLink, forceManyBody, forceSimulation, forceX, forceY, type SimulationNodeDatum } from 'd3-force';
import type { LinkView } from '../calls.js';

export interface Point {
  readonly x: number;
  readonly y: number;
}

export interface Layout {
  readonly points: ReadonlyMap<string, Point>;
  readonly height: number;
  /** True if the replicas are drawn small. */
  readonly isCompact: boolean;
  /** True if there are too many links to draw the healthy ones. */
  readonly isDense: boolean;
}

const RING_MAX = 8;
/** The pixels that a small replica and its label take. */
const CELL = { width: 62, height: 64 };
const LINKS_PER_REPLICA_MAX = 3;

/** Places the replicas in a picture of this width, so that none covers another. */
export function layoutOf(ids: readonly string[], links: readonly LinkView[], width: number): Layout {
  if (ids.length <= RING_MAX) return ring(ids, width);
  const isDense = links.length > LINKS_PER_REPLICA_MAX * ids.length;
  const cellCount = isDense ? ids.length : Math.ceil(1.6 * ids.length);
  const columns = Math.max(1, Math.min(Math.floor(width / CELL.width), Math.ceil(Math.sqrt(2 * cellCount))));
  const rows = Math.ceil(cellCount / columns);
  const height = Math.max(rows * CELL.height, 300);
  const cells = Array.from({ length: rows * columns }, (_, at) => ({
    x: (((at % columns) + 0.5) * width) / columns,
    y: ((Math.floor(at / columns) + 0.4) * height) / rows,
  }));
  // Where all are linked with all, positions say nothing, and the order of the IDs is the most useful.
  const points = isDense
    ? new Map(ids.map((id, at) => [id, cells[at] as Point]))
    : snapped(byForce(ids, links, width, height), cells);
  return { points, height, isCompact: true, isDense };
}

function ring(ids: readonly string[], width: number): Layout {
  const height = ids.length <= 2 ? 240 : ids.length <= 4 ? 360 : 460;
  const angles = ids.map((_, at) => (2 * Math.PI * at) / ids.length - (ids.length === 2 ? Math.PI : Math.PI / 2));
  const xs = spread(angles.map(Math.cos), Math.max(56, width / 2 - 230), Math.min(width - 56, width / 2 + 230));
  const ys = spread(angles.map(Math.sin), 56, height - 84);
  const points = new Map(ids.map((id, at) => [id, { x: xs[at] as number, y: ys[at] as number }]));
  return { points, height, isCompact: false, isDense: false };
}

/** Scales the values to fill a range. */
function spread(values: readonly number[], from: number, to: number): readonly number[] {
  const [least, most] = [Math.min(...values), Math.max(...values)];
  return values.map((value) => from + (to - from) * (most - least < 1e-6 ? 0.5 : (value - least) / (most - least)));
}

/** Returns the wished position of each replica, those with the most links first. */
function byForce(
  ids: readonly string[],
  links: readonly LinkView[],
  width: number,
  height: number,
): Map<string, Point> {
  const nodes: SimulationNodeDatum[] = ids.map(() => ({}));
  const edges = links.map(({ a, b }) => ({ source: ids.indexOf(a), target: ids.indexOf(b) }));
  forceSimulation(nodes)
    .force('links', forceLink(edges))
    .force('charge', forceManyBody().strength(-80))
    .force('x', forceX().strength(0.04))
    .force('y', forceY().strength(0.04))
    .stop()
    .tick(200);
  const xs = spread(
    nodes.map(({ x = 0 }) => x),
    0,
    width,
  );
  const ys = spread(
    nodes.map(({ y = 0 }) => y),
    0,
    height,
  );
  const placed = ids.map((id, at) => ({
    id,
    point: { x: xs[at] as number, y: ys[at] as number },
    degree: links.filter(({ a, b }) => a === id || b === id).length,
  }));
  return new Map(placed.sort((a, b) => b.degree - a.degree).map(({ id, point }) => [id, point]));
}

/** Gives each replica the nearest free cell. */
function snapped(wished: ReadonlyMap<string, Point>, cells: readonly Point[]): ReadonlyMap<string, Point> {
  const free = [...cells];
  return new Map(
    [...wished].map(([id, { x, y }]) => {
      const distances = free.map((cell) => Math.hypot(cell.x - x, cell.y - y));
      return [id, free.splice(distances.indexOf(Math.min(...distances)), 1)[0] as Point];
    }),
  );
}
