import { checkId, checkKey, checkValue } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import { didYouMean } from '../base/nearest.js';
import { quoted } from '../base/printable.js';
import { isReservedKey } from '../base/reserved-keys.js';
import { DEFAULT_FEED, type Engine, type Entry, newPageId, type Site } from './engine.js';
import { FEEDS_PER_SITE_MAX } from './limits.js';
import { hashOfToken, newToken } from './worker/credentials.js';

/** How often `resetSite` tries to get between two pages of a busy site. */
const RESET_ATTEMPTS_MAX = 20;

/** The settings to change. Absent ones keep their value, or get their default for a new site. */
export interface SiteChanges {
  readonly feeds?: readonly string[] | undefined;
  readonly authority?: string | undefined;
  readonly isTokenNew?: boolean;
}

/** Registers a site, or changes its settings. Returns its token if one was created. */
export async function addSite(engine: Engine, name: string, changes: SiteChanges = {}): Promise<string | null> {
  const { feeds, authority, isTokenNew = false } = changes;
  if ((feeds?.length ?? 0) > FEEDS_PER_SITE_MAX) {
    throw new BaristaError('ERR_OPTION', `a site can receive at most ${FEEDS_PER_SITE_MAX} feeds`);
  }
  const before = await engine.site(name);
  if (before !== null && feeds === undefined && authority === undefined && !isTokenNew) {
    const advice = 'Nothing was changed. To change it, pass --feeds, --site-ca or --new-token.';
    throw new BaristaError('ERR_HUB', `site ${name} is already registered`, { advice });
  }
  const token = isTokenNew || (before === null && authority === undefined) ? newToken() : null;
  await engine.register(name, {
    feeds: feeds ?? before?.feeds ?? [DEFAULT_FEED],
    tokenHash: token === null ? (before?.tokenHash ?? null) : hashOfToken(token),
    authority: authority ?? before?.authority ?? null,
  });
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

/** Appends entries with distinct keys to a feed, atomically. It admits only what every site can apply. */
export async function sendToFeed(engine: Engine, feed: string, entries: readonly Entry[]): Promise<void> {
  for (const { key, value } of entries) {
    const wrong = checkKey(key) ?? (value === null ? null : checkValue(value));
    if (wrong !== null) throw wrong;
    if (isReservedKey(key)) throw new BaristaError('ERR_INVALID_KEY', `the key ${quoted(key)} is reserved`);
  }
  if (await engine.send(feed, entries)) return;
  const message = `the hub has no feed ${quoted(feed)}${didYouMean(feed, [...(await engine.heads()).keys()])}`;
  throw new BaristaError('ERR_HUB', message, {
    advice: 'Create it with its first site: barista hub add SITE --feeds NAME',
  });
}

/** Forgets a site's cursor, so that any of its replicas may send a new copy. */
export async function resetSite(engine: Engine, name: string): Promise<void> {
  for (let attempt = 0; attempt < RESET_ATTEMPTS_MAX; attempt++) {
    const { position: before } = await siteNamed(engine, name);
    const position = { ...before, page: newPageId(), cursor: null };
    if (await engine.commit(name, { follows: before.page, position, rows: [], report: null })) return;
  }
  throw new BaristaError('ERR_HUB', `site ${name} is sending too fast to be reset`, {
    advice: 'Nothing was changed. Try again.',
  });
}
