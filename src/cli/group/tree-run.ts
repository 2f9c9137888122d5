import { textOf } from '../../base/byte-codec.js';
import { printable } from '../../base/printable.js';
import { binary, type GroupEvent, type GroupNode, NodeError } from '../../client/library.js';
import type { ClientRequest } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';
import { show, showNodes, valueFrom } from '../standard-streams.js';

/* The actions of `barista tree`, and what they share with those of `barista group-keys`. */

export interface NodeFlags {
  readonly sequential?: true;
  readonly ephemeral?: true;
  readonly while?: string;
  readonly ifVersion?: number;
  readonly here?: true;
  readonly json?: true;
}

export async function create(request: ClientRequest, path: string, word = '', flags: NodeFlags = {}): Promise<number> {
  const value = await valueFrom(word);
  if (flags.ephemeral || flags.while !== undefined)
    return (await import('./hold-run.js')).holdNode(request, path, value, flags, show);
  await using client = await libraryClient(request);
  const options = { timeoutMs: request.timeoutMs, sequential: flags.sequential === true };
  const created = await client.group.tree.withCodec(binary).create(path, value, options);
  if (flags.sequential) await showNodes(`${printable(created.path)}\n`);
  return 0;
}

export async function set(request: ClientRequest, path: string, word: string, flags: NodeFlags): Promise<number> {
  const value = await valueFrom(word);
  await using client = await libraryClient(request);
  await client.group.tree.withCodec(binary).set(path, value, writing(request, flags));
  return 0;
}

export async function remove(request: ClientRequest, path: string, flags: NodeFlags): Promise<number> {
  await using client = await libraryClient(request);
  await client.group.tree.remove(path, writing(request, flags));
  return 0;
}

export async function get(request: ClientRequest, path: string, flags: NodeFlags): Promise<number> {
  await using client = await libraryClient(request);
  return await showNode(path, await client.group.tree.withCodec(binary).get(path, reading(request, flags)), flags);
}

export async function list(request: ClientRequest, path: string, flags: NodeFlags): Promise<number> {
  await using client = await libraryClient(request);
  const [tree, options] = [client.group.tree.withCodec(binary), reading(request, flags)];
  const names = await tree.list(path, options);
  if (names.length === 0 && (await tree.get(path, options)) === undefined) throw new NodeError(path, 'absent', 0, 0);
  await showNodes(names.map((name) => `${printable(name)}\n`).join(''));
  return 0;
}

export async function watch(request: ClientRequest, path: string, flags: NodeFlags): Promise<number> {
  await using client = await libraryClient(request);
  return await showEvents(client.group.tree.withCodec(binary).watch(path, { recursive: true }), flags);
}

export function writing({ timeoutMs }: ClientRequest, { ifVersion }: NodeFlags) {
  return { timeoutMs, ...(ifVersion === undefined ? {} : { version: ifVersion }) };
}

export function reading({ timeoutMs }: ClientRequest, { here }: NodeFlags) {
  return { timeoutMs, read: here ? 'here' : 'current' } as const;
}

export async function showNode(
  path: string,
  node: GroupNode<Uint8Array> | undefined,
  { json }: NodeFlags,
): Promise<number> {
  if (node === undefined) throw new NodeError(path, 'absent', 0, 0);
  await showNodes(json ? `${JSON.stringify(jsonOf(node))}\n` : node.value);
  return 0;
}

export async function showEvents(events: AsyncIterable<GroupEvent<Uint8Array>>, { json }: NodeFlags): Promise<number> {
  for await (const event of events)
    await showNodes(`${json ? eventJson(event) : `${event.version} ${printable(event.path)}`}\n`);
  return 0;
}

function eventJson({ path, value, version, index }: GroupEvent<Uint8Array>): string {
  return JSON.stringify({ path, value: value === undefined ? null : jsonValue(value), version, index });
}

export function jsonOf({ path, value, version, created, changed, session, ttlMs }: GroupNode<Uint8Array>): unknown {
  return { path, value: jsonValue(value), version, created, changed, session, ttlMs };
}

function jsonValue(value: Uint8Array): unknown {
  return textOf(value) ?? { base64: Buffer.from(value).toString('base64') };
}
