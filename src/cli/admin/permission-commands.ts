import { type Command, Help, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { refuseReservedName } from '../../base/principal.js';
import { databaseNameError } from '../../group/machine/database-name.js';
import { wrongPath } from '../../group/machine/tree-path.js';
import { notEmpty } from '../empty-options.js';
import { HELP_LAYOUT } from '../help.js';
import { addCommand, connecting, handle, PRINTING_HELP, type Run, SILENT_HELP } from '../kv/client-command.js';
import { duration, id, RepeatedOption, ttl } from '../option-values.js';
import { addAction, addParent } from '../subcommands.js';
import { type AuthorityFlags, hasGrants, type LimitFlags, type UserFlags } from './permission-flags.js';

const USER_HELP = `
Permissions are signed with the CA key and replicate like writes, so any replica
accepts them and none can forge them. The key stays on this machine.

A removal or a new token wins against a change at a replica that did not know
of it.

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

const GRANTS_HELP = `
--read and --write each take their own prefix. A prefix also covers the group
keys and tree paths that start with it, but no database. Without a prefix they
cover everything; beside a prefix, say that with --read-all or --write-all. The
-database and -tree options name exactly one database or subtree.`;

const LIST_HELP = `
It requires --authority or the admin role. It prints one line per user or
replica, or only those named NAME: kind, name and permissions. With --json:
  {"kind": "user" | "replica", "name": string, "read": [PREFIX],
   "write": [PREFIX], "replicate": [PREFIX], "admin": [PREFIX],
   "expires": number | null, "note": string | null}
"expires" is in Unix milliseconds, and the prefix "" covers all keys. Where they
apply, there are also "readDatabases", "writeDatabases", "readSubtrees",
"writeSubtrees", "trusted": false, and "prefixesCoverDatabases": true for a
grant from release 0.8.0 or earlier.`;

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

const handlers = () => import('./permission-run.js');

function addUserCommand(program: Command, run: Run): void {
  const description = 'Manages user permissions in a cluster that uses TLS certificates.';
  const parent = addParent(program, 'user', 'grant and revoke user permissions', description, USER_HELP);
  const action = (name: string, summary: string, details: string, help = ''): Command =>
    connecting(addAction(parent, name, summary, details), 'first')
      .addOption(authorityOption())
      .addHelpText('after', `${help && `${help}\n`}${PRINTING_HELP}`);
  const changing = (command: Command): Command =>
    command
      .argument('<NAME>', 'the user', id)
      .option('--note <text>', 'a note for audits')
      .addOption(waitOption())
      .addOption(waitTimeoutOption());

  const add = granting(
    action(
      'add',
      'grant permissions to a user, and print a token',
      'The token is shown only once. The user authenticates with it or with a certificate.',
      GRANTS_HELP,
    ),
  ).option('--no-token', 'do not create a token, for a user with a certificate');
  handle(
    changing(add),
    run,
    async () => (await handlers()).addUser,
    (name: string, flags: UserFlags) => {
      requireAuthority(flags);
      refuseReservedName(name);
      checkGrants(add);
      if (hasGrants(flags)) return;
      const advice = 'Specify at least one: --read, --write PREFIX, --write-database NAME, --admin, --replicate.';
      throw new BaristaError('ERR_OPTION', `user add grants ${name} no permissions`, { advice });
    },
  );

  const change = granting(
    action(
      'change',
      "replace a user's permissions, if any are given",
      'The token, the expiry and the note stay unless an option names them.',
      GRANTS_HELP,
    ),
  ).option('--new-token', 'print a new token and invalidate the old one');
  handle(
    changing(change),
    run,
    async () => (await handlers()).changeGrants,
    (_name, flags) => {
      requireAuthority(flags);
      checkGrants(change);
    },
  );

  const remove = action(
    'remove',
    'revoke all permissions of a user',
    'Each replica applies that as soon as it receives the change.',
  );
  handle(
    changing(remove),
    run,
    async () => (await handlers()).removeUser,
    (_name, flags) => requireAuthority(flags),
  );

  const list = action('list', 'print the permissions of users and replicas', '', LIST_HELP)
    .argument('[NAME]', 'a user or replica', id)
    .option('--json', 'print JSON');
  handle(list, run, async () => (await handlers()).listUsers);

  const reissue = action(
    'reissue',
    'sign the permissions with a new CA',
    'Tokens stay valid. --tls-ca must contain both the old CA and the new one.',
  ).argument('[NAME]', 'a user or replica (default: all)', id);
  handle(
    reissue,
    run,
    async () => (await handlers()).reissueUsers,
    (_name, flags) => requireAuthority(flags),
  );
}

/** Adds the options that grant permissions. */
function granting(command: Command): Command {
  return (
    command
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
        new Option(
          '--for <duration>',
          'the validity period, such as 12h, or never (default: never, or as it was)',
        ).argParser((text) => (text === 'never' ? text : ttl(text))),
      )
      // `grantsIn` explains an extra word, which is probably a misplaced prefix.
      .allowExcessArguments()
      // The descriptions already say that an option without a prefix covers all keys.
      .configureHelp({
        ...HELP_LAYOUT,
        optionDescription: (option) => new Help().optionDescription(option).replace(/ \(preset: .*\)/, ''),
      })
  );
}

/** Checks the options of `granting`. */
function checkGrants(command: Command): void {
  const [, extra] = command.args;
  if (extra !== undefined) {
    const advice =
      'Put a prefix directly after --read or --write. --replicate and --admin take no prefix: they cover all keys.';
    throw new BaristaError('ERR_OPTION', `user takes one NAME; unexpected argument ${JSON.stringify(extra)}`, {
      advice,
    });
  }

  // An option without a prefix, beside one with a prefix, has probably lost it to an unset variable.
  const { read = [], write = [] } = command.opts<UserFlags>();
  const role = read.includes('') ? 'read' : write.includes('') ? 'write' : null;
  if (role !== null && [...read, ...write].some((prefix) => prefix !== '')) {
    const advice = `Nothing was changed. Give --${role} a prefix of its own, or use --${role}-all for all keys.`;
    throw new BaristaError('ERR_OPTION', `--${role} has no prefix, and would cover all keys`, { advice });
  }
}

/** Adds the commands that manage the permissions of users and replicas. */
export function addPermissionCommands(program: Command, run: Run): void {
  addUserCommand(program, run);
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
  handle(
    limit,
    run,
    async () => (await handlers()).handleLimit,
    (_id, flags: LimitFlags) => {
      const { to, revoke, lift, accept } = flags;
      if ([to, revoke, lift, accept].filter((one) => one !== undefined).length !== 1)
        throw new BaristaError(
          'ERR_OPTION',
          'limit requires exactly one of --to PREFIX, --revoke, --lift and --accept',
        );
      requireAuthority(flags);
    },
  );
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

function roleOption(role: string, help: string): Option {
  return new RepeatedOption(`--${role} [prefix]`, help)
    .preset(NO_PREFIX)
    .argParser((text, before?: readonly string[]) => collected(text === NO_PREFIX ? '' : notEmpty(text), before));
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

/** Throws without the option `--authority`, which a command needs to sign `what`. */
export function requireAuthority({ authority }: Partial<AuthorityFlags>, what = 'permissions'): void {
  if (authority !== undefined) return;
  const advice = 'Specify the directory created by `barista certs init`: --authority DIR.';
  throw new BaristaError('ERR_OPTION', `the CA key is required to sign ${what}`, { advice });
}
