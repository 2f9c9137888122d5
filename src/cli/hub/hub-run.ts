import { checkId, checkKey } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { printable, quoted } from '../../base/printable.js';
import { addSite, renameSite, resetSite, retryRows, revokeSite, siteNamed } from '../../hub/admin.js';
import type { Engine } from '../../hub/engine.js';
import { sendToFeed } from '../../hub/lists.js';
import { openEngine, requireSchema } from '../../hub/open-engine.js';
import { isBehind, readStatus } from '../../hub/status.js';
import { loadCredentials } from '../../net/tls/credentials.js';
import { subjectOf } from '../../net/tls/subject.js';
import { describeFailure, exitWhenOutputFails } from '../failure.js';
import { forStandardOutput } from '../terminal-output.js';
import { erase } from './erase-run.js';
import type { HubFlags, HubRequest } from './hub-command.js';
import { formatSites } from './hub-status.js';
import { load } from './load-run.js';
import { forget, remove } from './remove-run.js';
import { replacedSettings } from './replaced-settings.js';
import { review } from './review-run.js';
import { printScope } from './scope.js';

/** Gets each argument of an action, and then its options. May return the exit status. */
type Handler = (engine: Engine, ...given: never[]) => Promise<unknown>;

const HANDLERS: Readonly<Record<string, Handler>> = {
  add,
  delete: (engine, key: string, { feed }: HubFlags) => sendToFeed(engine, feed, [{ key, value: null }]),
  erase,
  forget,
  get,
  load,
  put,
  remove,
  rename: renameSite,
  reset,
  restore: async (engine, site: string, flags: HubFlags) =>
    (await import('./restore-run.js')).restore(engine, await siteNamed(engine, site), flags),
  retry,
  review,
  revoke: revokeSite,
  status,
};

/** Runs an action of `barista hub`. Returns the exit status. */
export async function runHub({ engine: url, action, given }: HubRequest): Promise<number> {
  const engine = await openEngine(url);
  if (action === 'serve') return (await import('./serve-run.js')).serve(engine, given[0] as HubFlags);
  exitWhenOutputFails();
  try {
    if (action === 'init') await engine.init();
    await requireSchema(engine);
    const result = await HANDLERS[action]?.(engine, ...(given as never[]));
    return typeof result === 'number' ? result : 0;
  } finally {
    await engine.close().catch(() => undefined);
  }
}

async function put(engine: Engine, key: string, word: string, { feed }: HubFlags): Promise<void> {
  await sendToFeed(engine, feed, [{ key, value: word === '-' ? await standardInput() : Buffer.from(word) }]);
}

async function reset(engine: Engine, site: string, { yes }: HubFlags): Promise<void> {
  if (yes === true) return resetSite(engine, site);
  throw new BaristaError('ERR_OPTION', `hub reset removes every row that site ${site} no longer has`, {
    advice:
      'Nothing was changed. Add --yes to proceed. A site recovers the rows that it lacks without any command, ' +
      'and those of a revoked replica after `barista hub review`.',
  });
}

async function add(
  engine: Engine,
  site: string,
  { feeds, prefixes, archive, siteCa, newToken }: HubFlags,
): Promise<void> {
  const wrong = checkId(site);
  if (wrong !== null) throw wrong;
  const authorities = siteCa === undefined ? undefined : loadCredentials({ ca: siteCa }).authorities;
  const before = await engine.site(site);
  const token = await addSite(engine, site, {
    feeds,
    prefixes,
    archive: archive === false ? [] : archive,
    authority: authorities?.join(''),
    isTokenNew: newToken === true,
  });
  if (token !== null) process.stdout.write(`${token}\n`);
  if (before !== null) printScope(replacedSettings(before, await siteNamed(engine, site)));
  if (authorities?.some((one) => subjectOf(one).cluster === site) === false) {
    process.stderr.write(
      printable(`barista: ${siteCa} is not the CA of cluster ${site}; it must issue certificates with O=${site}`) +
        '\n',
    );
  }
}

async function get(engine: Engine, site: string, key: string): Promise<number> {
  const wrong = checkKey(key);
  if (wrong !== null) throw wrong;
  await siteNamed(engine, site);
  const row = await engine.get(site, key);
  if (row?.value != null && (row.expires === null || row.expires > Date.now())) {
    process.stdout.write(forStandardOutput(Buffer.concat([row.value, Buffer.from('\n')])));
    return 0;
  }
  const message = `the hub has no key ${quoted(key)} of site ${site}`;
  const advice = '`barista hub status` shows whether the site has a backlog.';
  process.stderr.write(describeFailure('barista: ', { code: 'ERR_KEY', message, advice }));
  return 1;
}

async function status(engine: Engine, { behind, json }: HubFlags): Promise<number> {
  const [all, now] = [await readStatus(engine), Date.now()];
  const listed = behind === undefined ? all : all.filter((site) => isBehind(site, now - behind));
  const lines = json === true ? listed.map((site) => JSON.stringify(site)) : await formatSites(listed, now);
  process.stdout.write(lines.map((line) => `${printable(line)}\n`).join(''));
  return behind !== undefined && listed.length > 0 ? 1 : 0;
}

async function retry(engine: Engine, site: string): Promise<void> {
  const left = await retryRows(engine, site);
  if (left === 0) return;
  throw new BaristaError('ERR_HUB', `the database still rejects ${left} of the rows of site ${site}`, {
    advice: 'They stay set aside. The view `rejected` has their keys and the reasons.',
  });
}

async function standardInput(): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of process.stdin) {
    chunks.push(chunk);
    length += chunk.length;
    if (length > DEFAULT_LIMITS.valueBytesMax) break;
  }
  return Buffer.concat(chunks);
}
