import { compareReleases } from './shop.mjs';
import { COMPACTED_ORIGINALS, CORRECTIONS, SKIP, SKIP_AHEAD } from './stories/clocks.mjs';
import { BROWSER, DEVICE, QUIET_EDITS } from './stories/devices.mjs';
import { GROUP, RETRIES } from './stories/group.mjs';
import { HUBS } from './stories/hub.mjs';
import { REPLICAS } from './stories/replicas.mjs';
import { LATE, RESUBMITTED } from './stories/returning.mjs';
import { TRANSFERS } from './stories/transfers.mjs';

/**
 * A story has:
 *
 * - `name`, which is that of its fixture.
 * - `first` and `last`, the releases that can play it. Without them, all can.
 * - `write(shop)`, which a release runs once. Its fixtures stay as they are, so a new step needs `shop.since`.
 * - `checks`, each of which the checkout runs on its own copy of the files. They expect what `write` has written.
 * - `needs`: the program that it needs, if any.
 */
const STORIES = [
  REPLICAS,
  LATE,
  RESUBMITTED,
  TRANSFERS,
  CORRECTIONS,
  COMPACTED_ORIGINALS,
  SKIP,
  SKIP_AHEAD,
  GROUP,
  RETRIES,
  DEVICE,
  BROWSER,
  QUIET_EDITS,
  ...HUBS,
];

export function storiesOf(release) {
  const isIn = ({ first = release, last = release }) =>
    compareReleases(first, release) <= 0 && compareReleases(release, last) <= 0;
  return STORIES.filter(isIn);
}
