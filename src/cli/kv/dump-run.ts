import { isStandardOutput, isStream } from '../../client/files/paths.js';
import { OutputStream } from '../../client/files/streams.js';
import { checkDumpPath, type DumpForm, dumpText, dumpTo } from '../../formats/dump.js';
import { show, showLines } from '../standard-streams.js';
import { forStandardOutput } from '../terminal-output.js';
import type { ClientRequest } from './client-request.js';
import { libraryClient } from './library-client.js';
import { terminalObserver } from './terminal-observer.js';

export interface DumpTask extends DumpForm {
  readonly kind: 'dump';
  /** The file to write; null: standard output. */
  readonly path: string | null;
}

export async function handleDump(request: ClientRequest, task: DumpTask): Promise<number> {
  const { path } = task;
  const observer = terminalObserver('wrote');
  if (path === null || isStandardOutput(path)) {
    await using client = await libraryClient(request);
    for await (const text of dumpText(client, task, observer)) await show(forStandardOutput(text));
  } else if (isStream(path)) {
    await using output = await OutputStream.open(path);
    await using client = await libraryClient(request);
    for await (const text of dumpText(client, task, observer)) await output.write(text);
  } else {
    checkDumpPath(path);
    await using client = await libraryClient(request);
    const { entries, bytes } = await dumpTo(client, path, task, observer);
    await showLines([`entries ${entries}`, `bytes ${bytes}`]);
  }
  return 0;
}
