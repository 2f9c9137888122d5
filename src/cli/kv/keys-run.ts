import { printable } from '../../base/printable.js';
import { binary } from '../../client/library.js';
import { beginScan } from '../../formats/begin-scan.js';
import { showLines } from '../standard-streams.js';
import type { ClientRequest } from './client-request.js';
import { callMs, libraryClient } from './library-client.js';

/** The number of lines that are printed together, since each write to standard output is a system call. */
const LINES = 1_024;

/** Prints the keys with this prefix, one per line. */
export async function handleKeys(
  request: ClientRequest,
  prefix: string,
  { json, partial }: { readonly json?: true; readonly partial?: true },
): Promise<number> {
  await using client = await libraryClient(request);
  const session = client.session({ codec: binary, timeoutMs: callMs(request) });
  // Each page shows the newest state. A list of keys does not justify a snapshot at the replica.
  let lines: string[] = [];
  for await (const { key } of await beginScan(session, { prefix, snapshot: false, complete: !partial })) {
    lines.push(json ? JSON.stringify({ key }) : printable(key));
    if (lines.length < LINES) continue;
    await showLines(lines);
    lines = [];
  }
  await showLines(lines);
  return 0;
}
