import { checkId, checkKey } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import { quoted } from '../base/printable.js';
import { isReservedKey } from '../base/reserved-keys.js';
import {
  type Contact,
  DEFAULT_FEED,
  type Engine,
  type Erased,
  type KeyCount,
  newPageId,
  reporterOf,
  type Site,
} from './engine.js';
import { HELD_KEYS, unwrappedKeyOf } from './held-rows.js';
import { FEEDS_PER_SITE_MAX, PREFIXES_PER_SITE_MAX } from './limits.js';
import { tombstoneOf } from './site/state-codec.js';
import { dropRecords, hashOfToken, newToken, nextGeneration } from './worker/tokens.js';

/** How often `resetSite` tries to get between two pages of a busy site. */
const RESET_ATTEMPTS_MAX = 20;

/** The settings to change. Absent ones keep their value, or get their default for a new site. */
export interface SiteChanges {
  readonly feeds?: readonly string[] | undefined;
  readonly authority?: string | undefined;
  /** The empty prefix stands for all keys. */
  readonly prefixes?: readonly string[] | undefined;
  readonly archive?: readonly string[] | undefined;
  readonly isTokenNew?: boolean;
}

/** Registers a site, or changes its settings. Returns its token if one was created. */
export async function addSite(engine: Engine, name: string, changes: SiteChanges = {}): Promise<string | null> {
  const { feeds, authority, prefixes, archive, isTokenNew = false } = changes;
  if ((feeds?.length ?? 0) > FEEDS_PER_SITE_MAX) {
    throw new BaristaError('ERR_OPTION', `a site can receive at most ${FEEDS_PER_SITE_MAX} feeds`);
  }
  if (Math.max(prefixes?.length ?? 0, archive?.length ?? 0) > PREFIXES_PER_SITE_MAX) {
    throw new BaristaError('ERR_OPTION', `a site can have at most ${PREFIXES_PER_SITE_MAX} prefixes`);
  }
  const wrong = [...(prefixes ?? []), ...(archive ?? [])]
    .map((prefix) => (prefix === '' ? null : checkKey(prefix)))
    .find((error) => error !== null);
  if (wrong != null) throw wrong;
  await requireNoRename(engine, name);
  const before = await engine.site(name);
  if (before !== null && (feeds ?? authority ?? prefixes ?? archive) === undefined && !isTokenNew) {
    const advice = 'Nothing was changed. To change it, pass --feeds, --prefixes, --archive, --site-ca or --new-token.';
    throw new BaristaError('ERR_HUB', `site ${name} is already registered`, { advice });
  }
  const tokenGeneration = before === null || isTokenNew ? nextGeneration(before, Date.now()) : before.tokenGeneration;
  const hasToken = isTokenNew || (before === null && authority === undefined);
  const token = hasToken ? newToken(await engine.tokenKey(), name, tokenGeneration) : null;
  await engine.register(name, {
    feeds: feeds ?? before?.feeds ?? [DEFAULT_FEED],
    tokenHash: token === null ? (before?.tokenHash ?? null) : hashOfToken(token),
    tokenGeneration,
    authority: authority ?? before?.authority ?? null,
    prefixes: prefixes?.includes('') === true ? null : (prefixes ?? before?.prefixes ?? null),
    archive,
  });
  const isTrustNew = authority !== undefined || (isTokenNew && before?.authority === null);
  if (isTrustNew && before !== null) await dropRecords(engine, before);
  return token;
}

/** Throws ERR_HUB if there is no such site. */
export async function siteNamed(engine: Engine, name: string): Promise<Site> {
  const site = checkId(name) === null ? await engine.site(name) : null;
  if (site !== null) return site;
  throw new BaristaError('ERR_HUB', `the hub has no site ${quoted(name)}`, {
    advice: '`barista hub status` lists the sites.',
  });
}

/** Rejects the site's token and certificates. */
export async function revokeSite(engine: Engine, name: string): Promise<void> {
  const site = await siteNamed(engine, name);
  const tokenGeneration = nextGeneration(site, Date.now());
  await engine.register(name, { ...site, tokenHash: null, tokenGeneration, authority: null });
}

/** Renames a site with all its rows, or finishes such a rename. Its replicas keep their cluster name and credentials. */
export async function renameSite(engine: Engine, from: string, to: string): Promise<void> {
  const wrong = checkId(to);
  if (wrong !== null) throw wrong;
  if ((await engine.site(to))?.renamedFrom !== from) {
    await siteNamed(engine, from);
    for (const name of [from, to]) await requireNoRename(engine, name);
    if (!(await engine.rename(from, to)))
      throw new BaristaError('ERR_HUB', `site ${to} is already registered`, { advice: 'Nothing was changed.' });
  }
  while (await engine.move(from, to));
}

/** True if the name is only that of a cluster which was refused, because it has no site. */
export async function isRefusedCluster(engine: Engine, name: string): Promise<boolean> {
  return (await engine.unknown()).includes(name) && (await engine.sitesOf(name)).length === 0;
}

/**
 * Removes a site with all its rows. If that is interrupted, the site stays revoked. For a refused cluster without a site,
 * it removes the line in the status.
 */
export async function removeSite(engine: Engine, name: string): Promise<void> {
  if (await isRefusedCluster(engine, name)) return engine.noteUnknown(name, true);
  const { cluster } = await siteNamed(engine, name);
  await requireNoRename(engine, name);
  // Its replicas may keep connecting.
  for (const former of new Set([name, cluster])) await engine.noteUnknown(former, true);
  await revokeSite(engine, name);
  // The archive might refuse the values on their way out.
  await engine.register(name, { ...(await siteNamed(engine, name)), archive: [] });
  // An open connection must ask for the new position, and its credentials are then checked.
  await resetSite(engine, name);
  while (await engine.move(name, null));
}

/** Tries again to store the rows that were set aside. Returns the number of those that still are. */
export async function retryRows(engine: Engine, name: string): Promise<number> {
  await siteNamed(engine, name);
  for (let after: string | null = ''; after !== null;) after = await engine.retry(name, after);
  for (let after: string | null = ''; after !== null;) after = await engine.retryArchive(name, after);
  return (await engine.rejections()).find(({ site }) => site === name)?.count ?? 0;
}

/** Lists the keys of a site with this prefix of which the hub has or had a value, apart from Barista's own. */
export async function* keysUnder(engine: Engine, site: string, prefix: string): AsyncGenerator<KeyCount> {
  const held = new Map<string, number>();
  for await (const { key } of storedKeysUnder(engine, site, HELD_KEYS + prefix)) {
    const [row] = await engine.statesOf(site, [key]);
    const own = unwrappedKeyOf(key);
    if (own?.startsWith(prefix) === true && row?.state !== undefined)
      held.set(own, (held.get(own) ?? 0) + Number(row.value !== null));
  }

  for await (const { key, count } of storedKeysUnder(engine, site, prefix)) {
    if (!isReservedKey(key)) yield { key, count: count + (held.get(key) ?? 0) };
    held.delete(key);
  }
  for (const [key, count] of held) if (!isReservedKey(key)) yield { key, count };
}

async function* storedKeysUnder(engine: Engine, site: string, prefix: string): AsyncGenerator<KeyCount> {
  for (let after: string | null = ''; after !== null;) {
    const { keys, next } = await engine.keysUnder(site, prefix, after);
    yield* keys;
    after = next;
  }
}

/** Throws unless these keys or prefixes of the site can be erased now. */
export async function requireErasable(engine: Engine, site: Site, keys: readonly string[]): Promise<void> {
  for (const key of keys) {
    const wrong = checkKey(key);
    if (wrong !== null) throw wrong;
    if (isReservedKey(key)) throw new BaristaError('ERR_OPTION', `the key ${quoted(key)} is reserved`);
  }
  // Some rows would still be under the former name.
  await requireNoRename(engine, site.name);
}

/** Removes all values of a site's key, and keeps the record of its delete. `isKnown` is false if the hub never had the key. */
export async function eraseKey(
  engine: Engine,
  site: Site,
  key: string,
): Promise<Erased & { readonly isKnown: boolean }> {
  const [row = null] = await engine.statesOf(site.name, [key]);
  const erased = await engine.erase(site.name, key, row === null ? undefined : tombstoneOf(row));
  let { count } = erased;
  for await (const held of site.revocations == null ? [] : storedKeysUnder(engine, site.name, `${HELD_KEYS}${key}\0`))
    if (unwrappedKeyOf(held.key) === key) count += (await engine.erase(site.name, held.key)).count;
  return { isKnown: row !== null || count > 0, count, isAtSite: erased.isAtSite };
}

/** Returns the contacts that a replica ID or an origin matches. Throws ERR_HUB if there are none. */
export async function contactsNamed(engine: Engine, site: string, replica: string): Promise<readonly Contact[]> {
  await siteNamed(engine, site);
  const all = await engine.contacts(site);
  const named = all.filter(({ report }) => replica === report.replica || replica === reporterOf(report));
  if (named.length > 0) return named;
  throw new BaristaError('ERR_HUB', `site ${site} has no replica ${quoted(replica)}`, {
    advice: '`barista hub status` lists the replicas.',
  });
}

/** Removes a replica from the status. It returns with its next contact. */
export async function forgetReplica(engine: Engine, site: string, replica: string): Promise<void> {
  await contactsNamed(engine, site, replica);
  await engine.forget(site, replica);
}

async function requireNoRename(engine: Engine, name: string): Promise<void> {
  const sites = await engine.sitesOf(name);
  const site = sites.find((it) => it.renamedFrom !== null && (it.name === name || it.renamedFrom === name));
  if (site === undefined) return;
  throw new BaristaError('ERR_HUB', `the rename of site ${site.renamedFrom} is unfinished`, {
    advice: `Nothing was changed. Run \`barista hub rename ${site.renamedFrom} ${site.name}\` first.`,
  });
}

/** Forgets a site's cursor, so that any of its replicas may send a new copy. */
export async function resetSite(engine: Engine, name: string): Promise<void> {
  for (let attempt = 0; attempt < RESET_ATTEMPTS_MAX; attempt++) {
    const { position: before } = await siteNamed(engine, name);
    const position = { ...before, page: newPageId(), cursor: null };
    if ((await engine.commit(name, { follows: before.page, position, rows: [], report: null })) !== null) return;
  }
  throw new BaristaError('ERR_HUB', `site ${name} is sending too fast to be reset`, {
    advice: 'Nothing was changed. Try again.',
  });
}
