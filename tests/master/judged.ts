import { ClientHistory } from '../../master/output/client-history.js';
import { linesOf, play, sourceOf } from '../../master/testing/play.js';
import { readHeader } from '../../src/cli/lab/script-header.js';
import { settingsOf } from '../../src/cli/lab/script-options.js';

/** Runs the lines of a script on simulated replicas, and judges its history. */
export async function judged(texts, given = []) {
  const typed = texts.map((text, i) => ({ kind: 'text', number: i + 1, text }));
  const { options, body } = await readHeader(
    sourceOf(typed, () => false),
    '.',
  );
  const { cluster } = settingsOf([...options, ...given], {});
  const history = new ClientHistory(cluster);
  const stop = new AbortController().signal;
  const played = await play(await linesOf(body), { world: 'simulated', cluster, timeLimitMs: 300_000, stop, history });
  const { violations, script } = await history.judge();
  const refusals = played.printedBy.filter((_, i) => played.output[i].endsWith(':ERR_DEP'));
  return { ...script, ...played, violations, history, refusals };
}
