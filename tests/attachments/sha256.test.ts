import { createHash, randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { plainSha256 } from '../../src/attachments/sha256.js';

test('the SHA-256 for pages without WebCrypto agrees with that of Node.js around every padding boundary', () => {
  for (const length of [...Array(130).keys(), 262_144]) {
    const bytes = randomBytes(length);
    expect(Buffer.from(plainSha256(bytes)).toString('hex')).toBe(createHash('sha256').update(bytes).digest('hex'));
  }
});
