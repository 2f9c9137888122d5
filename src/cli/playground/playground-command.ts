import { type Command, Option } from 'commander';
import { portOrAny } from '../option-values.js';

/** The request of `barista playground`. */
export interface PlaygroundRequest {
  readonly port?: number;
  readonly out?: string;
}

/** Bookmarks and the browser's drafts belong to a port, so it is the same at each start. */
export const PLAYGROUND_PORT = 7095;

const HELP = `
The replicas run inside the page, which sends no requests. Without --out, the
command listens on 127.0.0.1 until Ctrl-C. See docs/start/playground.md.

Exit status:
  1  the port of --port is in use, or the write failed
  2  invalid option or path

Examples:
  barista playground
  barista playground --out playground.html`;

export function addPlaygroundCommand(program: Command, run: (request: PlaygroundRequest) => Promise<void>): void {
  program
    .command('playground')
    .summary('edit, run and explore scripts in a browser')
    .description('Serves a web page that runs scripts on simulated replicas, with the lessons on Bayou.')
    .addOption(
      new Option('--port <port>', `the port of the page; 0: a free one (default: ${PLAYGROUND_PORT})`).argParser(
        portOrAny,
      ),
    )
    .addOption(
      new Option('--out <file>', 'write the page as one HTML file that works offline, and exit').conflicts('port'),
    )
    .addHelpText('after', HELP)
    .action((request: PlaygroundRequest) => run(request));
}
