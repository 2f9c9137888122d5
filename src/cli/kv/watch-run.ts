import { binary } from '../../client/library.js';
import { showLines } from '../standard-streams.js';
import { formatChange, formatChangeJson } from './client-format.js';
import type { ClientRequest } from './client-request.js';
import { libraryClient } from './library-client.js';

/** Prints changes as they arrive. It ends only if no replica responds. `from` is `now`, `start`, or a cursor. */
export async function handleWatch(
  request: ClientRequest,
  prefix: string,
  { from, json }: { readonly from: string; readonly json?: true },
): Promise<number> {
  await using client = await libraryClient(request);
  const watch = client.watch(prefix, { codec: binary, from });
  await watch.begun();
  if (json) await showLines([JSON.stringify({ cursor: watch.cursor })]);
  for await (const change of watch)
    await showLines([json ? formatChangeJson(change, watch.cursor) : formatChange(change)]);
  return 0;
}
