import { describe, expect, onTestFinished, test } from 'vitest';
import { fromBase64, toBase64 } from '../../src/base/base64.js';

function withoutNative() {
  for (const [holder, name] of [
    [Uint8Array, 'fromBase64'],
    [Uint8Array.prototype, 'toBase64'],
  ]) {
    const native = Object.getOwnPropertyDescriptor(holder, name);
    delete holder[name];
    onTestFinished(() => void Object.defineProperty(holder, name, native));
  }
}

describe.each([
  ['with native methods', () => {}],
  ['without them, as in Safari 15.4', withoutNative],
])('Base64 %s', (_, prepare) => {
  test.each([0, 1, 2, 3, 8_192, 200_000])('converts %i bytes', (length) => {
    prepare();
    const bytes = Uint8Array.from({ length }, (_, at) => at * 7 + 250);
    const text = Buffer.from(bytes).toString('base64');
    expect(toBase64(bytes)).toBe(text);
    expect([fromBase64(text), fromBase64(text.replace(/=+$/, ''))]).toEqual([bytes, bytes]);
  });

  test.each(['A', 'AA=A', 'AA-_', 'é==='])('refuses %s', (text) => {
    prepare();
    expect(() => fromBase64(text)).toThrow();
  });
});
