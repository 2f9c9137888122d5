import { createReadStream } from 'node:fs';
import { exitWhenOutputFails } from './failure.js';
import { type Actions, runProgram, type Screen } from './program.js';

/** The process's standard output and standard error. */
export const screen: Screen = {
  out: (text) => {
    // A reader of the help, such as `head`, may have closed the pipe.
    exitWhenOutputFails();
    process.stdout.write(text);
  },
  error: (text) => void process.stderr.write(text),
};

/** The real implementations of the commands, each loaded on demand. */
export const actions: Actions = {
  async master(request) {
    const { runMaster } = await import('./lab/run-master.js');
    await runMaster(request);
  },
  async test(request) {
    const { runTests } = await import('./test/test-run.js');
    await runTests(request);
  },
  async playground(request) {
    const { runPlayground } = await import('./playground/playground-run.js');
    await runPlayground(request);
  },
  async server(options) {
    const { startServer } = await import('../server/start.js');
    await startServer(options);
  },
  async cluster(request) {
    const { runCluster } = await import('./server/cluster-run.js');
    await runCluster(request);
  },
  async certs(request) {
    const { makeCertificates } = await import('./admin/certs-run.js');
    process.stdout.write(makeCertificates(request));
  },
  async hub(request) {
    const { runHub } = await import('./hub/hub-run.js');
    return runHub(request);
  },
  async repair(request) {
    const { runRepair } = await import('./server/repair-run.js');
    return runRepair(request);
  },
  async sim(request) {
    const { runSim } = await import('./lab/sim-run.js');
    return runSim(request);
  },
  async check(request) {
    const { runCheck } = await import('./lab/check-run.js');
    return runCheck(request);
  },
  async metadr(words) {
    const { runShell } = await import('../gateways/metadr/shell.js');
    const { forStandardOutput } = await import('./terminal-output.js');
    const { asUtf8 } = await import('../formats/text-encoding.js');
    exitWhenOutputFails();
    return runShell(words, {
      input: asUtf8(process.stdin),
      read: (path) => asUtf8(path === '-' ? process.stdin : createReadStream(path)),
      out: (bytes) => new Promise((resolve) => process.stdout.write(forStandardOutput(bytes), () => resolve())),
      error: (text) => void process.stderr.write(text),
    });
  },
  async resqlite(words) {
    const { runResqlite } = await import('./gateways/resqlite-run.js');
    return runResqlite(words);
  },
  async client(request) {
    const { runClient } = await import('./kv/client-run.js');
    return runClient(request);
  },
  async metadrServer(request) {
    const { runMetadrServer } = await import('./gateways/metadr-server-run.js');
    return runMetadrServer(request, (words) => runProgram(words, actions, screen));
  },
};
