import { MISSING } from '../../group/postgres/installed.js';
import { hasChromium } from '../../support/browser.js';
import { checkStories } from './opened.js';

/*
 * Whatever a release has stored opens whole. stories.mjs says what each has written, and record.mjs adds a release.
 * tests/hub/mongo.long.test.ts checks the hubs on MongoDB.
 */

checkStories(undefined, true);
checkStories('PostgreSQL', MISSING === null);
checkStories('Chromium', hasChromium);
