import { printable } from '../../base/printable.js';
import { binary } from '../../client/library.js';
import { beginScan } from '../../formats/begin-scan.js';
import { showLines } from '../standard-streams.js';
import type { ClientRequest } from './client-request.js';
import { callMs, libraryClient } from './library-client.js';

/** The number of lines that are printed together, since each write to standard output is a system call. */
const LINES = 1_024;

/** Yields the keys with this prefix, one per line. */
export async function* keyLines(
  request: ClientRequest,
  { prefix, json, partial }: KeysTask,
): AsyncGenerator<readonly string[], undefined> {
  await using client = await libraryClient(request);
  const session = client.session({ codec: binary, timeoutMs: callMs(request) });
  // Each page shows the newest state. A list of keys does not justify a snapshot at the replica.
  let lines: string[] = [];
  for await (const { key } of await beginScan(session, { prefix, snapshot: false, complete: !partial })) {
    lines.push(json ? JSON.stringify({ key }) : printable(key));
    if (lines.length < LINES) continue;
    yield lines;
    lines = [];
  }
  yield lines;
  return undefined;
}

export async function handleKeys(request: ClientRequest, task: KeysTask): Promise<number> {
  for await (const lines of keyLines(request, task)) await showLines(lines);
  return 0;
}

export type KeysTask = {
  readonly kind: 'keys';
  readonly prefix: string;
  readonly json: boolean;
  readonly partial?: boolean;
};
