import { Command, InvalidArgumentError } from 'commander';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { runProgram } from '../../src/cli/program.js';
import { commandsOf, fullNameOf } from '../../src/cli/subcommands.js';
import { run } from './running.js';

/* Repeats each option in the table of commands. */

/** Returns the program as it is just before it parses a command line, and what it then prints. */
async function newProgram() {
  const said = [];
  const parse = vi.spyOn(Command.prototype, 'parseAsync').mockResolvedValue(undefined);
  await runProgram([], {}, { out: () => undefined, error: (text) => said.push(text) });
  const [program] = parse.mock.contexts;
  parse.mockRestore();
  return { program, said };
}

/** Values for every kind of parser. */
const SAMPLES = [
  ...[
    'a',
    'b',
    '2',
    '3',
    '100',
    '200',
    '5s',
    '6s',
    '512MB',
    '1GB',
    ';',
    '|',
    '/a',
    '/b',
    'utf-8',
    'latin1',
    'put k',
    'get k',
  ],
  ...[
    '10.0.0.0/8',
    '10.1.0.0/16',
    'h:1',
    'h:2',
    'a=h:1',
    'b=h:2',
    'crash',
    'cut',
    'loss',
    'read-your-writes',
    'monotonic-reads',
  ],
  ...['a=20kB', 'b=30kB', '20kB', '30kB'],
];

function twoValuesOf(option) {
  const isValid = (text) => {
    try {
      option.parseArg?.(text, option.defaultValue);
      return true;
    } catch (thrown) {
      if (thrown instanceof InvalidArgumentError) return false;
      throw thrown;
    }
  };
  if (option.long === '--config') return ['', ''];
  return (option.argChoices ?? option.parseArg?.choices ?? SAMPLES).filter(isValid).slice(0, 2);
}

/** Parses the words with a new program. Returns the command's options, and the warnings. */
async function parsed(name, words) {
  const { program, said } = await newProgram();
  const command = commandsOf(program).find((one) => fullNameOf(one) === name);
  command.parseOptions(words);
  return { values: command.opts(), warnings: said.filter((text) => !text.includes('was renamed')) };
}

/** The lists that do not accumulate, because that would grant more access. */
const GRANTING = ['hub add --feeds'];
/** It refuses a second value. */
const REFUSING = ['erase --prefix'];

const { program } = await newProgram();

describe.each(
  commandsOf(program)
    .filter(({ options }) => options.length > 0)
    .map((it) => [fullNameOf(it), it]),
)('barista %s', (name, { options }) => {
  test('drops no repeated option in silence', async () => {
    const valued = options.filter((it) => (it.required || it.optional) && !REFUSING.includes(`${name} ${it.long}`));
    const current = valued.filter((it) => it.constructor.name !== 'RenamedOption');
    const values = current.map(twoValuesOf);
    const wordsOf = (...positions) =>
      current.flatMap(({ long }, at) => positions.flatMap((position) => [long, values[at][position]]));
    expect(current.filter((_, at) => values[at].length < 2).map(({ long }) => long)).toEqual([]);

    const [first, last, both] = [
      await parsed(name, wordsOf(0)),
      await parsed(name, wordsOf(1)),
      await parsed(name, wordsOf(0, 1)),
    ];

    expect([first.warnings, last.warnings]).toEqual([[], []]);
    for (const option of current) {
      const [one, other, result] = [first, last, both].map((it) => it.values[option.attributeName()]);
      const warnings = both.warnings.filter((text) => text.startsWith(`barista: ${option.long} `));
      if (Array.isArray(one) && !GRANTING.includes(`${name} ${option.long}`)) {
        expect([result.length, warnings], option.long).toEqual([2, []]);
        expect(result, option.long).toEqual(expect.arrayContaining([...one, ...other]));
      } else expect([result, warnings.length], option.long).toEqual([other, 1]);
    }
  });

  test('warns of a repeated flag', async () => {
    const flags = options.filter((it) => !it.required && !it.optional && !it.hidden).map(({ long }) => long);

    const { warnings } = await parsed(name, [...flags, ...flags]);

    expect(warnings.map((text) => text.split(' ')[1])).toEqual(flags);
  });
});

test.each([
  ['hub add', '--archive a/,b/ --archive b/ --archive c/', { archive: ['a/', 'b/', 'c/'] }, 0],
  ['hub add', '--archive= --archive a/', { archive: ['a/'] }, 1],
  ['hub add', '--archive a/ --no-archive', { archive: false }, 1],
  ['hub add', '--archive a/ --no-archive --archive b/', { archive: ['b/'] }, 2],
  ['sim', '--faults all --faults crash', { faults: ['crash'] }, 1],
  ['put', '--replication-timeout 1s --replication-timeout 2s', { replicationTimeout: 2_000 }, 1],
  ['certs init', '--replicas a --replicas a', { replicas: ['a'] }, 0],
])('barista %s %s', async (name, words, values, count) => {
  expect(await parsed(name, words.split(' '))).toMatchObject({ values, warnings: { length: count } });
});

test('a warning does not quote a secret', async () => {
  const { warnings } = await parsed('hub init', [
    '--engine',
    'postgres://a:secret@h',
    '--engine',
    'postgres://b:secret@h',
  ]);
  expect(warnings).toEqual([expect.not.stringContaining('secret')]);
});

test('the master gets all guarantees of the command line, and an option overrides its variable without a warning', async () => {
  vi.stubEnv('BARISTA_TIMEOUT', '5s');
  onTestFinished(() => vi.unstubAllEnvs());
  const [requests, said] = [[], []];
  const take = async (request) => requests.push(request) && 0;
  for (const words of [
    'master --guarantees read-your-writes --guarantees monotonic-reads',
    'status --at h:1 --timeout 1s',
  ])
    await runProgram(words.split(' '), { master: take, client: take }, { error: (text) => said.push(text) });

  expect(requests).toMatchObject([
    { cluster: { guarantees: ['read-your-writes', 'monotonic-reads'] } },
    { timeoutMs: 1_000 },
  ]);
  expect(said).toEqual([]);
});

test('erase refuses a second prefix, and resqlite warns of a repeated flag of its own', async () => {
  expect(await run(['erase', '--prefix', 'a', '--prefix', 'b', '--at', 'h:1'])).toMatchObject({ status: 2 });
  expect((await run(['resqlite', '-batch=a', '-batch=b', '-help'])).error).toContain('-batch was given more than once');
});
