import { type Command, Option } from 'commander';
import { type Address, readAddress } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { quoted } from '../../base/printable.js';
import { refuseIdleOptions } from '../deeds.js';
import { addCommand, onAction, PRINTING_HELP, type Run } from '../kv/client-command.js';
import type { TreeTask } from '../kv/client-request.js';
import { count, oneOf, singleAddress } from '../option-values.js';
import { addPostgresCommand } from '../postgres/postgres-command.js';
import { addGroupKeysCommand } from './group-keys-command.js';

const GROUP_DEEDS = ['found', 'status', 'add', 'remove', 'replace', 'lead', 'rescue'] as const;
const TREE_DEEDS = ['create', 'set', 'get', 'list', 'remove', 'watch'] as const;

const GROUP_HELP = `
A group agrees on its data first: a majority of its members must be in reach. Its replicas are started with --group NAME.

found begins a group of the replicas that --at names. Do it once. After a restart members go on by themselves, and one that lost
its data is replaced: it would not remember what it has promised.

  found                          begin a group
  status                         print who leads, how far each member is, and what to do about those in trouble
  add HOST:PORT                  add a replica; with --witness one that votes and holds no data
  remove ID                      remove a replica
  replace ID --by HOST:PORT      add a replica in the place of one that is gone
  lead ID                        let this member lead, such as before the leader's machine is serviced
  rescue                         when a majority is lost for good: go on from the one replica at --at that holds most. It says
                                 what may be lost, and does it with --yes
${PRINTING_HELP}
Examples:
  barista group found --at 127.0.0.1:7070,127.0.0.1:7071,127.0.0.1:7072
  barista group status --at 127.0.0.1:7070
  barista group replace 3 --by 127.0.0.1:7075 --at 127.0.0.1:7070`;

const TREE_HELP = `
A node has a path like /locks/printer, a value and a version: 1 when it is created, and one more with each change.

  create PATH [VALUE]   create a node, below one that is there; with --numbered its path gets the next number, and is printed
  set PATH VALUE        change the value of a node
  get PATH              print the value
  list PATH             print the names of the nodes below, a line each; / is the top
  remove PATH           remove a node that has none below
  watch PATH            print a line for each change of the node or below: VERSION PATH, with version 0 once it is removed

A node that is created with --ephemeral or --while is a lock: nobody else can create it meanwhile. If its holder dies or is cut
off, it is gone ten seconds later. --while sets BARISTA_NODE to the path and BARISTA_FENCE to a number that grows with each holder.
It ends with the status of its command, and ends that command if the group gives the node up.

A value "-" is standard input. With --json, get prints {"path", "value", "version", "created", "changed", "session"}, and watch
{"path", "value", "version", "index"}; the value is null once the node is removed.
${PRINTING_HELP}
Examples:
  barista tree create /config --at 127.0.0.1:7070
  barista tree create /config/color green --at 127.0.0.1:7070
  barista tree set /config/color blue --if-version 1 --at 127.0.0.1:7070
  barista tree create /jobs/backup --while './backup.sh' --at 127.0.0.1:7070`;

/** Adds the commands for groups, and for the tree and the keys that a group holds. */
export function addGroupCommands(program: Command, run: Run): void {
  const group = addCommand(program, 'group', 'each', [30_000, '30s'])
    .summary('begin a group, and change its members')
    .description('Says which replicas agree on a tree and on keys that must be right at once.')
    .argument('<found|status|add|remove|replace|lead|rescue>', 'what to do', oneOf(GROUP_DEEDS))
    .argument('[MEMBER]', 'an address to add, or the id of a replica')
    .addOption(new Option('--by <HOST:PORT>', 'of replace: the replica that takes the place').argParser(singleAddress))
    .option('--witness', 'of add and replace: the replica votes, and holds no data')
    .option('--json', 'of status: a line of JSON')
    .option('--yes', 'of rescue: do it')
    .addHelpText('after', GROUP_HELP);
  onAction<readonly [(typeof GROUP_DEEDS)[number], string?]>(group, 'each', run, ([deed, member], options) => {
    const needs =
      deed === 'found' || deed === 'status' || deed === 'rescue' ? null : deed === 'add' ? 'HOST:PORT' : 'ID';
    if ((needs === null) !== (member === undefined)) {
      throw new BaristaError('ERR_OPTION', `group ${deed} takes ${needs ?? 'no more words'}`, {
        advice: 'See barista group --help.',
      });
    }
    refuseIdleOptions(group, deed, { by: ['replace'], witness: ['add', 'replace'], json: ['status'], yes: ['rescue'] });
    if (deed === 'add' && readAddress(member ?? '') === null) {
      const advice = 'An address is written HOST:PORT, like 127.0.0.1:7070 or [::1]:7070.';
      throw new BaristaError('ERR_OPTION', `group add takes an address, and not ${quoted(member ?? '')}`, { advice });
    }
    if (deed === 'replace' && options['by'] === undefined) {
      const advice = 'Name the replica that takes the place: --by HOST:PORT.';
      throw new BaristaError('ERR_OPTION', 'group replace needs --by', { advice });
    }
    return {
      kind: 'group',
      deed,
      member: member ?? null,
      by: (options['by'] as Address | undefined) ?? null,
      part: options['witness'] === true ? 'witness' : 'voter',
      isSure: options['yes'] === true,
      json: options['json'] === true,
    };
  });

  const tree = addCommand(program, 'tree', 'first', [5_000, '5s'])
    .summary('read and change the tree of a group')
    .description('Works on the tree that a group agrees on: for locks, leaders, configuration, bookings.')
    .argument('<create|set|get|list|remove|watch>', 'what to do', oneOf(TREE_DEEDS))
    .argument('<PATH>', 'the path of a node')
    .argument('[VALUE]', 'the value; "-" takes the bytes of standard input')
    .option('--numbered', 'of create: put the next number behind the path')
    .option('--ephemeral', 'of create: the node is there until this command ends, and its path is printed')
    .option('--while <command>', 'of create: the node is there while the shell runs this command')
    .addOption(
      new Option('--if-version <n>', 'of set and remove: only if the node has this version').argParser(
        count(Number.MAX_SAFE_INTEGER),
      ),
    )
    .option('--here', 'read what the replica has, also without a majority')
    .option('--json', 'of get and watch: a line of JSON each')
    .addHelpText('after', TREE_HELP);
  onAction<readonly [TreeTask['deed'], string, string?]>(tree, 'first', run, ([deed, path, value], options) => {
    if (value === undefined ? deed === 'set' : deed !== 'set' && deed !== 'create') {
      const message = value === undefined ? 'tree set takes a value' : `tree ${deed} takes no value`;
      throw new BaristaError('ERR_OPTION', message, { advice: 'See barista tree --help.' });
    }
    refuseIdleOptions(tree, deed, {
      numbered: ['create'],
      ephemeral: ['create'],
      while: ['create'],
      ifVersion: ['set', 'remove'],
      here: ['get', 'list'],
      json: ['get', 'watch'],
    });
    if (!path.startsWith('/')) {
      const advice = `Type: barista tree ${deed} ${quoted(`/${path}`)}`;
      throw new BaristaError('ERR_OPTION', `paths begin with /, and ${quoted(path)} does not`, { advice });
    }
    return {
      kind: 'tree',
      deed,
      path,
      value: value === undefined ? null : value === '-' ? { kind: 'standard-input' } : { kind: 'word', text: value },
      isNumbered: options['numbered'] === true,
      isEphemeral: options['ephemeral'] === true || options['while'] !== undefined,
      whileRuns: (options['while'] as string | undefined) ?? null,
      version: (options['ifVersion'] as number | undefined) ?? null,
      isHere: options['here'] === true,
      json: options['json'] === true,
    };
  });

  addGroupKeysCommand(program, run);
  addPostgresCommand(program, run);
}
