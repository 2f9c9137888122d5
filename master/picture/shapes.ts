import { markup } from './text.js';

/* The symbols of the diagram, as SVG. Each meaning has a shape of its own, so that colour is never needed. */

export type Hue = 'ink' | 'write' | 'sync' | 'bad' | 'conflict' | 'group';

/** The advance of a character of the monospaced font at 12 px. */
export const CELL = 7.25;

export function text(x: number, y: number, classes: string, content: string): string {
  return `<text x="${Math.round(x)}" y="${y}" class="${classes}">${markup(content)}</text>`;
}

export function path(classes: string, data: string): string {
  return `<path class="${classes}" d="${data}"/>`;
}

/** An arrow that ends `gap` before its target. */
export function arrow(from: Point, to: Point, classes: string, gap = 9): string {
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length];
  const at = (back: number, side = 0): string =>
    `${(to.x - dx * back - dy * side).toFixed(1)} ${(to.y - dy * back + dx * side).toFixed(1)}`;
  const head = `M${at(gap)}L${at(gap + 8, 3.5)}L${at(gap + 8, -3.5)}Z`;
  return `<g class="${classes}">${path('line', `M${from.x} ${from.y}L${at(gap + 6)}`)}${path('solid', head)}</g>`;
}

export interface Point {
  readonly x: number;
  readonly y: number;
}

/** Half the width of a `badge` with this label. */
export function badgeRadius(label: string): number {
  return Math.max(8, 3 * label.length + 4);
}

/** A write if it is solid, and a read if it is hollow. The label is the write's accept time. */
export function badge({ x, y }: Point, hue: Hue, isSolid: boolean, label: string): string {
  const radius = badgeRadius(label);
  const box = `x="${x - radius}" y="${y - 8}" width="${2 * radius}" height="16" rx="${hue === 'group' ? 2 : 8}"`;
  const inside = label === '' ? '' : text(x, y + 3.5, isSolid ? 'label reversed' : 'label', label);
  return `<g class="${hue}"><rect class="${isSolid ? 'solid' : 'hollow'}" ${box}/>${inside}</g>`;
}

/** Circles a write, and ties it to a request that needed it. There is no arrowhead, since the write did not travel. */
export function missing(write: Point, request: Point, radius: number): string {
  const bend = write.x === request.x ? request.x + 30 : request.x;
  const tie = path('line dotted', `M${write.x} ${write.y}Q${bend} ${write.y} ${request.x} ${request.y}`);
  return `<g class="bad">${tie}<circle class="hollow" cx="${write.x}" cy="${write.y}" r="${radius}"/></g>`;
}

/** An exclamation mark beside a request. */
export function alarm({ x, y }: Point): string {
  return `<g class="bad"><rect class="solid" x="${x - 5}" y="${y - 8}" width="10" height="16" rx="2"/>${path('cut', `M${x} ${y - 5}v6m0 4v0.1`)}</g>`;
}

export function dot({ x, y }: Point, hue: Hue, radius = 3): string {
  return `<circle class="${hue} solid" cx="${x}" cy="${y}" r="${radius}"/>`;
}

export function cross({ x, y }: Point, size = 5): string {
  const data = `M${x - size} ${y - size}l${2 * size} ${2 * size}m0 ${-2 * size}l${-2 * size} ${2 * size}`;
  return path('halo', data) + path('bad line heavy', data);
}

export function diamond({ x, y }: Point): string {
  return path('sync solid', `M${x} ${y - 7}l7 7l-7 7l-7 -7Z`);
}

export function triangle({ x, y }: Point): string {
  return path('conflict hollow', `M${x} ${y - 9}l9 16h-18Z`) + text(x, y + 5, 'conflict label', '!');
}

/** A small `triangle` at the shoulder of a write that lost a conflict. `radius` is that of its badge. */
export function flag({ x, y }: Point, radius: number): string {
  return `<g transform="translate(${x + radius + 5} ${y - 5}) scale(0.75)">${triangle({ x: 0, y: 0 })}</g>`;
}

/** The end of a replica's process. */
export function end({ x, y }: Point): string {
  const box = `<rect class="bad solid" x="${x - 7}" y="${y - 7}" width="14" height="14" rx="2"/>`;
  return box + path('cut', `M${x - 3.5} ${y - 3.5}l7 7m0 -7l-7 7`);
}

export function star({ x, y }: Point, isSolid: boolean): string {
  const points = Array.from({ length: 10 }, (_, i) => {
    const [radius, angle] = [i % 2 === 0 ? 11 : 4.8, (i * Math.PI) / 5];
    return `${(x + radius * Math.sin(angle)).toFixed(1)} ${(y - radius * Math.cos(angle)).toFixed(1)}`;
  });
  return path('halo', `M${points.join('L')}Z`) + path(`group ${isSolid ? 'solid' : 'hollow'}`, `M${points.join('L')}Z`);
}

/** The start of a participant's line. */
export function bar({ x, y }: Point): string {
  return path('ink line heavy', `M${x - 6} ${y}h12`);
}

/** A command that concerns a participant, and has no symbol of its own. */
export function square({ x, y }: Point): string {
  return `<rect class="ink hollow" x="${x - 4}" y="${y - 4}" width="8" height="8"/>`;
}

export function pause({ x, y }: Point): string {
  return path('halo', `M${x} ${y - 6}v12`) + path('ink line heavy', `M${x - 3} ${y - 6}v12m6 0v-12`);
}

/** A link that is created or broken. */
export function link(a: Point, b: Point, isBroken: boolean, middle: number): string {
  const hue = isBroken ? 'bad' : 'ink';
  const line = path(`${hue} line${isBroken ? ' dashed' : ''}`, `M${a.x} ${a.y}H${b.x}`);
  return line + dot(a, hue) + dot(b, hue) + (isBroken ? cross({ x: middle, y: a.y }, 4) : '');
}

/** The border between two partitions. */
export function wall(x: number, top: number, bottom: number): string {
  const teeth = Math.max(1, Math.round((bottom - top) / 12));
  const half = ((bottom - top) / teeth / 2).toFixed(3);
  return path('bad line wall', `M${x - 3} ${top}${`l6 ${half}l-6 ${half}`.repeat(teeth)}`);
}
