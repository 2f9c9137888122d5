import { BaristaError } from '../../base/errors.js';
import type { GroupReadOptions } from '../../client/group/group.js';
import { binary, type Group, type GroupNode } from '../../client/library.js';
import { type NodeRow, PAGE_ROWS } from '../../console/calls.js';
import { onDatabase } from '../../server/access/needs.js';
import type { Answers } from './answers.js';
import type { ClusterWatch } from './cluster-watch.js';
import { membersAmong } from './group-view.js';
import { findLocks } from './locks.js';
import type { Probe } from './probe.js';
import { exportCsv, runScript } from './sql-run.js';
import { SHOWN_BYTES, valueView } from './views.js';

interface Reached {
  readonly probe: Probe;
  readonly group: Group;
  readonly isStale: boolean;
  readonly reading: GroupReadOptions;
}

/** Answers the Group page. */
export function groupAnswers(
  watch: ClusterWatch,
): Answers<'tree' | 'groupKeys' | 'locks' | 'databases' | 'sqlRefusal' | 'sql' | 'sqlCsv'> {
  const reach = async (signal: AbortSignal): Promise<Reached> => {
    const [member] = membersAmong(watch.probes);
    if (member === undefined) throw new BaristaError('ERR_CONN', 'no member of a group responds');
    const { probe, state } = member;
    const isStale = state.leader === null;
    const reading = { read: isStale ? 'here' : 'current', timeoutMs: probe.timeoutMs, signal } as const;
    return { probe, group: (await probe.client()).group, isStale, reading };
  };
  return {
    async tree({ path, from }, signal) {
      const { group, isStale, reading } = await reach(signal);
      const tree = group.tree.withCodec(binary);
      const [node, { entries, next = null }] = await Promise.all([
        tree.get(path, reading),
        tree.list(path, { after: from, limit: PAGE_ROWS, values: true, ...reading }),
      ]);
      const rows = entries.map((entry) => nodeRow(entry, SHOWN_BYTES.row));
      return { node: node === undefined ? null : nodeRow(node, SHOWN_BYTES.beside), rows, next, isStale };
    },
    async groupKeys({ prefix, from }, signal) {
      const { group, isStale, reading } = await reach(signal);
      const keys = group.keys.withCodec(binary);
      // A list omits the key that equals its prefix.
      const [exact, { entries, next = null }] = await Promise.all([
        prefix === '' || from !== '' ? undefined : keys.get(prefix, reading),
        keys.list(prefix, { after: from, limit: PAGE_ROWS, values: true, ...reading }),
      ]);
      const rows = entries.map((entry) => nodeRow(entry, SHOWN_BYTES.row));
      return { rows: exact === undefined ? rows : [nodeRow(exact, SHOWN_BYTES.beside), ...rows], next, isStale };
    },
    async locks({ path }, signal) {
      const reached = await reach(signal);
      return { isStale: reached.isStale, ...(await findLocks({ signal, ...reached }, path)) };
    },
    async databases(_request, signal) {
      const { group, probe } = await reach(signal);
      return group.databases({ timeoutMs: probe.timeoutMs, signal });
    },
    sqlRefusal: async ({ database }, signal) =>
      (await reach(signal)).probe.refusalOf([onDatabase('read', database), onDatabase('write', database)]),
    sql: async (request, signal) => runScript((await reach(signal)).group, request, signal),
    sqlCsv: async (request, signal) => exportCsv((await reach(signal)).group, request, signal),
  };
}

function nodeRow({ path, value, version, session, ttlMs }: GroupNode<Uint8Array>, bytesMax: number): NodeRow {
  return { path, value: valueView(value, bytesMax), version, session, ttlMs: ttlMs ?? null };
}
