import { escaped } from '../../src/lab/html.js';

/** Lines over one axis. `columns` has the x values, and then the values of each series; null for a missing value. */
export interface Chart {
  readonly title: string;
  /** The label of the x axis, with its unit. */
  readonly x: string;
  readonly isLogX: boolean;
  readonly isLogY: boolean;
  readonly formatX: (value: number) => string;
  readonly formatY: (value: number) => string;
  /** A part of the x axis to shade, with its label. */
  readonly shaded?: { readonly from: number; readonly to: number; readonly what: string };
  readonly series: readonly string[];
  readonly columns: readonly (readonly (number | null)[])[];
}

/** The width fits a phone held upright. Wider screens scale the chart a little. */
const WIDTH = 360;
const HEIGHT = 220;
const LEFT = 52;
const RIGHT = 12;
const TOP = 10;
const BOTTOM = 36;

/**
 * Returns a chart as SVG, which needs no script. Lines differ in colour, dashes and marks, each of which is enough to
 * distinguish them.
 */
export function drawn(chart: Chart): string {
  const [xs = [], ...series] = chart.columns;
  const x = scale(xs, chart.isLogX, LEFT, WIDTH - RIGHT);
  const y = scale([...(chart.isLogY ? [] : [0]), ...series.flat()], chart.isLogY, HEIGHT - BOTTOM, TOP);
  const rows = y.ticks.map((tick) => {
    const at = round(y.position(tick));
    const label = escaped(chart.formatY(tick));
    return `<path class="grid" d="M${LEFT} ${at}H${WIDTH - RIGHT}"/><text x="${LEFT - 6}" y="${at + 4}" text-anchor="end">${label}</text>`;
  });
  const marksX = (chart.isLogX ? present(xs) : x.ticks).map((tick) => {
    const label = escaped(chart.formatX(tick));
    return `<text x="${round(x.position(tick))}" y="${HEIGHT - BOTTOM + 16}" text-anchor="middle">${label}</text>`;
  });
  const { shaded } = chart;
  const band =
    shaded === undefined
      ? ''
      : `<rect class="band" x="${round(x.position(shaded.from))}" y="${TOP}" width="${round(x.position(shaded.to) - x.position(shaded.from))}" height="${HEIGHT - BOTTOM - TOP}"/><text x="${round((x.position(shaded.from) + x.position(shaded.to)) / 2)}" y="${TOP + 12}" text-anchor="middle">${escaped(shaded.what)}</text>`;
  const lines = series.map((values, i) =>
    line(values, i, (at) => x.position(xs[at] ?? 0), y.position, values.length <= 12),
  );
  const legend = chart.series.map(
    (name, i) =>
      `<li><svg viewBox="0 0 34 12" width="34" height="12" aria-hidden="true"><g class="line s${i}"><path d="M1 6H33"/>${mark(i, 17, 6)}</g></svg>${escaped(name)}</li>`,
  );
  return `<figure><figcaption>${escaped(chart.title)}</figcaption><ul class="legend">${legend.join('')}</ul><svg viewBox="0 0 ${WIDTH} ${HEIGHT}" role="img" aria-label="${escaped(chart.title)}">${band}${rows.join('')}${marksX.join('')}<text x="${(LEFT + WIDTH - RIGHT) / 2}" y="${HEIGHT - 4}" text-anchor="middle">${escaped(chart.x)}</text>${lines.join('')}</svg></figure>`;
}

function line(
  values: readonly (number | null)[],
  at: number,
  x: (index: number) => number,
  y: (value: number) => number,
  isMarked: boolean,
): string {
  let path = '';
  let marks = '';
  let isDrawing = false;
  for (const [i, value] of values.entries()) {
    if (value === null) isDrawing = false;
    else {
      const [left, top] = [round(x(i)), round(y(value))];
      path += `${isDrawing ? 'L' : 'M'}${left} ${top}`;
      // A long line has few marks, staggered against those of the other lines.
      if (isMarked || i % 12 === (4 * at) % 12) marks += mark(at, left, top);
      isDrawing = true;
    }
  }
  return `<g class="line s${at}"><path d="${path}"/>${marks}</g>`;
}

/** Returns the mark of a series: a disc, a square, a triangle or a diamond. */
function mark(series: number, x: number, y: number): string {
  const shapes = [
    `M${x - 3.5} ${y}a3.5 3.5 0 1 0 7 0a3.5 3.5 0 1 0 -7 0`,
    `M${x - 3} ${y - 3}h6v6h-6z`,
    `M${x} ${y - 4}l4 7h-8z`,
    `M${x} ${y - 4.5}l4.5 4.5l-4.5 4.5l-4.5 -4.5z`,
  ];
  return `<path class="mark" d="${shapes[series % shapes.length]}"/>`;
}

interface Scale {
  readonly position: (value: number) => number;
  readonly ticks: readonly number[];
}

/** Returns the scale of an axis. `from` and `to` are the positions of the least and the greatest value. */
function scale(values: readonly (number | null)[], isLog: boolean, from: number, to: number): Scale {
  const known = present(values).filter((value) => !isLog || value > 0);
  const [least, most] = [Math.min(...known), Math.max(...known)];
  if (known.length === 0) return { position: () => from, ticks: [] };
  if (isLog) {
    const [low, high] = [
      Math.floor(Math.log10(least)),
      Math.max(Math.ceil(Math.log10(most)), Math.floor(Math.log10(least)) + 1),
    ];
    const position = (value: number): number => from + ((Math.log10(value) - low) / (high - low)) * (to - from);
    return { position, ticks: Array.from({ length: high - low + 1 }, (_, i) => 10 ** (low + i)) };
  }
  const step = niceStep((most - least) / 4);
  const [low, high] = [Math.floor(least / step) * step, Math.max(Math.ceil(most / step) * step, least + step)];
  const position = (value: number): number => from + ((value - low) / (high - low)) * (to - from);
  return { position, ticks: Array.from({ length: Math.round((high - low) / step) + 1 }, (_, i) => low + i * step) };
}

/** Returns the next step from `least` on that is 1, 2 or 5 times a power of ten. */
function niceStep(least: number): number {
  if (least <= 0) return 1;
  const power = 10 ** Math.floor(Math.log10(least));
  return [1, 2, 5, 10].map((digit) => digit * power).find((step) => step >= least * 0.999) ?? 10 * power;
}

function present(values: readonly (number | null)[]): number[] {
  return values.filter((value) => value !== null);
}

function round(value: number): number {
  return Math.round(10 * value) / 10;
}
