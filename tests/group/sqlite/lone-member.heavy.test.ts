import { cpSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { changeSilently, PATIENT, photos, Shop, SLOW, SOON } from './shop.js';

/* A group's only member, which has no other copy to compare its databases with. */

/** Like the sqlite3 shell, it checkpoints the database when it closes the last connection. */
function look(path) {
  const shell = new DatabaseSync(path);
  const orders = shell.prepare('select what from orders').all();
  shell.close();
  return orders.map(({ what }) => what);
}

function copyOf(shop, name) {
  cpSync(dirname(shop.fileOf('a')), join(shop.folder, name), { recursive: true });
  return join(shop.folder, name, 'data.db');
}

test('a look at the file after a crash during a commit changes nothing', SLOW, async () => {
  const shop = await Shop.open(['a']);
  await shop.checkpoint();
  await shop.db.run("insert into orders values ('tea')", [], PATIENT);
  await expect.poll(() => look(copyOf(shop, `copy-${performance.now()}`)), SOON).toEqual(['pay 1000', 'tea']);

  // The member is suspended, so SQLite commits what the log never gets.
  const walBytes = () => statSync(`${shop.fileOf('a')}-wal`).size;
  const count =
    'with recursive n(i) as (select 1 union all select i + 1 from n where i < 10000000) select max(i) from n';
  const [before, ending] = [walBytes(), new AbortController()];
  const script = `begin; update orders set what = (${count}); ${photos(1)}; commit`;
  const lost = shop.db.exec(script, { ...PATIENT, signal: ending.signal }).catch(() => undefined);
  await expect.poll(walBytes, { ...SOON, interval: 5 }).toBeGreaterThan(before);
  shop.running.get('a').child.kill('SIGSTOP');
  await expect.poll(walBytes, SOON).toBeGreaterThan(before + 100_000);
  await pause(500);
  ending.abort();
  await lost;
  await shop.damage('a', async (path) => {
    // A database process outlives its member for a moment.
    await pause(1_500);
    expect(look(path)).toEqual(['pay 1000', 'tea']);
  });

  await shop.db.run("insert into orders values ('latte')", [], PATIENT);
  expect(await shop.db.get('pragma integrity_check', [], PATIENT)).toEqual({ integrity_check: 'ok' });
  await shop.untilHealthy();
  await shop.db.run("insert into orders values ('mocha')", [], PATIENT);
  shop.running.get('a').child.kill('SIGTERM');
  await shop.running.get('a').child;
  expect(look(copyOf(shop, 'stopped'))).toEqual(['pay 1000', 'tea', 'latte', 'mocha']);
});

test('a damaged file is reported and not served, also after a restart, until it is restored', SLOW, async () => {
  const shop = await Shop.open(['a']);
  await shop.checkpoint();
  await shop.db.run("insert into photos values ('recent')", [], PATIENT);
  for (const change of [changeSilently, () => undefined]) {
    await shop.damage('a', change);
    const copying = shop.db.run('insert into photos select what from orders', [], PATIENT);
    await expect(copying).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
    await expect(shop.ordersAt(['a'])).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
    await shop.expectSymptom('a', 'damaged', /a has had only a damaged copy of database shop .* restore it/);
  }

  const saved = copyOf(shop, 'saved');
  await shop.db.drop(PATIENT);
  await shop.db.restore(saved, PATIENT);
  expect(await shop.ordersAt(['a'])).toEqual([['pay 9999']]);
  expect(await shop.db.all('select bytes from photos', [], PATIENT)).toEqual([{ bytes: 'recent' }]);
  await shop.untilHealthy();
});
