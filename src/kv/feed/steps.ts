/**
 * Visits the keys after `after`, or from the first if that is null. To end the step early, its visitor returns
 * `pauseAt(key)`, which is false.
 */
type Step = (after: string | null, pauseAt: (key: string) => false) => void;

/**
 * Divides a walk over keys into steps, and yields the last key of each step that paused. The replica may change between
 * two steps, so the next one continues from that key, and holds no iterator.
 */
export function* inSteps(step: Step): Generator<string, void> {
  let after: string | null = null;
  for (;;) {
    const paused: { at: string | null } = { at: null };
    step(after, (key) => {
      paused.at = key;
      return false;
    });
    if (paused.at === null) return;
    after = paused.at;
    yield after;
  }
}
