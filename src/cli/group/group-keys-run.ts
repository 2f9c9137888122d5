import { lossyTextOf } from '../../base/byte-codec.js';
import { printable } from '../../base/printable.js';
import { binary, type GroupNode, type GroupPage } from '../../client/library.js';
import type { ClientRequest } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';
import { showNodes, valueFrom } from '../standard-streams.js';
import { jsonOf, type NodeFlags, reading, showEvents, showNode, writing } from './tree-run.js';

/* The actions of `barista group-keys`. */

/** The number of keys that one request lists. */
const PAGE_KEYS = 10_000;

interface Flags extends NodeFlags {
  readonly ttl?: number;
  readonly values?: true;
}

export async function put(request: ClientRequest, key: string, word: string, flags: Flags): Promise<number> {
  const value = await valueFrom(word);
  await using client = await libraryClient(request);
  const options = { ...writing(request, flags), ...(flags.ttl === undefined ? {} : { ttlMs: flags.ttl }) };
  await client.group.keys.withCodec(binary).put(key, value, options);
  return 0;
}

export async function remove(request: ClientRequest, key: string, flags: Flags): Promise<number> {
  await using client = await libraryClient(request);
  await client.group.keys.delete(key, writing(request, flags));
  return 0;
}

export async function get(request: ClientRequest, key: string, flags: Flags): Promise<number> {
  await using client = await libraryClient(request);
  return await showNode(key, await client.group.keys.withCodec(binary).get(key, reading(request, flags)), flags);
}

export async function list(request: ClientRequest, prefix = '', flags: Flags = {}): Promise<number> {
  await using client = await libraryClient(request);
  const keys = client.group.keys.withCodec(binary);
  const listing = { limit: PAGE_KEYS, ...reading(request, flags) };
  for (let after: string | undefined = ''; after !== undefined;) {
    if (flags.values) {
      const { entries, next }: GroupPage<Uint8Array> = await keys.list(prefix, { after, values: true, ...listing });
      await showNodes(entries.map((entry) => `${entryLine(entry, flags)}\n`).join(''));
      after = next;
    } else {
      const names: readonly string[] = await keys.list(prefix, { after, ...listing });
      await showNodes(
        names.map((name) => `${flags.json ? JSON.stringify({ path: name }) : printable(name)}\n`).join(''),
      );
      after = names.length < PAGE_KEYS ? undefined : names.at(-1);
    }
  }
  return 0;
}

export async function watch(request: ClientRequest, prefix = '', flags: Flags = {}): Promise<number> {
  await using client = await libraryClient(request);
  return await showEvents(client.group.keys.withCodec(binary).watch(prefix, { recursive: true }), flags);
}

function entryLine(entry: GroupNode<Uint8Array>, { json }: Flags): string {
  return json ? JSON.stringify(jsonOf(entry)) : `${printable(entry.path)}\t${printable(lossyTextOf(entry.value))}`;
}
