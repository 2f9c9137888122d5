import { type Command, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { LOG_LEVELS, type LogLevel } from '../../server/log.js';
import { formOptions } from '../form-options.js';
import { metricsTokenOption } from '../metrics-options.js';
import { host, id, oneOf, portOrAny, RepeatedOption, ttl } from '../option-values.js';
import { addAction, addParent } from '../subcommands.js';
import { tlsKeyOption } from '../tls-options.js';

export interface HubFlags {
  readonly host: string;
  readonly port: number;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly metricsPort?: number;
  readonly metricsHost: string;
  readonly metricsTokenFile?: string;
  readonly insecure?: true;
  readonly logLevel: LogLevel;
  readonly feeds?: readonly string[];
  readonly prefixes?: readonly string[];
  readonly archive?: readonly string[] | false;
  readonly prefix?: readonly string[];
  readonly siteCa?: string;
  readonly newToken?: true;
  readonly feed: string;
  readonly replace?: true;
  readonly dryRun?: true;
  readonly behind?: number;
  readonly json?: true;
  readonly id?: string;
  readonly dataDir?: string;
  readonly accept?: string;
  readonly reject?: true;
  readonly yes?: true;
}

export interface HubRequest {
  readonly engine: string;
  readonly action: string;
  /** The arguments of the action, and then its options. */
  readonly given: readonly unknown[];
}

const HELP = `
Each site is a cluster of its own. Its replicas, started with --hub, send their
changes to stateless workers, which store them in PostgreSQL or MongoDB. Feeds
carry writes from the hub to the sites. See docs/operate/hub.md.

Examples:
  export BARISTA_ENGINE=postgres://hub@db.example/chain
  barista hub init
  barista hub serve --port 7080
  barista hub add shop-17 --feeds all,north > shop-17.token
  barista hub put --feed all price/espresso 2.40
  barista hub status --behind 1h`;

type Define = (
  syntax: string,
  summary: string,
  help?: { readonly details?: string; readonly failure?: string },
) => Command;

export function addHubCommand(program: Command, run: (request: HubRequest) => Promise<void>): void {
  const description = 'Runs and manages a hub, which gathers the keys of many clusters in one database.';
  const parent = addParent(program, 'hub', "gather many clusters' data in PostgreSQL or MongoDB", description, HELP);
  const action: Define = (syntax, summary, { details, failure = 'failure' } = {}) => {
    const engine = new Option('--engine <url>', 'the database, as a postgres:// or mongodb:// URL');
    const command = addAction(parent, syntax, summary, details)
      .addOption(engine.env('BARISTA_ENGINE').makeOptionMandatory())
      .addHelpText('after', `\nExit status:\n  0  success\n  1  ${failure}\n  2  invalid option`);
    return command.action(() => {
      const { engine, ...flags } = command.opts<{ engine: string }>();
      return run({ engine, action: command.name(), given: [...command.processedArgs, flags] });
    });
  };
  action('init', "create the hub's tables");
  addServe(action);
  addSiteActions(action);
  addDataActions(action);
}

function addServe(action: Define): void {
  action('serve', 'run a worker')
    .option('--host <host>', 'the address to listen on', host, '127.0.0.1')
    .option('--port <port>', 'the port; 0 picks a free one', portOrAny, 7080)
    .option('--tls-cert <file>', "the worker's certificate chain; it then accepts only TLS")
    .addOption(tlsKeyOption())
    .option('--metrics-port <port>', 'serve /metrics for Prometheus on this port', portOrAny)
    .option('--metrics-host <host>', 'the address for --metrics-port to listen on', host, '127.0.0.1')
    .addOption(metricsTokenOption())
    .option('--insecure', 'let other machines read the metrics without a token')
    .option('--log-level <level>', 'debug, info, warn or off', oneOf(LOG_LEVELS), 'info')
    .option('--json', 'log JSON in a terminal too')
    .hook('preAction', (command) => {
      const { tlsKey, tlsCert } = command.opts<HubFlags>();
      if (tlsKey !== undefined && tlsCert === undefined)
        throw new BaristaError('ERR_OPTION', '--tls-key requires --tls-cert');
    });
}

function addSiteActions(action: Define): void {
  action('add <SITE>', 'register a site and print its token, or change it')
    .option('--feeds <names>', 'the feeds that the site receives (default: "all")', names)
    .option(
      '--prefixes <prefixes>',
      'send only the keys with these prefixes, separated by commas; "*" for all keys',
      sentPrefixes,
    )
    .option(
      '--archive <prefixes>',
      'archive the deleted, expired and replaced values under these prefixes, instead of the earlier ones; "" for all keys',
      prefixes,
    )
    .option('--no-archive', 'archive nothing more')
    .option('--site-ca <file>', "accept replica certificates from the site's CA, and create no token")
    .option('--new-token', "replace the site's token");
  action('status', "print each replica's last contact, backlog and feeds", {
    failure: 'failure, or --behind lists a site',
  })
    .option('--behind <duration>', 'list only sites with a problem, or not caught up for this long', ttl)
    .option('--json', 'print JSON');
  action('revoke <SITE>', "reject the site's token and certificates", { details: 'Its rows stay.' });
  action('rename <SITE> <NAME>', 'rename a site and its rows', { details: 'Its replicas need no change.' });
  action('remove <SITE>', 'delete a site, its rows and its archive').option(
    '--yes',
    'delete them, instead of showing what matches',
  );
  action('forget <SITE> <REPLICA>', 'drop a replica that is gone from the status');
  action('retry <SITE>', 'try again to store the rows that were set aside');
  action('review <SITE>', 'list, accept or reject the writes of revoked replicas that the site ignores')
    .option('--accept <writes>', "let the site recover a replica's writes, or those up to a stamp")
    .addOption(new Option('--reject', "take the remaining writes out of the site's rows").conflicts('accept'))
    .option('--json', 'print JSON');
  action('restore <SITE>', "create a data directory from the site's rows")
    .requiredOption('--id <id>', 'the ID of the new replica', id)
    .requiredOption('--data-dir <dir>', 'an empty or new directory');
  action('reset <SITE>', 'have the site send everything again', {
    details: 'The hub then removes the rows that the site no longer has.',
  }).option('--yes', 'confirm it, which is required');
}

function addDataActions(action: Define): void {
  const feed = ['--feed <name>', 'the feed', id, 'all'] as const;
  action('put <KEY> <VALUE>', 'send a value to the sites of a feed', {
    details: 'The value "-" reads standard input.',
  }).option(...feed);
  action('delete <KEY>', 'delete a key at the sites of a feed').option(...feed);
  const load = action('load <FILE>', 'send the changes in a CSV or JSON Lines file to a feed')
    .option(...feed)
    .option('--replace', 'also delete the keys of the feed that the file does not have')
    .option('--dry-run', 'print the differences, and send nothing');
  for (const option of formOptions()) load.addOption(option);
  action('get <SITE> <KEY>', "print a site's value", { failure: 'failure, or the key is absent' });
  action('erase <SITE> [KEY...]', 'remove all values of the keys, including archived ones', {
    failure: 'failure, nothing matches, or the site or a feed may still have a key',
  })
    .addOption(
      new RepeatedOption('--prefix <prefix>', 'all keys with this prefix; may be repeated').argParser(erasedPrefixes),
    )
    .option('--yes', 'erase them, instead of showing what matches')
    .hook('preAction', (command) => {
      if (command.args.length < 2 && command.opts<HubFlags>().prefix === undefined)
        throw new BaristaError('ERR_OPTION', 'hub erase takes SITE and KEY, or SITE and --prefix');
    });
}

/** Parses a comma-separated list of key prefixes. Spaces are part of a prefix. */
function prefixes(text: string): readonly string[] {
  const all = [...new Set(text.split(','))];
  if (all.length > 1 && all.includes('')) throw new InvalidArgumentError('An empty prefix would match all keys.');
  return all;
}

function sentPrefixes(text: string): readonly string[] {
  if (text === '') throw new InvalidArgumentError('An empty prefix would send all keys. For that, use "*".');
  return text === '*' ? [''] : prefixes(text);
}

function erasedPrefixes(text: string, before: readonly string[] = []): readonly string[] {
  if (text === '') throw new InvalidArgumentError('An empty prefix would erase all keys. Use `barista hub remove`.');
  return [...before, text];
}

/** Parses a comma-separated list of names. An empty string is an empty list. */
function names(text: string): readonly string[] {
  const all = text === '' ? [] : text.split(',').map((word) => id(word.trim()));
  if (new Set(all).size < all.length) throw new InvalidArgumentError('A feed is specified twice.');
  return all;
}
