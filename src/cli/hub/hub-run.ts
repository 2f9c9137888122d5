import { createReadStream } from 'node:fs';
import { checkId, checkKey } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { formatCount, printable, quoted } from '../../base/printable.js';
import { readEntries } from '../../formats/entry-reader.js';
import { addSite, resetSite, sendToFeed, siteNamed } from '../../hub/admin.js';
import type { Engine, Entry } from '../../hub/engine.js';
import { PAGE_BYTES_MAX, PAGE_ROWS_MAX } from '../../hub/limits.js';
import { openEngine, requireSchema } from '../../hub/open-engine.js';
import { loadCredentials } from '../../net/tls/credentials.js';
import { subjectOf } from '../../net/tls/subject.js';
import { describeFailure, exitWhenOutputFails, withExtraAdvice } from '../failure.js';
import { forStandardOutput } from '../terminal-output.js';
import type { HubRequest } from './hub-command.js';
import { formatSites, isBehind, statusOf } from './hub-status.js';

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
      return engine.register(first, { ...(await siteNamed(engine, first)), tokenHash: null, authority: null });
    case 'put':
      return sendToFeed(engine, request.feed, [
        { key: first, value: second === '-' ? await standardInput() : Buffer.from(second) },
      ]);
    case 'delete':
      return sendToFeed(engine, request.feed, [{ key: first, value: null }]);
    case 'load':
      return load(engine, request.feed, first);
    case 'restore':
      return (await import('./restore-run.js')).restore(engine, await siteNamed(engine, first), request);
    case 'reset':
      if (request.yes === true) return resetSite(engine, first);
      throw new BaristaError('ERR_OPTION', `hub reset removes every row that site ${first} no longer has`, {
        advice: 'Nothing was changed. Add --yes to proceed, or keep the rows with `barista hub restore`.',
      });
    default:
      return;
  }
}

async function add(engine: Engine, site: string, { feeds, siteCa, newToken }: HubRequest): Promise<void> {
  const wrong = checkId(site);
  if (wrong !== null) throw wrong;
  const authorities = siteCa === undefined ? undefined : loadCredentials({ ca: siteCa }).authorities;
  const token = await addSite(engine, site, { feeds, authority: authorities?.join(''), isTokenNew: newToken === true });
  if (token !== null) process.stdout.write(`${token}\n`);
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
  const [sites, heads, now] = [await engine.sites(), await engine.heads(), Date.now()];
  const all = sites.map((site) => statusOf(site, heads));
  const listed = behind === undefined ? all : all.filter((site) => isBehind(site, now - behind));
  const lines = json === true ? listed.map((site) => JSON.stringify(site)) : await formatSites(listed, now);
  process.stdout.write(lines.map((line) => `${printable(line)}\n`).join(''));
  return behind !== undefined && listed.length > 0 ? 1 : 0;
}

async function load(engine: Engine, feed: string, path: string): Promise<void> {
  const form = { format: null, encoding: null, keyColumn: null, valueColumn: null, header: true, separator: null };
  const page = new Map<string, Entry>();
  let [bytes, sent] = [0, 0];
  const flush = async (): Promise<void> => {
    await sendToFeed(engine, feed, [...page.values()]);
    [bytes, sent] = [0, sent + page.size];
    page.clear();
  };
  try {
    for await (const entries of readEntries(path === '-' ? process.stdin : createReadStream(path), form)) {
      for (const { line, key, value, untilMs } of entries) {
        if (untilMs !== null) {
          throw new BaristaError('ERR_SYNTAX', `line ${line}: entries of a feed cannot expire`, {
            advice: 'Remove "until".',
          });
        }
        page.set(key, { key, value });
        bytes += key.length + value.length;
        if (page.size >= PAGE_ROWS_MAX || bytes >= PAGE_BYTES_MAX) await flush();
      }
    }
    await flush();
  } catch (thrown) {
    const error = thrown instanceof BaristaError ? thrown : fileError('ERR_OPTION', thrown, 'read', path);
    throw withExtraAdvice(error, `${formatCount(sent)} entries were sent. It is safe to load the file again.`);
  }
  process.stdout.write(`${printable(`sent ${formatCount(sent)} entries to the feed ${feed}`)}\n`);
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
