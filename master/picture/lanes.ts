import { LANES_MAX } from './limits.js';
import type { Lane, Scene, Step } from './recording.js';
import { CELL, path, text, wall } from './shapes.js';
import { cellsOf, markup, prefixOf, visible } from './text.js';

/** With more lanes than this, they are narrow and their names slant. */
const WIDE_LANES_MAX = 10;
const NAME_CELLS_MAX = 14;

/** A scene, and the height at which it begins. */
export interface Moment {
  readonly y: number;
  readonly scene: Scene;
}

/** The vertical lines of the diagram. A client stands to the left of the replica that it joined. */
export class Lanes {
  readonly right: number;
  /** The distance between two lanes. */
  readonly gap: number;
  readonly headerHeight: number;
  /** The number of participants beyond the limit. */
  readonly omitted: number;
  readonly #lanes: readonly Lane[];
  readonly #positions: ReadonlyMap<string, number>;
  readonly #isNarrow: boolean;

  constructor(all: readonly Lane[], steps: readonly Step[], left: number) {
    const named = new Set(steps.flatMap(({ actors }) => actors));
    const joined = steps.at(-1)?.scene.lives;
    const present = all.filter(({ id, role }) => joined?.has(id) === true && (role === 'replica' || named.has(id)));
    const replicas = present.filter(({ role }) => role === 'replica').slice(0, LANES_MAX);
    const others = present.filter(({ role }) => role !== 'replica').slice(0, LANES_MAX - replicas.length);
    this.#lanes = [
      ...others.filter(({ home }) => !replicas.some(({ id }) => id === home)),
      ...replicas.flatMap((replica) => [...others.filter(({ home }) => home === replica.id), replica]),
    ];
    this.omitted = present.length - this.#lanes.length;
    this.#isNarrow = this.#lanes.length > WIDE_LANES_MAX;
    const nameWidth = CELL * Math.max(0, ...this.#lanes.map(({ id }) => cellsOf(shortName(id))));
    this.gap = this.#isNarrow
      ? this.#lanes.length > 3 * WIDE_LANES_MAX
        ? 22
        : 32
      : 2 * Math.ceil(Math.max(68, nameWidth + 20) / 2);
    this.headerHeight = this.#isNarrow ? Math.ceil(nameWidth * 0.87) + 24 : 46;
    this.#positions = new Map(this.#lanes.map(({ id }, i) => [id, left + (i + 0.5) * this.gap]));
    this.right = left + this.#lanes.length * this.gap + (this.#isNarrow ? Math.ceil(nameWidth / 2) : 0);
  }

  /** Returns the position of a participant's line; undefined if it has none. */
  x(id: string | undefined): number | undefined {
    return this.#positions.get(id ?? '');
  }

  /** Draws the names, in a strip of `headerHeight` from `top`. */
  header(top: number): string {
    const bottom = top + this.headerHeight;
    return this.#lanes
      .map(({ id, role }) => {
        const x = this.x(id) as number;
        const name = shortName(id);
        const weight = role === 'replica' ? 'command' : 'note';
        const title = `<title>${markup(`${role} ${id}`)}</title>`;
        if (this.#isNarrow) {
          return `<g transform="translate(${x + 2} ${bottom - 8}) rotate(-60)">${title}${text(0, 0, weight, name)}</g>`;
        }
        const width = Math.ceil(cellsOf(name) * CELL) + 14;
        const box = `x="${x - width / 2}" y="${bottom - 27}" width="${width}" height="22"`;
        const shape = `<rect class="${role === 'replica' ? 'tag' : 'tag open'}" ${box} rx="${role === 'replica' ? 4 : 11}"/>`;
        const labels = text(x, bottom - 12, `${weight} centred`, name) + text(x, bottom - 32, 'role centred', role);
        return `<g>${title}${shape}${labels}</g>`;
      })
      .join('');
  }

  /** Draws the lines and the borders of partitions, from the first moment down to `bottom`. */
  lines(moments: readonly Moment[], bottom: number): string {
    const replicas = this.#lanes.filter(({ role }) => role === 'replica');
    const walls = replicas.slice(1).flatMap(({ id }, i) => {
      const x = (this.x(replicas[i]?.id) as number) + this.gap / 2;
      const split = ({ partitions }: Scene): string => {
        if (partitions.length < 2) return '';
        const partOf = (replica: string): number => partitions.findIndex((ids) => ids.includes(replica));
        // A replica that is down is in no partition, so compare with the nearest one to the left that is up.
        const left = replicas.slice(0, i + 1).findLast((lane) => partOf(lane.id) >= 0);
        return partOf(id) >= 0 && left !== undefined && partOf(left.id) !== partOf(id) ? 'wall' : '';
      };
      return spans(moments, bottom, split).map(({ top, end }) => wall(x, top, end));
    });
    const lines = this.#lanes.flatMap(({ id, role }) => {
      const styleOf = ({ lives, leaders }: Scene): string => {
        const life = lives.get(id);
        if (life !== 'running') return life ?? '';
        if (leaders.includes(id)) return 'leader';
        return role === 'replica' ? 'replica' : 'client';
      };
      return spans(moments, bottom, styleOf).map(({ style, top, end }) =>
        path(`lane ${style}`, `M${this.x(id)} ${top}V${end}`),
      );
    });
    return [...walls, ...lines].join('\n');
  }
}

/** Shortens a name in its middle, since similar names often differ only at one end. */
function shortName(id: string): string {
  const name = visible(id);
  if (cellsOf(name) <= NAME_CELLS_MAX) return name;
  const reversed = (part: string): string => [...part].reverse().join('');
  const half = NAME_CELLS_MAX / 2;
  return `${prefixOf(name, half)}…${reversed(prefixOf(reversed(name), half - 1))}`;
}

interface Span {
  readonly style: string;
  readonly top: number;
  end: number;
}

/** Returns the longest spans of one style, without those whose style is empty. */
function spans(moments: readonly Moment[], bottom: number, styleOf: (scene: Scene) => string): readonly Span[] {
  const found: Span[] = [];
  for (const { y, scene } of moments) {
    const style = styleOf(scene);
    const last = found.at(-1);
    if (last?.style === style) continue;
    if (last !== undefined) last.end = y;
    found.push({ style, top: y, end: bottom });
  }
  return found.filter(({ style }) => style !== '');
}
