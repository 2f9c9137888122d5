import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import type { ReplicaId } from '../../../src/base/ids.js';
import { promised } from '../../../src/base/outcome.js';
import { importThrough } from '../../../src/client/bundle/library.js';
import type { Route } from '../../../src/client/session/route.js';
import { encodeToken } from '../../../src/client/session/token.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { HYBRID_TICKS_PER_MS } from '../../../src/kv/core/time/clock.js';
import type { ReplicaConnection } from '../../../src/rpc/client.js';
import { binary, type CallOptions, type OpenOptions, openReplica, type Session } from '../../../src/server/library.js';
import { hasTool } from '../../support/tools.js';
import { limitFiles, whyNoFileLimit } from '../../system/chaos/disks.js';
import { EmbeddedWorld, errorOf, eventually, type LibraryReplica, type LibraryWorld, useTwoReplicas } from './world.js';

/**
 * Asserts that a call fails with `code`. A client retries until the call's timeout, so that is short, and is lengthened
 * if it was too short for any reply.
 */
export async function expectCode(code: string, call: (limits: CallOptions) => Promise<unknown>): Promise<void> {
  for (let timeoutMs = 250; ; timeoutMs *= 2) {
    const error = await errorOf(call({ timeoutMs }));
    if (error.code !== 'ERR_TIMEOUT' || timeoutMs > 10_000) return expect(error).toMatchObject({ code });
  }
}

/** The errors that a program gets for problems with its replica, clock, disk or a bundle, in both worlds. */
export function runErrorSuite(make: () => LibraryWorld): void {
  let world: LibraryWorld;
  let a: LibraryReplica;
  let b: LibraryReplica;
  useTwoReplicas(make, (...they) => {
    [world, a, b] = they;
  });

  describe('a session whose clock is ahead', () => {
    /** One that has seen a write of that time. */
    const sessionAt = ({ sessions }: LibraryReplica, highest: number): Session => {
      const needs = { writeNeeds: new VersionVector(), otherNeeds: new VersionVector(), keyNeeds: [] };
      return sessions.session({ token: encodeToken({ guarantees: [], highest, ...needs }, 'default') });
    };

    test('cannot write while it is far ahead of the replica', async () => {
      const inTwoDays = (Date.now() + 48 * 3_600_000) * HYBRID_TICKS_PER_MS;
      await expectCode('ERR_CLOCK_DRIFT', (limits) => sessionAt(a, inTwoDays).put('early', 'v', limits));
      expect(await a.sessions.session().get('early')).toEqual({ kind: 'absent' });
    });

    test('cannot write beyond the maximum timestamp, while other sessions still can', async () => {
      const counting = await world.start('counting', { clock: 'logical' });
      const last = sessionAt(counting, Number.MAX_SAFE_INTEGER);
      await expectCode('ERR_CLOCK_EXHAUSTED', (limits) => last.put('last', 'v', limits));
      expect(await counting.sessions.session().put('next', 'v')).toMatchObject({ kind: 'accepted' });
    });
  });

  describe('a replica', () => {
    const canLimitFiles = hasTool(whyNoFileLimit() === null, 'prlimit: apt install util-linux');

    test.runIf(canLimitFiles)(
      'with a full disk reports it until space returns, and loses the states of open scans',
      async () => {
        const session = a.sessions.session();
        for (const key of ['full/1', 'full/2']) await session.put(key, 'x'.repeat(1024 * 1024));
        const scan = await session.scan({ prefix: 'full/' });
        if (scan.kind === 'missing') throw new Error(scan.code);
        const entries = scan[Symbol.asyncIterator]();
        expect(await entries.next()).toMatchObject({ value: { key: 'full/1' } });
        // Node ignores this signal unless something in the process has listened to it, such as code that stops its
        // children.
        const ignore = (): void => undefined;
        process.on('SIGXFSZ', ignore);
        limitFiles(a.pid, 0);
        try {
          await expectCode('ERR_STORAGE', (limits) => session.put('full/3', 'v', limits));
        } finally {
          limitFiles(a.pid, null);
          process.off('SIGXFSZ', ignore);
        }
        const isAccepted = async (): Promise<boolean> => (await session.put('full/3', 'v')).kind === 'accepted';
        await eventually('it takes writes again', () => isAccepted().catch(() => false));
        expect(await errorOf(entries.next())).toMatchObject({ code: 'ERR_SNAPSHOT' });
      },
    );

    test('with corrupt data reports it for the reads that are affected', async () => {
      const dataDir = join(world.folder, 'damaged');
      {
        await using replica = await openReplica({ id: 'damaged', dataDir });
        await replica.session().put('sound', 'x'.repeat(100_000));
        await replica.session().put('damaged', 'these words');
      }
      const table = join(dataDir, 'table', 'data.mdb');
      const bytes = readFileSync(table);
      // A value is preceded by its length.
      for (let at = bytes.indexOf('these words'); at >= 0; at = bytes.indexOf('these words', at + 1))
        bytes[at - 1] = 99;
      writeFileSync(table, bytes);
      const session = (await world.start('damaged')).sessions.session();
      expect(await errorOf(session.get('damaged'))).toMatchObject({
        code: 'ERR_CORRUPT',
        message: expect.stringContaining('"damaged"'),
      });
      expect(await session.get('sound')).toMatchObject({ kind: 'found' });
    });

    test('that was reverted to older data takes a new incarnation once peers reveal the gap', async () => {
      const dataDir = join(world.folder, 'restored');
      const bundle = join(world.folder, 'restored.bundle');
      const live = async (value: string): Promise<void> => {
        await using replica = await openReplica({ id: 'restored', dataDir });
        await replica.session().put('restored', value);
        await replica.exportBundle(bundle);
      };
      await live('older');
      const putBack = keptIn(dataDir);
      await live('lost');
      putBack();
      const restored = await world.start('restored');
      expect(await errorOf(restored.sessions.importBundle(bundle))).toMatchObject({
        code: 'ERR_FORGED_STAMPS',
        message: expect.stringMatching(/the bundle of restored#\d+ is refused: it claims/),
      });
      await a.sessions.importBundle(bundle);
      await world.link(restored, a);
      await expect(world.sync(a, restored)).rejects.toThrow('ERR_FORGED_STAMPS');
      expect(await restored.sessions.session().put('restored', 'v')).toMatchObject({ kind: 'accepted' });
    });
  });

  test('a new replica that has part of a snapshot does not answer as if it were empty, and a stopped import can be resumed', async () => {
    const bundle = join(world.folder, 'folded.bundle');
    await exportFolded(bundle);
    const importFirstPart = async (connection: ReplicaConnection): Promise<void> => {
      const stopping = new AbortController();
      let calls = 0;
      const route: Route = {
        cluster: 'default',
        heard: 0,
        hear: () => undefined,
        ask: (ask, { what, deadline }) =>
          deadline.run(what, (done) => {
            // The first call asks what the replica wants, and the second sends a part of that.
            if (++calls === 2) stopping.abort();
            ask(connection, deadline.leftMs, done);
          }),
      };
      expect(await errorOf(importThrough(route, bundle, { signal: stopping.signal }))).toMatchObject({
        code: 'ERR_ABORTED',
      });
    };
    const behind = await world.start('behind', { retryWindowMs: 0 });
    await importFirstPart(world.admin(behind));
    const session = behind.sessions.session();
    const isBehind = async (): Promise<boolean> =>
      (await session.getMany(['folded/0', 'folded/1'], { timeoutMs: 250 }).then(
        () => null,
        ({ code }) => code,
      )) === 'ERR_BEHIND';
    await eventually('it has taken the first part', isBehind);
    expect(await errorOf(session.get('folded/0', { timeoutMs: 250 }))).toMatchObject({ code: 'ERR_BEHIND' });
    await session.put('folded/0', '{"seen":true}');
    await behind.sessions.importBundle(bundle, { timeoutMs: 20_000 });
    const read = await session.getMany(['folded/0', 'folded/1', 'folded/2']);
    expect(read.kind === 'found' && read.values.size).toBe(3);
  });

  describe('a bundle is refused', () => {
    /** A bundle made by a replica that is connected to no other. */
    const bundleOf = async (id: string, options: Partial<OpenOptions> = {}): Promise<string> => {
      await using replica = await openReplica({ id, ...options });
      await replica.session().put('bundled', id);
      const file = join(world.folder, `of-${id}.bundle`);
      await replica.exportBundle(file);
      return file;
    };
    const refused = async (file: string): Promise<string> => (await errorOf(a.sessions.importBundle(file))).code;

    test('if it was made under other cluster settings', async () => {
      expect(await refused(await bundleOf('tied', { tieBreak: 'lower' }))).toBe('ERR_TIE_BREAK_MISMATCH');
      expect(await refused(await bundleOf('counted', { clock: 'logical' }))).toBe('ERR_CLOCK_MISMATCH');
      expect(await refused(await bundleOf('patient', { retryWindowMs: 7 }))).toBe('ERR_RETRY_WINDOW_MISMATCH');
      expect(await refused(await bundleOf('whole', { history: 'whole' }))).toBe('ERR_HISTORY_MISMATCH');
    });

    test('only for a defect, not because its creator was since retired', async () => {
      const first = await bundleOf('retired');
      await a.sessions.importBundle(first);
      await promised<void>((done) => world.admin(a).retire({ id: 'retired' as ReplicaId }, 10_000, done));
      await a.sessions.importBundle(first);
      expect(await a.sessions.session().get('bundled')).toMatchObject({ value: 'retired' });
    });
  });

  // Runs last, since it closes them.
  test('using something that has ended or is closed fails with an error', async () => {
    await promised<void>((done) => world.admin(b).shutdown(10_000, done));
    const { code } = await errorOf(b.sessions.session().get('k', { timeoutMs: 1_000 }));
    expect(['ERR_CLOSED', 'ERR_CONN']).toContain(code);
    await a.sessions.close();
    expect(await errorOf(a.sessions.session().get('k'))).toMatchObject({ code: 'ERR_CLOSED' });
  });
}

/**
 * Reads all files of a folder. Returns a function that writes them back in place, like a disk snapshot, and removes
 * newer files.
 */
function keptIn(folder: string): () => void {
  const files = (): string[] =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .map((name) => join(folder, name))
      .filter((path) => statSync(path).isFile());
  const kept = new Map(files().map((path) => [path, readFileSync(path)]));
  return () => {
    for (const path of files()) if (!kept.has(path)) rmSync(path);
    for (const [path, bytes] of kept) writeFileSync(path, bytes);
  };
}

/** Makes a multi-part bundle of what two replicas have compacted. */
async function exportFolded(file: string): Promise<void> {
  const shop = new EmbeddedWorld();
  try {
    const c = await shop.start('c', { retryWindowMs: 0 });
    const d = await shop.start('d', { retryWindowMs: 0 });
    await shop.link(c, d);
    const session = c.sessions.session({ codec: binary });
    for (let i = 0; i < 3; i++) await session.put(`folded/${i}`, new Uint8Array(700_000));
    for (let i = 0; i < 4; i++) {
      await shop.sync(c, d, true);
      await shop.sync(d, c, true);
    }
    await c.sessions.exportBundle(file);
  } finally {
    await shop.close();
  }
}
