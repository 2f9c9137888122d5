import { expect, test } from 'vitest';
import { EventHistory } from '../../../src/group/host/events.js';

const watched = { space: 'tree', path: '/menu', isDeep: false };
const event = (index) => ({ space: 'tree', path: '/menu', version: index, index });

test('a watch that resumes at a member restored from a snapshot is notified that it missed events', () => {
  const events = new EventHistory(10);
  expect(events.after(9, watched)).toEqual({ kind: 'missed', upTo: 10 });
  expect(events.after(10, watched)).toBeNull();
  events.applied(11, [event(11)]);
  events.applied(12, []);
  expect(events.after(4, watched)).toEqual({ kind: 'missed', upTo: 12 });
  expect(events.after(10, watched)).toMatchObject({ kind: 'events', events: [{ index: 11 }], upTo: 12 });
});
