import { expect, test } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { makeBlock, readBlock, START } from '../../../src/client/bundle/format.js';
import { checkSignature } from '../../../src/client/bundle/signature.js';
import { bundlePart, encoded } from '../../../src/rpc/kv/bundle-codec.js';
import { readAttachments } from '../../../src/server/backup/attachments.js';
import { ATTACHMENTS_SECTION, DEFECTS_SECTION, readDefects } from '../../../src/server/backup/sections.js';
import { bytesIn } from '../../client/bundle/memory.js';

/* A size above its limit is refused before any of the announced bytes are read from the file. */

test('a block of a bundle has at most about 16 MiB', async () => {
  const head = Buffer.alloc(9, 1);
  head.writeUInt32BE(17 * 2 ** 20, 1);
  const bytes = { size: 2 ** 30, read: (_at, _length, done) => done(succeed(head)) };
  await expect(promised((done) => readBlock(bytes, START.next, done))).rejects.toThrow('the block header is invalid');
});

test('a signature has at most 8 certificates', async () => {
  const signed = { signature: { certificates: Array(9).fill(new Uint8Array()) } };
  await expect(promised((done) => checkSignature({ signed }, {}, 0, done))).rejects.toThrow('more than 8 certificates');
});

test('a section that is read into memory has a limit', async () => {
  const sections = new Map([[DEFECTS_SECTION, { length: 2 ** 30 }]]);
  await expect(readDefects({ sections })).rejects.toThrow('has more than');
});

test("an attachment's entry has at most 32 KiB", async () => {
  const chunk = { name: ATTACHMENTS_SECTION, length: 2 ** 30, offset: 0, bytes: Buffer.alloc(40_000, ' ') };
  const { bytes } = makeBlock('part', encoded(bundlePart, { writes: [], store: null, chunk }), START.next);
  const sections = new Map([[chunk.name, { name: chunk.name, length: 2 ** 30, first: START.next }]]);
  const bundle = { sections, head: { terms: {} }, bytes: bytesIn(Buffer.concat([START.bytes, bytes])) };
  await expect(readAttachments(bundle)).rejects.toThrow('has an invalid entry');
});
