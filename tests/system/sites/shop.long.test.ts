import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { pageOf } from '../../support/as-printed.js';
import { lastRelease } from '../releases/released.js';
import { hasNetworks, Machine } from './network.js';

/*
 * A shop on separate machines, with the commands and configuration files of the manual and default settings. Only the
 * IDs, the depot's address and the lifetime of the first certificates are the test's own.
 */

const CASHIER = fileURLToPath(new URL('cashier.mjs', import.meta.url));
const ENV = { DEPOT: '10.1.0.1:7070' };
const LIFETIME_MS = 360_000;
/** The promise for the tills of one network. */
const SEEN_MS = 10_000;
const PATIENCE = { timeout: 200_000, interval: 200 };
const MANUAL = pageOf('start/deployment.md') + pageOf('operate/clusters.md');

/** The manual's command that matches, with another ID in place of `till`. */
function printed(pattern, id = 'till') {
  const [command] = pattern.exec(MANUAL);
  return command.replaceAll(/\btill\b/g, id).replace(/ +(?:&|#.*)$/, '');
}

/** A replica on its machine, and the program that sells there. */
class Site {
  sold = 0;
  #turn = Promise.resolve();
  #isSelling = false;

  constructor(id, machine, command, cert) {
    Object.assign(this, { id, machine, command, cert });
  }

  async start() {
    this.server = await this.machine.serve(this.command);
    this.cashier = this.machine.spawn(`exec node '${CASHIER}' ${this.server.port} ${this.cert}`);
    this.replies = createInterface(this.cashier.stdout)[Symbol.asyncIterator]();
    await this.ask('get', 'warm-up');
    this.#isSelling = true;
    this.selling = this.#sellUntilStopped();
  }

  ask(...words) {
    this.#turn = this.#turn.then(async () => {
      this.cashier.stdin.write(`${JSON.stringify(words)}\n`);
      const { value } = await this.replies.next();
      if (value === undefined) throw new Error(`${this.id}: ${(await this.cashier).stderr}\n${this.server.log()}`);
      return JSON.parse(value);
    });
    return this.#turn;
  }

  async sell() {
    const number = ++this.sold;
    await this.ask('sell', this.id, number);
    return `${this.id}/order/${number}`;
  }

  async stopSelling() {
    this.#isSelling = false;
    await this.selling;
  }

  /** No peer learns that its connections have ended. */
  async losePower() {
    await this.stopSelling();
    this.machine.configure('ip link set eth0 down');
    await this.machine.powerOff();
  }

  async #sellUntilStopped() {
    for (; this.#isSelling; await sleep(500)) await this.sell();
  }
}

async function expectToSeeEachOther(one, other, patience = { timeout: SEEN_MS, interval: 100 }) {
  const expectToArrive = async (from, to) => {
    const key = await from.sell();
    await expect.poll(() => to.ask('get', key), patience).toBe('espresso');
  };
  await Promise.all([expectToArrive(one, other), expectToArrive(other, one)]);
}

test.runIf(hasNetworks)(
  'a shop sells through an outage, swapped addresses, a theft and the end of its certificates',
  { timeout: 1_200_000 },
  async () => {
    const [router, office, ...machines] = await Promise.all(Array.from({ length: 6 }, () => Machine.start()));
    const [ofDepot, ofTill7, ofTill8, ofVan] = machines;
    const ofAnnex = await Machine.start(lastRelease());
    router.addSwitch('head', '10.1.0.254/24');
    router.addSwitch('shop', '10.2.0.254/24');
    router.addSwitch('road', '192.168.9.254/24');
    for (const [at, machine] of [ofDepot, ofAnnex, office].entries()) {
      router.plug(machine, 'head', `10.1.0.${at + 1}/24`, { gateway: '10.1.0.254' });
    }
    router.plug(ofTill7, 'shop', '10.2.0.7/24', { gateway: '10.2.0.254' });
    router.plug(ofTill8, 'shop', '10.2.0.8/24', { gateway: '10.2.0.254' });
    const [ofSpare, ofStolen, ofTill9] = await Promise.all([1, 2, 3].map(() => Machine.start()));
    for (const [at, machine] of [ofSpare, ofStolen, ofTill9].entries())
      router.plug(machine, 'head', `10.1.0.${at + 11}/24`, { gateway: '10.1.0.254' });
    router.plug(ofVan, 'road', '192.168.9.2/24', { gateway: '192.168.9.254' });
    router.configure(`echo 1 > /proc/sys/net/ipv4/ip_forward
      nft 'add table ip site
        add chain ip site out { type nat hook postrouting priority 100; }
        add rule ip site out iifname road masquerade
        add chain ip site inbound { type filter hook forward priority 0; }
        add rule ip site inbound oifname road ct state new drop
        add chain ip site uplink { type filter hook forward priority 1; }'`);
    const failUplink = () =>
      router.configure(`nft 'add rule ip site uplink iifname shop oifname != shop drop
        add rule ip site uplink iifname != shop oifname shop drop'`);
    const restoreUplink = () => router.configure('nft flush chain ip site uplink');

    const days = `--days ${(LIFETIME_MS / 86_400_000).toFixed(6)}`;
    await office.run(`${printed(/^barista certs init .*/m).replace(/ --users.*/, '')} ${days}`);
    await office.run('barista certs add certs user alice; barista certs add certs replica annex');
    office.copyTo(ofDepot, 'certs/ca.crt', 'certs/replica-depot.crt', 'certs/replica-depot.key');
    await ofDepot.run(printed(/^cat > depot\.yaml.*?^END$/ms));
    const depot = new Site('depot', ofDepot, printed(/^barista server --config depot.*/m), 'certs/replica-depot.crt');
    await depot.start();

    const invite = async (id, machine, isInShop, more = '', sold = 0) => {
      await office.run(`rm -f ${id}.invite; ${printed(/^barista invite .*/m, id)} --to ${id}/ ${days} ${more}`, ENV);
      office.copyTo(machine, `${id}.invite`);
      await machine.run(printed(/^cat > till\.yaml.*?^END$/ms, id));
      const command = printed(isInShop ? /^barista server .*--discover.*/m : /^barista server --config till.*/m, id);
      const site = new Site(id, machine, command, `${id}.invite`);
      site.sold = sold;
      await site.start();
      return site;
    };
    const [till7, till8, van, spare, stolen] = await Promise.all([
      invite('till-7', ofTill7, true),
      invite('till-8', ofTill8, true),
      invite('van', ofVan, false),
      invite('spare', ofSpare, false),
      invite('till-9', ofStolen, false),
    ]);
    office.copyTo(ofAnnex, 'certs/ca.crt', 'certs/replica-annex.crt', 'certs/replica-annex.key');
    const annex = new Site(
      'annex',
      ofAnnex,
      `barista server --id annex --host 0.0.0.0 --port 7070 --data-dir annex --tls-cert certs/replica-annex.crt --peer depot=${ENV.DEPOT}`,
      'certs/replica-annex.crt',
    );
    await annex.start();
    const sites = [depot, till7, till8, van, annex];
    for (const site of sites.slice(1)) await expectToSeeEachOther(depot, site, PATIENCE);

    const fleet = async () => {
      const { stdout } = await ofDepot.spawn(`barista fleet --json --at $DEPOT --tls-cert ${depot.cert}`, ENV);
      const rows = stdout.split('\n').map((line) => JSON.parse(line));
      const summaryOf = ({ state, notices }) =>
        [state, ...(notices.some(({ code }) => code === 'certificate') ? ['ending'] : [])].join(' ');
      return Object.fromEntries(rows.map((row) => [row.id, summaryOf(row)]));
    };
    const truth = { annex: 'connected' };
    const expectFleet = (ids, summary) => {
      for (const id of ids) truth[id] = summary;
      return expect.poll(fleet, { ...PATIENCE, interval: 2_000 }).toEqual(truth);
    };
    const working = ['depot', 'till-7', 'till-8', 'till-9', 'van'];
    await expectFleet([...working, 'spare'], 'connected ending');

    // One till goes into a cupboard. Another is stolen, and keeps running.
    await Promise.all([spare.losePower(), stolen.stopSelling()]);
    await expectToSeeEachOther(depot, stolen, PATIENCE);
    const till9 = await invite('till-9', ofTill9, false, '--replace', stolen.sold);
    const oldEnd = Date.now() + LIFETIME_MS;
    sites.push(till9);
    const afterTheft = await depot.sell();
    await expectToSeeEachOther(depot, till9, PATIENCE);
    await expectFleet(['spare'], 'absent ending');
    expect(await stolen.ask('get', afterTheft)).toBe(null);

    const swapOvernight = async (address7, address8) => {
      await Promise.all([till7.losePower(), till8.losePower()]);
      ofTill7.setAddress(address7, { gateway: '10.2.0.254' });
      ofTill8.setAddress(address8, { gateway: '10.2.0.254' });
      await Promise.all([till7.start(), till8.start()]);
    };
    failUplink();
    await expectToSeeEachOther(till7, till8);
    await swapOvernight('10.2.0.8/24', '10.2.0.7/24');
    await expectToSeeEachOther(till7, till8);
    expect(await depot.ask('get', await till7.sell())).toBe(null);
    await expectFleet(['till-7', 'till-8'], 'absent ending');

    restoreUplink();
    for (const till of [till7, till8]) await expectToSeeEachOther(depot, till, PATIENCE);
    const renewed = await office.run(printed(/^barista certs renew .*/m), ENV);
    expect(renewed.match(/^renewed \S+/gm).sort()).toEqual([...sites, spare].map(({ id }) => `renewed ${id}`).sort());
    await expectFleet(working, 'connected');
    await sleep(oldEnd + 3_000 - Date.now());
    for (const site of sites.slice(1)) await expectToSeeEachOther(depot, site, PATIENCE);
    await expectFleet(['spare'], 'absent ending');
    const again = await office.spawn(printed(/^barista certs renew .*/m), ENV);
    expect(again).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('replica spare is locked out') });
    await ofDepot.run(`barista retire spare --at $DEPOT --tls-cert ${depot.cert}`, ENV);
    delete truth.spare;

    // Both invitations have expired by now, and neither till has had these addresses.
    failUplink();
    await swapOvernight('10.2.0.17/24', '10.2.0.18/24');
    await expectToSeeEachOther(till7, till8);
    restoreUplink();

    await Promise.all(sites.map((site) => site.stopSelling()));
    const totals = sites.map(({ id, sold }) => [id, sold, `${sold}`]);
    for (const site of sites) {
      const totalOf = async ({ id }) => [id, await site.ask('orders', id), await site.ask('get', `${id}/sales`)];
      await expect.poll(() => Promise.all(sites.map(totalOf)), PATIENCE).toEqual(totals);
    }
    await expectFleet(working, 'connected');
    await office.run(printed(/^barista user add alice .*/m), { BARISTA_AT: ENV.DEPOT });
    const verify = async () =>
      (await office.spawn('barista verify --tls-cert certs/user-alice.crt --at $DEPOT', ENV)).exitCode;
    await expect.poll(verify, { ...PATIENCE, interval: 2_000 }).toBe(0);
    // The backup timer shares the configuration file, and so presents the expired certificate of the invitation.
    await ofTill7.run('barista backup till.backup --config till-7.yaml --at 127.0.0.1:7071');
  },
);
