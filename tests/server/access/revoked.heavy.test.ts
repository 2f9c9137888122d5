import { once } from 'node:events';
import { createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { NO_GROUP } from '../../../src/group/host/calls.js';
import { dial } from '../../../src/net/dial.js';
import { SecureDialer } from '../../../src/net/secure-dialer.js';
import { CredentialFiles } from '../../../src/net/tls/credential-files.js';
import { guardedGroup } from '../../../src/server/access/group-guard.js';
import { guarded } from '../../../src/server/access/guard.js';
import { revoked } from '../../../src/server/access/refusals.js';
import { runHere } from '../../cli/here.js';
import { addressOf, codeOf, Shop } from './shop.js';

/* A revoked replica does not learn of its revocation in these tests, so it behaves like a stolen one that ignores it. */

async function groupOf(ids, more = {}) {
  const shop = new Shop();
  const { members } = await shop.group(ids, more);
  const { cert, key, ca } = shop.tls('user', 'admin');
  const tls = [`--tls-cert=${cert}`, `--tls-key=${key}`, `--tls-ca=${ca}`];
  const barista = (at, words) => runHere([...words.split(' '), '--at', at.map(addressOf).join(), ...tls]);
  const status = async (at) => JSON.parse((await barista(at, 'group status --json')).out);
  await expect.poll(async () => (await status(members)).leader).not.toBeNull();
  const { leader } = await status(members);
  /** Splits the members into the leader or a follower, and the rest. */
  const pick = (role) => {
    const at = ids.findIndex((id) => (id === leader) === (role === 'leader'));
    return { id: ids[at], stolen: members[at], rest: members.toSpliced(at, 1) };
  };
  return { shop, barista, status, pick };
}

/** Revokes a replica at each of the others, since their links may lead only through it. */
async function revoke(shop, id, at) {
  const record = shop.record('replica', id);
  for (const replica of at) await shop.bring(replica, record);
}

const here = async (replica, key) => (await replica.group.keys.get(key, { read: 'here' }))?.value;

async function listenAt(port, onConnection) {
  const server = createServer(onConnection).listen(port, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return server.address().port;
}

test.each(['follower', 'leader'])('a revoked %s receives no entry or request, and can be removed', async (role) => {
  const { shop, barista, status, pick } = await groupOf(['a', 'b', 'c'], { sql: true });
  const { id, stolen, rest } = pick(role);
  await rest[0].group.sql('shop').exec('create table secrets(text)');
  await rest[0].group.keys.put('secret', 'old');
  await expect.poll(() => here(stolen, 'secret')).toBe('old');

  await revoke(shop, id, rest);
  for (const member of rest) {
    await member.group.keys.put('secret', 'new', { timeoutMs: 60_000 });
    await member.group.sql('shop').run("insert into secrets values ('new')");
  }
  const { members, notices, leader } = await status([stolen, ...rest]);
  expect(leader).not.toBe(id);
  expect(members.filter(({ trouble }) => trouble !== null)).toMatchObject([{ id, trouble: 'revoked' }]);
  expect(notices).toEqual([expect.stringMatching(`^${id} is revoked.*barista group remove ${id}`)]);
  expect((await barista(rest, `group move-leader ${id}`)).error).toContain('were revoked');
  expect((await barista(rest, `group replace ${id} --by ${addressOf(stolen)}`)).error).toContain('were revoked');

  expect(await barista([stolen, ...rest], `group remove ${id}`)).toMatchObject({ status: 0 });
  expect(await status(rest)).toMatchObject({ members: [{ trouble: null }, { trouble: null }], notices: [] });
  expect(await here(stolen, 'secret')).toBe('old');
  expect(await stolen.group.sql('shop').all('select * from secrets', [], { read: 'here' })).toEqual([]);
});

test('a member catches up when its revocation is lifted', async () => {
  const { shop, pick } = await groupOf(['a', 'b', 'c']);
  const { id, stolen, rest } = pick('follower');
  await revoke(shop, id, rest);
  await rest[0].group.keys.put('secret', 'new');
  const lift = shop.record('replica', id, { grants: { replicate: [''] } });
  for (const member of rest) await shop.bring(member, lift);
  await expect.poll(() => here(stolen, 'secret')).toBe('new');
});

test('neither members nor group commands connect to the address of a revoked member', async () => {
  const { shop, barista, pick } = await groupOf(['a', 'b', 'c']);
  const { id, stolen, rest } = pick('follower');
  const { port } = stolen.address;
  await revoke(shop, id, rest);
  // A link that was configured by its address learns only from the certificate who is there.
  for (const member of rest) await barista([member], `unlink ${id}`);
  await stolen.close();
  let connections = 0;
  await listenAt(port, (socket) => {
    connections += 1;
    socket.destroy();
  });
  await rest[0].group.keys.put('secret', 'new');
  expect((await barista(rest, 'group status')).out).toContain(`${id} is revoked`);
  expect(await barista(rest, `group remove ${id}`)).toMatchObject({ status: 0 });
  expect(connections).toBe(0);
});

test('a group of two that revokes its leader continues after a rescue', async () => {
  const { shop, barista, status, pick } = await groupOf(['a', 'b']);
  const { id, stolen, rest } = pick('leader');
  await rest[0].group.keys.put('secret', 'old');
  await revoke(shop, id, rest);
  const { waitsFor, notices } = await status(rest);
  expect(waitsFor).toEqual([id]);
  expect(notices[0]).toContain(`barista group rescue --at ${addressOf(rest[0])}`);
  expect(await barista(rest, 'group rescue --yes')).toMatchObject({ status: 0 });
  await rest[0].group.keys.put('secret', 'new');
  expect(await here(stolen, 'secret')).toBe('old');
});

test('a replica that cannot pull is pushed no write and no attachment after its revocation', async () => {
  const shop = new Shop();
  const deadPort = await listenAt(0, (socket) => socket.destroy());
  const till = await shop.open('till');
  const office = await shop.open('office');
  const depot = await shop.open('depot', [till, office], { advertise: `127.0.0.1:${deadPort}` });
  await depot.session().put('secret', 'old');
  await expect.poll(() => till.session().get('secret')).toMatchObject({ value: 'old' });

  await revoke(shop, 'till', [depot]);
  await depot.session().put('secret', 'new');
  await depot.session().attachments('plan/').put('1', Buffer.from('new'));
  // The same pushes reach a peer that is not revoked.
  await expect.poll(async () => (await office.session().attachments('plan/').get('1'))?.bytes()).toHaveLength(3);
  expect(await till.session().get('secret')).toMatchObject({ value: 'old' });
  expect(await till.session().attachments('plan/').get('1')).toBeUndefined();
});

test('a dialer knows a revoked replica by its certificate, and closes its open connections', async () => {
  const shop = new Shop();
  const { address } = await shop.open('till');
  let isRevoked = false;
  const files = new CredentialFiles(shop.tls('replica', 'depot'));
  const secure = new SecureDialer(files, undefined, (id) => (isRevoked && id === 'till' ? revoked(id) : null));
  const connect = () => promised((done) => dial(address, done, { secure }));
  const socket = await connect();
  secure.closeRefused();
  expect(socket.destroyed).toBe(false);
  isRevoked = true;
  secure.closeRefused();
  expect(socket.destroyed).toBe(true);
  expect(await codeOf(connect())).toBe('ERR_DENIED');
});

test.each(['tell', 'copySql', 'backup', 'sql', 'readNode', 'readAttachment'])(
  'the reply to %s is withheld from a replica that was revoked while it waited',
  async (name) => {
    let isRevoked = false;
    const permissions = { self: 'a', isRevoked: () => isRevoked, isRestricted: () => isRevoked };
    const answer = (_, done) => {
      isRevoked = true;
      done(succeed('secret'));
    };
    const service =
      name in NO_GROUP
        ? guardedGroup({ hasMember: () => true, [name]: answer }, permissions)
        : guarded({ [name]: answer }, permissions);
    expect(await codeOf(promised((done) => service[name]({}, done, { kind: 'replica', id: 'b' })))).toBe('ERR_DENIED');
    expect(isRevoked).toBe(true);
  },
);
