import { closeSync, openSync, writeSync } from 'node:fs';
import { seededRandom } from '../src/base/random.js';
import { runCheck } from '../src/cli/lab/check-run.js';
import type { GroupHistoryEvent } from '../src/lab/check/group/events.js';
import type { HistoryEvent, Stamp, Vector } from '../src/lab/check/history.js';
import { formatLine } from '../src/lab/check/json-lines.js';
import { type Row, report, seconds } from './measure.js';
import { freshPath } from './scratch.js';

/*
 * The time to check a recorded history file. The history comes from a correct store that is far simpler than Barista.
 * The time per operation should not depend on the history's length.
 */

const SIZES = [10_000, 100_000, 1_000_000];
const REPLICAS = 5;
const CLIENTS = 20;
const KEYS = 1_000;
/** The number of operations between two recorded states of a replica. */
const STATE_EVERY = 5_000;
const GUARANTEES = ['read-your-writes', 'monotonic-reads', 'writes-follow-reads', 'monotonic-writes'] as const;

interface Entry {
  readonly stamp: Stamp;
  readonly client: string;
  readonly clientTime: number;
  readonly key: string;
  readonly value: string | null;
}

interface Site {
  readonly name: string;
  readonly store: Map<string, Entry>;
  readonly seen: Map<string, number>;
  /** The number of entries of the common log that it has applied. */
  taken: number;
}

/** Sites periodically apply a common log. Clients move only to sites that have all their dependencies. */
function* makeHistory(operations: number): Generator<HistoryEvent> {
  const random = seededRandom(1);
  const log: Entry[] = [];
  const sites = Array.from({ length: REPLICAS }, (_, i): Site => {
    return { name: `r${i}`, store: new Map(), seen: new Map(), taken: 0 };
  });
  const clients = Array.from({ length: CLIENTS }, (_, i) => ({ name: `c${i}`, clientTime: 0, known: 0 }));
  for (const { name } of clients) yield { type: 'session', client: name, guarantees: GUARANTEES };
  for (let now = 1; now <= operations; now++) {
    const site = sites[random.below(REPLICAS)] as Site;
    const client = clients[random.below(CLIENTS)] as (typeof clients)[number];
    const key = `k${random.below(1 + random.below(KEYS))}`;
    if (site.taken < client.known || random.below(10) === 0) take(site, log);
    const head = { client: client.name, key, begin: now, end: now, replica: site.name };
    if (random.below(2) === 0) {
      // The site catches up before it writes, so that the common log is in stamp order.
      take(site, log);
      client.clientTime += 1;
      const value = random.below(10) === 0 ? null : `value-${now}`;
      const entry: Entry = { ...head, stamp: [now, site.name, 1], clientTime: client.clientTime, value };
      log.push(entry);
      take(site, log);
      client.known = log.length;
      yield { type: 'write', ...head, clientTime: client.clientTime, value, outcome: 'accepted', stamp: entry.stamp };
    } else {
      const found = site.store.get(key);
      client.known = Math.max(client.known, site.taken);
      const read = { type: 'read', ...head, seen: vectorOf(site) } as const;
      if (found === undefined || found.value === null) yield { ...read, outcome: 'absent' };
      else yield { ...read, outcome: 'found', value: found.value, stamp: found.stamp };
    }
    if (now % (STATE_EVERY / REPLICAS) === 0) yield showOf(site, now);
  }
  for (const site of sites) take(site, log);
  for (const site of sites) yield { ...showOf(site, operations + 1), final: true };
}

function take(site: Site, log: readonly Entry[]): void {
  for (; site.taken < log.length; site.taken++) {
    const entry = log[site.taken] as Entry;
    site.store.set(entry.key, entry);
    site.seen.set(entry.stamp[1], entry.stamp[0]);
  }
}

/** Only a snapshot: every write is compacted. */
function showOf(site: Site, at: number): Extract<HistoryEvent, { type: 'state' }> {
  const base = Math.max(0, ...site.seen.values());
  const present = [...site.store.values()].flatMap(({ key, value, stamp }) => {
    return value === null ? [] : [[key, value, stamp] as const];
  });
  const head = { type: 'state', at, replica: site.name, incarnation: 1, seen: vectorOf(site), received: [] } as const;
  return { ...head, base, stable: base, log: [], store: present, final: false };
}

function vectorOf({ seen }: Site): Vector {
  return Array.from(seen, ([replica, time]) => [time, replica, 1] as const);
}

/** A linearizable history of group clients: changes, batches, lists and all kinds of reads. */
function* makeGroupHistory(operations: number): Generator<GroupHistoryEvent> {
  const random = seededRandom(1);
  const keys = new Map<string, { readonly value: string; readonly version: number }>();
  const below = new Map<string, Set<string>>();
  let index = 0;
  for (let now = 1; now <= operations; now++) {
    // The operations of 20 clients overlap.
    const common = { client: `c${now % CLIENTS}`, begin: now - random.below(CLIENTS), end: now + 0.5 };
    const path = `k${random.below(1 + random.below(KEYS))}`;
    const there = keys.get(path);
    const dice = random.below(20);
    if (dice < 8) {
      const at = dice < 6 ? 'current' : 'here';
      const read = { type: 'groupRead', ...common, space: 'keys', path, at, index } as const;
      yield there === undefined ? { ...read, outcome: 'absent' } : { ...read, outcome: 'found', ...there };
    } else if (dice < 10) {
      const folder = `/f${random.below(100)}`;
      const read = { type: 'groupRead', ...common, space: 'tree', path: folder, at: 'current', index } as const;
      const names = below.get(folder);
      if (names === undefined) yield { ...read, outcome: 'absent', below: [] };
      else yield { ...read, outcome: 'found', version: 1, below: [...names] };
    } else {
      index += 1;
      const change = { type: 'groupChange', ...common, index } as const;
      if (dice < 12) {
        const folder = `/f${random.below(100)}`;
        const name = `${random.below(10)}`;
        const names = below.get(folder) ?? new Set();
        const [made, version] = below.has(folder) ? [`${folder}/${name}`, names.has(name) ? 1 : 0] : [folder, 0];
        const parts = [{ kind: 'create', path: made, value: '' }] as const;
        if (version > 0) yield { ...change, space: 'tree', parts, outcome: 'refused', fault: ['exists', 0, version] };
        else yield { ...change, space: 'tree', parts, outcome: 'changed', nodes: [[made, 1]] };
        if (below.has(folder)) names.add(name);
        below.set(folder, names);
        continue;
      }
      const value = `value-${now}`;
      const version = there?.version ?? 0;
      const expected = dice < 15 ? { version: version + random.below(2) } : {};
      const parts = [{ kind: 'put', path, value, ...expected }] as const;
      if ((expected.version ?? version) !== version) {
        yield { ...change, space: 'keys', parts, outcome: 'refused', fault: ['version', 0, version] };
        continue;
      }
      const second = `${path}+`;
      const other = (keys.get(second)?.version ?? 0) + 1;
      const isBatch = dice === 19;
      const nodes = [[path, version + 1], ...(isBatch ? [[second, other]] : [])] as [string, number][];
      const batch = isBatch ? [...parts, { kind: 'put', path: second, value } as const] : parts;
      yield { ...change, space: 'keys', parts: batch, outcome: 'changed', nodes };
      keys.set(path, { value, version: version + 1 });
      if (isBatch) keys.set(second, { value, version: other });
    }
  }
}

function record(path: string, events: Iterable<HistoryEvent>): void {
  const file = openSync(path, 'w');
  let lines = `${formatLine({ type: 'history', version: 1, tieBreak: 'higher', retryWindow: 600_000 })}\n`;
  for (const event of events) {
    lines += `${formatLine(event)}\n`;
    if (lines.length < 1_000_000) continue;
    writeSync(file, lines);
    lines = '';
  }
  writeSync(file, lines);
  closeSync(file);
}

const rows: Row[] = [];
const SUBJECTS = [
  ['a history', makeHistory],
  ['a history of a group', makeGroupHistory],
] as const;
for (const [subject, make] of SUBJECTS) {
  let smallest: number | null = null;
  for (const size of SIZES) {
    const path = freshPath(`history-${size}`);
    record(path, make(size));
    let status = 0;
    const before = process.cpuUsage();
    const time = await seconds(async () => {
      status = await runCheck({ path, procedureFiles: [] });
    });
    if (status !== 0) throw new Error('a correct history was found wrong');
    const { user, system } = process.cpuUsage(before);
    const busy = (user + system) / 1e6;
    smallest ??= busy / size;
    const memory = (process.resourceUsage().maxRSS / 1024).toFixed(0);
    rows.push({
      measure: `${subject} of ${size.toLocaleString('en')} operations is checked`,
      barista: `${time.toFixed(1)} s (CPU ${busy.toFixed(1)} s), up to ${memory} MiB`,
      beside: `with ${(SIZES[0] as number).toLocaleString('en')}: CPU ${(smallest * 1e6).toFixed(1)} µs each`,
      ratio: (busy / size / smallest).toFixed(2),
    });
  }
}
report('check', rows);
