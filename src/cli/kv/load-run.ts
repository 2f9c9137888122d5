import { statSync } from 'node:fs';
import { checkFile, type LoadForm, load } from '../../formats/load.js';
import { printMessage } from '../print-message.js';
import { showLines } from '../standard-streams.js';
import type { ClientRequest } from './client-request.js';
import { libraryClient } from './library-client.js';
import { terminalObserver } from './terminal-observer.js';

export interface LoadTask extends LoadForm {
  readonly kind: 'load';
}

export async function handleLoad(request: ClientRequest, task: LoadTask): Promise<number> {
  const { path } = task;
  const size = path !== null && checkFile(path) ? statSync(path).size : null;
  if (path === null && process.stdin.isTTY) printMessage('reading from the terminal; press Ctrl-D to finish');
  await using client = await libraryClient(request);
  const { entries, expired } = await load(client, task, terminalObserver('loaded', size));
  await showLines([`entries ${entries}`, ...(expired === 0 ? [] : [`expired ${expired}`])]);
  return 0;
}
