import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { MemberDatabases } from '../../../src/group/sqlite/databases.js';

test('a member that replays its log after a disk failure keeps its database files', () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-databases-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const processes = [];
  const system = {
    clock: { now: () => 0 },
    timers: { after: () => () => undefined },
    start: (path, _part, events) => {
      processes.push({ path, events });
      return { send: () => undefined, kill: () => undefined };
    },
  };
  const databases = new MemberDatabases(folder, false, SILENT_LOG, system);
  const begin = () => {
    databases.restore(new Map(), 0);
    databases.serve({ sql: { databases: () => new Map() }, applied: 0 });
    const commit = { database: 'shop', isFirst: true, isLast: true, outcomes: [], changes: Uint8Array.of(1) };
    databases.apply(1, 1, commit);
  };
  begin();
  begin();
  expect(processes).toHaveLength(2);
  const [before, now] = processes;
  before.events.onEnd('SIGKILL');
  expect(now.path).toBe(before.path);
  expect(existsSync(dirname(now.path))).toBe(true);
});

test('a member forwards reads to the leader until it has the whole database', () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-databases-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const asked = [];
  let opened = null;
  const system = {
    clock: { now: () => 0 },
    timers: { after: () => () => undefined },
    start: (_path, _part, { onReport }) => {
      const note = Buffer.from(JSON.stringify({ flushed: 0, pages: 0, reached: 0 }));
      opened = () => onReport({ done: [{ id: 0, answer: note }], changes: [], commits: 0 });
      return { send: () => undefined, kill: () => undefined };
    },
  };
  const databases = new MemberDatabases(folder, false, SILENT_LOG, system);
  databases.restore(new Map(), 0);
  const host = { atLeader: () => asked.push('the leader'), confirm: () => asked.push('itself') };
  databases.serve({ ...host, sql: { databases: () => new Map([['shop', 1]]) }, applied: 0 });
  const read = { database: 'shop', kind: 'read', at: 'current', budgetMs: 1_000 };
  databases.sql(read, () => undefined);
  opened();
  databases.sql(read, () => undefined);
  expect(asked).toEqual(['the leader', 'itself']);
});
