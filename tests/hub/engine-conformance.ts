import { createHash, randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { addSite, keysUnder, removeSite, renameSite, retryRows } from '../../src/hub/admin.js';
import { MISSED_REASON, newPageId } from '../../src/hub/engine.js';
import { JSON_DEPTH_MAX, PAGE_ROWS_MAX, SWEEP_ROWS_MAX, UNKNOWN_SITES_MAX } from '../../src/hub/limits.js';
import { loadList } from '../../src/hub/lists.js';
import { openEngine } from '../../src/hub/open-engine.js';
import { until } from './until.js';

const MIB = 1024 * 1024;
const nested = (depth) => '['.repeat(depth) + ']'.repeat(depth);
const LONG = randomBytes(2_047).toString('hex');

export const ODD_KEYS = [
  'a\0b',
  'a\0c',
  'a\ufffdb',
  `a\ufffdb\uffff${createHash('sha256').update('a\0b').digest('hex')}`,
  '\0',
  '$where',
  'a.b.$c',
  "'); drop table hub.values; --",
  '{"$ne":null}',
  'NULL',
  '{a,"b"}\\',
  '\ufeffcafé ☕ 😀',
  'e\u0301',
  '\u00e9',
  'Case',
  'case',
  'case ',
  `${LONG}-1`,
  `${LONG}-2`,
  '😀'.repeat(1_024),
];

/** Values that the engines also store as JSON. */
const JSON_VALUES = [
  '2.40',
  ' {"b": 1, "a": [true, null], "b": 2} ',
  '9007199254740993',
  '123456789012345678901234567890123456789012345',
  '[1e400, -0, 1E-400, 0.30000000000000004]',
  '{"$set": {"a.b": 1}, "": 0, "_id": [1], "_bsontype": "Long", "toBSON": 1, "__proto__": {"x": 1}}',
  '{"$ref": 1, "link": {"$id": 1, "$db": 2}, "$date": "x", "$numberLong": "1"}',
  '"\\ud83d\\ude00 \\\\u0000 1e99999"',
  nested(JSON_DEPTH_MAX),
  `[${'0,'.repeat(MIB / 2 - 2)}0]`,
  `"${'\\n'.repeat(MIB / 2 - 1)}"`,
];

const OTHER_VALUES = [
  '',
  'NULL',
  'a\0b',
  '\ufeff{}',
  '{"a":',
  '007',
  '"\\u0000"',
  '{"\\u0000": 1}',
  '"\\ud800"',
  '["\\uDC00\\uD800"]',
  '1e999999',
  '1'.repeat(200_000),
  nested(JSON_DEPTH_MAX + 1),
  nested(100_000),
  Buffer.from([0xff, 0xfe, 0, 0x80]),
  Buffer.from([0xed, 0xa0, 0x80]),
  randomBytes(MIB),
];

export const ODD_VALUES = [...JSON_VALUES, ...OTHER_VALUES].map((value) => Buffer.from(value));

export const digest = (value) => (value == null ? null : createHash('sha256').update(value).digest('hex'));

/** Concatenates pages. `next` gets the last item so far. */
async function allPages(next) {
  const all = [];
  for (let page = await next(); page.length > 0; page = await next(all.at(-1))) all.push(...page);
  return all;
}

export const allRows = (engine, site) => allPages((last) => engine.rows(site, last?.key ?? ''));

/**
 * The tests that every engine passes. `database` has:
 * - `create()`: returns the URL of an empty database.
 * - `keysWithJson(url, site)` and `keysWithTotal(url, site, digits)`: queries of head office. The second finds the
 *   values whose field `total` equals an integer.
 * - `refuse(url, site)`: makes the database reject the value `bad` for the site. Returns the function that ends that.
 * - `refuseArchive(url, site)`: the same for the archive. `rejected(url, site)` returns the rows of the view `rejected`.
 * - `archived(url, site)`: returns the site's archive, with `key`, `value`, `json` and `reason`.
 * - `versionOf(url, site, key)`: returns something that changes whenever the row is written.
 */
export function runEngineConformance(database) {
  let url = null;
  let engine = null;
  let names = 0;
  const report = (backlog) => ({ replica: 'till#1', backlog, applied: [['all', 2 ** 52]], problem: null });
  const row = (key, value, stamp = '1@till#1') => ({
    key,
    value: value === null ? null : Buffer.from(value),
    stamp,
    expires: null,
  });
  const contentOf = async (site) =>
    Object.fromEntries((await allRows(engine, site)).map(({ key, value }) => [key, `${value}`]));

  async function newSite(feeds = [], name = `shop-${++names}`) {
    await engine.register(name, { feeds, tokenHash: 'hash', authority: null, prefixes: null });
    return name;
  }

  async function pageOf(site, rows, fields = {}) {
    const { position } = await engine.site(site);
    return {
      follows: position.page,
      position: { ...position, cursor: 'c', page: newPageId(), ...fields },
      rows,
      report: null,
    };
  }

  async function commit(site, rows, fields) {
    expect(await engine.commit(site, await pageOf(site, rows, fields))).toEqual([]);
  }

  async function sweep(site) {
    for (let after = ''; after !== null;) after = await engine.sweep(site, after);
  }

  const allEntries = (feed, after = 0) => allPages((last) => engine.feed(feed, last?.seq ?? after));

  beforeAll(async () => {
    url = await database.create();
    engine = await openEngine(url);
    expect(await engine.version()).toBeNull();
    // On a busy machine, sharding a collection can outlast one call.
    await until('the hub is initialized', () => engine.init());
  });

  afterAll(() => engine?.close());

  test('a second init keeps the data', async () => {
    const site = await newSite();
    await commit(site, [row('a', '1')]);
    await engine.init();
    expect([await engine.version(), await contentOf(site)]).toEqual([{ version: 1, revision: 6 }, { a: '1' }]);
  });

  const archiveOf = async (site) =>
    (await database.archived(url, site)).map(({ key, value, reason }) => `${key} ${value} ${reason}`).sort();
  const expired = (key, value) => ({ ...row(key, value), expires: 1_000 });

  async function archivingSite(archive) {
    const site = await newSite();
    await addSite(engine, site, { archive });
    return site;
  }

  test('the archive has each deleted, expired and replaced value of the chosen prefixes once', async () => {
    const site = await archivingSite(['s%/', '$t']);
    await addSite(engine, site, { isTokenNew: true });
    const first = [
      row('s%/1', '{"cents":1}'),
      expired('s%/2', 'b'),
      row('s%/3', 'c'),
      row('sa/1', 'x'),
      expired('x', 'x'),
    ];
    await commit(site, [...first, row('$t', 'swept'), row('s%/4', 'same')]);
    const later = [row('s%/1', null, '2'), row('s%/2', 'B', '2'), row('s%/3', 'C'), row('sa/1', null), row('x', 'y')];
    const page = await pageOf(site, later);
    expect([await engine.commit(site, page), await engine.commit(site, page)]).toEqual([[], null]);

    // After a reset, a restored site sends a deleted value again, and has lost another.
    await commit(site, [first[0], ...later.slice(1), row('s%/4', 'same')], { copy: 1, isWhole: true });
    await sweep(site);
    await commit(site, later);
    await commit(site, [row('s%/1', 'late', '3')]);
    const expected = ['$t swept deleted', 's%/1 {"cents":1} deleted', 's%/2 b expired', 's%/3 c replaced'];
    expect(await archiveOf(site)).toEqual(expected);

    await renameSite(engine, site, 'archiving');
    expect([await archiveOf(site), await archiveOf('archiving')]).toEqual([[], expected]);
    expect((await database.archived(url, 'archiving')).flatMap(({ json }) => json ?? [])).toEqual([{ cents: 1 }]);
    await removeSite(engine, 'archiving');
    expect(await archiveOf('archiving')).toEqual([]);
  });

  test('a rejected value is archived if the site drops it, and not if a retry stores it', async () => {
    const site = await archivingSite(['']);
    const allow = await database.refuse(url, site);
    expect(
      await engine.commit(
        site,
        await pageOf(
          site,
          [...'abc'].map((key) => row(key, 'bad')),
        ),
      ),
    ).toHaveLength(3);
    await allow();
    await commit(site, [row('a', null, '2'), row('b', 'good', '2')]);
    await retryRows(engine, site);
    expect(await archiveOf(site)).toEqual(['a bad rejected', 'b bad rejected']);
  });

  test('without chosen prefixes, the archive has only the expired values that were replaced', async () => {
    const sites = [await newSite(), await archivingSite([])];
    for (const site of sites) {
      await commit(site, [expired('a', 'sale'), expired('b', '1'), row('c', '1'), row('d', '1')]);
      await commit(site, [row('a', 'refund', '2'), row('b', null, '2'), row('c', '2', '2'), row('d', null, '2')]);
    }
    expect(await Promise.all(sites.map(archiveOf))).toEqual([['a sale expired'], []]);
  });

  test('any key and value can be archived and erased, and the marks of devices are not archived', async () => {
    const site = await archivingSite(['']);
    const keys = [...ODD_KEYS, '\0barista-mark/phone'];
    await commit(
      site,
      keys.map((key) => row(key, randomBytes(30_000))),
    );
    await commit(
      site,
      keys.map((key) => row(key, null)),
    );
    expect(await archiveOf(site)).toHaveLength(ODD_KEYS.length);
    for (const key of ODD_KEYS) expect(await engine.erase(site, key)).toEqual({ count: 1, isAtSite: false });
    expect(await archiveOf(site)).toEqual([]);
  });

  test('an erasure removes all values of one key, and knows that the site has it until the site deletes it', async () => {
    const [site, other] = [await archivingSite(['']), await archivingSite([''])];
    const state = Buffer.from('a state with an earlier value');
    for (const name of [site, other])
      for (const value of ['1', '2']) await commit(name, [{ ...row('c/1', value), state }, row('c/10', value)]);
    const allow = await database.refuse(url, site);
    expect(await engine.commit(site, await pageOf(site, [{ ...row('c/1', 'bad'), state }]))).toHaveLength(1);
    await allow();

    expect(await engine.erase(site, 'c/1')).toEqual({ count: 3, isAtSite: true });
    expect(await engine.erase(site, 'c/1')).toEqual({ count: 0, isAtSite: true });
    expect(await engine.statesOf(site, ['c/1'])).toEqual([{ ...row('c/1', null, ''), isErased: true }]);
    await commit(site, [{ ...row('c/1', null, '3'), state }]);
    expect(await engine.erase(site, 'c/1')).toEqual({ count: 0, isAtSite: false });
    expect((await engine.statesOf(site, ['c/1']))[0]?.state).toBeUndefined();
    expect([await contentOf(site), await archiveOf(site)]).toEqual([{ 'c/10': '2' }, ['c/10 1 replaced']]);
    expect(await archiveOf(other)).toEqual(['c/1 1 replaced', 'c/10 1 replaced']);
  });

  const rejectedOf = async (site) =>
    (await database.rejected(url, site)).map(({ key, value }) => `${key} ${value}`).sort();

  test('a change whose old value the archive refuses is set aside, and the value stays until a retry', async () => {
    const site = await archivingSite(['']);
    await commit(site, [row('deleted', 'bad'), row('replaced', 'bad'), row('good', '1')]);
    const allow = await database.refuseArchive(url, site);
    const changes = [row('deleted', null, '2'), row('replaced', 'new', '2'), row('good', null, '2'), row('next', '1')];
    expect(await engine.commit(site, await pageOf(site, changes))).toHaveLength(2);
    expect(await retryRows(engine, site)).toBe(2);
    expect(await contentOf(site)).toEqual({ deleted: 'bad', replaced: 'bad', next: '1' });

    await allow();
    expect(await retryRows(engine, site)).toBe(0);
    expect(await contentOf(site)).toEqual({ replaced: 'new', next: '1' });
    expect(await archiveOf(site)).toEqual(['deleted bad deleted', 'good 1 deleted', 'replaced bad replaced']);
  });

  test('a value that both the rows and the archive refuse blocks no later change, and is kept', async () => {
    const site = await archivingSite(['']);
    const allows = [await database.refuse(url, site), await database.refuseArchive(url, site)];
    const keys = ['deleted', 'erased', 'replaced'];
    await engine.commit(
      site,
      await pageOf(
        site,
        keys.map((key) => row(key, 'bad')),
      ),
    );
    await engine.commit(
      site,
      await pageOf(
        site,
        keys.map((key) => row(key, key === 'replaced' ? 'new' : null, '2')),
      ),
    );
    expect(await contentOf(site)).toEqual({ replaced: 'new' });
    expect(await engine.erase(site, 'erased')).toEqual({ count: 1, isAtSite: false });
    const renamed = `${site}-renamed`;
    await renameSite(engine, site, renamed);
    expect(await retryRows(engine, renamed)).toBe(2);
    expect(await rejectedOf(renamed)).toEqual(['deleted bad', 'replaced bad']);

    for (const allow of allows) await allow();
    expect(await retryRows(engine, renamed)).toBe(0);
    expect(await archiveOf(renamed)).toEqual(['deleted bad rejected', 'replaced bad rejected']);
  });

  test('a value that the archive refuses stops neither a sweep, nor an erasure, nor the removal of its site', async () => {
    const site = await archivingSite(['']);
    await commit(site, [row('a', 'bad'), row('b', 'old'), row('c', 'bad'), row('d', 'bad')], { copy: 1 });
    const allow = await database.refuseArchive(url, site);
    await commit(site, [row('d', 'bad')], { copy: 2, isWhole: true });
    for (const _ of ['first', 'repeated'])
      for (let after = ''; after !== null;) after = await engine.sweep(site, after);
    expect(await contentOf(site)).toEqual({ a: 'bad', c: 'bad', d: 'bad' });
    expect(await rejectedOf(site)).toEqual(['a null', 'c null']);

    expect(await engine.erase(site, 'a')).toEqual({ count: 1, isAtSite: false });
    await removeSite(engine, site);
    expect([await contentOf(site), await archiveOf(site), await rejectedOf(site)]).toEqual([{}, [], []]);
    await allow();
  });

  test('a prefix finds each key once, with the number of its values', async () => {
    const site = await archivingSite(['']);
    const many = Array.from({ length: PAGE_ROWS_MAX + 5 }, (_, i) => `p/${i}`);
    const odd = ODD_KEYS.filter((key) => Buffer.byteLength(key) < 4_000).map((key) => `p/${key}`);
    await commit(
      site,
      [...many, ...odd, 'p', 'p0', 'p/\u{10ffff}', `${LONG}-1`, `${LONG}-2`].map((key) => row(key, '1')),
    );
    await commit(site, [...many.map((key) => row(key, '2')), ...odd.map((key) => row(key, null))]);
    const found = async (prefix) => {
      const all = [];
      for await (const { key, count } of keysUnder(engine, site, prefix)) all.push(`${key} ${count}`);
      return all.sort();
    };
    const expected = [...many.map((key) => `${key} 2`), ...[...odd, 'p/\u{10ffff}'].map((key) => `${key} 1`)];
    expect(await found('p/')).toEqual(expected.sort());
    expect(await found('p/a\0')).toEqual(['p/a\0b 1', 'p/a\0c 1']);
    expect(await found(`${LONG}-2`)).toEqual([`${LONG}-2 1`]);
    expect(await found('p/%')).toEqual([]);
  });

  test('the revocations of a site outlast a registration and a rename', async () => {
    const site = await newSite();
    const revocations = { records: ['$a\n"b"'], barred: [['till#1', 2 ** 52]] };
    await engine.saveRevocations(site, revocations);
    await addSite(engine, site, { archive: ['sale/'] });
    await renameSite(engine, site, `${site}-moved`);
    expect(await engine.site(`${site}-moved`)).toMatchObject({ revocations, archived: ['sale/'] });
  });

  test('a new registration keeps the position', async () => {
    const site = await newSite(['all']);
    await commit(site, [], { cursor: 'here', copy: 3 });
    await engine.register(site, { feeds: ['a,"b"', '$c'], tokenHash: null, authority: 'pem', prefixes: ['a\0', '$'] });
    const expected = {
      name: site,
      feeds: ['a,"b"', '$c'],
      tokenHash: null,
      authority: 'pem',
      prefixes: ['a\0', '$'],
      position: { cursor: 'here', copy: 3 },
    };
    expect(await engine.site(site)).toMatchObject(expected);
    expect(await engine.sites()).toContainEqual(await engine.site(site));
    expect(await engine.site('nobody')).toBeNull();
  });

  test('a report records the contact, and the last time without a backlog', async () => {
    const site = await newSite();
    expect(await engine.report(site, report(5))).toMatchObject({
      report: report(5),
      contactAt: expect.any(Number),
      caughtUpAt: null,
    });
    await engine.commit(site, { ...(await pageOf(site, [])), report: report(0) });
    const { caughtUpAt } = await engine.site(site);
    expect(caughtUpAt).toBeGreaterThan(Date.UTC(2020));
    expect(await engine.report(site, report(1))).toMatchObject({ caughtUpAt });
    expect(await engine.report('nobody', report(0))).toBeNull();
  });

  test('a page puts, replaces and deletes rows', async () => {
    const site = await newSite();
    await commit(site, [row('a', '1'), row('b', '{}'), row('c', '3')]);
    const lasting = { ...row('b', 'text', '2@till#1'), expires: 1_900_000_000_123 };
    await commit(site, [row('a', null), lasting, row('d', null)]);
    expect(await contentOf(site)).toEqual({ b: 'text', c: '3' });
    expect([await engine.get(site, 'a'), await engine.get(site, 'b')]).toEqual([null, lasting]);
    expect(await database.keysWithJson(url, site)).toEqual(['c']);
  });

  test('a JSON value can change its shape', async () => {
    const site = await newSite();
    for (const value of ['{"total":null}', '{"total":{"net":[1]}}', '"text"', '{"total":7}'])
      await commit(site, [row('a', value)]);
    expect(await database.keysWithTotal(url, site, '7')).toEqual(['a']);
  });

  test('a repeated or late page changes nothing', async () => {
    const site = await newSite();
    const late = await pageOf(site, [row('a', 'old'), row('b', null)]);
    expect(await engine.commit(site, late)).toEqual([]);
    await commit(site, [row('a', 'new'), row('b', 'new')]);
    const before = await engine.site(site);
    expect(await engine.commit(site, late)).toBeNull();
    expect([await contentOf(site), await engine.site(site)]).toEqual([{ a: 'new', b: 'new' }, before]);
  });

  test('exactly one of several concurrent pages commits', async () => {
    const site = await newSite();
    const pages = await Promise.all([...'abcdef'].map((key) => pageOf(site, [row(key, key), row('shared', key)])));
    const outcomes = await Promise.all(pages.map((page) => engine.commit(site, page).catch(() => false)));
    const winners = pages.filter((_, i) => outcomes[i]);
    expect(winners).toHaveLength(1);
    const [{ position, rows }] = winners;
    expect((await engine.site(site)).position).toEqual(position);
    expect(await contentOf(site)).toEqual({ [rows[0].key]: rows[0].key, shared: rows[0].key });
  });

  test('concurrent pages of many sites each commit by their own position', async () => {
    const sites = [];
    for (let i = 0; i < 10; i++) sites.push(await newSite());
    for (const site of sites) await commit(site, [row('old', site)]);
    const pages = await Promise.all(sites.map((site) => pageOf(site, [row('old', null), row('new', site)])));
    const outcomes = await Promise.all(
      pages.map((page, i) => engine.commit(sites[i], i % 2 ? page : { ...page, follows: 'other' })),
    );
    expect(outcomes).toEqual(sites.map((_, i) => (i % 2 ? [] : null)));
    expect(await Promise.all(sites.map(contentOf))).toEqual(
      sites.map((site, i) => (i % 2 ? { new: site } : { old: site })),
    );
  });

  test('an equal row is not written again, but another value under the same stamp is', async () => {
    const site = await newSite();
    await commit(site, [row('count', '1')]);
    const version = await database.versionOf(url, site, 'count');
    await commit(site, [row('count', '1')]);
    expect(await database.versionOf(url, site, 'count')).toEqual(version);
    await commit(site, [row('count', '2')]);
    expect(await database.versionOf(url, site, 'count')).not.toEqual(version);
    expect(await contentOf(site)).toEqual({ count: '2' });
  });

  test("a site's pages and sweeps leave other sites alone", async () => {
    const [one, other] = [await newSite([], `$ne'"${'é'.repeat(125)}`), await newSite()];
    await commit(other, [row('a', 'theirs'), row('b', 'theirs')]);
    await commit(one, [row('a', null), row('b', 'mine'), row(LONG.slice(0, 2_000), 'long')], {
      copy: 9,
      isWhole: true,
    });
    await sweep(one);
    expect(await contentOf(other)).toEqual({ a: 'theirs', b: 'theirs' });
  });

  test('a sweep removes the rows of earlier copies, once the new copy is whole', async () => {
    const site = await newSite();
    const old = Array.from({ length: SWEEP_ROWS_MAX + 10 }, (_, i) => row(`old/${i}`, 'x'));
    for (let at = 0; at < old.length; at += PAGE_ROWS_MAX) await commit(site, old.slice(at, at + PAGE_ROWS_MAX));
    await commit(site, [old[7]], { copy: 1, isWhole: false });
    await sweep(site);
    expect(await allRows(engine, site)).toHaveLength(old.length);
    await commit(site, [row('new', 'y')], { isWhole: true });
    await sweep(site);
    expect(await contentOf(site)).toEqual({ 'old/7': 'x', new: 'y' });
  });

  test('every key arrives intact, and can be deleted', async () => {
    const site = await newSite();
    await commit(
      site,
      ODD_KEYS.map((key, i) => row(key, `${i}`)),
    );
    expect(await contentOf(site)).toEqual(Object.fromEntries(ODD_KEYS.map((key, i) => [key, `${i}`])));
    for (const [i, key] of ODD_KEYS.entries()) expect(await engine.get(site, key)).toEqual(row(key, `${i}`));
    await commit(
      site,
      ODD_KEYS.slice(1).map((key) => row(key, null)),
    );
    expect(await contentOf(site)).toEqual({ [ODD_KEYS[0]]: '0' });
  });

  test('every value arrives intact, and JSON also as JSON', async () => {
    const site = await newSite();
    const rows = ODD_VALUES.map((value, i) => row(`${100 + i}`, value));
    for (const one of rows) await commit(site, [one]);
    expect((await allRows(engine, site)).map(({ value }) => digest(value))).toEqual(ODD_VALUES.map(digest));
    expect(await database.keysWithJson(url, site)).toEqual(JSON_VALUES.map((_, i) => `${100 + i}`));
  });

  test('a query tells integers beyond 2^53 apart', async () => {
    const site = await newSite();
    const totals = ['7', '9007199254740992', '9007199254740993', '18446744073709551616', '18446744073709551617'];
    await commit(
      site,
      totals.map((total) => row(total, `{"total":${total}}`)),
    );
    for (const total of totals) expect(await database.keysWithTotal(url, site, total)).toEqual([total]);
  });

  const stated = (key, value, state) => ({ ...row(key, value), state: Buffer.from(state) });
  const shownState = (one) => one && `${one.key}=${one.value} ${one.state}`;
  const allStates = (site) => allPages((last) => engine.states(site, last?.key ?? ''));
  const rejectionsOf = async (site) => (await engine.rejections()).find((one) => one.site === site);

  test('deleted and internal rows keep their state, and head office sees neither', async () => {
    const site = await newSite();
    await commit(site, [stated('a', '1', 'A'), stated('b', '2', 'B'), stated('\0hub/feed/all', '7', 'F')]);
    await commit(site, [stated('b', null, 'gone'), stated('c', null, 'never')]);
    await commit(site, [stated('c', '3', 'C')]);
    expect(await contentOf(site)).toEqual({ a: '1', c: '3' });
    const shown = ['\0hub/feed/all=7 F', 'a=1 A', 'b=null gone', 'c=3 C'];
    expect((await allStates(site)).map(shownState).sort()).toEqual(shown);
    const asked = await engine.statesOf(site, ['c', 'none', 'b', '\0hub/feed/all']);
    expect(asked.map(shownState)).toEqual([shown[3], null, shown[2], shown[0]]);
  });

  test('states come in pages, and none is skipped', async () => {
    const site = await newSite();
    const rows = Array.from({ length: 2_400 }, (_, i) => stated(`k${i}`, i % 3 === 0 ? null : 'x'.repeat(500), 's'));
    for (let at = 0; at < rows.length; at += 800) await commit(site, rows.slice(at, at + 800));
    expect((await allStates(site)).map(({ key }) => key).sort()).toEqual(rows.map(({ key }) => key).sort());
    const keys = rows.slice(0, PAGE_ROWS_MAX).map(({ key }) => key);
    const found = await engine.statesOf(site, keys);
    expect(found.length).toBeLessThan(keys.length);
    expect(found.map(({ key }) => key)).toEqual(keys.slice(0, found.length));
  });

  test('rows come with their ages in the order of their keys, many in one call', async () => {
    const site = await newSite();
    const large = Array.from({ length: 6 }, (_, i) => row(`large/${i}`, `${i}`.repeat(400_000)));
    for (const one of [...large, row('a', '1'), row('b', '2')]) await commit(site, [one]);
    const small = await engine.agedRows(site, ['b', 'none', 'a']);
    expect(small.map((it) => it && Buffer.from(it.value).toString())).toEqual(['2', null, '1']);
    expect(small[0].ageMs).toBeTypeOf('number');
    const keys = large.map(({ key }) => key).toReversed();
    const found = await engine.agedRows(site, keys);
    expect(found.length).toBeGreaterThan(0);
    expect(found.length).toBeLessThan(keys.length);
    expect(found.map(({ key }) => key)).toEqual(keys.slice(0, found.length));
  });

  test('a sweep keeps expired rows', async () => {
    const site = await newSite();
    await commit(site, [
      { ...row('sale', 'tea'), expires: 1_000 },
      { ...row('hold', 'x'), expires: 4e12 },
    ]);
    await commit(site, [], { copy: 1, isWhole: true });
    await sweep(site);
    expect(await contentOf(site)).toEqual({ sale: 'tea' });
  });

  test('a rejected row is set aside with its reason, until it is corrected or retried', async () => {
    const site = await newSite();
    await commit(site, [row('b', 'old')]);
    const accept = await database.refuse(url, site);
    const rows = [row('a', '1'), stated('b', 'bad', 'B'), row('c', 'bad'), row('d', 'bad'), row('e', '5')];
    expect(await engine.commit(site, await pageOf(site, rows))).toEqual(Array(3).fill(expect.any(String)));
    expect(await contentOf(site)).toEqual({ a: '1', b: 'old', e: '5' });
    expect((await engine.statesOf(site, ['b'])).map(shownState)).toEqual(['b=bad B']);
    await commit(site, [row('c', '3'), row('d', null)]);
    expect(await rejectionsOf(site)).toMatchObject({
      count: 1,
      key: 'b',
      reason: expect.stringMatching(/check|validation/),
    });
    expect(await retryRows(engine, site)).toBe(1);
    await accept();
    expect(await retryRows(engine, site)).toBe(0);
    expect(await contentOf(site)).toEqual({ a: '1', b: 'bad', c: '3', e: '5' });
    expect((await engine.statesOf(site, ['b'])).map(shownState)).toEqual(['b=bad B']);
  });

  test('a missed value is reported until a retry dismisses it', async () => {
    const site = await newSite();
    await commit(site, [row('sale', 'older')]);
    await commit(site, [{ ...stated('sale', null, 'S'), isMissed: true }]);
    expect([await contentOf(site), await rejectionsOf(site)]).toEqual([
      {},
      { site, count: 1, key: 'sale', reason: MISSED_REASON },
    ]);
    expect(await retryRows(engine, site)).toBe(0);
  });

  test('each replica has a contact of its own', async () => {
    const site = await newSite();
    const { page } = (await engine.site(site)).position;
    const of = (replica, more) => ({
      ...report(0),
      replica,
      origin: `${replica}#1`,
      isSending: false,
      lagMs: null,
      ...more,
    });
    await engine.report(site, of('a', { lagMs: 60_000, caughtUpWith: 'another page' }));
    await engine.report(site, of('b', { lagMs: 60_000, caughtUpWith: page }));
    await engine.report(site, of('$c', { problem: 'a \0 b' }));
    const lags = (await engine.contacts(site)).map((it) => [
      it.report.replica,
      it.caughtUpAt && it.contactAt - it.caughtUpAt,
    ]);
    expect(lags).toEqual([
      ['$c', null],
      ['a', 60_000],
      ['b', 0],
    ]);
    expect([await engine.forget(site, 'a'), await engine.forget(site, 'a')]).toEqual([true, false]);
    expect((await engine.contacts(null)).filter((it) => it.site === site)).toHaveLength(2);
  });

  test('a site is renamed and removed with all its rows', async () => {
    const [site, other] = [await newSite(), await newSite()];
    const many = Array.from({ length: SWEEP_ROWS_MAX }, (_, i) => row(`${i}`, `{"total":${i}}`));
    await commit(site, many);
    await commit(site, [stated('gone', null, 'G'), stated(ODD_KEYS[0], 'x', 'X'), stated('\0hub/history', 'h', 'H')]);
    await commit(other, [row('theirs', '1')]);
    await engine.report(site, report(0));
    const [before, states] = [await engine.site(site), await allStates(site)];
    await expect(renameSite(engine, site, other)).rejects.toThrow('already registered');
    expect(await engine.rename(site, 'renamed')).toBe(true);
    expect(await engine.sitesOf(site)).toMatchObject([{ name: 'renamed', renamedFrom: site }]);
    await renameSite(engine, site, 'renamed');
    expect(await engine.sitesOf(site)).toEqual([{ ...before, name: 'renamed', registeredAt: expect.any(Number) }]);
    expect([await allStates('renamed'), await contentOf(site)]).toEqual([states, {}]);
    expect(await database.keysWithTotal(url, 'renamed', '7')).toEqual(['7']);
    expect(await engine.contacts('renamed')).toHaveLength(1);
    await renameSite(engine, 'renamed', site);
    expect((await allStates(site)).map(shownState)).toEqual(states.map(shownState));
    await removeSite(engine, site);
    expect([await engine.site(site), await contentOf(site), await engine.contacts(site)]).toEqual([null, {}, []]);
    expect((await allStates(site)).filter(({ value, state }) => value !== null || state !== undefined)).toEqual([]);
    expect(await contentOf(other)).toEqual({ theirs: '1' });
  });

  test('a list sends only its differences, and a feed knows the numbers that it has issued', async () => {
    await newSite(['list']);
    const load = async (values, options) => {
      const list = new Map(Object.entries(values).map(([key, value]) => [key, Buffer.from(value)]));
      const { differences } = await loadList(engine, 'list', list, { isReplacing: false, isDryRun: false, ...options });
      return differences.map(({ key, before, value }) => `${key} ${before} ${value}`);
    };
    expect(await load({ tea: '2', milk: '1', none: '' })).toHaveLength(3);
    const first = (await engine.heads()).get('list');
    const next = { tea: '3', none: '', cake: '4' };
    expect(await load(next, { isDryRun: true })).toEqual(['tea 2 3', 'cake null 4']);
    expect(await load(next, { isReplacing: true })).toEqual(['tea 2 3', 'cake null 4', 'milk 1 null']);
    expect(await load(next, { isReplacing: true })).toEqual([]);
    expect(await engine.send('list', [row('tea', '9')], first)).toBe(false);
    const seqs = (await allEntries('list', first)).map(({ seq }) => seq);
    expect(seqs).toHaveLength(3);
    const lost = await Promise.all([first, first + 1, ...seqs, seqs[2] + 1].map((seq) => engine.hasLost('list', seq)));
    expect(lost).toEqual([false, true, false, false, false, true]);
  });

  test('a feed has the latest put or delete of each key, in order', async () => {
    await newSite(['north', 'south']);
    await engine.send('north', [row('tea', '2'), row('milk', '1'), row('cake', '4')]);
    const before = (await engine.heads()).get('north');
    await engine.send('south', [row('tea', '9')]);
    await engine.send('north', [row('tea', '3')]);
    await engine.send('north', [row('milk', null)]);
    const shown = (entries) => entries.map(({ key, value }) => `${key}=${value}`);
    expect(shown(await allEntries('north'))).toEqual(['cake=4', 'tea=3', 'milk=null']);
    expect(shown(await allEntries('north', before))).toEqual(['tea=3', 'milk=null']);
    expect((await engine.heads()).get('north')).toBe((await allEntries('north')).at(-1).seq);
    expect(await engine.send('west', [row('tea', '1')])).toBe(false);
  });

  test('every key and value passes through a feed', async () => {
    await newSite(['odd']);
    const entries = [...ODD_KEYS.map((key) => row(key, 'x')), ...ODD_VALUES.map((value, i) => row(`${i}`, value))];
    await engine.send('odd', entries);
    const shown = ({ key, value }) => [key, digest(value)];
    expect((await allEntries('odd')).map(shown)).toEqual(entries.map(shown));
    expect((await engine.feed('odd', 0)).length).toBeLessThan(entries.length);
    const [keys, found] = [entries.map(({ key }) => key), []];
    while (found.length < keys.length) found.push(...(await engine.entriesOf('odd', keys.slice(found.length))));
    expect(found.map(shown)).toEqual(entries.map(shown));
  });

  test('the entries of some keys come in their order, and in pages', async () => {
    await newSite(['asked']);
    const large = Array.from({ length: 600 }, (_, i) => row(`large/${i}`, 'x'.repeat(1_000)));
    await engine.send('asked', [row('tea', '2'), row('milk', null), ...large]);
    const [tea, milk] = await engine.feed('asked', 0);
    expect(await engine.entriesOf('asked', ['milk', 'none', 'tea'])).toEqual([milk, null, tea]);
    expect(await engine.entriesOf('all', ['large/1'])).toEqual([null]);
    const keys = large.map(({ key }) => key);
    const found = await engine.entriesOf('asked', keys);
    expect([found.length > 0, found.length < keys.length]).toEqual([true, true]);
    expect(found.map(({ key }) => key)).toEqual(keys.slice(0, found.length));
  });

  test('the latest unknown clusters are kept, and a dismissed one stays so', async () => {
    await engine.noteUnknown('dismissed', true);
    await engine.noteUnknown('oldest', false);
    expect(await engine.unknown()).toEqual(['oldest']);
    for (let i = 0; i < 2 * UNKNOWN_SITES_MAX; i++) await engine.noteUnknown(`unknown-${i}`, false);
    await engine.noteUnknown('dismissed', false);
    const names = await engine.unknown();
    expect(names.filter((name) => !name.startsWith('unknown-'))).toEqual([]);
    expect(names).toContain(`unknown-${2 * UNKNOWN_SITES_MAX - 1}`);
    expect(names.length).toBeLessThanOrEqual(UNKNOWN_SITES_MAX);
    for (const name of names) await removeSite(engine, name);
    expect(await engine.unknown()).toEqual([]);
  });

  test('a reader of a feed misses nothing that concurrent writers send', async () => {
    await newSite(['busy']);
    let isWriting = true;
    const write = async (writer) => {
      for (let i = 0; i < 10; i++) await engine.send('busy', [row(`${writer}/${i}`, 'x'), row(writer, `${i}`)]);
    };
    const writing = Promise.all([...'abc'].map(write)).finally(() => {
      isWriting = false;
    });
    const read = new Map();
    for (let [after, isLast] = [0, false]; !isLast;) {
      isLast = !isWriting;
      for (const { key, value, seq } of await allEntries('busy', after)) [after] = [seq, read.set(key, `${value}`)];
    }
    await writing;
    expect([read.size, read.get('a'), read.get('b'), read.get('c')]).toEqual([33, '9', '9', '9']);
  });
}
