import { parentPort } from 'node:worker_threads';
import { BaristaError } from '../../base/errors.js';
import { assert } from '../../base/outcome.js';
import { generatePlan } from '../../lab/sim/generate.js';
import { checkerFor } from './checker-for.js';
import { mergingOf } from './sim-merging.js';
import { runTask, type SimMessage, type SimNote, type SimTask } from './sim-task.js';

/*
 * A thread that runs the seeds that it receives, one after the other.
 */

assert(parentPort !== null, 'this runs in a thread of its own');
const port = parentPort;

port.on('message', async (task: SimTask) => port.postMessage(await answerTo(task)));

async function answerTo(task: SimTask): Promise<SimMessage> {
  try {
    const merging = await mergingOf(task.world.procedureFiles);
    const judge = await checkerFor(task.world);
    const notify = (note: SimNote): void => port.postMessage({ kind: 'note', note } satisfies SimMessage);
    return {
      kind: 'result',
      result: runTask(task, { merging, makePlan: generatePlan, judge, now: () => performance.now(), notify }),
    };
  } catch (thrown) {
    // An error loses its class when it is sent between threads.
    if (thrown instanceof BaristaError) {
      const { code, message, advice } = thrown;
      return { kind: 'refused', code, message, advice };
    }
    throw thrown;
  }
}
