import { expect, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';
import { onlyLong } from '../support/length.js';
import { play } from './open-form-oracle.js';

const LINKS = ['session', 'online', 'leaving', 'offline'];

/** Waits of an hour let the servers compact between the saves. */
function settingsOf(names) {
  let all = [[]];
  for (const name of names) all = all.flatMap((some) => LINKS.map((link) => [...some, [name, link]]));
  return all.flatMap((people) => {
    const areAway = people.filter(([, link]) => link === 'leaving' || link === 'offline').length > 1;
    const orders = areAway ? [false, true] : [false];
    return orders.flatMap((isReversed) => [2_000, 3_600_000].map((waitMs) => ({ people, isReversed, waitMs })));
  });
}

const check = async (setting) => expect(await play({ createCluster, json }, setting)).toEqual([]);
const THREE = settingsOf(['ana', 'ben', 'cem']);

test.each(settingsOf(['ana', 'ben']))('two open forms: %j', { timeout: 120_000 }, check);
test.each(THREE.filter((_, at) => at % 47 === 20))('three open forms: %j', { timeout: 120_000 }, check);
for (const setting of THREE)
  onlyLong(`three open forms, in all settings: ${JSON.stringify(setting)}`, { timeout: 600_000 }, () => check(setting));
