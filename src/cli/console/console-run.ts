import { BaristaError } from '../../base/errors.js';
import type { ClientRequest } from '../kv/client-request.js';
import type { Answers } from './answers.js';
import { ClusterWatch, type WatchOptions } from './cluster-watch.js';
import { conflictAnswers } from './conflict-answers.js';
import { groupAnswers } from './group-answers.js';
import { serveConsole } from './http.js';
import type { Sandbox } from './sandbox.js';
import { storeAnswers } from './store-answers.js';

interface ConsoleOptions extends WatchOptions {
  /** The URL of a hub's database; null for no Hub page. */
  readonly engine: string | null;
  readonly port: number;
  readonly json: boolean;
}

interface ConsoleFlags {
  readonly port: number;
  readonly engine?: string;
  readonly json?: boolean;
}

/** Runs `barista console`. Returns 0 once it is listening. */
export async function handleConsole(
  { at, timeoutMs, tls }: ClientRequest,
  { port, engine, json = false }: ConsoleFlags,
): Promise<number> {
  const url = await openConsole({ at, timeoutMs, tlsAt: () => tls, sandbox: null, port, engine: engine || null, json });
  process.stdout.write(
    json ? jsonLine(url) : `Open the console in a browser. The link works once:\n  ${url}\n\nPress Ctrl-C to stop.\n`,
  );
  return 0;
}

/** Serves the console until the process exits, and returns its first URL. Rejects if it has nothing to show. */
export async function openConsole(options: ConsoleOptions): Promise<string> {
  const { engine, sandbox, port, json } = options;
  const hub = engine === null ? null : await (await import('./hub-sites.js')).HubSites.open(engine);
  const watch = new ClusterWatch(options);
  const answers: Answers = {
    ...storeAnswers(watch),
    ...conflictAnswers(watch),
    ...groupAnswers(watch),
    cluster: async () => ({ ...(await watch.view()), hasHub: hub !== null }),
    sites: async (request) => required(hub, 'barista console --engine').page(request),
    setLinks: ({ id, peers, isCut }) => disrupt((local) => local.setLinks(id, peers, isCut)),
    setRunning: ({ id, isRunning }) => disrupt((local) => (isRunning ? local.start(id) : local.stop(id))),
  };
  const disrupt = async (change: (local: Sandbox) => Promise<void>): Promise<null> => {
    await change(required(sandbox, 'barista cluster --console'));
    watch.expire();
    return null;
  };
  try {
    await watch.open();
    return await serveConsole(port, answers, (url) => {
      process.stdout.write(json ? jsonLine(url) : `A browser has opened the console. For another one:\n  ${url}\n`);
    });
  } catch (thrown) {
    watch.close();
    await hub?.close();
    throw thrown;
  }
}

function required<T>(part: T | null, command: string): T {
  if (part !== null) return part;
  throw new BaristaError('ERR_OPTION', `this requires ${command}`);
}

function jsonLine(url: string): string {
  return `${JSON.stringify({ console: url })}\n`;
}
