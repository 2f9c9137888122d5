import { textOf } from '../../base/byte-codec.js';
import { printable } from '../../base/printable.js';
import { binary, type GroupEvent, type GroupNode, NodeError } from '../../client/library.js';
import type { ClientRequest, ValueOrigin } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';
import { show, showNodes, valueFrom } from '../standard-streams.js';
import type { TreeTask } from './tree-task.js';

/** Executes `barista tree`. Yields lines to print, or a value. */
export async function* treeOutput(
  request: ClientRequest,
  task: TreeTask,
  valueFrom: (origin: ValueOrigin) => Promise<Uint8Array>,
): AsyncGenerator<string | Uint8Array> {
  const { path, subcommand, json, isSequential } = task;
  const { timeoutMs } = request;
  const value = task.value === null ? new Uint8Array() : await valueFrom(task.value);
  await using client = await libraryClient(request);
  const tree = client.group.tree.withCodec(binary);
  const version = task.version === null ? {} : { version: task.version };
  const reading = { timeoutMs, read: task.isLocalRead ? 'here' : 'current' } as const;
  switch (subcommand) {
    case 'create': {
      const created = await tree.create(path, value, { timeoutMs, sequential: isSequential });
      if (isSequential) yield `${printable(created.path)}\n`;
      return;
    }
    case 'set':
      await tree.set(path, value, { timeoutMs, ...version });
      return;
    case 'remove':
      await tree.remove(path, { timeoutMs, ...version });
      return;
    case 'get': {
      const node = await tree.get(path, reading);
      if (node === undefined) throw new NodeError(path, 'absent', 0, 0);
      if (json) yield `${JSON.stringify(jsonOf(node))}\n`;
      else yield node.value;
      return;
    }
    case 'list': {
      const names = await tree.list(path, reading);
      if (names.length === 0 && (await tree.get(path, reading)) === undefined)
        throw new NodeError(path, 'absent', 0, 0);
      yield names.map((name) => `${printable(name)}\n`).join('');
      return;
    }
    case 'watch':
      for await (const event of tree.watch(path, { recursive: true }))
        yield `${json ? eventJson(event) : eventLine(event)}\n`;
  }
}

function eventLine({ version, path }: GroupEvent<Uint8Array>): string {
  return `${version} ${printable(path)}`;
}

export function eventJson({ path, value, version, index }: GroupEvent<Uint8Array>): string {
  return JSON.stringify({ path, value: value === undefined ? null : jsonValue(value), version, index });
}

export function jsonOf({ path, value, version, created, changed, session, ttlMs }: GroupNode<Uint8Array>): unknown {
  return { path, value: jsonValue(value), version, created, changed, session, ttlMs };
}

function jsonValue(value: Uint8Array): unknown {
  return textOf(value) ?? { base64: Buffer.from(value).toString('base64') };
}

export async function handleTree(request: ClientRequest, task: TreeTask): Promise<number> {
  if (task.isEphemeral) {
    const { holdNode } = await import('../group/hold-run.js');
    return holdNode(request, task, task.value === null ? new Uint8Array() : await valueFrom(task.value), show);
  }
  for await (const output of treeOutput(request, task, valueFrom)) await showNodes(output);
  return 0;
}
