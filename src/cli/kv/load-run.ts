import { statSync } from 'node:fs';
import { checkFile, load } from '../../formats/load.js';
import { type FormFlags, formOf } from '../form-options.js';
import { printMessage } from '../print-message.js';
import { showLines } from '../standard-streams.js';
import type { ClientRequest } from './client-request.js';
import { libraryClient } from './library-client.js';
import { terminalObserver } from './terminal-observer.js';

interface LoadFlags extends FormFlags {
  readonly prefix: string;
  readonly records?: true;
  readonly ifAbsent?: true;
  readonly fromLine?: number;
}

export async function handleLoad(request: ClientRequest, file = '-', flags: LoadFlags): Promise<number> {
  const { prefix, records = false, ifAbsent = false, fromLine = null } = flags;
  const path = file === '-' ? null : file;
  const form = { path, prefix, records, ifAbsent, fromLine, ...formOf(flags) };
  const size = path !== null && checkFile(path) ? statSync(path).size : null;
  if (path === null && process.stdin.isTTY) printMessage('reading from the terminal; press Ctrl-D to finish');
  await using client = await libraryClient(request);
  const { entries, expired } = await load(client, form, terminalObserver('loaded', size));
  await showLines([`entries ${entries}`, ...(expired === 0 ? [] : [`expired ${expired}`])]);
  return 0;
}
