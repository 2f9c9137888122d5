import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { promised } from '../../../../src/base/outcome.js';
import { encodeParameters } from '../../../../src/group/machine/sql-values.js';
import { ReplicaConnection } from '../../../../src/rpc/client.js';
import { DAY, eventually } from '../shop.mjs';

/* A cluster with certificates and permissions, whose depot is the one member of a group. */

const MEMBER = '--group shop --sql';
const AS_ROOT = { cert: 'user-root' };
const CA = '--authority certs';
const STEPS = ['snapshot', 'log'];

const init = (shop, member) => member.run(`group ${shop.since('0.2.0') ? 'init' : 'found'}`);

async function sql(shop, member, text) {
  writeFileSync(shop.path('statements.sql'), text);
  return member.run('sql shop statements.sql --mode list');
}

async function writeStep(shop, member, step) {
  const { keys, tree } = member.client.group;
  for (const value of ['former', step]) await keys.put(`key/${step}`, value);
  await tree.put(`/${step}`, step);
  await sql(shop, member, `insert into orders(name) values ('${step}');`);
}

async function write(shop) {
  await shop.run('certs init certs --replicas depot,till --users root --days 36500');
  const depot = await shop.start('depot', MEMBER, AS_ROOT);
  await depot.run(`user add root --read --write --replicate --admin --no-token ${CA}`);
  const till = await shop.start('till', depot.peer, AS_ROOT);
  await depot.run(`limit till --to till/ ${CA}`);
  for (const name of ['ann', 'eve'])
    writeFileSync(shop.path(`${name}.token`), await depot.run(`user add ${name} --read --write order/ ${CA}`));
  await depot.run(`user remove eve ${CA}`);
  await depot.session.put('price', '1');
  await eventually(async () => assert.equal(await till.run('get price'), '1'));

  await init(shop, depot);
  await sql(shop, depot, 'create table orders(id integer primary key, name unique);');
  await writeStep(shop, depot, 'snapshot');
  // A member takes a snapshot after 64 MiB of log.
  const { keys } = depot.client.group;
  for (let i = 0; i < 68; i++) await keys.put('filler', 'x'.repeat(1_000_000));
  await keys.delete('filler');
  await writeStep(shop, depot, 'log');
  if (shop.since('0.2.0')) await keys.put('lease', 'held', { ttlMs: DAY });
  await depot.run('backup depot.backup');
}

/** Checks the group's data, and that it takes more. */
async function expectGroup(shop, member) {
  const { keys, tree } = member.client.group;
  await writeStep(shop, member, 'upgraded');
  for (const step of [...STEPS, 'upgraded']) {
    assert.partialDeepStrictEqual(await keys.get(`key/${step}`), { value: step, version: 2 });
    assert.partialDeepStrictEqual(await tree.get(`/${step}`), { value: step });
  }
  assert.equal(await keys.get('filler'), undefined);
  assert.match(await sql(shop, member, 'select * from orders;'), /^1\|snapshot\n2\|log\n3\|upgraded$/m);
  if (!shop.since('0.2.0')) return;
  const { ttlMs } = await keys.get('lease');
  assert(0.9 * DAY < ttlMs && ttlMs <= DAY, `the lease has ${ttlMs} ms left`);
}

/** Runs a command with a user's token, and returns its output or the code of its error. */
async function asUser(shop, name, { at }, line) {
  const { stdout, stderr } = await shop.spawn(
    `${line} --at ${at} --timeout 60s --token-file ${name}.token --tls-ca certs/ca.crt`,
  );
  return /ERR_\w+/.exec(stderr)?.[0] ?? stdout;
}

async function expectUsers(shop, replica) {
  assert.equal(await asUser(shop, 'ann', replica, 'get price'), '1');
  assert.equal(await asUser(shop, 'ann', replica, 'put price 9'), 'ERR_DENIED');
  assert.match(await asUser(shop, 'eve', replica, 'get price'), /^ERR_(DENIED|UNAUTHENTICATED)$/);
}

export const GROUP = {
  name: 'group',
  first: '0.1.0-2',
  write,
  checks: {
    async 'keys, tree, SQL and permissions open'(shop) {
      const depot = await shop.start('depot', MEMBER, AS_ROOT);
      await expectGroup(shop, depot);
      await expectUsers(shop, depot);

      const till = await shop.start('till', '', AS_ROOT);
      assert.match((await till.attempt('put price 9')).stderr, /ERR_DENIED/);
      await till.run('put till/sale tea --replicated 2');
      assert.equal(await asUser(shop, 'ann', till, 'get till/sale'), 'tea');

      // The command issues itself a short-lived certificate. OpenSSL checks that against the real clock, and the replica
      // against its own, so the two must agree.
      await Promise.all([depot.stop(), till.stop()]);
      shop.offsetMs = 0;
      const today = { depot: await shop.start('depot', MEMBER, AS_ROOT), till: await shop.start('till', '', AS_ROOT) };
      assert.equal(await asUser(shop, 'ann', today.till, 'get till/sale'), 'tea');
      await today.depot.run(`user remove ann ${CA}`);
      await eventually(async () => assert.match(await asUser(shop, 'ann', today.till, 'get price'), /^ERR_/));
    },

    async 'the member is moved and upgraded in one step'(shop) {
      const depot = await shop.start('depot', `${MEMBER} --new-incarnation`, AS_ROOT);
      await depot.run('group init');
      await expectGroup(shop, depot);
    },

    async 'a backup is restored'(shop) {
      await shop.run('restore depot.backup --data-dir restored --id depot');
      const depot = await shop.start('depot', `${MEMBER} --data-dir restored`, AS_ROOT);
      await expectUsers(shop, depot);
      // A backup of 0.1.0 has no group.
      if (!shop.since('0.2.0')) return;
      await depot.run('group init');
      await expectGroup(shop, depot);
    },
  },
};

/** Returns a function that sends a statement as the first request of a client. No library lets a test choose that. */
function statements(shop, { said }) {
  const connection = shop.closing(new ReplicaConnection({ address: { host: '127.0.0.1', port: said.port } }));
  const fixed = { database: 'shop', kind: 'run', parameters: encodeParameters([]), transaction: 0, at: 'current' };
  let seen = 0;
  return async (client, text, isAgain = false) => {
    const own = { client, clientTime: 1, answered: 1, text, isAgain, after: isAgain ? 0 : seen, budgetMs: 60_000 };
    const { index } = await promised((done) => connection.call('sql', { ...fixed, ...own }, 90_000, done));
    seen = Math.max(seen, index);
  };
}

const order = (what) => `insert into orders values ('${what}')`;

/** The group has evicted the result of one statement, and remembers that of another. Release 0.4.0 began to record evictions. */
export const RETRIES = {
  name: 'retries',
  first: '0.3.0',
  last: '0.4.0',
  async write(shop) {
    const member = await shop.start('depot', MEMBER);
    await init(shop, member);
    await sql(shop, member, 'create table orders(what); create table busy(n); insert into busy values (0);');
    const send = statements(shop, member);
    await send('evicted', order('evicted'));
    // So many results fill the cache twice, and the log beyond a snapshot.
    const fill = (i) => send(`other-${i}`, 'update busy set n = n + 1 returning zeroblob(16000)');
    for (let i = 0; i < 4_500; i += 100) await Promise.all(Array.from({ length: 100 }, (_, j) => fill(i + j)));
    await send('remembered', order('remembered'));
  },
  checks: {
    async 'a retry is not executed again'(shop) {
      const member = await shop.start('depot', MEMBER);
      const orders = async () => (await sql(shop, member, 'select * from orders;')).match(/evicted|remembered/g);
      assert.deepEqual(await orders(), ['evicted', 'remembered']);
      const send = statements(shop, member);
      await send('remembered', order('remembered'), true);
      await assert.rejects(send('evicted', order('evicted'), true), { code: 'ERR_OUTCOME', reason: 'forgotten' });
      assert.deepEqual(await orders(), ['evicted', 'remembered']);
    },
  },
};
