import { type Command, Help, InvalidArgumentError, Option } from 'commander';
import { BaristaError } from '../../base/errors.js';
import { refuseReservedName } from '../../base/principal.js';
import { databaseNameError } from '../../group/machine/database-name.js';
import { wrongPath } from '../../group/machine/tree-path.js';
import { refuseIdleOptions } from '../deeds.js';
import { addCommand, onAction, PRINTING_HELP, type Run, SILENT_HELP } from '../kv/client-command.js';
import type { GrantWords } from '../kv/client-request.js';
import { id, oneOf, RepeatedOption, ttl } from '../option-values.js';

const DEEDS = ['add', 'change', 'remove', 'list', 'reissue'] as const;

const USER_HELP = `
add gives a user rights, and prints a token, the only time it is shown. The user calls with that, or with a certificate. change
replaces the rights that there are, if it names any. remove takes all away, at once where the replicas hear of it.

Rights are signed with the key of the authority and travel as writes do, so any replica takes them, and none can make them up. The
key stays on this machine.

--read and --write each take their own prefix, and cover all keys without one. A prefix also covers the keys, tree paths and
database names of a group that start with it. The -database and -tree options name exactly one database or subtree.

reissue signs the permissions of all users and replicas, or of NAME, with a new authority. Tokens stay valid. --tls-ca must
have the old authority and the new one.

list needs --authority or the role admin. It prints a line each: user or replica, its name, and its rights; with NAME those of that name. With --json:
  {"kind": "user" | "replica", "name": string, "read": [PREFIX], "write": [PREFIX], "replicate": [PREFIX], "admin": [PREFIX],
   "expires": number | null, in Unix milliseconds, "note": string | null}          "" is the prefix of all keys
and, where they apply, "readDatabases", "writeDatabases", "readSubtrees", "writeSubtrees" and "trusted": false.
${PRINTING_HELP}
Examples:
  barista user add ann --read order/ --write order/ --authority certs --at 127.0.0.1:7070 > ann.token
  barista user add app --write-database shop --read-tree /config --authority certs --at 127.0.0.1:7070 > app.token
  barista user change ann --read --authority certs --at 127.0.0.1:7070
  barista user remove ann --authority certs --at 127.0.0.1:7070
  barista user list --authority certs --at 127.0.0.1:7070
  barista user reissue --authority new-certs --tls-ca both.crt --at 127.0.0.1:7070`;

const LIMIT_HELP = `
Without limits a replica may write everything. Others take from one with limits only its own writes under these prefixes, and
those of replicas whose limits lie within its own. It holds all data all the same, and clients can read it there.
Limits do not restrict a member of a group within that group.

--revoke is for a replica that was stolen: nobody exchanges anything with it any more. \`barista retire\` has the others
no longer wait for it.
${SILENT_HELP}
Examples:
  barista limit till-3 --to till/3/ --authority certs --at 127.0.0.1:7070
  barista limit till-3 --revoke --authority certs --at 127.0.0.1:7070
  barista limit till-3 --lift --authority certs --at 127.0.0.1:7070`;

const collected = (text: string, before: readonly string[] = []): readonly string[] => [...before, text];

/** Adds the commands for the rights of users and replicas. */
export function addRightsCommands(program: Command, run: Run): void {
  const user = addCommand(program, 'user', 'first')
    .summary('give users rights, and take them away')
    .description('Says who may do what in a cluster whose replicas have certificates.')
    .argument('<add|change|remove|list|reissue>', 'what to do', oneOf(DEEDS))
    .argument('[NAME]', 'the user', id)
    .addOption(authorityOption())
    .addOption(roleOption('read', 'the user may read keys that begin with PREFIX; without it all. May be repeated'))
    .addOption(roleOption('write', 'the same for writing'))
    .addOption(exactOption('--read-database <name>', 'the user may query this SQL database', databaseName))
    .addOption(exactOption('--write-database <name>', 'the user may query, change and drop it', databaseName))
    .addOption(exactOption('--read-tree <path>', 'the user may read this node and all nodes below it', subtree))
    .addOption(exactOption('--write-tree <path>', 'the same for writing', subtree))
    .option('--replicate', 'the user may export and import bundles, which hold all keys, and so takes no PREFIX')
    .option('--admin', 'the user may link, retire and stop replicas, which hold all keys, and so takes no PREFIX')
    .addOption(new Option('--for <duration>', 'for how long, like 12h (default: until it is changed)').argParser(ttl))
    .option('--note <text>', 'a note for audits')
    .option('--new-token', 'of change: print a new token; the one before is not valid any more')
    .option('--no-token', 'of add: make no token, for a user with a certificate')
    .option('--json', 'of list: a line of JSON for each')
    .addHelpText('after', USER_HELP)
    .allowExcessArguments()
    // The descriptions say already that an option without a prefix stands for all keys.
    .configureHelp({
      optionDescription: (option) => new Help().optionDescription(option).replace(' (preset: "")', ''),
    });
  onAction<readonly [(typeof DEEDS)[number], string?]>(user, 'first', run, ([deed, name], options) => {
    refuseIdleOptions(user, deed, {
      read: ['add', 'change'],
      write: ['add', 'change'],
      readDatabase: ['add', 'change'],
      writeDatabase: ['add', 'change'],
      readTree: ['add', 'change'],
      writeTree: ['add', 'change'],
      replicate: ['add', 'change'],
      admin: ['add', 'change'],
      for: ['add', 'change'],
      note: ['add', 'change', 'remove'],
      newToken: ['change'],
      token: ['add'],
      json: ['list'],
    });
    const [, , strange] = user.args;
    if (strange !== undefined) {
      const advice =
        'A prefix stands right after --read or --write. --replicate and --admin take none: bundles and replicas hold all keys.';
      throw new BaristaError('ERR_OPTION', `user takes one NAME, and ${JSON.stringify(strange)} is another word`, {
        advice,
      });
    }
    const authority = textOf(options['authority']);
    if (deed === 'list') return { kind: 'user', deed, name: name ?? null, authority, json: options['json'] === true };
    if (deed === 'reissue') return { kind: 'user', deed, name: name ?? null, authority: needed(authority) };
    if (name === undefined) {
      const advice = `Name the user before the options: barista user ${deed} ann`;
      throw new BaristaError('ERR_OPTION', `user ${deed} needs the name of the user`, { advice });
    }
    const change = { kind: 'user', name, authority: needed(authority), note: textOf(options['note']) } as const;
    if (deed === 'remove') return { ...change, deed };
    if (deed === 'add') refuseReservedName(name);
    const { read, write, replicate, admin, readDatabase, writeDatabase, readTree, writeTree } = options as GrantWords;
    const grants = { read, write, replicate, admin, readDatabase, writeDatabase, readTree, writeTree };
    const isNamed = Object.values(grants).some((role) => role !== undefined);
    if (deed === 'add' && !isNamed) {
      const advice = 'Name some: --read, --write PREFIX, --write-database NAME, --admin, --replicate.';
      throw new BaristaError('ERR_OPTION', `user add gives ${name} no rights`, { advice });
    }
    const isNew = deed === 'add' ? options['token'] !== false : options['newToken'] === true;
    const forMs = (options['for'] as number | undefined) ?? null;
    return { ...change, deed, grants: isNamed ? grants : null, forMs, newToken: isNew };
  });

  const limit = addCommand(program, 'limit', 'first')
    .summary('limit what a replica may write, or revoke its rights')
    .description('Limits what a replica may write, in a cluster whose replicas have certificates.')
    .argument('<ID>', 'the replica', id)
    .addOption(authorityOption())
    .addOption(
      new RepeatedOption('--to <prefix>', 'it may write keys that begin so; may be repeated').argParser(collected),
    )
    .option('--revoke', 'it may write nothing, and nobody speaks to it')
    .option('--lift', 'it may write everything')
    .option('--note <text>', 'a note for audits')
    .addHelpText('after', LIMIT_HELP);
  onAction(limit, 'first', run, ([replica = ''], { to, revoke, lift, authority, note }) => {
    if ([to, revoke, lift].filter((one) => one !== undefined).length !== 1) {
      throw new BaristaError('ERR_OPTION', 'limit takes --to PREFIX, --revoke or --lift: one of them');
    }
    const prefixes = (to as readonly string[] | undefined) ?? (lift === true ? [''] : []);
    return { kind: 'limit', replica, prefixes, authority: needed(textOf(authority)), note: textOf(note) };
  });
}

function authorityOption(): Option {
  return new Option('--authority <dir>', 'the folder of `barista certs init`, with the key of the authority');
}

function roleOption(role: string, help: string): Option {
  return new RepeatedOption(`--${role} [prefix]`, help).preset('').argParser(collected);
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
  if (wrong !== null) throw new InvalidArgumentError(`The path ${wrong}. Write it like /config/app.`);
  return path;
}

function needed(authority: string | null): string {
  if (authority !== null) return authority;
  const advice = 'Name the folder that `barista certs init` made: --authority DIR.';
  throw new BaristaError('ERR_OPTION', 'rights are signed with the key of the authority', { advice });
}

function textOf(option: unknown): string | null {
  return typeof option === 'string' ? option : null;
}
