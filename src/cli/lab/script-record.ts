import type { ClusterOptions } from '../../../master/cluster/cluster.js';
import { ClientHistory } from '../../../master/output/client-history.js';
import type { Drawing } from '../../../master/picture/drawing.js';
import { checkPictureFile } from '../../../master/picture/picture-file.js';
import { printable } from '../../base/printable.js';
import { describeScriptReport } from '../../lab/check/script-report.js';
import type { Plan } from '../../lab/sim/plan.js';
import type { PlanChecker } from '../../lab/sim/verdict.js';
import { outputPath } from '../file-argument.js';
import { checkerFor, recordingCheckerFor } from './checker-for.js';
import { HistoryFile } from './history-file.js';
import type { MasterRequest } from './master-request.js';

/** The history of a run of `barista master`, for --record and --anomalies. */
export class ScriptRecord extends ClientHistory {
  readonly #path: string | undefined;
  readonly #printError: (text: string) => void;
  #hasSimulated = false;

  /** Throws ERR_OPTION if the file cannot be written, or is the script. */
  constructor({ historyFile, script }: MasterRequest, cluster: ClusterOptions, printError: (text: string) => void) {
    if (historyFile !== undefined)
      checkPictureFile(outputPath(historyFile), script.kind === 'file' ? script.path : null);
    super(cluster);
    this.#path = historyFile;
    this.#printError = printError;
  }

  readonly checkerFor = (plan: Plan): Promise<PlanChecker> => {
    this.#hasSimulated = true;
    return this.#path === undefined ? checkerFor(plan) : recordingCheckerFor(plan, this.#path);
  };

  /** Prints the verdict, and marks it in the picture. Returns the exit status. */
  async report(picture: Drawing | null): Promise<number> {
    const { ok, violations, script } = await this.judge();
    const lines = [
      ...violations.map(({ check, message }) => `violation ${check}: ${message}`),
      ...describeScriptReport(script),
    ];
    for (const line of lines) this.#printError(`${printable(line)}\n`);
    picture?.mark(script.anomalies);
    return ok ? 0 : 1;
  }

  /** Writes what has run so far. A file holds one history, so that of a simulation stays. */
  save(): void {
    if (this.#path === undefined) return;
    if (this.#hasSimulated) {
      if (this.hasClients)
        this.#printError("barista: the record has the last simulation, and not the script's own clients\n");
      return;
    }

    const file = new HistoryFile(this.#path);
    file.add(this.header);
    for (const event of this.events) file.add(event);
    file.close();
  }
}
