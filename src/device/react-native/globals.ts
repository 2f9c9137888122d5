import { BaristaError } from '../exports.js';

type Need = readonly [global: string, works: () => boolean, name: string, module: string];

/** The globals that some version of React Native lacks, or has only in part. */
const NEEDS: readonly Need[] = [
  [
    'crypto.getRandomValues',
    () => typeof crypto.getRandomValues === 'function',
    'react-native-get-random-values',
    'react-native-get-random-values',
  ],
  // This entry precedes fast-text-encoding, which would otherwise install a decoder that lacks `fatal`.
  ['TextDecoder with the option fatal', decodesStrictly, '@bacons/text-decoder', '@bacons/text-decoder/install'],
  ['TextEncoder', () => new TextEncoder().encode('\xe9').length === 2, 'fast-text-encoding', 'fast-text-encoding'],
  ['atob and btoa', () => atob(btoa('a')) === 'a', 'core-js', "core-js/stable/atob' and 'core-js/stable/btoa"],
  ['URL', () => new URL('http://a/b').pathname === '/b', 'react-native-url-polyfill', 'react-native-url-polyfill/auto'],
];

/** Throws ERR_OPTION, which names all missing globals and their packages. */
export function checkGlobals(): void {
  // Without it, `for await` cannot read a scan. Expo defines it in the same way.
  (Symbol as { asyncIterator: symbol }).asyncIterator ??= Symbol.for('Symbol.asyncIterator');
  const missing = NEEDS.filter(([, works]) => !holds(works));
  if (missing.length === 0) return;
  // React Native shows only the message of an error.
  const message = missing.map(([global, , name]) => `${global} is missing; install the package ${name}`).join('. ');
  const modules = missing.map(([, , , module]) => `'${module}'`).join(' and ');
  throw new BaristaError('ERR_OPTION', message, {
    advice: `Import ${modules} in the entry file, before all other modules.`,
  });
}

/** A decoder that replaced invalid bytes would corrupt binary values. */
function decodesStrictly(): boolean {
  const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
  return decoder.decode(Uint8Array.of(0x61)) === 'a' && !holds(() => decoder.decode(Uint8Array.of(0xff)) !== undefined);
}

function holds(test: () => boolean): boolean {
  try {
    return test();
  } catch {
    return false;
  }
}
