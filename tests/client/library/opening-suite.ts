import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { type EmbeddedReplica, type OpenOptions, openReplica } from '../../../src/server/library.js';
import { errorOf, REACHED } from './world.js';

/** Errors that only a program with an embedded replica gets. */
export function runOpeningSuite(): void {
  const folder = mkdtempSync(join(tmpdir(), 'barista-opening-'));
  const dataDir = join(folder, 'till');
  let till: EmbeddedReplica;
  beforeAll(async () => {
    till = await openReplica({ id: 'till', dataDir, listen: 0 });
  });
  afterAll(async () => {
    await till.close();
    rmSync(folder, { recursive: true, force: true });
  });

  const refusal = async (options: Partial<OpenOptions>): Promise<string> => {
    const opened = openReplica({ id: 'till', ...options });
    return (await errorOf(REACHED.embedded.opening(opened))).code;
  };

  test('a replica does not open with an invalid name or address', async () => {
    expect(await refusal({ id: '' })).toBe('ERR_INVALID_ID');
    expect(await refusal({ listen: till.address?.port ?? 0 })).toBe('ERR_PORT_IN_USE');
    // An address that is kept for documentation.
    expect(await refusal({ listen: '192.0.2.1:0', insecure: true })).toBe('ERR_START');
  });

  test('an option with a wrong name or type is refused, with advice', async () => {
    for (const [options, message] of [
      [undefined, '{ id: "till" }'],
      ['till', '{ id: "till" }'],
      [{}, '{ id: "till" }'],
      [{ id: 'a', port: 7070 }, 'did you mean "listen"'],
      [{ id: 'a', dir: './a' }, 'did you mean "dataDir"'],
      [{ id: 'a', listen: 0, group: 'g', sql: 'true' }, 'sql must be a boolean'],
      [{ id: 'a', listen: '70700' }, '70700 is not a valid port'],
      [{ id: 'a', path: '/data' }, 'did you mean "dataDir"'],
      [{ id: 'a', dataDir: 7 }, 'not a number'],
      [{ id: 'a', listen: 0, peers: '127.0.0.1:7070' }, 'not a string'],
    ] as const) {
      await expect(openReplica(options as never), message).rejects.toThrow(message);
    }
    await expect(connect('127.0.0.1:7070' as never)).rejects.toThrow('{ endpoints: ["127.0.0.1:7070"] }');
    await expect(connect({ url: '127.0.0.1:7070' } as never)).rejects.toThrow('did you mean "endpoints"');
  });

  test('a replica is not opened over the data of another id', async () => {
    const other = join(folder, 'other');
    await (await openReplica({ id: 'another', dataDir: other })).close();
    expect(await refusal({ dataDir: other })).toBe('ERR_IDENTITY');
  });

  test('a replica is not opened over data that is in use, copied or damaged', async () => {
    expect(await refusal({ dataDir })).toBe('ERR_LOCKED');
    const copy = join(folder, 'copy');
    cpSync(dataDir, copy, { recursive: true });
    expect(await refusal({ dataDir: copy })).toBe('ERR_COPIED');
    writeFileSync(join(copy, 'replica.json'), 'damaged');
    expect(await refusal({ dataDir: copy })).toBe('ERR_CORRUPT');
  });
}
