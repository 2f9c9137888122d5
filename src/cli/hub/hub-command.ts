import { type Command, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import type { EntryForm } from '../../formats/entry-reader.js';
import { LOG_LEVELS, type LogLevel } from '../../server/log.js';
import { formOf, formOptions } from '../form-options.js';
import { metricsTokenOption } from '../metrics-options.js';
import { host, id, oneOf, portOrAny, RepeatedOption, ttl } from '../option-values.js';
import { restrictOptions } from '../subcommand-options.js';

/** The actions, with their arguments. */
const ARGUMENTS = {
  init: [],
  serve: [],
  add: ['SITE'],
  revoke: ['SITE'],
  rename: ['SITE', 'NAME'],
  remove: ['SITE'],
  forget: ['SITE', 'REPLICA'],
  retry: ['SITE'],
  review: ['SITE'],
  put: ['KEY', 'VALUE'],
  delete: ['KEY'],
  load: ['FILE'],
  get: ['SITE', 'KEY'],
  erase: ['SITE', 'KEY'],
  status: [],
  restore: ['SITE'],
  reset: ['SITE'],
} as const;

type Action = keyof typeof ARGUMENTS;

export interface HubFlags {
  readonly engine: string;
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

export interface HubRequest extends HubFlags {
  readonly action: Action;
  /** The arguments of the action. */
  readonly words: readonly string[];
  /** The format of the file to load. */
  readonly form: EntryForm;
}

const HELP = `
Each site is a cluster of its own. Its replicas, started with --hub, send their
changes to stateless workers, which store them in PostgreSQL or MongoDB. Feeds
carry writes from the hub to the sites. See docs/operate/hub.md.

Actions:
  init           create the hub's tables
  serve          run a worker
  add SITE       register a site and print its token, or change its settings
  revoke SITE    reject the site's token and certificates; its rows stay
  rename SITE NAME
                 rename a site and its rows; its replicas need no change
  remove SITE    delete a site, its rows and its archive; requires --yes
  forget SITE REPLICA
                 drop a replica that is gone from the status
  retry SITE     try again to store the rows that were set aside
  review SITE    list, accept or reject the writes of revoked replicas that
                 the site ignores
  put KEY VALUE  send a value to the sites of a feed; "-" reads standard input
  delete KEY     delete a key at the sites of a feed
  load FILE      send the changes in a CSV or JSON Lines file to a feed
  get SITE KEY   print a site's value
  erase SITE [KEY...]
                 remove all values of the keys, or of those with --prefix,
                 including archived ones; requires --yes
  status         print each replica's last contact, backlog and feeds
  restore SITE   create a data directory from the site's rows
  reset SITE     have the site send everything again, and then remove the rows
                 that it no longer has; requires --yes

Without --yes, erase and remove only show what they match.

Exit status:
  0  success
  1  failure, an absent key, a site listed by status --behind, an erased key
     that the site or a feed may still have, or an erasure that matches nothing
  2  invalid option

Examples:
  export BARISTA_ENGINE=postgres://hub@db.example/chain
  barista hub init
  barista hub serve --port 7080
  barista hub add shop-17 --feeds all,north > shop-17.token
  barista hub put --feed all price/espresso 2.40
  barista hub status --behind 1h`;

export function addHubCommand(program: Command, run: (request: HubRequest) => Promise<void>): void {
  const actions = Object.keys(ARGUMENTS) as Action[];
  const command = program
    .command('hub')
    .usage('[options] ACTION [ARGUMENT...]')
    .summary("gather many clusters' data in PostgreSQL or MongoDB")
    .description('Runs and manages a hub, which gathers the keys of many clusters in one database.')
    .argument(`<${actions.join('|')}>`, 'the action', oneOf(actions))
    .argument('[ARGUMENT...]', 'the arguments of the action')
    .addOption(
      new Option('--engine <url>', 'the database, as a postgres:// or mongodb:// URL')
        .env('BARISTA_ENGINE')
        .makeOptionMandatory(),
    )
    .option('--host <host>', 'for serve: the address to listen on', host, '127.0.0.1')
    .option('--port <port>', 'for serve: the port; 0 picks a free one', portOrAny, 7080)
    .option('--tls-cert <file>', "for serve: the worker's certificate chain; it then accepts only TLS")
    .option('--tls-key <file>', 'its private key (default: in the same file, or beside it as NAME.key)')
    .option('--metrics-port <port>', 'for serve: serve /metrics for Prometheus on this port', portOrAny)
    .option('--metrics-host <host>', 'the address for --metrics-port to listen on', host, '127.0.0.1')
    .addOption(metricsTokenOption())
    .option('--insecure', 'for serve: let other machines read the metrics without a token')
    .addOption(
      new Option('--log-level <level>', 'for serve: debug, info, warn or off')
        .argParser(oneOf(LOG_LEVELS))
        .default('info'),
    )
    .option('--feeds <names>', 'for add: the feeds that the site receives (default: "all")', names)
    .option(
      '--prefixes <prefixes>',
      'for add: send only the keys with these prefixes, separated by commas; "*" for all keys',
      sentPrefixes,
    )
    .option(
      '--archive <prefixes>',
      'for add: archive the deleted, expired and replaced values under these prefixes, instead of the earlier ones; "" for all keys',
      prefixes,
    )
    .option('--no-archive', 'for add: archive nothing more')
    .option('--site-ca <file>', "for add: accept replica certificates from the site's CA, and create no token")
    .option('--new-token', "for add: replace the site's token")
    .option('--feed <name>', 'for put, delete and load: the feed', id, 'all')
    .option('--replace', 'for load: also delete the keys of the feed that the file does not have')
    .option('--dry-run', 'for load: print the differences, and send nothing')
    .option('--behind <duration>', 'for status: list only sites with a problem, or not caught up for this long', ttl)
    .option('--json', 'for status, review and serve: print JSON')
    .option('--accept <writes>', "for review: let the site recover a replica's writes, or those up to a stamp")
    .addOption(
      new Option('--reject', "for review: take the remaining writes out of the site's rows").conflicts('accept'),
    )
    .option('--id <id>', 'for restore: the ID of the new replica', id)
    .option('--data-dir <dir>', 'for restore: an empty or new directory')
    .addOption(
      new RepeatedOption('--prefix <prefix>', 'for erase: all keys with this prefix; may be repeated').argParser(
        erasedPrefixes,
      ),
    )
    .option('--yes', 'for erase, reset and remove: confirm it')
    .addHelpText('after', HELP);
  const formats = formOptions();
  for (const option of formats)
    command.addOption(Object.assign(option, { description: `for load: ${option.description}` }));
  const serving = [
    'host',
    'port',
    'tlsCert',
    'tlsKey',
    'metricsPort',
    'metricsHost',
    'metricsTokenFile',
    'insecure',
    'logLevel',
  ];
  restrictOptions<Action>(command, {
    ...Object.fromEntries(serving.map((name) => [name, ['serve'] as const])),
    feeds: ['add'],
    prefixes: ['add'],
    archive: ['add'],
    siteCa: ['add'],
    newToken: ['add'],
    feed: ['put', 'delete', 'load'],
    ...Object.fromEntries(formats.map((option) => [option.attributeName(), ['load'] as const])),
    replace: ['load'],
    dryRun: ['load'],
    behind: ['status'],
    json: ['status', 'review', 'serve'],
    accept: ['review'],
    reject: ['review'],
    id: ['restore'],
    dataDir: ['restore'],
    prefix: ['erase'],
    yes: ['erase', 'reset', 'remove'],
  });
  command.action(async (action: Action, words: readonly string[], flags: HubFlags) => {
    const needed = ARGUMENTS[action];
    if (action === 'erase') {
      if (words.length < (flags.prefix === undefined ? 2 : 1))
        throw new BaristaError('ERR_OPTION', 'hub erase takes SITE and KEY, or SITE and --prefix');
    } else if (words.length !== needed.length) {
      throw new BaristaError('ERR_OPTION', `hub ${action} takes ${needed.join(' and ') || 'no arguments'}`);
    }
    if (action === 'restore' && (flags.id === undefined || !flags.dataDir)) {
      throw new BaristaError('ERR_OPTION', 'hub restore requires --id and --data-dir');
    }
    if (flags.tlsKey !== undefined && flags.tlsCert === undefined) {
      throw new BaristaError('ERR_OPTION', '--tls-key requires --tls-cert');
    }
    await run({ ...flags, action, words, form: formOf(command.opts()) });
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
