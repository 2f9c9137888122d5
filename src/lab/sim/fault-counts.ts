type Counts = Readonly<Record<string, number>>;

/** The kinds that count each message that a fault of the network has lost, delayed or repeated. */
const OF_MESSAGES: ReadonlySet<string> = new Set([
  'clog',
  'delay',
  'cut',
  'duplication',
  'loss',
  'mute',
  'narrow',
  'out-of-reach',
  'reordering',
  'silence',
  'slow-link',
]);

/** Divides the counts of a run. One partition disturbs hundreds of messages, so those are no faults of their own. */
export function divideFaults(counts: Counts): { readonly faults: Counts; readonly messages: Counts } {
  const those = (isOfMessages: boolean): Counts =>
    Object.fromEntries(Object.entries(counts).filter(([kind]) => OF_MESSAGES.has(kind) === isOfMessages));
  return { faults: those(false), messages: those(true) };
}
