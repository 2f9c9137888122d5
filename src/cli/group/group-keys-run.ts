import { lossyTextOf } from '../../base/byte-codec.js';
import { printable } from '../../base/printable.js';
import { binary, type GroupNode, type GroupPage, NodeError } from '../../client/library.js';
import type { ClientRequest, ValueOrigin } from '../kv/client-request.js';
import { libraryClient } from '../kv/library-client.js';
import { showNodes, valueFrom } from '../standard-streams.js';
import { eventJson, jsonOf } from './tree-run.js';
import type { TreeTask } from './tree-task.js';

/** The number of keys that one request lists. */
const PAGE_KEYS = 10_000;

/** Executes a command on the keys of a group, and yields lines to print, or a value. */
export async function* groupKeysOutput(
  request: ClientRequest,
  task: GroupKeysTask,
  valueFrom: (origin: ValueOrigin) => Promise<Uint8Array>,
): AsyncGenerator<string | Uint8Array> {
  const { path, subcommand, json, ttlMs } = task;
  const { timeoutMs } = request;
  const value = task.value === null ? new Uint8Array() : await valueFrom(task.value);
  await using client = await libraryClient(request);
  const keys = client.group.keys.withCodec(binary);
  const writing = { timeoutMs, ...(task.version === null ? {} : { version: task.version }) };
  const reading = { timeoutMs, read: task.isLocalRead ? 'here' : 'current' } as const;
  const listing = { limit: PAGE_KEYS, ...reading };
  switch (subcommand) {
    case 'put':
      await keys.put(path, value, ttlMs === null ? writing : { ttlMs, ...writing });
      return;
    case 'delete':
      await keys.delete(path, writing);
      return;
    case 'get': {
      const node = await keys.get(path, reading);
      if (node === undefined) throw new NodeError(path, 'absent', 0, 0);
      if (json) yield `${JSON.stringify(jsonOf(node))}\n`;
      else yield node.value;
      return;
    }
    case 'list':
      for (let after: string | undefined = ''; after !== undefined;) {
        if (task.hasValues) {
          const { entries, next }: GroupPage<Uint8Array> = await keys.list(path, { after, values: true, ...listing });
          yield entries.map((entry) => `${entryLine(entry, json)}\n`).join('');
          after = next;
        } else {
          const names: readonly string[] = await keys.list(path, { after, ...listing });
          yield names.map((name) => `${json ? JSON.stringify({ path: name }) : printable(name)}\n`).join('');
          after = names.length < PAGE_KEYS ? undefined : names.at(-1);
        }
      }
      return;
    case 'watch':
      for await (const event of keys.watch(path, { recursive: true })) {
        yield `${json ? eventJson(event) : `${event.version} ${printable(event.path)}`}\n`;
      }
  }
}

function entryLine(entry: GroupNode<Uint8Array>, json: boolean): string {
  return json ? JSON.stringify(jsonOf(entry)) : `${printable(entry.path)}\t${printable(lossyTextOf(entry.value))}`;
}

export async function handleGroupKeys(request: ClientRequest, task: GroupKeysTask): Promise<number> {
  for await (const output of groupKeysOutput(request, task, valueFrom)) await showNodes(output);
  return 0;
}

/** Reads or changes the keys of a group. `path` is a key or a prefix. */
export interface GroupKeysTask extends Pick<TreeTask, 'path' | 'value' | 'version' | 'isLocalRead' | 'json'> {
  readonly kind: 'group-keys';
  readonly subcommand: 'put' | 'get' | 'list' | 'delete' | 'watch';
  /** Null: the key does not expire. */
  readonly ttlMs: number | null;
  readonly hasValues: boolean;
}
