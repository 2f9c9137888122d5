import { BaristaError } from '../../base/errors.js';
import { formatCount } from '../../base/printable.js';
import { eraseKey, keysUnder, requireErasable, siteNamed } from '../../hub/admin.js';
import type { Engine, KeyCount, Site } from '../../hub/engine.js';
import { continuationLines, quotedKey } from '../continuations.js';
import { printFailure } from '../standard-streams.js';
import type { HubFlags } from './hub-command.js';
import { counted, printResult, printScope } from './scope.js';

/** The most longer keys that are read to show what a key does not match. */
const LONGER_KEYS_MAX = 10_000;

/** A key or a prefix of the command line. */
interface Target {
  readonly text: string;
  readonly isPrefix: boolean;
}

interface Match extends Target {
  readonly keys: readonly KeyCount[];
  /** For a key: some keys that begin with it, and have values. */
  readonly longer: readonly string[];
}

/** Why values may be left, and what to do. */
type Remainder = readonly [message: string, advice: string];

/** Runs `barista hub erase`. Returns 1 if the site, one of its feeds or the hub may still have what the operator meant. */
export async function erase(engine: Engine, name: string, keys: readonly string[], flags: HubFlags): Promise<number> {
  const { prefix: prefixes = [], yes } = flags;
  const site = await siteNamed(engine, name);
  await requireErasable(engine, site, [...keys, ...prefixes]);

  const matches: Match[] = [];
  for (const text of new Set(keys)) matches.push(await matchOf(engine, site, { text, isPrefix: false }));
  for (const text of new Set(prefixes)) matches.push(await matchOf(engine, site, { text, isPrefix: true }));
  printScope(matches.flatMap(describe));
  if (yes !== true) {
    const message = `hub erase removes these values of site ${name}, including archived ones`;
    throw new BaristaError('ERR_OPTION', message, { advice: 'Nothing was changed. Add --yes to proceed.' });
  }

  let total = 0;
  let isAnyKnown = false;
  const lines: string[] = [];
  const remainders: Remainder[] = [];
  for (const match of matches) {
    const outcome = await eraseMatch(engine, site, match);
    total += outcome.count;
    isAnyKnown ||= outcome.isKnown;
    lines.push(outcome.line);
    remainders.push(...outcome.remainders, ...(await inFeeds(engine, site, match)));
  }
  printResult([`values erased: ${total}`, ...lines]);

  if (!isAnyKnown && remainders.length === 0)
    remainders.push([`the hub has no such key of site ${name}, present or deleted`, 'Check the site and the keys.']);
  if (site.caughtUpAt === null || !site.position.isWhole) {
    const advice = 'Run this command again when `barista hub status` shows that it has caught up.';
    remainders.push([`site ${name} has not sent all its keys, and may still have these`, advice]);
  } else if (remainders.length === 0) {
    printResult([`site ${name} was last caught up at ${new Date(site.caughtUpAt).toISOString()}`]);
  }
  for (const [message, advice] of remainders) printFailure({ code: 'ERR_HUB', message, advice });
  return Number(remainders.length > 0);
}

async function matchOf(engine: Engine, site: Site, target: Target): Promise<Match> {
  const keys: KeyCount[] = [];
  const longer: string[] = [];
  for await (const found of keysUnder(engine, site.name, target.text)) {
    if (target.isPrefix || found.key === target.text) keys.push(found);
    else if (found.count > 0 && longer.push(found.key) === LONGER_KEYS_MAX) break;
  }
  return { keys, longer, ...target };
}

function nameOf({ text, isPrefix }: Target): string {
  return `${isPrefix ? 'prefix' : 'key'} ${quotedKey(text)}`;
}

function describe(match: Match): readonly string[] {
  const keys = match.keys.filter(({ count }) => count > 0);
  const values = counted(
    keys.reduce((sum, { count }) => sum + count, 0),
    'value',
  );
  const found = match.isPrefix ? `${counted(keys.length, 'key')} with ${values}` : values;
  const head = `The ${nameOf(match)} matches ${keys.length === 0 ? 'nothing' : found}.`;
  if (match.isPrefix)
    return [
      head,
      ...continuationLines(
        match.text,
        keys.map(({ key }) => key),
      ),
    ];
  if (match.longer.length === 0) return [head];
  return [`${head} Longer keys that begin with it are not erased:`, ...continuationLines(match.text, match.longer)];
}

async function eraseMatch(
  engine: Engine,
  site: Site,
  match: Match,
): Promise<{
  readonly count: number;
  readonly isKnown: boolean;
  readonly line: string;
  readonly remainders: readonly Remainder[];
}> {
  const { text, isPrefix, longer } = match;
  const outcomes = [];
  for (const key of isPrefix ? match.keys.map(({ key }) => key) : [text])
    outcomes.push({ key, ...(await eraseKey(engine, site, key)) });

  const count = outcomes.reduce((sum, outcome) => sum + outcome.count, 0);
  const ofKeys = isPrefix ? ` of ${counted(outcomes.filter((it) => it.count > 0).length, 'key')}` : '';
  const line = `${nameOf(match)}: ${count === 0 ? 'nothing found' : `erased ${counted(count, 'value')}${ofKeys}`}`;

  const remainders: Remainder[] = [];
  const [first, ...others] = outcomes.filter(({ isAtSite }) => isAtSite);
  if (site.prefixes?.some((prefix) => text.startsWith(prefix)) === false) {
    const what = isPrefix ? `all keys with the ${nameOf(match)}` : `the ${nameOf(match)}`;
    remainders.push([
      `site ${site.name} does not send ${what}, and may still have values`,
      'Run `barista erase` at the site.',
    ]);
  } else if (first !== undefined) {
    const more = others.length === 0 ? '' : ` and ${formatCount(others.length)} more`;
    remainders.push([
      `site ${site.name} still has the key ${quotedKey(first.key)}${more}, and may send values again`,
      'Run `barista erase` at the site, and then this command again.',
    ]);
  }
  const isKnown = outcomes.some((outcome) => outcome.isKnown);
  if (longer.length > 0 && !isKnown)
    remainders.push([
      `the hub has no ${nameOf(match)}, but longer keys that begin with it`,
      'To erase those, use --prefix.',
    ]);
  return { count, isKnown, line, remainders };
}

async function inFeeds(engine: Engine, site: Site, target: Target): Promise<readonly Remainder[]> {
  const remainders: Remainder[] = [];
  for (const feed of site.feeds) {
    const key = await firstKeyIn(engine, feed, target);
    if (key === undefined) continue;
    const advice = `Remove it with \`barista hub delete --feed ${feed} KEY\`, and run this command again.`;
    remainders.push([`feed ${feed} still has a value for the key ${quotedKey(key)}`, advice]);
  }
  return remainders;
}

async function firstKeyIn(engine: Engine, feed: string, { text, isPrefix }: Target): Promise<string | undefined> {
  if (!isPrefix) return (await engine.entriesOf(feed, [text]))[0]?.value == null ? undefined : text;
  for (let page = await engine.feed(feed, 0); page.length > 0; page = await engine.feed(feed, page.at(-1)?.seq ?? 0)) {
    const entry = page.find(({ key, value }) => value !== null && key.startsWith(text));
    if (entry !== undefined) return entry.key;
  }
  return undefined;
}
