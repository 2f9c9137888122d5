import { type Command, Option } from 'commander';
import { addCommand, localRequestOf, type Run, requestOf } from '../kv/client-command.js';
import { portOrAny } from '../option-values.js';

const HELP = `
The console finds the other replicas through their links, and has the
permissions of your certificate or token. It listens only on 127.0.0.1, and runs
until Ctrl-C. With --engine, --at is optional.

It prints a URL with a secret that works once, and the next URL when that one is
used. With --json, each is a line: {"console": string}.
See docs/operate/console.md.

Exit status:
  1  no replica is reachable, access is denied, or the port is in use
  2  invalid option

Examples:
  barista console --at 127.0.0.1:7070
  barista console --at db1.example:7070 --tls-cert ana.crt --port 7090
  barista console --engine postgres://hub@db.example/chain`;

export function addConsoleCommand(program: Command, run: Run): void {
  const command = addCommand(program, 'console', 'each')
    .summary('see the cluster and resolve conflicts in a browser')
    .description("Serves a web page with the cluster's replicas, keys, conflicts and group, and the sites of a hub.")
    .addOption(new Option('--port <port>', 'the port of the page').argParser(portOrAny).default(0, 'a free one'))
    .addOption(
      new Option('--engine <url>', 'also show the hub in this database, a postgres:// or mongodb:// URL').env(
        'BARISTA_ENGINE',
      ),
    )
    .option('--json', 'print JSON, for programs')
    .addHelpText('after', HELP);
  const load = async () => (await import('./console-run.js')).handleConsole;
  command.action(async ({ at, engine = '' }: { at?: unknown; engine?: string }) =>
    run(at === undefined && engine !== '' ? localRequestOf(command, load) : await requestOf(command, load)),
  );
}
