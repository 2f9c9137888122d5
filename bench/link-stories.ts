import { setTimeout as sleep } from 'node:timers/promises';
import { KINDS, type Kind, type Office, openOffice, VALUE_BYTES } from './link-ends.js';
import { inFlight, KEY_BYTES } from './load.js';
import { type CaseRow, isSelected, report } from './measure.js';
import { hasPackage } from './peers.js';
import { type LinkSpeed, ThinLink } from './thin-link.js';

/* A backlog crosses a link between a site and an office. docs/PERFORMANCE.md has the method. */

interface LinkKind extends LinkSpeed {
  readonly name: string;
  /** The documents in a batch of PouchDB. */
  readonly pouchBatch: number;
  /** How many runs share the machine. On a thin link, a run takes almost no CPU time. */
  readonly atOnce: number;
  /** A run ends after this time, and counts the keys that are readable by then. */
  readonly secondsMax: number;
}

const LINKS: readonly LinkKind[] = [
  { name: '2 kB/s', bytesPerSecond: 2_000, roundTripMs: 4_000, pouchBatch: 100, atOnce: 24, secondsMax: 1_000 },
  { name: '250 kB/s', bytesPerSecond: 250_000, roundTripMs: 600, pouchBatch: 1_000, atOnce: 4, secondsMax: 180 },
  { name: '10 MB/s', bytesPerSecond: 10_000_000, roundTripMs: 50, pouchBatch: 1_000, atOnce: 1, secondsMax: 20 },
];
const STORIES = ['fresh', 'resumed', 'regular cuts', 'three peers'] as const;

const ENTRY_BYTES = KEY_BYTES + VALUE_BYTES;
/** The backlog is what the link carries in this many round trips. */
const ROUND_TRIPS = 150;
/** As parts of the backlog: what crosses before a resumed sync is killed, and what could cross between two cuts. */
const KILLED_AFTER = 0.1;
const CUT_EVERY = 0.25;

type Story = (typeof STORIES)[number];

function keysOf({ bytesPerSecond, roundTripMs }: LinkSpeed): number {
  return (ROUND_TRIPS * bytesPerSecond * roundTripMs) / 1_000 / VALUE_BYTES;
}

interface Result {
  /** The bytes of the readable keys and values, as a share of what the link could have carried. */
  readonly share: number;
  /** The seconds until the first key was readable; null if the run ended before that. */
  readonly firstAfter: number | null;
  /** The bytes that the link has carried to the receivers, as a multiple of those of the readable keys and values. */
  readonly crossings: number;
}

let lastTurn: Promise<unknown> = Promise.resolve();

/** Offices are filled one at a time, which leaves CPU time for the runs that have begun. */
function inTurn(open: () => Promise<Office>): Promise<Office> {
  const opened = lastTurn.then(open);
  lastTurn = opened;
  return opened;
}

async function run(speed: LinkKind, kind: Kind, story: Story): Promise<Result> {
  const keys = keysOf(speed);
  const leastSeconds = (keys * ENTRY_BYTES) / speed.bytesPerSecond;
  const link = new ThinLink(speed);
  const peers = story === 'three peers' ? 3 : 1;
  const office = await inTurn(() => openOffice({ link, kind, peers, keys, pouchBatch: speed.pouchBatch }));
  link.stopClock();
  let site = await office.startSite();
  const cuts = story === 'regular cuts' ? setInterval(() => link.cut(), 1_000 * CUT_EVERY * leastSeconds) : undefined;

  let firstVisit: number | null = story === 'resumed' ? null : 0;
  let firstAfter: number | null = null;
  let isComplete = false;
  const seconds = (): number => (firstVisit ?? 0) + link.seconds;
  while (!isComplete && seconds() < speed.secondsMax) {
    await sleep(speed.roundTripMs / 4);
    if (firstAfter === null && (await site.count(0, 1)) > 0) firstAfter = seconds();
    isComplete = firstAfter !== null && (await site.count(keys - 1, keys)) > 0;
    if (firstVisit !== null || link.bytes < KILLED_AFTER * keys * ENTRY_BYTES) continue;
    firstVisit = link.seconds;
    await site.kill();
    await sleep(speed.roundTripMs);
    link.stopClock();
    site = await office.startSite();
  }
  const took = seconds();
  clearInterval(cuts);
  link.close();

  const readable = await site.count(0, keys);
  await Promise.all([site.kill(), office.close()]);
  const bytes = readable * ENTRY_BYTES;
  if (isComplete && readable < keys)
    throw new Error(`${story}: the site shows its last key, but only ${readable} keys`);
  if (link.bytes < readable * VALUE_BYTES) throw new Error(`${story}: some values have bypassed the link`);
  return { share: bytes / took / speed.bytesPerSecond, firstAfter, crossings: link.bytes / bytes };
}

const results = new Map<string, Result>();

function nameOf(link: LinkKind, kind: Kind, story: Story): string {
  return `${link.name}, ${kind}, ${story}`;
}

async function measure(link: LinkKind, kind: Kind): Promise<void> {
  const stories = STORIES.filter((story) => isSelected(nameOf(link, kind, story)));
  if (stories.length === 0 || (kind === 'PouchDB' && !hasPackage('pouchdb-adapter-http'))) return;
  await inFlight(stories.length, link.atOnce, async (at) => {
    const story = stories[at] as Story;
    const [name, result] = [nameOf(link, kind, story), await run(link, kind, story)];
    results.set(name, result);
    console.error(`${name}: ${result.share.toFixed(2)}, ${firstOf(result)}, ${crossingsOf(result)}`);
  });
}

function firstOf({ firstAfter }: Result): string {
  return firstAfter === null ? 'not yet' : `${firstAfter.toFixed(firstAfter < 10 ? 1 : 0)} s`;
}

function crossingsOf({ crossings }: Result): string {
  return Number.isFinite(crossings) ? crossings.toFixed(2) : '-';
}

function rowsOf(link: LinkKind, kind: Kind): readonly CaseRow[] {
  const of = (story: Story): Result | undefined => results.get(nameOf(link, kind, story));
  const [fresh, shared] = [of('fresh'), of('three peers')];
  if (STORIES.every((story) => of(story) === undefined)) return [];
  const shares = STORIES.map((story) => [
    story.replace(/^./, (it) => it.toUpperCase()),
    of(story)?.share.toFixed(2) ?? '',
  ]);
  const more = {
    Crossings: shared === undefined ? '' : crossingsOf(shared),
    'First write': fresh === undefined ? '' : firstOf(fresh),
  };
  return [{ measure: `${link.name}, ${kind}`, cells: { ...Object.fromEntries(shares), ...more } }];
}

function measureAll(link: LinkKind): Promise<void> {
  return inFlight(KINDS.length, Math.ceil(link.atOnce / STORIES.length), (at) => measure(link, KINDS[at] as Kind));
}

await Promise.all(LINKS.filter(({ atOnce }) => atOnce > 1).map(measureAll));
for (const link of LINKS) if (link.atOnce === 1) await measureAll(link);
report(
  'link-stories',
  LINKS.flatMap((link) => KINDS.flatMap((kind) => rowsOf(link, kind))),
);
