import { canonical } from './canonical.mjs';
import { measureBytes, play } from './play.mjs';

/** A figure has changed much if it has grown or shrunk by this factor, and by more than its slack. */
const FACTOR = 1.5;
const SLACK = { entries: 4, bytes: 4_000 };
/** Earlier aspects come first, because their differences cause those of later ones. */
const ASPECTS = ['values', 'absent', 'pending', 'conflicts', 'problems', 'notices'];

/**
 * Plays a story on both releases, and returns its differences in their order. A difference has:
 *
 * - `aspect`: `result`, `entries`, `bytes` or one of ASPECTS; `node`, where it was observed; `before` and `now`.
 * - `step`, after which it appeared; `moments`, those of both releases up to that step, as `{ before, now }`.
 * - `kind`, by which the report groups it; and `wanted`, the entry of `wanted` that matches it, if any.
 *
 * A difference that lasts is returned once. The list ends at the first that is not wanted, or whose entry has `diverges`: the
 * releases then hold different data, so that all later differences may be its consequences.
 */
export async function differencesOf(releases, steps, wanted) {
  const [before, now] = [await play(releases[0], steps), await play(releases[1], steps)];
  const differences = [];
  const add = (found) => {
    const difference = { kind: kindOf(found), wanted: wanted.find(({ matches }) => matches(found)), ...found };
    differences.push(difference);
    return difference.wanted !== undefined && difference.wanted.diverges !== true;
  };
  for (const found of observed(before, now)) if (!add(found)) return differences;

  // A backlog would take minutes over the slow links, and hide all other traffic.
  if (steps.some(([verb]) => verb === 'fill' || verb === 'link')) return differences;
  const bytes = { before: await measureBytes(releases[0], steps) };
  if (bytes.before === null) return differences;
  bytes.now = (await measureBytes(releases[1], steps)) ?? Infinity;
  if (isLarge('bytes', bytes))
    add({ aspect: 'bytes', node: 'all', step: steps.at(-1), moments: { before, now }, ...bytes });
  return differences;
}

function* observed(before, now) {
  const last = new Map();
  for (const [at, { step, nodes, result }] of before.entries()) {
    const context = { step, moments: { before: before.slice(0, at + 1), now: now.slice(0, at + 1) } };
    if (result !== now[at].result)
      yield { aspect: 'result', node: step[1], before: result, now: now[at].result, ...context };
    for (const aspect of ASPECTS) {
      for (const node of Object.keys(nodes)) {
        for (const [part, pair] of pairsOf(aspect, nodes[node][aspect], now[at].nodes[node][aspect])) {
          const isNew = last.get(`${aspect} ${node} ${part}`) !== canonical(pair);
          last.set(`${aspect} ${node} ${part}`, canonical(pair));
          if (isNew && canonical(pair.before) !== canonical(pair.now)) yield { aspect, node, ...pair, ...context };
        }
      }
    }
    const entries = { before: before[at].entries, now: now[at].entries };
    if (isLarge('entries', entries)) yield { aspect: 'entries', node: 'office', ...entries, ...context };
  }
}

/** Each notice is compared alone, since each has a rule of its own. */
function pairsOf(aspect, before, now) {
  if (aspect !== 'notices' || before === undefined) return [['', { before, now }]];
  const only = (codes, code) => codes.filter((it) => it === code);
  return [...new Set([...before, ...now])].map((code) => [code, { before: only(before, code), now: only(now, code) }]);
}

function isLarge(aspect, { before, now }) {
  if (typeof before !== 'number' || typeof now !== 'number') return before !== now;
  return Math.max(before, now) > FACTOR * Math.min(before, now) && Math.abs(before - now) > SLACK[aspect];
}

function kindOf({ aspect, node, step, before, now }) {
  const where = `${aspect} ${aspect === 'result' ? `of ${step[0]} ` : ''}at ${node === 'ben' ? 'ana' : node}`;
  const brief = (seen) => (typeof seen === 'string' ? seen.replace(/^\d+/, 'some') : 'an answer');
  if (typeof before === 'string' || typeof now === 'string') return `${where}: ${brief(before)}, now ${brief(now)}`;
  if (aspect === 'notices') return `${where}: ${before.join() || 'none'}, now ${now.join() || 'none'}`;
  if (aspect === 'values') return `${where}: other values`;
  const [was, is] = [before.length ?? before, now.length ?? now];
  return `${where}: ${is === was ? 'other ones' : is > was ? 'more' : 'fewer'}`;
}

/** Removes each step without which the story still has a difference for which `isSame` holds. */
export async function shrink(releases, wanted, { steps, difference }, isSame) {
  let shortest = { steps, difference };
  for (let at = steps.length - 1; at >= 0; at--) {
    const shorter = shortest.steps.toSpliced(at, 1);
    const same = (await differencesOf(releases, shorter, wanted)).find(isSame);
    if (same !== undefined) shortest = { steps: shorter, difference: same };
  }
  return shortest;
}
