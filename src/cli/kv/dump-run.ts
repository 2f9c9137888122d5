import { isStandardOutput, isStream } from '../../client/files/paths.js';
import { OutputStream } from '../../client/files/streams.js';
import { checkDumpPath, dumpText, dumpTo } from '../../formats/dump.js';
import { type EntryFormat, formatOfName } from '../../formats/entry.js';
import { show, showLines } from '../standard-streams.js';
import { forStandardOutput } from '../terminal-output.js';
import type { ClientRequest } from './client-request.js';
import { libraryClient } from './library-client.js';
import { terminalObserver } from './terminal-observer.js';

interface DumpFlags {
  readonly prefix: string;
  readonly format?: EntryFormat;
  readonly separator?: string;
  readonly key?: string;
  readonly after?: string;
  readonly partial?: true;
}

export async function handleDump(request: ClientRequest, path = '-', flags: DumpFlags): Promise<number> {
  const { prefix, partial = false, key = null, after = null, format = formatOfName(path), separator = ',' } = flags;
  const form = { prefix, partial, keyColumn: key, after, format, separator };
  const observer = terminalObserver('wrote');
  if (path === '-' || isStandardOutput(path)) {
    await using client = await libraryClient(request);
    for await (const text of dumpText(client, form, observer)) await show(forStandardOutput(text));
  } else if (isStream(path)) {
    await using output = await OutputStream.open(path);
    await using client = await libraryClient(request);
    for await (const text of dumpText(client, form, observer)) await output.write(text);
  } else {
    checkDumpPath(path);
    await using client = await libraryClient(request);
    const { entries, bytes } = await dumpTo(client, path, form, observer);
    await showLines([`entries ${entries}`, `bytes ${bytes}`]);
  }
  return 0;
}
