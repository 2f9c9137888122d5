import { plural } from '../../src/base/printable.js';
import { ADDED_LINE } from '../parsing/added-line.js';
import type { Caption } from './captions.js';
import { Lanes, type Moment } from './lanes.js';
import { PREVIEW_STEPS } from './limits.js';
import { LEGEND, Marks, type SymbolName } from './marks.js';
import type { Recording, Step } from './recording.js';
import { type Row, rowsOf } from './rows.js';
import { CELL, path, text } from './shapes.js';
import { commandsIn, summaryOf } from './summary.js';
import { cellsOf, markup, visible, wrapped } from './text.js';

const MARGIN = 16;
const LINE_HEIGHT = 16;
const ROW_PADDING = 5;
const CAPTION_CELLS_MIN = 30;
const CAPTION_CELLS_MAX = 62;
const CAPTION_LINES_MAX = 4;
const INDENT_CELLS = 2;
/** The names of the lanes are repeated after about this height, so that a still picture shows them on every screen. */
const HEADER_PERIOD = 1_000;
/** No names are repeated among these. */
const LAST_ROWS = 8;

/** A horizontal slice of the picture, as SVG elements whose coordinates start at its top. */
export interface Slice {
  readonly svg: string;
  readonly height: number;
}

export interface Diagram {
  readonly title: string;
  readonly width: number;
  /** The title, the legend and the summary. */
  readonly intro: Slice;
  /** The names of the lanes. */
  readonly header: Slice;
  /** Draws the rows. `bands` has the vertical extent of each step. */
  body(repeatsHeader: boolean): Slice & { readonly bands: ReadonlyMap<Step, Band> };
  readonly steps: readonly Step[];
}

export interface Band {
  readonly top: number;
  readonly bottom: number;
}

/**
 * Lays out a run: time runs down, with the script on the left and a line for each participant on the right. The captions
 * wrap earlier if that helps it to fit into `room` pixels.
 */
export function drawDiagram(recording: Recording, room = Number.POSITIVE_INFINITY): Diagram {
  const { title, options, range, totals } = recording;
  const isLong = range === null && recording.steps.length < commandsIn(totals);
  const steps = isLong ? recording.steps.slice(0, PREVIEW_STEPS) : recording.steps;
  const rows = rowsOf(recording, steps);
  const summary = [...summaryOf(recording, steps)];
  const left = MARGIN + Math.ceil(String(steps.at(-1)?.line ?? 0).length * CELL) + 12;
  const longest = rows
    .flatMap(({ captions }) => captions)
    .reduce((cells, caption) => Math.max(cells, cellsOf(visible(caption.text)) + indentOf(caption)), 0);
  const fitting = Math.floor((room - MARGIN - new Lanes(recording.lanes, steps, left + 8).right) / CELL);
  const cells = Math.max(CAPTION_CELLS_MIN, Math.min(CAPTION_CELLS_MAX, longest, fitting));
  const lanes = new Lanes(recording.lanes, steps, left + Math.ceil(cells * CELL) + 8);
  if (lanes.omitted > 0)
    summary.push({ tone: 'note', text: `No line is drawn for ${plural(lanes.omitted, 'participant')}.` });
  if (!recording.isFinished) summary.push({ tone: 'bad', text: `The run was interrupted at line ${totals.lastLine}.` });
  const width = Math.max(lanes.right + MARGIN, summary.length > 1 ? 860 : 480);
  if (options.length > 0) summary.unshift({ tone: 'command', text: `options ${options.join(' ')}` });
  const sheet = { recording, rows, lanes, left, cells, width };
  const plain = drawBody(sheet, false);
  return {
    title,
    width,
    steps,
    intro: drawIntro(title, plain.symbols, summary, width),
    header: rows.length === 0 ? { svg: '', height: 0 } : { svg: lanes.header(0), height: lanes.headerHeight },
    body: (repeatsHeader) => (repeatsHeader ? drawBody(sheet, true) : plain),
  };
}

interface Sheet {
  readonly recording: Recording;
  readonly rows: readonly Row[];
  readonly lanes: Lanes;
  /** The left edge and the width of the captions. */
  readonly left: number;
  readonly cells: number;
  readonly width: number;
}

type Body = ReturnType<Diagram['body']> & { readonly symbols: ReadonlySet<SymbolName> };

function drawBody({ recording, rows, lanes, left, cells, width }: Sheet, repeatsHeader: boolean): Body {
  const marks = new Marks(lanes);
  const moments: Moment[] = [{ y: 0, scene: recording.opening }];
  const bands = new Map<Step, Band>();
  const [backs, fronts]: [string[], string[]] = [[], []];
  const strip = (classes: string, x: number, top: number, height: number): string =>
    `<rect class="${classes}" x="${x}" y="${top}" width="${width - x}" height="${height}"/>`;
  let y = 0;
  let headerAt = 0;
  for (const [i, row] of rows.entries()) {
    const step = row.steps[0] as Step;
    const isNewStep = !bands.has(step);
    const isDue = y - headerAt > (isNewStep ? HEADER_PERIOD : 1.25 * HEADER_PERIOD);
    if (repeatsHeader && isDue && rows.length - i > LAST_ROWS) {
      fronts.push(strip('paper', 0, y + 1, lanes.headerHeight - 1) + lanes.header(y));
      y += lanes.headerHeight;
      headerAt = y;
    }
    const top = y;
    if (isNewStep || (row.kind === 'command' && rows[i - 1]?.kind === 'detail'))
      backs.push(path('rule', `M0 ${top + 0.5}H${width}`));
    const middle = top + ROW_PADDING + LINE_HEIGHT / 2;
    if (row.kind === 'command' || row.kind === 'fold') {
      fronts.push(text(left - 12, middle + 4, 'number', step.line === ADDED_LINE ? '+' : String(step.line)));
    }
    y += ROW_PADDING;
    for (const caption of row.captions) {
      const indent = indentOf(caption);
      const lines = wrapped(caption.text, cells - indent, CAPTION_LINES_MAX);
      const svg = lines.map((line, k) => text(left + indent * CELL, y + k * LINE_HEIGHT + 12, caption.tone, line));
      const isCut = lines.length === CAPTION_LINES_MAX;
      fronts.push(isCut ? `<g><title>${markup(caption.text)}</title>${svg.join('')}</g>` : svg.join(''));
      y += lines.length * LINE_HEIGHT;
    }
    y += ROW_PADDING;
    if (row.kind === 'comment' || row.kind === 'fold') backs.push(strip('shade', 0, top + 1, y - top - 1));
    if (step.isAdded && row.kind !== 'comment')
      backs.push(`<rect class="conflict solid" y="${top}" width="5" height="${y - top}"/>`);
    marks.draw(row, middle);
    moments.push({ y: middle, scene: row.scene });
    for (const each of row.steps) bands.set(each, { top: bands.get(each)?.top ?? top, bottom: y });
  }
  const layers = [...backs, lanes.lines(moments, y), ...marks.under, ...marks.over, ...fronts];
  return { svg: layers.join('\n'), height: y + MARGIN, bands, symbols: marks.used };
}

function drawIntro(title: string, symbols: ReadonlySet<SymbolName>, summary: readonly Caption[], width: number): Slice {
  const cells = Math.floor((width - 2 * MARGIN) / CELL);
  const parts = [text(MARGIN, 28, 'heading', wrapped(title, Math.floor(cells * 0.85), 1)[0] as string)];
  let y = 40;
  for (const { tone, text: content } of summary) {
    for (const line of wrapped(content, cells, 3)) {
      y += LINE_HEIGHT;
      parts.push(text(MARGIN, y, tone, line));
    }
  }
  y += summary.length > 0 ? 26 : 12;
  let x = MARGIN;
  for (const [name, symbol] of Object.entries(LEGEND).filter(([name]) => symbols.has(name as SymbolName))) {
    const needed = 35 + Math.ceil(name.length * CELL);
    if (x + needed > Math.min(width - MARGIN, 1_000)) [x, y] = [MARGIN, y + 24];
    parts.push(`<g transform="translate(${x} ${y})">${symbol}${text(35, 4, 'note', name)}</g>`);
    x += needed + 18;
  }
  return { svg: parts.join('\n'), height: y + 18 };
}

function indentOf({ tone }: Caption): number {
  return tone === 'command' || tone === 'comment' ? 0 : INDENT_CELLS;
}
