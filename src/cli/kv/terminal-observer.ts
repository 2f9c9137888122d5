import { formatCount } from '../../base/printable.js';
import type { Observer } from '../../formats/observer.js';
import { printMessage } from '../print-message.js';
import { whenStopped } from '../stopping.js';
import { TerminalLine } from '../terminal-line.js';

/** Shows the progress of a dump or a load in a terminal, and saves it on a signal. `size` is that of the input. */
export function terminalObserver(verb: 'wrote' | 'loaded', size: number | null = null): Observer {
  const line = new TerminalLine(process.stderr);
  let startedMs = 0;
  return {
    note: printMessage,
    progress: ({ entries, resumed, bytes }) =>
      line.show(() => {
        const perSecond = ((entries - resumed) * 1000) / (performance.now() - startedMs);
        const part = size === null ? '' : `${Math.floor((100 * bytes) / size)} %, `;
        return `${verb} ${formatCount(entries)} entries, ${part}${formatCount(perSecond)}/s`;
      }),
    begin: (save) => {
      startedMs = performance.now();
      const restoreSignals = whenStopped(() => {
        line.clear();
        printMessage(`stopped. ${save()}`);
      });
      return () => {
        restoreSignals();
        line.clear();
      };
    },
  };
}
