import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { describeLong, describeShort, isLong } from '../../support/length.js';
import { whyNoFileLimit } from '../../system/chaos/disks.js';
import { codesOf } from './codes.js';
import { runCollectionSuite } from './collection-suite.js';
import { runConflictSuite } from './conflict-suite.js';
import { runErrorSuite } from './error-suite.js';
import { runMergeSuite } from './merge-suite.js';
import { runOpeningSuite } from './opening-suite.js';
import { isListed, METHODS, TESTED_ELSEWHERE } from './reached.js';
import { runLibrarySuite } from './suite.js';
import { runWatchSuite } from './watch-suite.js';
import { runWireSuite } from './wire-suite.js';
import { EmbeddedWorld, REACHED, RemoteWorld } from './world.js';

/*
 * The same program, with an embedded replica and with remote ones. The long run plays all suites remotely, and the
 * short run the first.
 */

describeShort('embedded', () => runLibrarySuite(() => new EmbeddedWorld()));
describe('remote', () => runLibrarySuite(() => new RemoteWorld()));
describeShort('embedded, collections', () => runCollectionSuite(() => new EmbeddedWorld()));
describeLong('remote, collections', () => runCollectionSuite(() => new RemoteWorld()));
describeShort('embedded, watching', () => runWatchSuite(() => new EmbeddedWorld()));
describeLong('remote, watching', () => runWatchSuite(() => new RemoteWorld()));
describeShort('embedded, merging', () => runMergeSuite(() => new EmbeddedWorld()));
describeLong('remote, merging', () => runMergeSuite(() => new RemoteWorld()));
describeShort('embedded, conflicts', () => runConflictSuite(() => new EmbeddedWorld()));
describeLong('remote, conflicts', () => runConflictSuite(() => new RemoteWorld()));
describeShort('embedded, errors', () => runErrorSuite(() => new EmbeddedWorld()));
describeLong('remote, errors', () => runErrorSuite(() => new RemoteWorld()));
describeShort('embedded, opening', runOpeningSuite);
describe('remote, over the wire', runWireSuite);

/* Runs last: checks what all the suites above covered. */
describe.each([isLong ? ('remote' as const) : ('embedded' as const)])('%s, all together', (world) => {
  const { methods, offered, codes } = REACHED[world];

  test('every method is listed', () => {
    expect([...offered].filter((method) => !isListed(method))).toEqual([]);
    for (const [method, file] of Object.entries(TESTED_ELSEWHERE)) {
      const text = readFileSync(new URL(`../../../${file}`, import.meta.url), 'utf8');
      expect(text.includes(`.${method.split('.')[1]}(`), `${file} calls ${method}`).toBe(true);
    }
  });

  test('every method was called', () => {
    expect(METHODS.filter((method) => !methods.has(method))).toEqual([]);
  });

  test('exactly the error codes that codes.ts does not exclude were raised', () => {
    const known = codesOf(world);
    // Only a disk that is full shows them.
    const isSkipped = (code: string): boolean =>
      whyNoFileLimit() !== null && ['ERR_STORAGE', 'ERR_SNAPSHOT'].includes(code);
    expect(known.filter((code) => !codes.has(code) && !isSkipped(code))).toEqual([]);
    expect([...codes].filter((code) => !known.includes(code))).toEqual([]);
  });
});
