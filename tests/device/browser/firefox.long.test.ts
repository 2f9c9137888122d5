import { describe } from 'vitest';
import { hasTool } from '../../support/tools.js';
import { browserHazards, diskHazards } from './browser-hazards.js';
import { findFirefox, startFirefox, useBrowser } from './browsers.js';
import { serverHazards } from './server-hazards.js';

const hasFirefox = hasTool(findFirefox() !== undefined, 'Firefox ESR: apt-get install firefox-esr');

describe.skipIf(!hasFirefox)('a device in Firefox', () => {
  const browser = useBrowser(startFirefox);
  serverHazards(browser);
  browserHazards(browser);
  diskHazards(browser);
});
