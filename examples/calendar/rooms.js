import { json } from 'barista';

/*
 * The meeting room scheduler of "Managing Update Conflicts in Bayou" (Terry et al., SOSP 1995, section 2). A room's key
 * holds its meetings. A request lists times in order of preference, and gets the first one that is free. A request that
 * fits nowhere goes to a separate list, for manual resolution.
 */

const isMeeting = (it) => typeof it?.title === 'string' && Number.isInteger(it?.from) && Number.isInteger(it?.to);
const overlap = (a, b) => a.from < b.to && b.from < a.to;

/** A room: its meetings in order of start time, and the requests that did not fit. Times are minutes since 1970. */
export const room = json(
  (value) => Array.isArray(value?.meetings) && value.meetings.every(isMeeting) && Array.isArray(value.unplaced),
);

/** A request: a title, and times in order of preference. */
export const wish = json((value) => typeof value?.title === 'string' && Array.isArray(value.times));

/** The procedure's codec must accept both rooms and requests. */
const either = json();

export const book = {
  name: 'book-room',
  version: 1,
  codec: either,
  merge({ value, current = { meetings: [], unplaced: [] }, spend }) {
    const { title, times } = value;
    spend(times.length * current.meetings.length);
    const time = times.find((time) => !current.meetings.some((meeting) => overlap(meeting, time)));
    if (time === undefined) return { ...current, unplaced: [...current.unplaced, title] };
    const meetings = [...current.meetings, { title, ...time }].sort((a, b) => a.from - b.from);
    return { ...current, meetings };
  },
  samples: [
    {
      title: 'budget',
      times: [
        { from: 540, to: 600 },
        { from: 600, to: 660 },
      ],
    },
    { title: 'design', times: [{ from: 570, to: 630 }] },
    {
      title: 'tea',
      times: [
        { from: 600, to: 615 },
        { from: 615, to: 630 },
      ],
    },
  ],
};

export default book;
