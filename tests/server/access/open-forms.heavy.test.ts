import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { json } from '../../../src/client/session/json-codec.js';
import { runHere } from '../../cli/here.js';
import { freshFolder } from '../../net/tls/certificates.js';
import { addressOf, Shop } from './shop.js';

/* Forms stay open at a client with a certificate, while their server's data moves. */

const DAY = 86_400_000;
const PATIENT = { timeoutMs: 60_000 };
const PHOTO = 'x'.repeat(600_000);

/** Each stops the server, and returns the options that open its data in the directory `to`. */
const MOVES = {
  async 'a restore from a backup'({ shop, office, folder, to }) {
    await shop.grant(office, 'user', 'keeper', { grants: { read: [''], replicate: [''] } });
    const flags = Object.entries(shop.tls('user', 'keeper')).flatMap(([name, text]) => {
      writeFileSync(join(folder, name), text, { mode: 0o600 });
      return [`--tls-${name}`, join(folder, name)];
    });
    const file = join(folder, 'office.backup');
    expect(await runHere(['backup', file, '--at', addressOf(office), ...flags])).toMatchObject({ status: 0 });
    await office.close();
    expect(await runHere(['restore', file, '--data-dir', to])).toMatchObject({ status: 0 });
    return {};
  },
  async 'a move to another machine'({ office, dataDir, to }) {
    await office.close();
    cpSync(dataDir, to, { recursive: true });
    rmSync(dataDir, { recursive: true });
    return { newIncarnation: true };
  },
};

test.each(Object.keys(MOVES))('after %s, a form changes its own record and no other', async (move) => {
  const [shop, folder] = [new Shop(), freshFolder()];
  const [dataDir, to] = [join(folder, 'office'), join(folder, 'moved')];
  const office = await shop.open('office', [], { dataDir });
  const [{ sinceMs: since }] = await office.keepHistory('room/', DAY);
  await shop.grant(office, 'user', 'clerk', { grants: { read: ['room/'], write: ['room/'] } });
  const clerk = await shop.client([office], 'user', 'clerk');
  const atDesk = () => clerk.session().collection('room/', json());
  const rooms = office.session().collection('room/', json());
  const keys = ['kept', 'reused', 'undone'];
  for (const key of keys) await rooms.put(key, { guest: 'Kim', photo: PHOTO });
  const forms = await atDesk().getMany(keys);

  await rooms.merge('kept', { paid: true });
  await rooms.delete('reused');
  await rooms.put('reused', { guest: 'Lou' });
  await office.session({ user: 'ben' }).delete('room/undone');
  const options = await MOVES[move]({ shop, office, folder, dataDir, to });
  const moved = await shop.open('office', [], { dataDir: to, listen: office.address.port, ...options });
  await moved.undo({ prefix: 'room/', since, user: 'ben' });

  for (const [key, opened] of forms) {
    await atDesk().save(key, opened, { ...opened, allergy: 'nuts' }, PATIENT);
    await atDesk().save(key, structuredClone(opened), { ...opened, nights: 2 }, PATIENT);
  }
  const posted = (await shop.client([moved], 'user', 'clerk')).session().collection('room/', json());
  for (const [key, opened] of forms) {
    const version = atDesk().versionOf(key, opened);
    await posted.save(key, structuredClone(opened), { ...opened, pets: 1 }, { version, ...PATIENT });
  }
  const saved = { guest: 'Kim', photo: PHOTO, allergy: 'nuts', nights: 2, pets: 1 };
  expect([...(await atDesk().getMany(keys)).values()]).toEqual([{ ...saved, paid: true }, { guest: 'Lou' }, saved]);
  expect((await atDesk().conflicts().toArray()).map(({ key }) => key)).toEqual(['reused', 'reused', 'reused']);
});
