import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { checkPictureFile, writePictureFile } from '../../../master/picture/picture-file.js';
import type { BaristaError } from '../../base/errors.js';
import { printable } from '../../base/printable.js';
import { listenAt } from '../../net/listen.js';
import { resultsBeside } from '../file-argument.js';
import { PLAYGROUND_PORT, type PlaygroundRequest } from './playground-command.js';

/** True if scripts/bundle.mjs has bundled the command line, beside the page. */
declare const IS_BUNDLED: true | undefined;

const CONNECTIONS_MAX = 64;

/** Writes the page, or serves it until the process exits. It has no secret and no access to anything. */
export async function runPlayground({ port, out }: PlaygroundRequest): Promise<void> {
  const folder = typeof IS_BUNDLED === 'boolean' ? './' : '../../bin/';
  const page = readFileSync(new URL(`${folder}playground.html`, import.meta.url), 'utf8');
  if (out !== undefined) {
    checkPictureFile(out, null);
    writePictureFile(out, page);
    resultsBeside(out).write(`Wrote ${printable(out)}. Open it in a browser, or put it on any web server.\n`);
    return;
  }
  const server = createServer(({ url = '' }, response) => {
    if (url.split('?')[0] === '/') response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(page);
    else response.writeHead(404).end();
  });
  server.maxConnections = CONNECTIONS_MAX;
  const host = '127.0.0.1';
  const bound = await listenAt(server, { host, port: port ?? PLAYGROUND_PORT }).catch((error: BaristaError) => {
    if (port !== undefined || error.code !== 'ERR_PORT_IN_USE') throw error;
    process.stderr.write(
      `barista: port ${PLAYGROUND_PORT} is in use, perhaps by another playground, so this one takes a free port.\n  A browser keeps its drafts for each port. To find them again, choose one with --port.\n`,
    );
    return listenAt(server, { host, port: 0 });
  });
  process.stdout.write(
    `Open the playground in a browser:\n  http://127.0.0.1:${bound.port}/\n\nPress Ctrl-C to stop.\n`,
  );
}
