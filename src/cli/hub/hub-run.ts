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
import type { HubRequest } from './hub-command.js';
import { formatSites } from './hub-status.js';
import { replacedSettings } from './replaced-settings.js';
import { printScope } from './scope.js';

/** Runs an action of `barista hub`. Returns the exit status. */
export async function runHub(request: HubRequest): Promise<number> {
  const engine = await openEngine(request.engine);
  if (request.action === 'serve') return (await import('./serve-run.js')).serve(engine, request);
  exitWhenOutputFails();
  try {
    if (request.action === 'init') await engine.init();
    await requireSchema(engine);
    if (request.action === 'get') return await get(engine, request);
    if (request.action === 'status') return await status(engine, request);
    if (request.action === 'erase') return await (await import('./erase-run.js')).erase(engine, request);
    await change(engine, request);
    return 0;
  } finally {
    await engine.close().catch(() => undefined);
  }
}

async function change(engine: Engine, request: HubRequest): Promise<void> {
  const [first = '', second = ''] = request.words;
  switch (request.action) {
    case 'add':
      return add(engine, first, request);
    case 'revoke':
      return revokeSite(engine, first);
    case 'rename':
      return renameSite(engine, first, second);
    case 'remove':
      return (await import('./remove-run.js')).remove(engine, request);
    case 'forget':
      return (await import('./remove-run.js')).forget(engine, request);
    case 'retry':
      return retry(engine, first);
    case 'review':
      return (await import('./review-run.js')).review(engine, request);
    case 'put':
      return sendToFeed(engine, request.feed, [
        { key: first, value: second === '-' ? await standardInput() : Buffer.from(second) },
      ]);
    case 'delete':
      return sendToFeed(engine, request.feed, [{ key: first, value: null }]);
    case 'load':
      return (await import('./load-run.js')).load(engine, first, request);
    case 'restore':
      return (await import('./restore-run.js')).restore(engine, await siteNamed(engine, first), request);
    case 'reset':
      if (request.yes === true) return resetSite(engine, first);
      throw new BaristaError('ERR_OPTION', `hub reset removes every row that site ${first} no longer has`, {
        advice:
          'Nothing was changed. Add --yes to proceed. A site recovers the rows that it lacks without any command, ' +
          'and those of a revoked replica after `barista hub review`.',
      });
    default:
      return;
  }
}

async function add(
  engine: Engine,
  site: string,
  { feeds, prefixes, archive, siteCa, newToken }: HubRequest,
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

async function get(engine: Engine, { words: [site = '', key = ''] }: HubRequest): Promise<number> {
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

async function status(engine: Engine, { behind, json }: HubRequest): Promise<number> {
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
