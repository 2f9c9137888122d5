import { compareIds } from '../../src/base/ids.js';
import type { Band, Diagram, Slice } from './diagram.js';
import type { Contents, Listing, Step } from './recording.js';
import { DIAGRAM_STYLE } from './svg.js';
import { displayed, markup, visible } from './text.js';
import { PAGE_SCRIPT, STATE_PANE, VIEWER_SCRIPT, VIEWER_STYLE } from './viewer.js';

/** Numbers distinct values, since most entries and listings recur in many steps. */
class Pool {
  readonly values: unknown[] = [];
  readonly #numbers = new Map<string, number>();

  add(value: unknown): number {
    const key = JSON.stringify(value);
    const number = this.#numbers.get(key) ?? this.values.push(value) - 1;
    this.#numbers.set(key, number);
    return number;
  }
}

/** A run, as the viewer takes it. */
export interface View {
  /** The content of the element `diagram`. */
  readonly svg: string;
  readonly width: number;
  readonly data: object;
}

export function viewOf({ width, intro, header, body, steps }: Diagram): View {
  const rows = body(false);
  const slice = (id: string, { svg, height }: Slice): string =>
    `<svg id="${id}" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">${svg}</svg>`;
  const cursor = `<rect id="cursor" x="1" width="${width - 2}" height="0" rx="3"/>`;
  const slices = [
    slice('intro', intro),
    slice('names', header),
    slice('rows', { svg: rows.svg + cursor, height: rows.height }),
  ];
  return { svg: slices.join('\n'), width, data: viewerData(steps, rows.bands) };
}

/** Returns the diagram as a page that steps through the script from `line`, and shows the replicas after each step. */
export function htmlOf(diagram: Diagram, line: number): string {
  const view = viewOf(diagram);
  // An escaped `<` cannot end the script element, or open a comment in it.
  const data = JSON.stringify({ ...view.data, line }).replaceAll('<', '\\u003c');
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'">
<title>${markup(diagram.title)}</title>
<style>${DIAGRAM_STYLE}${VIEWER_STYLE}</style>
<main id="diagram" tabindex="0" aria-label="Space-time diagram">
${view.svg}
</main>
${STATE_PANE}
<script id="data" type="application/json">${data}</script>
<script>${VIEWER_SCRIPT}${PAGE_SCRIPT}</script>
</html>
`;
}

/**
 * Returns the viewer's input. A step lists only the replicas and clients that it changed, each as `[id, condition, contents]`.
 * Contents, their listings and the lines of those are numbers in `pool`.
 */
function viewerData(steps: readonly Step[], bands: ReadonlyMap<Step, Band>): object {
  const pool = new Pool();
  const listing = (name: string, { note, lines }: Listing): number =>
    pool.add([name, visible(note), lines.map((line) => pool.add(displayed(line)))]);
  const pooled = ({ origin, vector, log, store, group }: Contents): number => {
    const listings = [listing('Vector', vector), listing('Log', log), listing('Store', store)];
    return pool.add([displayed(origin), group === null ? listings : [...listings, listing('Group', group)]]);
  };
  const contents = new Map<string, number>();
  const unresponsive = new Set<string>();
  const shown = new Map<string, string>();
  const changesOf = ({ contents: read, scene }: Step): unknown[] => {
    // Sorted, so that the file does not depend on which replica answered first.
    for (const [id, reported] of [...read].sort(([a], [b]) => compareIds(a, b))) {
      if (reported === null) unresponsive.add(id);
      else {
        unresponsive.delete(id);
        contents.set(id, pooled(reported));
      }
    }
    const replicas = new Set([...scene.partitions.flat(), ...shown.keys()]);
    return [...replicas].flatMap((id) => {
      const life = scene.lives.get(id);
      const partition = scene.partitions.length > 1 ? scene.partitions.find((ids) => ids.includes(id)) : undefined;
      const condition = [
        ...(life === 'running' && !unresponsive.has(id)
          ? []
          : [`${life === 'running' ? 'no response' : life}, last known state`]),
        ...(scene.leaders.includes(id) ? ['leader'] : []),
        ...(partition === undefined ? [] : [partition.length === 1 ? 'isolated' : `partition of ${partition.length}`]),
      ].join(' · ');
      const change = [visible(id), condition, contents.get(id) ?? null];
      if (shown.get(id) === String(change)) return [];
      shown.set(id, String(change));
      return [change];
    });
  };
  const sessionsOf = ({ sessions }: Step): unknown[] =>
    [...sessions].map(([id, session]) => [
      visible(id),
      'client',
      pool.add([displayed(id), [listing('Session', session)]]),
    ]);
  return {
    steps: steps.map((step) => ({
      line: step.line,
      text: visible(step.text),
      ...bands.get(step),
      changes: [...changesOf(step), ...sessionsOf(step)],
    })),
    pool: pool.values,
  };
}
