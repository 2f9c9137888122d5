import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { MISSING } from '../group/postgres/installed.js';
import { CLI } from '../support/barista.js';
import { freePort } from '../support/ports.js';
import { onPostgres } from './head-office.js';
import { serverForAll, sql } from './postgres-server.js';
import { Daemon } from './processes.js';
import { until } from './until.js';

const SALES = 3_650;
const BYTES_PER_MS = 32;
const PATIENT = { timeoutMs: 180_000, everyMs: 500 };

const day = (ago: number): string => new Date(Date.now() - ago * 86_400_000).toISOString().slice(0, 10);

/** Forwards connections to a port, with a slow upload. Returns its address. */
async function slowLink(port: number): Promise<string> {
  const server = createServer(async (shop) => {
    const hub = connect(port, '127.0.0.1');
    for (const [one, other] of [
      [shop, hub],
      [hub, shop],
    ])
      one.on('error', () => undefined).on('close', () => other.destroy());
    hub.pipe(shop);
    try {
      for await (const bytes of shop) await pause(bytes.length / BYTES_PER_MS).then(() => hub.write(bytes));
    } catch {
      // The shop's end was killed.
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${server.address().port}`;
}

describe.skipIf(MISSING !== null)('the life of a shop, on real processes', () => {
  const server = serverForAll();
  const office = onPostgres(() => server().newDatabase());

  test('the hub ends with each sale once, and without the erased customer', { timeout: 900_000 }, async () => {
    const url = await office.create();
    const folder = mkdtempSync(join(tmpdir(), 'barista-story-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const words = (line: string): string[] => line.replaceAll('~', folder).split(' ');
    const attempt = (line: string) =>
      execa(process.execPath, [CLI, ...words(line)], { reject: false, env: { BARISTA_ENGINE: url } });
    const run = async (line: string): Promise<string> => {
      const { exitCode, stdout, stderr } = await attempt(line);
      expect(exitCode, `${line}: ${stderr}`).toBe(0);
      return stdout;
    };
    const atHub = async (prefix: string): Promise<string[]> =>
      (await sql(url, 'select key, value from hub.values union all select key, value from hub.archive'))
        .filter(({ key }) => key.startsWith(prefix) && !key.endsWith('/scan'))
        .map(({ key, value }) => `${key} ${value}`)
        .sort();

    await run('certs init ~/certs --cluster shop --replicas depot,till');
    await run('certs init ~/hub --cluster hub --replicas worker');
    await run('hub init');
    await run('hub add shop --site-ca ~/certs/ca.crt --archive sale/,customer/');
    const worker = await new Daemon(
      words(`hub serve --port 0 --tls-cert ~/hub/replica-worker.crt --engine ${url}`),
    ).start();
    const uplink = `--hub ${await slowLink(worker.said.port)} --hub-ca ~/hub/ca.crt`;
    const port = await freePort();
    const serve = (id: string, more: string) =>
      new Daemon(
        words(`server --id ${id} --cluster shop --retry-window 1s --tls-cert ~/certs/replica-${id}.crt ${more}`),
      ).start();
    const atDepot = `--at 127.0.0.1:${port} --tls-cert ~/certs/replica-depot.crt --timeout 20s`;
    const asAuthority = `--at 127.0.0.1:${port} --authority ~/certs --timeout 20s`;

    // A year of sales, from before the shop had a hub.
    const sales = Array.from({ length: SALES }, (_, i) => ({
      key: `sale/${day(Math.floor(i / 10))}/${i}`,
      value: JSON.stringify({ cents: 100, note: randomBytes(150).toString('base64') }),
    }));
    let takings = 100 * SALES;
    const untilTakings = (step: string) =>
      until(`the takings are right ${step}`, async () => expect(await office.takings(url)).toBe(takings), PATIENT);
    const customers = ['17/name', '17/address', '170/name'].map((name) => ({
      key: `customer/${name}`,
      value: name.startsWith('17/') ? 'personal' : 'neighbour',
    }));
    writeFileSync(
      join(folder, 'year.jsonl'),
      [...sales, ...customers].map((entry) => JSON.stringify(entry)).join('\n'),
    );
    let depot = await serve('depot', `--port ${port} --data-dir ~/depot`);
    await run(`load ~/year.jsonl ${atDepot}`);
    const scans = [0, SALES - 1].map((i) => `${sales[i].key}/scan`);
    for (const key of scans) {
      writeFileSync(join(folder, 'scan'), key);
      await run(`attachment put ${key} ~/scan ${atDepot}`);
    }
    await run(`backup ~/night.backup ${atDepot}`);
    await depot.kill();
    const sell = async (name: string, at: string): Promise<void> => {
      sales.push({ key: `sale/${day(0)}/${name}`, value: '{"cents":450}' });
      takings += 450;
      await run(`put ${sales.at(-1).key} ${sales.at(-1).value} ${at}`);
    };

    // It joins, and runs its nightly job from the first minute.
    depot = await serve('depot', `--port ${port} --data-dir ~/depot ${uplink}`);
    const drop = `drop --prefix sale/ --before sale/${day(90)} --attachments keep --min-age 0s ${atDepot}`;
    expect((await attempt(drop)).exitCode).toBe(1);
    const till = await serve('till', `--port 0 --data-dir ~/till --peer depot=127.0.0.1:${port} ${uplink}`);
    await sell('before-theft', `--at ${till.at} --tls-cert ~/certs/replica-till.crt --replicated 2`);
    await until('the old sales are dropped', async () => (await attempt(drop)).exitCode === 0, PATIENT);
    await until('the hub has the customers', async () => (await atHub('customer/')).length === 3, PATIENT);

    await untilTakings('after the first drop');

    // A sale is rung up by mistake, and cancelled.
    await sell('mistake', atDepot);
    await untilTakings('with the mistake');
    const cancelled = sales.at(-1).key;
    await run(`delete ${cancelled} ${atDepot}`);
    takings -= 450;
    await untilTakings('after the cancellation');

    await run(`certs renew ${asAuthority} --wait`);
    await run(drop);
    await run(`${drop} ${uplink}`);
    await untilTakings('after the renewal');

    await run(`user add boss --admin --read --write ${asAuthority} --wait`);
    await run('certs add ~/certs user boss');
    await run(`erase --prefix customer/17/ --yes --at 127.0.0.1:${port} --tls-cert ~/certs/user-boss.crt`);
    await until(
      'the hub has the deletes',
      async () => (await attempt('hub erase shop --prefix customer/17/ --yes')).exitCode === 0,
      PATIENT,
    );

    await untilTakings('after the erasure');

    // The till is stolen, replaced, and switched on by the thief.
    await till.kill();
    await run(`invite till --replace --out ~/till.invite ${asAuthority}`);
    const successor = await new Daemon(
      words(`server --join ~/till.invite --host 127.0.0.1 --port 0 --data-dir ~/successor ${uplink}`),
    ).start();
    await till.start();
    const atStolen = `--at ${till.at} --tls-cert ~/certs/replica-till.crt --timeout 20s`;
    const isRefused = async (): Promise<boolean> =>
      (await attempt(`status ${atStolen}`)).stdout.includes('site shop has revoked');
    await until('the hub refuses the stolen till', isRefused, PATIENT);
    await run(`put sale/${day(0)}/forged {"cents":1} ${atStolen}`);
    await sell('after-theft', `--at ${successor.at} --tls-cert ~/till.invite --replicated 2`);
    await until('the hub has the sales', async () => (await atHub('sale/')).length === sales.length, PATIENT);

    await untilTakings('after the theft');

    // The depot's backup is from before all this, and the other till is off.
    await Promise.all([depot.kill(), successor.kill(), till.kill()]);
    await run('restore ~/night.backup --data-dir ~/restored');
    depot = await serve('depot', `--port ${port} --data-dir ~/restored ${uplink}`);
    await attempt(drop);
    await until(
      'the depot has recovered',
      async () => (await attempt(`get sale/${day(0)}/after-theft ${atDepot}`)).exitCode === 0,
      PATIENT,
    );
    await Promise.all([successor.start(), till.start()]);
    await sell('after-restore', atDepot);
    await until('the old sales are dropped', async () => (await attempt(drop)).exitCode === 0, PATIENT);
    await until(
      'the hub has the last sale',
      async () => (await attempt(`hub get shop ${sales.at(-1).key}`)).exitCode === 0,
      PATIENT,
    );
    await until(
      'the shop has caught up',
      async () => (await attempt('hub status --behind 20s')).exitCode === 0,
      PATIENT,
    );

    await untilTakings('after the restore');

    // The shop shrinks to one machine, which is stolen after a day of sales.
    await Promise.all([successor.kill(), till.kill()]);
    await run(`backup ~/last.backup ${atDepot}`);
    for (const name of ['last-day-1', 'last-day-2']) await sell(name, atDepot);
    await untilTakings('on the last day');
    await depot.kill();
    await run('certs add ~/certs replica kiosk');
    await run('restore ~/last.backup --data-dir ~/kiosk --id kiosk');
    const alone = await serve('kiosk', '--port 0 --data-dir ~/kiosk');
    await run(`limit depot --revoke --authority ~/certs --at ${alone.at} --timeout 20s`);
    await alone.kill();
    const kiosk = await serve('kiosk', `--port 0 --data-dir ~/kiosk ${uplink}`);
    const atKiosk = `--at ${kiosk.at} --tls-cert ~/certs/replica-kiosk.crt --timeout 20s`;
    await until('the last day is recovered', () => run(`get sale/${day(0)}/last-day-2 ${atKiosk}`), PATIENT);
    await sell('next-day', atKiosk);
    await run(drop.replace(atDepot, atKiosk));
    await untilTakings('after the theft of the only machine');
    await until('the shop has caught up', () => run('hub status --behind 1m'), PATIENT);

    expect(await atHub('sale/')).toEqual(sales.map(({ key, value }) => `${key} ${value}`).sort());
    expect(await atHub('customer/')).toEqual(['customer/170/name neighbour']);
    const kept = (await run(`dump ${atKiosk}`)).split('\n').map((line) => JSON.parse(line).key);
    const recent = sales.map(({ key }) => key).filter((key) => key >= `sale/${day(90)}` && key !== cancelled);
    expect(kept).toEqual(['customer/170/name', ...recent, ...scans].sort());
    for (const [i, key] of scans.entries()) {
      await run(`attachment get ${key} ~/copy-${i} ${atKiosk}`);
      expect(readFileSync(join(folder, `copy-${i}`), 'utf8')).toBe(key);
    }
  });
});
