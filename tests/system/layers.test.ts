import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

const KV = ['kv/core', 'kv/machine'];
const GROUP = ['group/raft', 'group/machine', 'group/host', 'group/postgres/failover'];

/** The modules that each module may import, besides `base`. A file belongs to the module with the longest matching path. */
const ALLOWED: Readonly<Record<string, readonly string[]>> = {
  base: [],
  attachments: [],
  console: [],
  disk: [],
  net: ['net/tls'],
  'net/tls': [],
  'kv/core': [],
  'kv/machine': [],
  'kv/driver/loop': [],
  'kv/feed': KV,
  'kv/history': ['attachments', ...KV],
  'kv/driver': [...KV, 'kv/feed', 'kv/history', 'kv/driver/loop'],
  'device/protocol': ['kv/machine'],
  'device/core': ['device/protocol', 'kv/machine'],
  'device/service': ['device/protocol', ...KV, 'kv/feed'],
  'device/attachments/core': ['attachments', 'device/core', 'device/protocol'],
  device: ['attachments', 'device/attachments/core', 'device/core', 'device/protocol', 'client', 'disk', 'net', ...KV],
  react: ['attachments', 'client', 'device'],
  'kv/storage': ['disk', 'kv/core'],
  'group/raft': [],
  'group/machine': [],
  'group/postgres/failover': [],
  'group/host': ['disk', ...GROUP],
  'group/sqlite': ['disk', 'net', ...GROUP],
  'group/postgres': ['disk', 'net', 'net/tls', ...GROUP],
  rpc: ['net', 'net/tls', ...KV, ...GROUP],
  client: ['attachments', 'disk', 'net', 'net/tls', 'rpc', ...KV, ...GROUP],
  formats: ['disk', 'net/tls', 'client', ...KV],
  gateways: ['net', 'client', ...GROUP],
  hub: ['net', 'net/tls', ...KV, 'kv/driver', 'kv/feed'],
  // The checker shares no code with the system that it checks.
  'lab/check': [],
  lab: [
    'disk',
    'net',
    'rpc',
    'client',
    'lab/check',
    'attachments',
    'device/attachments/core',
    'device/core',
    'device/protocol',
    'device/service',
    ...KV,
    'kv/driver',
    'kv/driver/loop',
    'kv/storage',
    ...GROUP,
    'group/sqlite',
  ],
  server: [
    'kv/history',
    'device/protocol',
    'device/service',
    'kv/feed',
    'attachments',
    'hub',
    'disk',
    'net',
    'net/tls',
    'rpc',
    'client',
    'formats',
    'gateways',
    ...KV,
    'kv/driver',
    'kv/driver/loop',
    'kv/storage',
    ...GROUP,
    'group/sqlite',
    'group/postgres',
  ],
  master: [
    'device',
    'device/core',
    'device/protocol',
    'device/service',
    'disk',
    'net',
    'net/tls',
    'rpc',
    'client',
    'formats',
    'lab',
    'lab/check',
    ...KV,
    'kv/driver',
    'kv/storage',
    ...GROUP,
  ],
  testing: [
    'client',
    'device',
    'device/core',
    'device/protocol',
    'device/service',
    'lab',
    'server',
    ...KV,
    'kv/driver',
  ],
  playground: ['cli', 'console', 'formats', 'lab', 'lab/check', 'master', 'kv/core'],
  cli: [
    'attachments',
    'console',
    'disk',
    'hub',
    'net',
    'net/tls',
    'rpc',
    'client',
    'formats',
    'gateways',
    'lab',
    'lab/check',
    'server',
    'master',
    ...KV,
    ...GROUP,
  ],
};

/** The folders of the store's core, from the lowest layer up. */
const CORE_LAYERS = [
  'model/',
  'time/',
  'messages/',
  'ports/',
  'keys/',
  'bases/',
  'conflicts/',
  'log/',
  'membership/',
  'restricted/',
  'forks/',
  'compaction/',
  'editions/',
  'anti-entropy/',
  'reads/',
  'sessions/',
  'replica/',
].map((layer) => `src/kv/core/${layer}`);

/** The rules that hold for the writes of every edition. */
const CENTRAL_RULES = /^src\/kv\/core\/(?:time|keys|bases|conflicts|log|membership|restricted|forks|compaction)\//;

/** Code that takes time, randomness and I/O as inputs, so that a seed replays a cluster. */
const DETERMINISTIC =
  /^src\/(?:base|disk|kv|device\/(?:attachments\/core|core|protocol|service)|group\/(?:raft|machine|host|postgres\/failover)|lab)\//;

/** Adapters to the file system, and the simulated databases, which run the real SQLite. */
const ADAPTERS = /\/node\/|^src\/lab\/sim\/sqlite\/simulated-/;

const PROMISES = /\bawait\b|\basync\b/;
/** The hub's simulator runs the real uplink, which uses promises. It settles all of them between two events. */
const DRAINED = /^tests\/lab\/hub\//;

const BANNED: readonly (readonly [RegExp, string])[] = [
  [/\bDate\b/, 'take the time as an input, or the Clock port'],
  [/\bMath\.random\b/, 'take a Random of base/random.ts'],
  [/\bperformance\b/, 'take the Clock port'],
  [/\bset(Timeout|Interval|Immediate)\b/, 'take the Timers port'],
  [/\bprocess\.(env|argv|hrtime|nextTick|exit|on|std\w+)\b/, 'what the process knows is an input'],
  [/from 'node:/, 'pure modules do not use the API of Node.js'],
  [/(?<!Array)\bBuffer\b/, 'take base/byte-codec.ts, or Uint8Array: browsers have no Buffer'],
  [PROMISES, 'answer through a callback: a promise takes a turn that no seed replays'],
];

/** Calls that fail under Yarn's Plug'n'Play, which replaces the functions of `node:fs/promises` and its `FileHandle`. */
const NOT_IN_YARN: readonly (readonly [RegExp, string])[] = [
  [/(?<!workspace|\bthis)\.(?:sync|datasync)\(\)/, 'take disk/node/flush.ts'],
  [/\.(?:readv|utimes|readableWebStream)\(/, 'take the function of node:fs, with the descriptor'],
  [/await using \w+ = await open\(/, 'close the file in a finally block'],
  [/\b(?:writeFile|appendFile)\b.* from 'node:fs\/promises'/, 'take createWriteStream: these accept no stream'],
];

const sourcesIn = (top) =>
  readdirSync(join(ROOT, top), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.tsx?$/.test(name))
    .map((name) => {
      const path = join(top, name);
      const text = readFileSync(join(ROOT, path), 'utf8');
      const imports = [...text.matchAll(/(?:from|import)\(?\s*'(\.[^']+)\.js(x?)'/g)].map(([, target, x]) =>
        relative(ROOT, resolve(ROOT, dirname(path), `${target}.ts${x}`)),
      );
      return { path, text, imports };
    });

const sources = ['src', 'master'].flatMap(sourcesIn);
const hubSimulator = sourcesIn('tests/lab/hub').filter(({ path }) => !path.endsWith('.test.ts'));

function moduleOf(path) {
  return Object.keys(ALLOWED)
    .filter((name) => path.replace(/^src\//, '').startsWith(`${name}/`))
    .sort((a, b) => b.length - a.length)[0];
}

function layerOf(path) {
  return CORE_LAYERS.indexOf(`${dirname(path)}/`);
}

function withoutComments(text) {
  return text.replaceAll(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '');
}

/** Returns one cycle for each back edge of a depth-first search, and so none only if the graph is acyclic. */
function cyclesOf(graph: ReadonlyMap<string, readonly string[]>): string[] {
  const cycles = [];
  const visited = new Set();
  const visit = (file, stack) => {
    if (stack.includes(file)) cycles.push([...stack.slice(stack.indexOf(file)), file].join(' -> '));
    if (visited.has(file)) return;
    visited.add(file);
    for (const target of graph.get(file) ?? []) visit(target, [...stack, file]);
  };
  for (const file of graph.keys()) visit(file, []);
  return cycles;
}

describe('the source tree', () => {
  test('every file belongs to a module', () => {
    expect(sources.map(({ path }) => path).filter((path) => moduleOf(path) === undefined)).toEqual([]);
  });

  test('a module imports only from lower layers', () => {
    const wrong = sources.flatMap(({ path, imports }) => {
      const allowed = ['base', moduleOf(path), ...ALLOWED[moduleOf(path)]];
      return imports
        .filter((target) => !allowed.includes(moduleOf(target)))
        .map((target) => `${path} imports ${target}`);
    });
    expect(wrong).toEqual([]);
  });

  test("a folder of the store's core imports only from lower ones, so no two import each other", () => {
    const core = sources.filter(({ path }) => path.startsWith('src/kv/core/'));
    expect(core.filter(({ path }) => layerOf(path) < 0).map(({ path }) => path)).toEqual([]);
    const wrong = core.flatMap(({ path, imports }) =>
      imports.filter((target) => layerOf(target) > layerOf(path)).map((target) => `${path} imports ${target}`),
    );
    expect(wrong).toEqual([]);
  });

  test('the central rules do not mention earlier editions', () => {
    // The codec stores the flag of a resubmitted write. The gate and the attestations name the present editions.
    const rules = sources.filter(
      ({ path }) => CENTRAL_RULES.test(path) && !/(?:write-codec|release-gate)\.ts$/.test(path),
    );
    const mentions = ({ text }) =>
      /edition|resubmit|earlier (?:release|version)/i.test(text.replaceAll(/^import [^;]*;|edition: EDITION/gm, ''));
    expect(rules.length).toBeGreaterThan(40);
    expect(rules.filter(mentions).map(({ path }) => path)).toEqual([]);
  });

  test('the store, the devices and the hub assign one variable at a time', () => {
    const parallel = /(?:^\s*|\b(?:const|let) |\) )\[[^\]\n]*,[^\]\n]*\] = \[[^\n]*\];$/m;
    const checked = sources.filter(({ path }) => /^src\/(?:kv|device|hub)\//.test(path));
    const isParallel = (line) => parallel.test(line) && !line.includes('[...');
    expect(checked.flatMap(({ text }) => text.split('\n').filter(isParallel))).toEqual([]);
  });

  test('no call in the rules of keys and conflicts passes a bare boolean', () => {
    const rules = sources.filter(({ path }) => /^src\/kv\/core\/(?:keys|conflicts)\//.test(path));
    expect(rules.length).toBeGreaterThan(20);
    const bare = ({ text }) => withoutComments(text).match(/.*[(,]\s*(?:true|false)\s*[,)].*/g) ?? [];
    expect(rules.flatMap(bare)).toEqual([]);
  });

  test('no file is part of an import cycle, even through types', () => {
    expect(cyclesOf(new Map(sources.map(({ path, imports }) => [path, imports])))).toEqual([]);
  });

  test('the search for cycles reports a cycle, but not a diamond', () => {
    const diamond = { a: ['b', 'c'], b: ['d'], c: ['d'], d: [] };
    expect(cyclesOf(new Map(Object.entries(diamond)))).toEqual([]);
    expect(cyclesOf(new Map(Object.entries({ ...diamond, d: ['b'] })))).toEqual(['b -> d -> b']);
  });

  test("no module uses a file operation that Yarn's Plug'n'Play lacks", () => {
    const wrong = sources
      .filter(({ text }) => text.includes('node:fs/promises'))
      .flatMap(({ path, text }) =>
        NOT_IN_YARN.filter(([banned]) => banned.test(withoutComments(text))).map(
          ([banned, instead]) => `${path}: ${banned}: ${instead}`,
        ),
      );
    expect(wrong).toEqual([]);
  });

  test('every imported package is declared, as Yarn and pnpm require', () => {
    const { dependencies, peerDependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
    const imported = sources
      // The packages of the console, the playground and the devices in browsers are bundled.
      .filter(({ path }) => !/^src\/(?:console\/page\/|playground\/|device\/portable-deflate)/.test(path))
      .flatMap(({ text }) => [
        ...withoutComments(text).matchAll(
          /(?:^(?:import .*|\}) from |\b(?:import|require)\()'((?:@[\w-]+\/)?[\w-]+)['/]/gm,
        ),
      ])
      .map(([, name]) => name);
    expect(imported).toContain('lmdb');
    expect(imported.filter((name) => !(name in dependencies || name in peerDependencies))).toEqual([]);
  });

  test('deterministic modules take time, randomness and I/O as inputs', () => {
    const wrong = sources
      .filter(({ path }) => DETERMINISTIC.test(path) && !ADAPTERS.test(path))
      .concat(hubSimulator)
      .flatMap(({ path, text }) =>
        BANNED.filter(
          ([banned]) => !(banned === PROMISES && DRAINED.test(path)) && banned.test(withoutComments(text)),
        ).map(([banned, instead]) => `${path}: ${banned}: ${instead}`),
      );
    expect(wrong).toEqual([]);
  });
});
