import type { Job } from '../messages.js';
import { runJob } from './run-job.js';

addEventListener('message', ({ data }: MessageEvent<Job>) => {
  runJob(data, (runs) => postMessage({ kind: 'progress', runs })).then((outcome) => postMessage(outcome), reportError);
});
