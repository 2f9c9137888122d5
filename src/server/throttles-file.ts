import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkId } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import { checkThrottle } from '../base/flow/link-limit.js';
import { codeOf, fileFailure } from '../disk/node/file-failure.js';
import { replaceFile } from '../disk/node/replace-file.js';
import type { ThrottleRequest } from '../kv/core/messages/admin.js';
import type { ThrottleStore } from '../kv/driver/link-limits.js';

/** Stores the throttles in `throttles.json` in the data directory. Earlier versions ignore it. */
export function throttlesFile(dataDir: string): ThrottleStore {
  const file = join(dataDir, 'throttles.json');
  return {
    load: () => {
      let text: string;
      try {
        text = readFileSync(file, 'utf8');
      } catch (thrown) {
        if (codeOf(thrown) === 'ENOENT') return [];
        throw fileFailure(thrown, 'read', file);
      }
      const stored = parsed(text);
      if (stored !== null) return stored;
      throw new BaristaError('ERR_CORRUPT', `${file} is corrupt: fix it, or delete it and throttle the links again`);
    },
    save: (throttles) => replaceFile(file, `${JSON.stringify(throttles, null, 2)}\n`),
  };
}

/** Returns null if the text is malformed. */
function parsed(text: string): readonly ThrottleRequest[] | null {
  try {
    const stored = JSON.parse(text) as readonly ThrottleRequest[];
    const isValid = (it: ThrottleRequest): boolean =>
      (it.peer === null || checkId(it.peer) === null) && checkThrottle(it) === null;
    return stored.every(isValid) ? stored : null;
  } catch {
    return null;
  }
}
