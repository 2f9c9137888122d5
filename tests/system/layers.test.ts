import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** Which rooms a room may import from: lower floors only. The compiler holds the same by project references. */
const ROOMS: Readonly<Record<string, readonly string[]>> = {
  'src/base': [],
  'src/kv/core': ['src/base'],
  'src/group/raft': ['src/base'],
  'src/group/postgres/failover': ['src/base'],
  'src/group/machine': ['src/base'],
  'src/lab/check': ['src/base'],
  'src/kv/storage': ['src/base', 'src/kv/core', 'src/group/raft'],
  'src/net/tls': ['src/base'],
  'src/server/access': [
    'src/base',
    'src/kv/core',
    'src/group/machine',
    'src/group/raft',
    'src/group/host',
    'src/net/tls',
  ],
  'src/rpc': [
    'src/base',
    'src/kv/core',
    'src/group/machine',
    'src/net/tls',
    'src/group/raft',
    'src/group/postgres/failover',
    'src/group/host',
  ],
  // The parts of the loop that a driver of any core can use.
  'src/kv/driver/loop': ['src/base'],
  'src/kv/driver': ['src/kv/driver/loop', 'src/base', 'src/kv/core', 'src/group/machine'],
  'src/group/host': ['src/base', 'src/group/postgres/failover', 'src/group/raft', 'src/group/machine'],
  'src/gateways/metadr': ['src/base', 'src/group/host', 'src/group/machine', 'src/rpc'],
  'src/group/postgres': [
    'src/base',
    'src/group/postgres/failover',
    'src/kv/storage',
    'src/group/host',
    'src/rpc',
    'src/net/tls',
  ],
  'src/gateways/barista-sql': ['src/base', 'src/rpc'],
  'src/gateways/resqlite': ['src/base', 'src/group/machine', 'src/rpc', 'src/client/session'],
  'src/client/session': ['src/base', 'src/kv/core', 'src/group/machine', 'src/group/host'],
  'src/client/orm': ['src/base', 'src/group/machine', 'src/client/session'],
  'src/client/bundle': ['src/base', 'src/kv/core', 'src/group/machine', 'src/rpc', 'src/client/session', 'src/net/tls'],
  'src/group/sqlite/process': ['src/base', 'src/group/machine', 'src/kv/storage'],
  'src/server': [
    'src/group/sqlite/process',
    'src/group/postgres/failover',
    'src/base',
    'src/kv/core',
    'src/group/machine',
    'src/kv/storage',
    'src/net/tls',
    'src/server/access',
    'src/rpc',
    'src/kv/driver',
    'src/kv/driver/loop',
    'src/client/session',
    'src/client/bundle',
    'src/group/raft',
    'src/group/host',
    'src/gateways/metadr',
    'src/group/postgres',
    'src/gateways/barista-sql',
    'src/gateways/resqlite',
  ],
  'src/client': [
    'src/base',
    'src/kv/core',
    'src/group/machine',
    'src/net/tls',
    'src/rpc',
    'src/client/session',
    'src/client/bundle',
    'src/group/raft',
    'src/group/host',
  ],
  'src/lab/sim': [
    'src/group/postgres/failover',
    'src/base',
    'src/kv/core',
    'src/group/machine',
    'src/lab/check',
    'src/kv/storage',
    'src/rpc',
    'src/kv/driver',
    'src/kv/driver/loop',
    'src/client',
    'src/group/raft',
    'src/group/host',
  ],
  master: [
    'src/base',
    'src/kv/core',
    'src/group/machine',
    'src/kv/storage',
    'src/net/tls',
    'src/rpc',
    'src/client/session',
    'src/kv/driver',
    'src/client',
    'src/lab/sim',
    'src/group/raft',
    'src/group/host',
  ],
  'src/cli': [
    'src/base',
    'src/kv/core',
    'src/group/machine',
    'src/lab/check',
    'src/net/tls',
    'src/server/access',
    'src/rpc',
    'src/client/session',
    'src/server',
    'src/client',
    'src/client/bundle',
    'src/lab/sim',
    'master',
    'src/group/raft',
    'src/group/host',
    'src/gateways/metadr',
    'src/gateways/resqlite',
  ],
};

/** Rooms that take time, randomness and I/O as inputs, so that one seed replays a whole cluster. */
const DETERMINISTIC = [
  'src/group/postgres/failover',
  'src/base',
  'src/kv/core',
  'src/group/raft',
  'src/group/machine',
  'src/lab/check',
  'src/kv/storage',
  'src/kv/driver',
  'src/group/host',
  'src/lab/sim',
];

/** Where storage meets the real files. */
const NODE_ADAPTERS = 'src/kv/storage/node/';

const BANNED: readonly (readonly [RegExp, string])[] = [
  [/\bDate\b/, 'take the time as an input, or the Clock port'],
  [/\bMath\.random\b/, 'take a Random of base/random.ts'],
  [/\bperformance\b/, 'take the Clock port'],
  [/\bset(Timeout|Interval|Immediate)\b/, 'take the Timers port'],
  [/\bprocess\.(env|argv|hrtime|nextTick|exit|on|std\w+)\b/, 'what the process knows is an input'],
  [/from 'node:/, 'pure rooms know nothing of Node'],
  [/(?<!Array)\bBuffer\b/, 'take base/byte-codec.ts, or Uint8Array: browsers have no Buffer'],
  [/\bawait\b|\basync\b/, 'answer through a callback: a promise takes a turn that no seed replays'],
];

interface Source {
  readonly path: string;
  readonly room: string;
  readonly text: string;
}

const sources: readonly Source[] = Object.keys(ROOMS).flatMap((room) =>
  readdirSync(join(ROOT, room), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts'))
    .map((name) => ({ path: join(room, name), room, text: readFileSync(join(ROOT, room, name), 'utf8') })),
);

/** The code without its comments and strings, which may speak of anything. */
function codeOf(text: string): string {
  return text.replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '');
}

describe('the house', () => {
  test('a room imports only from lower floors', () => {
    const wrong = sources.flatMap(({ path, room, text }) =>
      [...text.matchAll(/(?:from|import)\(? ?'(\.[^']+)'/g)]
        .map(([, target]) => relative(ROOT, resolve(ROOT, dirname(path), target as string)))
        .map((target) => Object.keys(ROOMS).find((other) => target.startsWith(`${other}/`)) ?? target)
        .filter((target) => target !== room && ROOMS[room]?.includes(target) !== true)
        .map((target) => `${path} imports from ${target}`),
    );
    expect(wrong).toEqual([]);
  });

  test('the deterministic rooms take time, chance and I/O as inputs', () => {
    const wrong = sources
      .filter(({ room, path }) => DETERMINISTIC.includes(room) && !path.startsWith(NODE_ADAPTERS))
      .flatMap(({ path, text }) =>
        BANNED.filter(([banned]) => banned.test(codeOf(text))).map(
          ([banned, instead]) => `${path}: ${banned}: ${instead}`,
        ),
      );
    expect(wrong).toEqual([]);
  });
});

describe('the documents', () => {
  test('what is generated from the catalogue of errors is in step with it', async () => {
    await execa(process.execPath, ['scripts/gen-errors.mjs', '--check'], { cwd: ROOT });
  });

  test('docs/operate/groups.md shows what the script about majorities prints', () => {
    const printed = readFileSync(join(ROOT, 'examples/majority.out'), 'utf8');
    expect(readFileSync(join(ROOT, 'docs/operate/groups.md'), 'utf8')).toContain(`\`\`\`\n${printed}\`\`\``);
  });

  test('docs/reference/scripts.md has every command of the master', async () => {
    const { COMMANDS } = await import('../../master/commands.js');
    const page = readFileSync(join(ROOT, 'docs/reference/scripts.md'), 'utf8');
    expect(COMMANDS.map(({ name }) => name).filter((name) => !page.includes(`\`${name}`))).toEqual([]);
  });
});
