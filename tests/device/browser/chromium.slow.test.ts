import { describe } from 'vitest';
import { hasChromium } from '../../support/browser.js';
import { browserHazards, cacheHazard, diskHazards } from './browser-hazards.js';
import { startChromium, useBrowser } from './browsers.js';
import { serverHazards } from './server-hazards.js';

describe.skipIf(!hasChromium)('a device in Chromium', () => {
  const browser = useBrowser(startChromium);
  serverHazards(browser);
  browserHazards(browser);
  diskHazards(browser);
  cacheHazard(browser);
});
