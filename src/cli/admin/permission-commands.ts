import { type Command, Help, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { refuseReservedName } from '../../base/principal.js';
import { databaseNameError } from '../../group/machine/database-name.js';
import { wrongPath } from '../../group/machine/tree-path.js';
import { notEmpty } from '../empty-options.js';
import { HELP_LAYOUT } from '../help.js';
import { addCommand, onAction, PRINTING_HELP, type Run, SILENT_HELP } from '../kv/client-command.js';
import { handledBy } from '../kv/client-request.js';
import { duration, id, oneOf, RepeatedOption, ttl } from '../option-values.js';
import { restrictOptions } from '../subcommand-options.js';
import type { GrantFlags } from './permission-run.js';

const SUBCOMMANDS = ['add', 'change', 'remove', 'list', 'reissue'] as const;

const USER_HELP = `
add grants permissions to a user and prints a token, which is shown only once.
The user authenticates with the token or a certificate. change replaces the
permissions, if any are given, and keeps the token, the expiry and the note
unless it names them. remove revokes all permissions, effective at each replica
as soon as it receives the change. A removal or a new token also wins against a
change at a replica that did not know of it.

Permissions are signed with the CA key and replicate like writes, so any replica
accepts them and none can forge them. The key stays on this machine.

--read and --write each take their own prefix. A prefix also covers the group
keys and tree paths that start with it, but no database. Without a prefix they
cover everything; beside a prefix, say that with --read-all or --write-all. The
-database and -tree options name exactly one database or subtree.

reissue signs the permissions of all users and replicas, or of NAME, with a new
CA. Tokens stay valid. --tls-ca must contain both the old CA and the new one.

list requires --authority or the admin role. It prints one line per user or
replica, or only those named NAME: kind, name and permissions. With --json:
  {"kind": "user" | "replica", "name": string, "read": [PREFIX],
   "write": [PREFIX], "replicate": [PREFIX], "admin": [PREFIX],
   "expires": number | null, "note": string | null}
"expires" is in Unix milliseconds, and the prefix "" covers all keys. Where they
apply, there are also "readDatabases", "writeDatabases", "readSubtrees",
"writeSubtrees", "trusted": false, and "prefixesCoverDatabases": true for a
grant from release 0.8.0 or earlier.
${PRINTING_HELP}
Examples:
  barista user add ann --read order/ --write order/ --authority certs \\
      --at 127.0.0.1:7070 > ann.token
  barista user add app --write-database shop --read-tree /config \\
      --authority certs --at 127.0.0.1:7070 > app.token
  barista user change ann --read --authority certs --at 127.0.0.1:7070
  barista user remove ann --authority certs --at 127.0.0.1:7070
  barista user list --authority certs --at 127.0.0.1:7070
  barista user reissue --authority new-certs --tls-ca both.crt \\
      --at 127.0.0.1:7070`;

const LIMIT_HELP = `
By default a replica may write every key. From a limited replica, peers accept
only its own writes under the given prefixes, and writes of replicas whose
limits lie within its own. It still holds all data, and clients can read it
there. Limits do not restrict a group member within its group.

Use --revoke for a stolen replica: its peers stop syncing with it. Then run
\`barista retire\`, so that they stop waiting for it.

Use --accept if \`barista status\` reports stranded writes: a lost replica's
writes that only the limited replica still has. Run it against the replica that
lacks them. That replica then trusts the limited one for one complete sync.
${SILENT_HELP}
Examples:
  barista limit till-3 --to till/3/ --authority certs --at 127.0.0.1:7070
  barista limit till-3 --revoke --authority certs --at 127.0.0.1:7070
  barista limit till-3 --accept --authority certs --at 127.0.0.1:7070
  barista limit till-3 --lift --authority certs --at 127.0.0.1:7070`;

/** Stands for an option without a value. No argument can contain this character. */
const NO_PREFIX = '\0';

const collected = (text: string, before: readonly string[] = []): readonly string[] => [...before, text];

/** Adds the commands that manage the permissions of users and replicas. */
export function addPermissionCommands(program: Command, run: Run): void {
  const user = addCommand(program, 'user', 'first')
    .summary('grant and revoke user permissions')
    .description('Manages user permissions in a cluster that uses TLS certificates.')
    .argument('<add|change|remove|list|reissue>', 'the action', oneOf(SUBCOMMANDS))
    .argument('[NAME]', 'the user', id)
    .addOption(authorityOption())
    .addOption(roleOption('read', 'allow reading keys that start with PREFIX (default: all keys); may be repeated'))
    .addOption(roleOption('write', 'like the previous option, but allow writing'))
    .option('--read-all', 'allow reading all keys and databases')
    .option('--write-all', 'like the previous option, but allow writing')
    .addOption(exactOption('--read-database <name>', 'allow querying this SQL database', databaseName))
    .addOption(
      exactOption('--write-database <name>', 'allow querying, changing and dropping this SQL database', databaseName),
    )
    .addOption(exactOption('--read-tree <path>', 'allow reading this node and its descendants', subtree))
    .addOption(exactOption('--write-tree <path>', 'like the previous option, but allow writing', subtree))
    .option('--replicate', 'allow exporting and importing bundles; covers all keys')
    .option('--admin', 'allow linking, retiring and stopping replicas; covers all keys')
    .addOption(
      new Option('--for <duration>', 'the validity period, such as 12h, or never (default for add: never)').argParser(
        (text) => (text === 'never' ? text : ttl(text)),
      ),
    )
    .option('--note <text>', 'a note for audits')
    .addOption(waitOption())
    .addOption(waitTimeoutOption())
    .option('--new-token', 'for change: print a new token and invalidate the old one')
    .option('--no-token', 'for add: do not create a token, for a user with a certificate')
    .option('--json', 'for list: print JSON')
    .addHelpText('after', USER_HELP)
    .allowExcessArguments()
    // The descriptions already say that an option without a prefix covers all keys.
    .configureHelp({
      ...HELP_LAYOUT,
      optionDescription: (option) => new Help().optionDescription(option).replace(/ \(preset: .*\)/, ''),
    });
  restrictOptions(user, {
    read: ['add', 'change'],
    write: ['add', 'change'],
    readAll: ['add', 'change'],
    writeAll: ['add', 'change'],
    readDatabase: ['add', 'change'],
    writeDatabase: ['add', 'change'],
    readTree: ['add', 'change'],
    writeTree: ['add', 'change'],
    replicate: ['add', 'change'],
    admin: ['add', 'change'],
    for: ['add', 'change'],
    note: ['add', 'change', 'remove'],
    wait: ['add', 'change', 'remove'],
    newToken: ['change'],
    token: ['add'],
    json: ['list'],
  });
  onAction<readonly [(typeof SUBCOMMANDS)[number], string?]>(user, 'first', run, ([subcommand, name], options) => {
    const [, , extra] = user.args;
    if (extra !== undefined) {
      const advice =
        'Put a prefix directly after --read or --write. --replicate and --admin take no prefix: they cover all keys.';
      throw new BaristaError('ERR_OPTION', `user takes one NAME; unexpected argument ${JSON.stringify(extra)}`, {
        advice,
      });
    }
    const authority = textOf(options['authority']);
    if (subcommand === 'list')
      return handledBy(async () => (await import('./permission-run.js')).handleUser, {
        kind: 'user',
        subcommand,
        name: name ?? null,
        authority,
        json: options['json'] === true,
      });
    if (subcommand === 'reissue')
      return handledBy(async () => (await import('./permission-run.js')).handleUser, {
        kind: 'user',
        subcommand,
        name: name ?? null,
        authority: requiredAuthority(options),
      });
    if (name === undefined) {
      const advice = `Put the user name before the options: barista user ${subcommand} ann`;
      throw new BaristaError('ERR_OPTION', `user ${subcommand} requires a user name`, { advice });
    }
    const signed = { authority: requiredAuthority(options), note: textOf(options['note']), waitMs: waitMsOf(options) };
    const change = { kind: 'user', name, ...signed } as const;
    if (subcommand === 'remove')
      return handledBy(async () => (await import('./permission-run.js')).handleUser, { ...change, subcommand });
    if (subcommand === 'add') refuseReservedName(name);
    const { replicate, admin, readDatabase, writeDatabase, readTree, writeTree } = options as GrantFlags;
    const grants = { ...prefixesIn(options), replicate, admin, readDatabase, writeDatabase, readTree, writeTree };
    const isNamed = Object.values(grants).some((role) => role !== undefined);
    if (subcommand === 'add' && !isNamed) {
      const advice = 'Specify at least one: --read, --write PREFIX, --write-database NAME, --admin, --replicate.';
      throw new BaristaError('ERR_OPTION', `user add grants ${name} no permissions`, { advice });
    }
    const isNew = subcommand === 'add' ? options['token'] !== false : options['newToken'] === true;
    const forMs = (options['for'] as number | 'never' | undefined) ?? null;
    return handledBy(async () => (await import('./permission-run.js')).handleUser, {
      ...change,
      subcommand,
      grants: isNamed ? grants : null,
      forMs,
      newToken: isNew,
    });
  });

  const limit = addCommand(program, 'limit', 'first')
    .summary("restrict or revoke a replica's write permission")
    .description('Restricts the keys that a replica may write, in a cluster that uses TLS certificates.')
    .argument('<ID>', 'the replica', id)
    .addOption(authorityOption())
    .addOption(prefixesOption('allow writing keys with this prefix; may be repeated'))
    .option('--revoke', 'deny all writes and connections of the replica')
    .option('--lift', 'remove all limits')
    .addOption(
      new Option('--accept', 'take all writes that the replica has, once, and keep its limits').conflicts([
        'note',
        'wait',
      ]),
    )
    .option('--note <text>', 'a note for audits')
    .addOption(waitOption())
    .addOption(waitTimeoutOption())
    .addHelpText('after', LIMIT_HELP);
  onAction(limit, 'first', run, ([replica = ''], options) => {
    const { to, revoke, lift, accept, note } = options;
    if ([to, revoke, lift, accept].filter((one) => one !== undefined).length !== 1) {
      throw new BaristaError('ERR_OPTION', 'limit requires exactly one of --to PREFIX, --revoke, --lift and --accept');
    }
    if (accept === true) {
      const task = { kind: 'limit', replica, authority: requiredAuthority(options) } as const;
      return handledBy(async () => (await import('./permission-run.js')).handleAccept, task);
    }
    const prefixes = (to as readonly string[] | undefined) ?? (lift === true ? [''] : []);
    return handledBy(async () => (await import('./permission-run.js')).handleLimit, {
      kind: 'limit',
      replica,
      prefixes,
      authority: requiredAuthority(options),
      note: textOf(note),
      waitMs: waitMsOf(options),
    });
  });
}

export function prefixesOption(help: string): Option {
  return new RepeatedOption('--to <prefix>', help).argParser((text, before?: readonly string[]) =>
    collected(notEmpty(text), before),
  );
}

export function authorityOption(): Option {
  return new Option('--authority <dir>', 'the directory created by `barista certs init`, with the CA key');
}

export function waitOption(): Option {
  return new Option('--wait', 'wait until all replicas have the change, or else name the others and exit with 1');
}

export function waitTimeoutOption(): Option {
  return new Option('--replication-timeout <duration>', 'how long --wait waits')
    .argParser(duration)
    .default(60_000, '1m');
}

export function waitMsOf({ wait, replicationTimeout }: Readonly<Record<string, unknown>>): number | null {
  return wait === true ? (replicationTimeout as number) : null;
}

function roleOption(role: string, help: string): Option {
  return new RepeatedOption(`--${role} [prefix]`, help)
    .preset(NO_PREFIX)
    .argParser((text, before?: readonly string[]) => collected(text === NO_PREFIX ? '' : notEmpty(text), before));
}

/** The prefixes to read and to write. An option without one, beside one with one, has probably lost it to an unset variable. */
function prefixesIn(options: Readonly<Record<string, unknown>>): Pick<GrantFlags, 'read' | 'write'> {
  const { read, write } = options as GrantFlags;
  const role = read?.includes('') === true ? 'read' : write?.includes('') === true ? 'write' : null;
  if (role !== null && [...(read ?? []), ...(write ?? [])].some((prefix) => prefix !== '')) {
    const advice = `Nothing was changed. Give --${role} a prefix of its own, or use --${role}-all for all keys.`;
    throw new BaristaError('ERR_OPTION', `--${role} has no prefix, and would cover all keys`, { advice });
  }
  return { read: options['readAll'] === true ? [''] : read, write: options['writeAll'] === true ? [''] : write };
}

function exactOption(flags: string, help: string, parse: (text: string) => string): Option {
  return new RepeatedOption(flags, `${help}. May be repeated`).argParser((text, before?: readonly string[]) =>
    collected(parse(text), before),
  );
}

function databaseName(text: string): string {
  const error = databaseNameError(text);
  if (error !== null) throw new InvalidArgumentError(`${error.message}.`);
  return text;
}

function subtree(text: string): string {
  const path = text.replace(/(?<=[^/])\/$/, '');
  const wrong = path === '/' ? null : wrongPath(path);
  if (wrong !== null) throw new InvalidArgumentError(`The path ${wrong}. Example: /config/app.`);
  return path;
}

/** Returns the option `--authority`, which a command needs to sign `what`. */
export function requiredAuthority({ authority }: Readonly<Record<string, unknown>>, what = 'permissions'): string {
  if (typeof authority === 'string') return authority;
  const advice = 'Specify the directory created by `barista certs init`: --authority DIR.';
  throw new BaristaError('ERR_OPTION', `the CA key is required to sign ${what}`, { advice });
}

function textOf(option: unknown): string | null {
  return typeof option === 'string' ? option : null;
}
