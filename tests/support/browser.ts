import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { type Browser, chromium, type LaunchOptions } from 'playwright-core';
import { hasTool } from './tools.js';

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

function findChromium(): string | undefined {
  const named = process.env['CHROMIUM'] ?? '';
  if (named !== '') return isExecutable(named) ? named : undefined;
  return (process.env['PATH'] ?? '')
    .split(delimiter)
    .flatMap((directory) => [join(directory, 'chromium'), join(directory, 'chromium-browser')])
    .find(isExecutable);
}

const executablePath = findChromium();

/** For `describe.skipIf(!hasChromium)`. Under CI, importing this module fails if the browser is missing. */
export const hasChromium = hasTool(
  executablePath !== undefined,
  'Chromium: apt-get install chromium, or set CHROMIUM to its path',
);

/** Keep every request on this machine: no background traffic, no proxy, and no host but loopback resolves. */
const OFFLINE_FLAGS = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
  '--no-first-run',
  '--no-proxy-server',
  '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1',
];

/** Options for `chromium.launch`, and for `chromium.launchPersistentContext` when a profile must survive a restart. */
export function chromiumOptions(flags: readonly string[] = []): LaunchOptions {
  if (executablePath === undefined) throw new Error('Chromium is not installed');
  // GSettings would leave a file in XDG_RUNTIME_DIR, which no-orphans.ts takes for the record of a replica.
  const { XDG_RUNTIME_DIR: _, ...inherited } = process.env;
  const env = { ...inherited, GSETTINGS_BACKEND: 'memory' };
  return { executablePath, env, headless: true, args: [...OFFLINE_FLAGS, ...flags] };
}

/** Launches a headless Chromium that can reach only localhost and 127.0.0.1. The caller closes it. */
export function launchChromium(flags: readonly string[] = []): Promise<Browser> {
  return chromium.launch(chromiumOptions(flags));
}
