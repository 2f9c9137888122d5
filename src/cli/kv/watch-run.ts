import { binary } from '../../client/library.js';
import { showLines } from '../standard-streams.js';
import { formatChange, formatChangeJson } from './client-format.js';
import type { ClientRequest } from './client-request.js';
import { libraryClient } from './library-client.js';

/** Yields the lines of a watch as changes arrive. It ends only if no replica responds. */
export async function* watchLines(
  request: ClientRequest,
  { prefix, from, json }: WatchTask,
): AsyncGenerator<string, undefined> {
  await using client = await libraryClient(request);
  const watch = client.watch(prefix, { codec: binary, from });
  await watch.begun();
  if (json) yield JSON.stringify({ cursor: watch.cursor });
  for await (const change of watch) yield json ? formatChangeJson(change, watch.cursor) : formatChange(change);
  return undefined;
}

export async function handleWatch(request: ClientRequest, task: WatchTask): Promise<number> {
  for await (const line of watchLines(request, task)) await showLines([line]);
  return 0;
}

/** A watch. `from` is `now`, `start`, or a cursor. */
export type WatchTask = {
  readonly kind: 'watch';
  readonly prefix: string;
  readonly from: string;
  readonly json: boolean;
};
