import { createHash, randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newPageId } from '../../src/hub/engine.js';
import { JSON_DEPTH_MAX, PAGE_ROWS_MAX, SWEEP_ROWS_MAX } from '../../src/hub/limits.js';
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
    await engine.register(name, { feeds, tokenHash: 'hash', authority: null });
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
    expect(await engine.commit(site, await pageOf(site, rows, fields))).toBe(true);
  }

  async function sweep(site) {
    for (let after = ''; after !== null; ) after = await engine.sweep(site, after);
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
    expect([await engine.version(), await contentOf(site)]).toEqual([1, { a: '1' }]);
  });

  test('a new registration keeps the position', async () => {
    const site = await newSite(['all']);
    await commit(site, [], { cursor: 'here', copy: 3 });
    await engine.register(site, { feeds: ['a,"b"', '$c'], tokenHash: null, authority: 'pem' });
    const expected = {
      name: site,
      feeds: ['a,"b"', '$c'],
      tokenHash: null,
      authority: 'pem',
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
    expect(await engine.commit(site, late)).toBe(true);
    await commit(site, [row('a', 'new'), row('b', 'new')]);
    const before = await engine.site(site);
    expect(await engine.commit(site, late)).toBe(false);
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
    expect(outcomes).toEqual(sites.map((_, i) => i % 2 === 1));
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
    for (let [after, isLast] = [0, false]; !isLast; ) {
      isLast = !isWriting;
      for (const { key, value, seq } of await allEntries('busy', after)) [after] = [seq, read.set(key, `${value}`)];
    }
    await writing;
    expect([read.size, read.get('a'), read.get('b'), read.get('c')]).toEqual([33, '9', '9', '9']);
  });
}
