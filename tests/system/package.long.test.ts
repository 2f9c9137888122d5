import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { transformWithEsbuild } from 'vite';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { readPage } from '../docs/guide/page.js';
import { npmEnvironment } from '../support/npm-environment.js';

/* The package as npm packs it, and as somebody installs it into an empty project. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
/** It catches only a hang. Two installations take minutes on a machine that runs the other nightly suites. */
const TIMEOUT_MS = 900_000;
const ORMS = ['kysely', 'drizzle-orm'];

async function run(cwd: string, program: string, ...args: readonly string[]): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { cwd, env: npmEnvironment, maxBuffer: 2 ** 24 })).stdout;
  } catch (thrown) {
    const { stdout, stderr } = thrown as { readonly stdout: string; readonly stderr: string };
    throw new Error(`${program} ${args.join(' ')}\n${stdout}\n${stderr}`);
  }
}

let folder: string;
let tarball: string;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'barista-package-'));
  // The code is already built.
  await run(ROOT, process.execPath, 'scripts/package-files.mjs');
  await run(ROOT, 'npm', 'pack', '--ignore-scripts', '--silent', '--pack-destination', folder);
  tarball = join(folder, readdirSync(folder).find((name) => name.endsWith('.tgz')) as string);
}, TIMEOUT_MS);

afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('the package', () => {
  test('passes publint and attw', { timeout: TIMEOUT_MS }, async () => {
    // No dependencies of the project: they would be installed with it from a git URL.
    await run(folder, 'npx', '--yes', 'publint@0.3.25', tarball, '--strict');
    await run(folder, 'npx', '--yes', '@arethetypeswrong/cli@0.18.5', tarball, '--profile', 'esm-only');
  });

  test('gives clients that load neither a database nor a replica', () => {
    const files = importedFrom(join(ROOT, 'dist/src/client/library.js'));
    expect([...files].filter((file) => /lmdb|\/(?:storage|driver|server)\//.test(file))).toEqual([]);
    expect(files.size).toBeGreaterThan(20);
    // Only the backup of an SQL database loads SQLite, which writes the file. The others reach proxies and `wss://` addresses.
    const packages = [...files].filter((file) => !file.startsWith(ROOT) && !file.startsWith('node:'));
    expect(packages.sort()).toEqual(['proxy-from-env', 'ws']);
  });

  test('works in an empty project, from JavaScript and from strict TypeScript', { timeout: TIMEOUT_MS }, async () => {
    const project = join(folder, 'project');
    mkdirSync(project);
    writeFileSync(join(project, 'package.json'), '{ "name": "project", "private": true, "type": "module" }');
    await run(project, 'npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', '--loglevel=error', tarball);

    const { program, prints } = readPage('quickstart', 'start');
    const { code } = await transformWithEsbuild(program, 'quickstart.ts', { sourcemap: false });
    writeFileSync(join(project, 'quickstart.js'), code);
    expect((await run(project, process.execPath, 'quickstart.js')).trimEnd().split('\n')).toEqual(prints);

    writeFileSync(join(project, 'quickstart.ts'), program);
    writeFileSync(join(project, 'using.ts'), USING);
    const compilerOptions = {
      strict: true,
      exactOptionalPropertyTypes: true,
      noUncheckedIndexedAccess: true,
      noEmit: true,
      skipLibCheck: false,
      target: 'es2022',
      module: 'nodenext',
      types: ['node'],
      typeRoots: [join(ROOT, 'node_modules/@types')],
    };
    writeFileSync(
      join(project, 'tsconfig.json'),
      JSON.stringify({ compilerOptions, files: ['quickstart.ts', 'using.ts'] }),
    );
    await run(project, process.execPath, join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', project);

    // The ORMs are optional: nothing above needed them.
    expect(readdirSync(join(project, 'node_modules')).filter((name) => ORMS.includes(name))).toEqual([]);
    const orms = ORMS.map((name) => {
      const { version } = JSON.parse(readFileSync(join(ROOT, 'node_modules', name, 'package.json'), 'utf8'));
      return `${name}@${version}`;
    });
    await run(project, 'npm', 'install', '--no-audit', '--no-fund', '--prefer-offline', '--loglevel=error', ...orms);
    const page = readPage('orms');
    writeFileSync(join(project, 'orms.js'), page.program);
    expect((await run(project, process.execPath, 'orms.js')).trimEnd().split('\n')).toEqual(page.prints);
    writeFileSync(join(project, 'orms.ts'), USING_ORMS);
    // Drizzle's own declarations refer to the drivers of other databases.
    writeFileSync(
      join(project, 'tsconfig.json'),
      JSON.stringify({ compilerOptions: { ...compilerOptions, skipLibCheck: true }, files: ['orms.ts'] }),
    );
    await run(project, process.execPath, join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', project);

    const bin = join(project, 'node_modules/.bin/barista');
    expect(await run(project, bin, '--version')).toContain(
      JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).version,
    );
  });
});

/** What only the types see. */
const USING = `
import { type AcceptedWrite, binary, json, openReplica, type Session } from 'barista';
import { connect, Election, type Lease, Lock } from 'barista/client';

async function work(session: Session): Promise<AcceptedWrite | null> {
  const write = await session.put('k', 'v', { timeoutMs: 100, signal: AbortSignal.timeout(100) });
  // @ts-expect-error: values of this session are text
  await session.put('k', 12);
  const read = await session.get('k');
  // @ts-expect-error: the read may have found nothing
  read.value;
  return write.kind === 'accepted' ? write : null;
}
await using replica = await openReplica({ id: 'a' });
await using client = await connect({ endpoints: ['127.0.0.1:7070'] });
for (const sessions of [replica, client]) await work(sessions.session());
const bytes: Session<Uint8Array> = client.session({ codec: binary });
// @ts-expect-error: without a codec values are text
client.session<Uint8Array>();
await bytes.put('k', new Uint8Array(1));

interface Order {
  drink: string;
  shots: number;
}
const session = client.session();
const orders = session.collection('order/', json<Order>());
const order: Order | undefined = await orders.get('1');
// @ts-expect-error: there may be none
order.drink;
// @ts-expect-error: not an order
await orders.put('1', { drink: 'tea' });
// @ts-expect-error: an order has no such field
await orders.merge('1', { milk: true });
await orders.merge('1', { shots: 2, drink: null });
const guests = session.collection('guest/', json<{ address: { street: string; town: string }; tags: string[] }>());
await guests.merge('1', { address: { street: 'Hill 4' } });
// @ts-expect-error: an address has no such field
await guests.merge('1', { address: { hill: 4 } });
// @ts-expect-error: an array is replaced as a whole
await guests.merge('1', { tags: { 0: 'new' } });
const rows: readonly Order[] = await client.group.sql('shop').all<Order>('select * from orders');
rows[0]?.drink.trim();
// @ts-expect-error: orders are not counted
orders.increment('1');
// @ts-expect-error: nor in a batch
orders.part.increment('1');
const count: number = await session.counters('stock/').get('tea');
const members: readonly string[] = await session.sets('open/').get('4');
await session.batch([orders.part.delete('1'), { key: 'k', kind: 'put', value: 'v' }]);
// @ts-expect-error: without a codec values are the session's
await session.collection('name/').put('1', count);
// @ts-expect-error: a type needs a codec
session.collection<Order>('order/');
for await (const { key, value } of orders.scan()) members.includes(key + value.drink);

await using lease: Lease = await new Lock(client.group, '/locks/printer').acquire({ timeoutMs: 100 });
await client.group.tree.batch([lease.guard]);
const election = new Election(client.group, '/leader', { codec: json<Order>() });
(await election.leader())?.value.drink.trim();
// @ts-expect-error: not an order
await election.campaign('tea');
`;

const USING_ORMS = `
import { connect } from 'barista/client';
import { type BaristaDatabase, drizzle, migrate, stream } from 'barista/drizzle';
import { BaristaDialect } from 'barista/kysely';
import { integer, sqliteTable, text } from 'drizzle-orm/sqlite-core';
import { Kysely } from 'kysely';

const database = (await connect({ endpoints: ['127.0.0.1:7070'] })).group.sql('shop');
const kysely = new Kysely<{ orders: { what: string } }>({ dialect: new BaristaDialect({ database, read: 'here' }) });
(await kysely.selectFrom('orders').selectAll().executeTakeFirstOrThrow()).what.trim();
// @ts-expect-error: a database is no file name
new BaristaDialect({ database: 'shop.db' });

const orders = sqliteTable('orders', { id: integer().primaryKey(), what: text().notNull() });
const db: BaristaDatabase<{ orders: typeof orders }> = drizzle(database, { schema: { orders }, timeoutMs: 100 });
await migrate(db, { migrationsFolder: 'drizzle' });
const { changes } = await db.transaction(async (tx) => await tx.insert(orders).values({ what: 'tea' }));
const [, rows] = await db.batch([db.delete(orders), db.query.orders.findMany()]);
rows[changes]?.what.trim();
for await (const { what } of stream(db.query.orders.findMany())) what.trim();
for await (const row of stream(db.select({ id: orders.id }).from(orders).limit(1))) {
  row.id.toFixed();
  // @ts-expect-error: it was not selected
  row.what;
}
`;

/** A file of the package and all that it imports, and they in turn; what is not of the package by its name. */
function importedFrom(file: string, found = new Set<string>()): Set<string> {
  if (found.has(file)) return found;
  found.add(file);
  const text = readFileSync(file, 'utf8').replaceAll(/\/\*[\s\S]*?\*\//g, '');
  // Statements as the compiler writes them, and import(): not texts that say "from".
  for (const [, ofStatement, ofCall] of text.matchAll(
    /^(?:import|export) (?:.* from )?['"]([^'"]+)['"];$|\bimport\(['"]([^'"]+)['"]\)/gm,
  )) {
    const target = ofStatement ?? ofCall;
    if (target?.startsWith('.')) importedFrom(resolve(dirname(file), target), found);
    else if (target !== undefined) found.add(target);
  }
  return found;
}
