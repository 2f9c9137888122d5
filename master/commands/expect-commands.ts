import { BaristaError } from '../../src/base/errors.js';
import type { Cluster } from '../cluster/cluster.js';
import { formatClock, formatEntry } from '../output/format.js';
import { idsOf } from '../parsing/argument-syntax.js';
import { type Command, define, type Parameter, SERVER } from './command.js';

const LINE: Parameter = { name: 'LINE', ids: 'none' };
const run = async (): Promise<'ran'> => 'ran';

/** The lines that check the command before them. The runner handles them itself, in line order with the results. */
export const EXPECTATIONS: readonly Command[] = [
  define({
    name: 'expect',
    parameters: [{ ...LINE, isOptional: true }],
    restAt: () => 1,
    help:
      'checks the next line of output of the command before it, or the code of its error; the expect lines must ' +
      'cover the whole output; without LINE, checks that there is no output',
    run,
  }),
  define({
    name: 'expectOneOf',
    parameters: [LINE],
    repeats: true,
    help: 'like expect, but accepts any of these lines; quote a line that has spaces; "" is the end of the output',
    run,
  }),
  define({
    name: 'expectMatch',
    parameters: [{ name: 'PATTERN', ids: 'none' }],
    restAt: () => 1,
    help: 'like expect, but a regular expression must match the whole line',
    run,
  }),
  define({
    name: 'expectNot',
    parameters: [LINE],
    restAt: () => 1,
    help: 'checks that the command before it does not print this line',
    run,
  }),
  define({
    name: 'expectRemark',
    parameters: [{ name: 'TEXT', ids: 'none' }],
    restAt: () => 1,
    help: 'checks that the command before it has a remark with this text, such as "no effect"; any other remark fails a test',
    run,
  }),
];

export function isExpectation(name: string | undefined): boolean {
  return EXPECTATIONS.some((command) => command.name === name);
}

export const EXPECT_CONVERGED: Command = define({
  name: 'expectConverged',
  parameters: [{ ...SERVER, isOptional: true }],
  repeats: true,
  help: 'checks that these replicas, or all, have the same version vector and the same store; it does not sync them',
  async run(cluster, words) {
    const named = idsOf(words.filter((word) => word !== undefined));
    const [first, ...others] = new Set(named.length > 0 ? named : cluster.ids().servers);
    if (first === undefined || others.length === 0) {
      const advice = 'Join or name at least two.';
      throw new BaristaError('ERR_SYNTAX', 'expectConverged has fewer than two replicas to compare', { advice });
    }
    const ours = await stateOf(cluster, first);
    for (const other of others) {
      const theirs = await stateOf(cluster, other);
      const advice = [...firstSurplus(first, ours, theirs), ...firstSurplus(other, theirs, ours)].join('\n  ');
      if (advice !== '') throw new BaristaError('ERR_EXPECT', `${first} and ${other} have not converged`, { advice });
    }
    return 'ran';
  },
});

const SHOWN_CHARS_MAX = 200;

async function stateOf(cluster: Cluster, server: string): Promise<ReadonlySet<string>> {
  const clock = await cluster.clock(server);
  const facts = new Set<string>();
  for await (const { key, value } of cluster.store(server)) facts.add(`stores ${formatEntry(key, value)}`);
  // A replica need not know a member without writes.
  for (const entry of formatClock(clock)) if (!entry.endsWith(':0')) facts.add(`has the vector entry ${entry}`);
  return facts;
}

function firstSurplus(server: string, own: ReadonlySet<string>, other: ReadonlySet<string>): readonly string[] {
  const fact = [...own].find((it) => !other.has(it));
  return fact === undefined ? [] : [`only ${server} ${fact.slice(0, SHOWN_CHARS_MAX)}`];
}
