import { describe } from 'vitest';
import { hasTool } from '../../support/tools.js';
import { browserHazards } from './browser-hazards.js';
import { useBrowser } from './browsers.js';
import { serverHazards } from './server-hazards.js';
import { hasWebKit, startWebKit } from './webkit.js';

const isInstalled = hasTool(hasWebKit(), 'WebKitGTK: apt-get install webkit2gtk-driver xvfb xauth dbus-daemon');

// Under WebDriver, WebKit keeps its storage in memory, so the hazards of a disk do not apply.
describe.skipIf(!isInstalled)('a device in WebKitGTK', () => {
  const browser = useBrowser(startWebKit);
  serverHazards(browser);
  browserHazards(browser);
});
