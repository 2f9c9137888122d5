import { formatCount, plural } from '../../src/base/printable.js';
import { type Caption, formatVector } from './captions.js';
import { LANES_MAX, STEPS_MAX } from './limits.js';
import type { Recording, Step, Totals } from './recording.js';
import { cellsOf, visible } from './text.js';

export function commandsIn({ commands }: Totals): number {
  return [...commands.values()].reduce((sum, count) => sum + count, 0);
}

/** Summarizes the whole run, and says which part is drawn. Empty if `steps` are all of it. */
export function summaryOf({ totals, range }: Recording, steps: readonly Step[]): readonly Caption[] {
  const all = commandsIn(totals);
  if (all === 0) return [{ tone: 'note', text: 'The script has no commands.' }];
  if (steps.length === all) return [];
  const commands = [...totals.commands].sort(([, a], [, b]) => b - a);
  const replicas = [...totals.replicas].slice(0, LANES_MAX);
  const width = Math.max('replica'.length, ...replicas.map(([id]) => cellsOf(visible(id))));
  const row = (id: string, cells: readonly string[], vector: string): string =>
    `${id}${' '.repeat(width - cellsOf(visible(id)))}${cells.map((cell) => cell.padStart(10)).join('')}  ${vector}`;
  const [first] = steps;
  const drawn =
    first === undefined
      ? 'The requested lines have no commands.'
      : `Lines ${first.line} to ${steps.at(-1)?.line} are drawn below.`;
  const limit = range !== null && steps.length === STEPS_MAX ? ` The limit is ${plural(STEPS_MAX, 'command')}.` : '';
  return [
    { tone: 'command', text: `The whole run: ${plural(all, 'command')} in ${plural(totals.lastLine, 'line')}` },
    { tone: 'note', text: commands.map(([name, count]) => `${formatCount(count)} ${name}`).join(', ') },
    { tone: 'note', text: '' },
    { tone: 'command', text: row('replica', ['writes', 'reads', 'ERR_DEP', 'pulls'], 'last vector') },
    ...replicas.map(([id, { writes, reads, refusals, pulls, vector }]): Caption => {
      return { tone: 'note', text: row(id, [writes, reads, refusals, pulls].map(formatCount), formatVector(vector)) };
    }),
    { tone: 'note', text: '' },
    ...[...totals.incidents].map(([kind, { count, lines }]): Caption => {
      const where = `${count === 1 ? 'line' : 'lines'} ${lines.join(', ')}${count > lines.length ? ', …' : ''}`;
      return { tone: kind === 'election' ? 'group' : 'bad', text: `${formatCount(count)} × ${kind}: ${where}` };
    }),
    { tone: 'output', text: `${drawn}${limit} Select others with --picture-lines FROM-TO.` },
  ];
}
