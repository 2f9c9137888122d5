import { expect, test } from 'vitest';
import { increment, Sites } from './sites.js';

test('a busy counter with hidden writes counts a late write', () => {
  const [office, van, ship] = new Sites().cluster('office', 'van', 'ship');
  ship.write('sold', increment(100));
  for (let sale = 0; sale < 2; sale++) van.write('sold', increment(1_000));
  office.pullSome(van, 1);
  for (let sale = 0; sale < 40; sale++) office.write('sold', increment(1));
  expect([office.storage.history('sold').length, office.get('sold')]).toEqual([41, '40']);

  office.pull(ship);
  expect(office.get('sold')).toBe('140');
  office.pull(van);
  expect(office.get('sold')).toBe('2140');
});
