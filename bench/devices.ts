import { browserRows } from './device-browser.js';
import { serverRows } from './device-server.js';
import { report } from './measure.js';

/* What a device costs in a browser, and what it costs its server. A ratio below 1 favours Barista. */

report('devices', [...(await browserRows()), ...(await serverRows())]);
