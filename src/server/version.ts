import { readFileSync } from 'node:fs';

/** Returns the package version, whether this file runs from source or built. */
export function version(): string {
  for (const up of ['../../', '../../../']) {
    try {
      const text = readFileSync(new URL(`${up}package.json`, import.meta.url), 'utf8');
      const manifest: unknown = JSON.parse(text);
      if (typeof manifest === 'object' && manifest !== null && 'version' in manifest) return String(manifest.version);
    } catch {
      // The file may be one directory further up.
    }
  }
  return 'unknown';
}
