import { formatCount } from '../../src/base/printable.js';
import { clockTime, nameSide, nameSides, peakOf, summarize } from '../../src/lab/sim/timeline/summary.js';
import type { Band, Lane, RunTimeline, Span, Tally } from '../../src/lab/sim/timeline/timeline.js';
import type { Violation } from '../../src/lab/sim/verdict.js';
import { duration } from '../../src/lab/units.js';
import type { PictureFormat } from './drawing.js';
import { CELL, diamond, path, text, triangle } from './shapes.js';
import { DIAGRAM_STYLE } from './svg.js';
import { cellsOf, markup, wrapped } from './text.js';

/* The picture of a simulation. Time runs to the right, and each replica has a lane. */

const WIDTH = 1_240;
const MARGIN = 16;
/** The ends of the time axis. The names are left of it, and the figures of each lane right of it. */
const LEFT = 104;
const RIGHT = 1_090;
const LINE = 17;
const ROW = 22;
/** All lanes together are this high, as long as each is within its own limits. */
const LANES_HEIGHT = 360;
const LANE_HEIGHTS = { least: 36, most: 110 };
/** The strips of a lane, above and below its lag. */
const STRIP = 7;
/** With more lanes than this, the time axis is repeated after as many. */
const LANES_PER_AXIS = 15;
/** Requests within this many pixels share one mark. */
const MARK_PIXELS = 6;
const VIOLATIONS_MAX = 9;
const TICKS_MAX = 13;
const TICKS_MS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600].map((seconds) => 1_000 * seconds);

const STYLE = `${DIAGRAM_STYLE}
.apart { fill: var(--conflict); opacity: 0.25; } .off { fill: var(--lane); opacity: 0.4; }
.lag { fill: var(--group); fill-opacity: 0.45; stroke: var(--group); stroke-linejoin: round; }
.small { font-size: 10px; } .right { text-anchor: end; }
.outlined { paint-order: stroke; stroke: var(--paper); stroke-width: 3; stroke-linejoin: round; }
`;

export interface SimulationRun {
  /** The command that repeats it. */
  readonly title: string;
  readonly timeline: RunTimeline;
  readonly violations: readonly Violation[];
  /** False if no client made a request. */
  readonly hasJudged: boolean;
}

export function drawTimeline(run: SimulationRun, format: PictureFormat): string {
  const { body, height } = new TimelineDrawing(run).draw();
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}">
<title>${markup(run.title)}</title>
<desc>A timeline of a simulation. Time runs to the right. Each replica has a lane.</desc>
<style>${STYLE}</style>
<rect class="paper" width="${WIDTH}" height="${height}"/>
${body}
</svg>
`;
  if (format === 'svg') return `<?xml version="1.0" encoding="UTF-8"?>\n${svg}`;
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>${markup(run.title)}</title>
<style>body { margin: 0; background: var(--paper); } svg { display: block; margin: auto; }</style>
${svg}</html>
`;
}

/** Draws from top to bottom. */
class TimelineDrawing {
  readonly #run: SimulationRun;
  readonly #timeline: RunTimeline;
  readonly #endMs: number;
  /** The lag that fills a lane. All lanes have the same scale. */
  readonly #lagMax: number;
  readonly #parts: string[] = [];
  /** The vertical middle of each lane. */
  readonly #middles = new Map<string, number>();
  #y = MARGIN;

  constructor(run: SimulationRun) {
    const { timeline } = run;
    this.#run = run;
    this.#timeline = timeline;
    this.#endMs = Math.max(1, 1.03 * timeline.durationMs, 1.01 * (timeline.agreedAt ?? 0));
    this.#lagMax = Math.max(1, ...timeline.lanes.map((lane) => peakOf(lane)[1]));
  }

  draw(): { readonly body: string; readonly height: number } {
    const { lanes } = this.#timeline;
    this.#intro();
    this.#legend();
    this.#y += LINE;
    const top = this.#y;
    this.#axis();
    this.#partitions();
    const height = Math.max(LANE_HEIGHTS.least, Math.min(LANE_HEIGHTS.most, Math.floor(LANES_HEIGHT / lanes.length)));
    for (const [i, lane] of lanes.entries()) {
      if (i > 0 && i % LANES_PER_AXIS === 0) this.#axis();
      this.#lane(lane, height);
    }
    this.#clients();
    this.#agreement(top);
    this.#violations(top);
    this.#axis();
    return { body: this.#parts.join('\n'), height: this.#y + MARGIN / 2 };
  }

  #x(ms: number): number {
    return Math.round(10 * (LEFT + ((RIGHT - LEFT) * Math.min(ms, this.#endMs)) / this.#endMs)) / 10;
  }

  #write(classes: string, content: string, linesMax = 2): void {
    for (const line of wrapped(content, Math.floor((WIDTH - 2 * MARGIN) / CELL), linesMax)) {
      this.#parts.push(text(MARGIN, this.#y + 12, classes, line));
      this.#y += LINE;
    }
  }

  #intro(): void {
    const { title, violations, hasJudged } = this.#run;
    this.#write('command', title);
    if (violations.length === 0 && hasJudged) this.#write('sync command', 'ok: every guarantee held');
    else if (violations.length === 0) this.#write('bad command', 'nothing was judged');
    for (const [i, { check, message, count, place }] of violations.slice(0, VIOLATIONS_MAX).entries()) {
      const first = count > 1 ? ` (${formatCount(count)} in all; the first is marked)` : '';
      const when = place?.at === undefined ? '' : ` at ${clockTime(place.at)}`;
      this.#write('bad command', `violation ${i + 1}${when}, a bug: ${check}${first}: ${message}`);
    }
    if (violations.length > VIOLATIONS_MAX) this.#write('bad', `and ${violations.length - VIOLATIONS_MAX} more kinds`);
    for (const line of summarize(this.#timeline)) this.#write('ink', line);
    this.#y += 6;
  }

  #legend(): void {
    const entries: readonly (readonly [(x: number, y: number) => string, string])[] = [
      [(x, y) => box('apart', x, y - 6, 16, 12), 'a replica cut off from most others, or clients with cut links'],
      [(x, y) => box('off', x, y - 6, 16, 12), 'down or paused'],
      [(x, y) => path('conflict line dashed', `M${x} ${y}h16`), 'has a slow or cut link, but is not cut off'],
      [
        (x, y) => path('lag', `M${x} ${y + 6}l16 -12v12Z`),
        `writes of others that it lacks (full height: ${formatCount(this.#lagMax)})`,
      ],
      [(x, y) => path('write line', `M${x + 2} ${y - 3}v6m4 0v-6m4 0v6m4 0v-6`), 'accepts writes'],
      [(x, y) => refusal(x + 8, y), 'refuses a request, to keep a session guarantee (no bug)'],
      [(x, y) => triangle({ x: x + 8, y }), 'loses data on its disk'],
      [(x, y) => failure(x + 8, y), 'a request fails, as by a timeout'],
      [(x, y) => diamond({ x: x + 8, y }), 'all have caught up after a partition'],
    ];
    let x = MARGIN;
    for (const [symbol, meaning] of entries) {
      const width = 22 + meaning.length * CELL + 18;
      if (x + width > WIDTH) [x, this.#y] = [MARGIN, this.#y + LINE + 2];
      this.#parts.push(symbol(x, this.#y + 8), text(x + 22, this.#y + 12, 'note', meaning));
      x += width;
    }
    this.#y += LINE + 2;
    this.#write(
      'note',
      'A bar | separates the sides of a partition. A grey hairline is a brief outage. Requests that are close share a mark.',
    );
    this.#y += 4;
  }

  #axis(): void {
    const hours = Math.ceil(this.#endMs / TICKS_MAX / 3_600_000);
    const stepMs = TICKS_MS.find((ms) => this.#endMs / ms <= TICKS_MAX) ?? hours * 3_600_000;
    this.#parts.push(text(MARGIN, this.#y + 14, 'note small', 'min:sec'));
    for (let ms = 0; ms <= this.#endMs; ms += stepMs)
      this.#parts.push(text(this.#x(ms), this.#y + 14, 'note small centred outlined', clockTime(ms)));
    this.#y += ROW;
  }

  #band(classes: string, { from, to }: Span, top: number, height: number, labels: readonly string[]): string {
    const [x, width] = [this.#x(from), Math.max(1, this.#x(to) - this.#x(from))];
    const tip = `<title>${markup(`${labels[0]}, ${clockTime(from)} to ${clockTime(to)}`)}</title>`;
    this.#parts.push(`<g>${tip}${box(classes, x, top, width, height)}</g>`);
    const label = labels.find((it) => 6.1 * cellsOf(it) + 2 <= width);
    return label === undefined ? '' : text(x + 2, top + Math.min(height / 2, 15) + 3.5, 'small outlined', label);
  }

  #partitions(): void {
    const { partitions } = this.#timeline;
    const top = this.#y;
    this.#parts.push(
      text(MARGIN, top + 13, 'note', 'partitions'),
      text(RIGHT + 10, top + 13, 'note', `${partitions.length} in all`),
    );
    for (const partition of partitions) {
      const length = duration(partition.to - partition.from);
      const sides = `${length}: ${nameSides(partition)}`;
      this.#parts.push(this.#band('apart', partition, top, ROW - 4, [sides, length]));
    }
    for (const { caughtUpAt } of partitions) {
      if (caughtUpAt === null) continue;
      const mark = diamond({ x: 0, y: 0 });
      this.#parts.push(`<g transform="translate(${this.#x(caughtUpAt)} ${top + ROW - 4}) scale(0.7)">${mark}</g>`);
    }
    this.#y += ROW + 4;
  }

  #lane(lane: Lane, height: number): void {
    const [top, bottom] = [this.#y, this.#y + height - 4];
    const middle = (top + bottom) / 2;
    this.#middles.set(lane.replica, middle);
    const [name = ''] = wrapped(lane.replica, Math.floor((LEFT - MARGIN) / CELL) - 1, 1);
    this.#parts.push(box('shade', LEFT, top, RIGHT - LEFT, bottom - top), text(MARGIN, middle + 4, 'command', name));

    const labels = this.#joined(lane.bands).map((band) => {
      if (band.kind !== 'impaired') return this.#band(FILLS[band.kind], band, top, bottom - top, labelsOf(band));
      return path('conflict line dashed', `M${this.#x(band.from)} ${top + 11}H${this.#x(band.to)}`);
    });
    const floor = bottom - STRIP;
    const scale = (floor - top - STRIP) / this.#lagMax;
    const steps = this.#thinned(lane).map(([x, writes]) => `H${x}V${(floor - writes * scale).toFixed(1)}`);
    if (steps.length > 0) this.#parts.push(path('lag', `M${LEFT} ${floor}${steps.join('')}H${RIGHT}V${floor}Z`));

    const ticks = this.#marks(lane.writes, 2).map((x) => `M${x} ${floor + 2}V${bottom}`);
    const refusals = this.#marks(lane.refusals, MARK_PIXELS).map((x) => refusal(x, top + 5));
    const losses = lane.losses.map((at) => triangle({ x: this.#x(at), y: middle }));
    this.#parts.push(path('write line', ticks.join('')), ...refusals, ...labels, ...losses);
    this.#figures(lane, middle, height);
    this.#y += height;
  }

  /** Continues a partition's band beneath a brief outage, so that its label has room. */
  #joined(bands: readonly Band[]): readonly Band[] {
    const apart: Band[] = [];
    for (const band of bands.filter(({ kind }) => kind === 'apart')) {
      const last = apart.at(-1);
      const isSame = last !== undefined && String(last.with) === String(band.with);
      const isBridged =
        isSame && bands.some(({ kind, from, to }) => kind !== 'impaired' && from === last.to && to === band.from);
      if (isBridged && this.#x(band.from) - this.#x(last.to) < MARK_PIXELS)
        apart.splice(-1, 1, { ...last, to: band.to });
      else apart.push(band);
    }
    return [...apart, ...bands.filter(({ kind }) => kind !== 'apart')];
  }

  #figures(lane: Lane, middle: number, height: number): void {
    const figures = [
      ['group', `lacked up to ${formatCount(peakOf(lane)[1])}`],
      ['write', `accepted ${formatCount(sumOf(lane.writes))}`],
      ['bad', `refused ${formatCount(sumOf(lane.refusals))}`],
    ] as const;
    const [size, spacing] = height < 3 * LINE ? [' small', 10] : ['', LINE - 2];
    for (const [i, [hue, figure]] of figures.entries())
      this.#parts.push(text(RIGHT + 10, middle + 4 + (i - 1) * spacing, hue + size, figure));
  }

  /** Returns the lag with at most two steps for each pixel: the highest and the last. */
  #thinned({ lag }: Lane): readonly (readonly [x: number, writes: number])[] {
    const pixels = new Map<number, readonly [most: number, last: number]>();
    for (const [at, writes] of lag) {
      const x = Math.round(this.#x(at));
      pixels.set(x, [Math.max(writes, pixels.get(x)?.[0] ?? 0), writes]);
    }
    return [...pixels].flatMap(([x, both]) => [...new Set(both)].map((writes) => [x, writes] as const));
  }

  /** Returns the positions of the marks for a tally, which are at least this many pixels apart. */
  #marks(tally: Tally, pixels: number): readonly number[] {
    const xOf = (period: number): number => this.#x((period + 0.5) * this.#timeline.periodMs);
    return [...new Set(Array.from(tally.keys(), (period) => pixels * Math.round(xOf(period) / pixels)))];
  }

  /** A client whose own links are cut may reach no replica, however available they are. Its failures have a row of their own. */
  #clients(): void {
    const { failures, cutFailures, clientCuts } = this.#timeline;
    this.#failures('clients', failures);
    if (clientCuts.length === 0) return;
    const labels = clientCuts.map((cut) => {
      const [names, count] = [nameSide(cut.clients, 'clients'), `${cut.clients.length}`];
      return this.#band('apart', cut, this.#y, 2 * ROW - 10, [`cut links of ${names}`, names, count]);
    });
    this.#parts.push(...labels);
    this.#y += ROW - 4;
    this.#failures('cut clients', cutFailures);
  }

  #failures(name: string, failures: Tally): void {
    const y = this.#y + 9;
    this.#parts.push(
      text(MARGIN, y + 4, 'note', name),
      path('rule', `M${LEFT} ${y}H${RIGHT}`),
      ...this.#marks(failures, MARK_PIXELS).map((x) => failure(x, y)),
      text(RIGHT + 10, y + 4, 'note', `failed ${formatCount(sumOf(failures))}`),
    );
    this.#y += ROW - 2;
  }

  #agreement(top: number): void {
    const { agreedAt, durationMs } = this.#timeline;
    const ended = `faults and requests end at ${clockTime(durationMs)}`;
    const x = this.#x(agreedAt ?? durationMs);
    const line = (classes: string, at: number): string => path(classes, `M${at} ${top - 4}V${this.#y}`);
    this.#parts.push(line('note line dashed', this.#x(durationMs)));
    if (agreedAt === null) {
      this.#parts.push(text(x, top - 8, 'bad command right', `${ended}; the replicas never agree`));
      return;
    }
    const label = `${ended}; all replicas ${agreedAt === durationMs ? 'already agree' : `agree ${duration(agreedAt - durationMs)} later`}`;
    this.#parts.push(
      line('sync line', x),
      diamond({ x, y: top - 10 }),
      text(x - 12, top - 6, 'sync command right', label),
    );
  }

  /** A violation without a time was found in the final state. One without a replica is marked above the lanes. */
  #violations(top: number): void {
    // Several checks often object to the same request, and share its mark.
    const marks = new Map<string, { readonly at: number; readonly middle: number; readonly numbers: number[] }>();
    for (const [i, { place }] of this.#run.violations.slice(0, VIOLATIONS_MAX).entries()) {
      const at = Math.min(place?.at ?? this.#endMs, this.#endMs);
      const middle = this.#middles.get(place?.replica ?? '') ?? top + ROW + 9;
      const mark = marks.get(`${at} ${middle}`) ?? { at, middle, numbers: [] };
      mark.numbers.push(i + 1);
      marks.set(`${at} ${middle}`, mark);
    }

    const ordered = [...marks.values()].sort((a, b) => b.at - a.at);
    for (const { at } of ordered) this.#parts.push(path('bad line', `M${this.#x(at)} ${top + ROW}V${this.#y}`));
    /** For each lane, where its last label begins. The next one stays left of that. */
    const taken = new Map<number, number>();
    for (const { at, middle, numbers } of ordered) {
      const when = at < this.#endMs ? clockTime(at) : 'the end';
      const label = `${numbers.length === 1 ? 'violation' : 'violations'} ${numbers.join(', ')} at ${when}`;
      const [x, width] = [this.#x(at), 6.1 * label.length + 10];
      const free = Math.min(x - 10, taken.get(middle) ?? x) - width;
      const left = free < LEFT ? x + 10 : free;
      taken.set(middle, left - 4);
      this.#parts.push(
        box('bad solid', left, middle - 8, width, 16),
        text(left + width / 2, middle + 3.5, 'label reversed', label),
        `<circle class="bad hollow" cx="${x}" cy="${middle}" r="6"/>`,
      );
    }
  }
}

const FILLS = { absent: 'paper', down: 'off', paused: 'off', apart: 'apart' } as const;

/** Returns the labels of a band, the longest first. */
function labelsOf({ kind, with: others }: Band): readonly string[] {
  if (kind === 'absent') return ['has not joined yet', 'not joined'];
  if (kind !== 'apart') return [kind];
  if (others.length === 0) return ['cut off, alone', 'alone'];
  return [`cut off, with ${nameSide(others)}`, `with ${nameSide(others)}`, `+${nameSide(others)}`];
}

function box(classes: string, x: number, y: number, width: number, height: number): string {
  return `<rect class="${classes}" x="${x}" y="${y}" width="${width.toFixed(1)}" height="${height}"/>`;
}

function refusal(x: number, y: number): string {
  return path('bad line', `M${x - 2.5} ${y - 2.5}l5 5m0 -5l-5 5`);
}

function failure(x: number, y: number): string {
  return `<circle class="note hollow" cx="${x}" cy="${y}" r="2.5"/>`;
}

function sumOf(tally: Tally): number {
  return [...tally.values()].reduce((sum, count) => sum + count, 0);
}
