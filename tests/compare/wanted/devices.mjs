/** The wanted differences in the traffic of devices. wanted.mjs describes an entry. */

export const DEVICES = [
  {
    after: '0.7.0',
    changelog: 'A device no longer downloads the values that it has put.',
    matches: ({ aspect, before, now }) => aspect === 'bytes' && now < before,
  },
];
