import type { ScriptLine } from '../../src/formats/script-source.js';
import { ClientHistory } from '../output/client-history.js';
import { type Played, type PlayOptions, play } from './play.js';

/** Runs a script as `play` does, and judges its history. `judge` then fails the run for each anomaly or violation. */
export async function playForAnomalies(lines: readonly ScriptLine[], options: PlayOptions): Promise<Played> {
  const history = new ClientHistory(options.cluster);
  const played = await play(lines, { ...options, history });
  if (played.incidents.length > 0) return played;
  const { violations, script: report } = await history.judge();
  options.drawing?.mark(report.anomalies);
  return { ...played, judged: { report, violations } };
}
