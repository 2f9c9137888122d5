import { expect } from 'vitest';
import { Site } from './site.js';

/*
 * Every kind of data that Barista keeps. The procedures of an operator are tested with all of them: a feature that
 * stores a new kind adds it here. `write` stores a marker, and `read` returns the markers that one replica serves.
 */

const SLOW = { timeoutMs: 60_000 };

const KINDS = {
  store: {
    write: async ({ client, ids }, marker) =>
      (await client.session().put(`mark/${marker}`, marker)).replicated(ids.length, SLOW),
    read: async ({ site, ids }) => (await site.must(['keys', 'mark/'], ids)).match(/(?<=mark\/).*/g) ?? [],
  },
  permissions: {
    write: ({ site, ids }, marker) =>
      site.must(['user', 'add', `mark-${marker}`, '--read', '--authority', site.certs], ids.slice(0, 1)),
    read: async ({ site, ids }) => (await site.must(['user', 'list'], ids)).match(/(?<=mark-)\w+/g) ?? [],
  },
  tree: {
    write: ({ client }, marker) => client.group.tree.put(`/${marker}`, marker, SLOW),
    read: ({ client }) => client.group.tree.list('/', SLOW),
  },
  keys: {
    write: ({ client }, marker) => client.group.keys.put(marker, marker, SLOW),
    read: ({ client }) => client.group.keys.list('', SLOW),
  },
  'an SQL database': sqlKind('shop'),
  'a second SQL database': sqlKind('Audit.2'),
};

const POSTGRES = {
  // A statement whose primary is lost is executed again, so it must be idempotent.
  write: async ({ site, ids }, marker) => {
    const insert = `create table if not exists marks(mark text primary key); insert into marks values ('${marker}') on conflict do nothing`;
    await expect
      .poll(() => site.postgres(ids[0], insert).then(() => 'committed'), { timeout: 60_000 })
      .toBe('committed');
  },
  read: async ({ site, ids }) => (await site.postgres(ids[0], 'select mark from marks', 'here')).flat(),
};

/** PostgreSQL is slow to start, so only some sites run it. `site.kinds` names those that a test is limited to. */
function kindsOf({ words, kinds }) {
  const all = Object.entries(words.includes('--postgres') ? { ...KINDS, PostgreSQL: POSTGRES } : KINDS);
  return all.filter(([kind]) => kinds?.includes(kind) ?? true);
}

function sqlKind(name) {
  return {
    write: ({ client }, marker) =>
      client.group
        .sql(name)
        .exec(`create table if not exists marks(mark); insert into marks values ('${marker}')`, SLOW),
    // With `here`, the member's own copy of the database answers.
    read: async ({ client }) =>
      (await client.group.sql(name).all('select mark from marks', [], { ...SLOW, read: 'here' })).map(
        ({ mark }) => mark,
      ),
  };
}

/** Writes a marker as each kind of data, and waits until the replicas have it. */
export async function writeAll(site, marker, ids = [...site.running.keys()]) {
  await site.withClient(ids, async (client) => {
    for (const [, { write }] of kindsOf(site)) await write({ site, client, ids }, marker);
  });
  for (const id of ids) await expectMarkers(site, id, expect.arrayContaining([marker]));
}

/** Checks that each running replica serves exactly these markers as each kind of data. */
export async function expectAll(site, markers) {
  for (const id of site.running.keys()) await expectMarkers(site, id, markers.toSorted());
}

export async function filledSite(words = [], { kinds, ...options } = {}) {
  const site = await new Site(words).begin(options);
  site.kinds = kinds;
  await writeAll(site, 'one');
  return site;
}

/** Checks that the site has these markers, takes new writes, and survives the loss of a member. */
export async function expectWorking(site, markers) {
  await expectAll(site, markers);
  if (site.words.includes('--postgres')) await untilPostgresFollows(site);
  await site.stop(['a'], 'SIGKILL');
  await writeAll(site, 'last');
  await site.start(['a']);
  await expectAll(site, [...markers, 'last']);
}

/** Members copy the database in the background, and `group status` shows when they are done. */
function untilPostgresFollows(site) {
  const status = () => site.must(['group', 'status'], ['a']);
  return expect.poll(status, { timeout: 60_000 }).not.toMatch(/PostgreSQL (?:is not ready|has not applied)/);
}

function expectMarkers(site, id, expected) {
  return site.withClient([id], async (client) => {
    for (const [kind, { read }] of kindsOf(site)) {
      const markers = async () => [...(await read({ site, client, ids: [id] }))].sort();
      await expect.poll(markers, { timeout: 60_000, message: `${kind} at ${id}` }).toEqual(expected);
    }
  });
}
