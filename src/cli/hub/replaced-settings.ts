import { quoted } from '../../base/printable.js';
import type { Site } from '../../hub/engine.js';
import { inShell } from '../usage-error.js';

/** Says which lists `barista hub add` has replaced, and how to get each back. An operator may have meant to add to one. */
export function replacedSettings(before: Site, after: Site): readonly string[] {
  const settings = [
    ['archive', before.archived ?? [], after.archived ?? []],
    ['prefixes', before.prefixes ?? [''], after.prefixes ?? ['']],
    ['feeds', before.feeds, after.feeds],
  ] as const;
  return settings.flatMap(([option, old, now]) => {
    if (old.length === 0 || JSON.stringify(old) === JSON.stringify(now)) return [];
    const changed = `barista: --${option} of site ${after.name} was ${listed(old)}, and is now ${listed(now)}.`;
    const covers = (item: string, other: string): boolean =>
      option === 'feeds' ? item === other : other.startsWith(item);
    const lost = old.filter((other) => !now.some((item) => covers(item, other)));
    if (lost.length === 0) return [changed];
    const both = lost.includes('') ? [''] : [...lost, ...now];
    const command = `barista hub add ${inShell(after.name)} --${option} ${inShell(both.join())}`;
    return [changed, `  It no longer covers ${listed(lost)}. If that was a mistake, run: ${command}`];
  });
}

function listed(items: readonly string[]): string {
  return items.length === 0 ? 'empty' : items.map((item) => (item === '' ? 'all keys' : quoted(item))).join(', ');
}
