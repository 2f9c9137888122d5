import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { issue } from '../../../src/net/tls/issue.js';
import { openReplica } from '../../../src/server/library.js';
import { certificateFault, certificateNotices } from '../../../src/server/metrics/certificate-notices.js';
import { CLI } from '../../support/barista.js';
import { addressOf } from '../access/shop.js';

const DAY_MS = 86_400_000;
const PATIENCE = { timeout: 60_000 };
const NOWHERE = '127.0.0.1:1';

const authority = (days = 1_000) =>
  issue('default', { kind: 'authority', name: 'ca' }, Date.now() + days * DAY_MS, null);
const CA = authority();

/** A file with the replica's certificate and key. `renew` replaces it. */
function files(id, days, issuer = CA) {
  const folder = mkdtempSync(join(tmpdir(), 'barista-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const cert = join(folder, 'replica.pem');
  const renew = (newDays) => {
    const { certificate, key } = issue('default', { kind: 'replica', name: id }, Date.now() + newDays * DAY_MS, issuer);
    writeFileSync(cert, `${certificate}${key.export({ type: 'pkcs8', format: 'pem' })}`);
  };
  writeFileSync(join(folder, 'ca.crt'), CA.certificate.toString());
  renew(days);
  return { cert, renew };
}

async function open(id, { cert }, more = {}) {
  const replica = await openReplica({ id, listen: 0, antiEntropyMs: 30, tls: { cert }, ...more });
  onTestFinished(() => replica.close());
  return replica;
}

const noticesOf = (replica) => async () => (await replica.status()).notices;

test.each([
  [31, null],
  [29, /its certificate expires on .*barista certs renew --authority DIR --at ADDRESS/],
  [-0.5, /its certificate expired on .*barista invite/],
])('a replica whose certificate ends in %d days says so', async (days, notice) => {
  const notices = await noticesOf(await open('ship', files('ship', days)))();
  expect(notices).toEqual(notice === null ? [] : [expect.stringMatching(notice)]);
});

test('the end of the CA, and a clock before the beginning, have their own advice', () => {
  const { certificate: own } = issue('default', { kind: 'replica', name: 'ship' }, Date.now() + 99 * DAY_MS, CA);
  const peers = { endOf: () => null, rejectionOf: () => null };
  expect(certificateNotices({ own, ends: Date.now() + DAY_MS }, peers, [], Date.now())).toEqual([
    { code: 'certificate', text: expect.stringMatching(/certificate of its CA expires .*Renew the CA/) },
  ]);
  expect(certificateFault({ own, ends: Date.parse(own.validTo) }, 0)).toMatch(/not valid before .* says 1970/);
});

test.each([undefined, NOWHERE])(
  'a peer is reported until it is renewed (advertised: %s)',
  PATIENCE,
  async (advertise) => {
    const depot = await open('depot', files('depot', 100));
    const ofVan = files('van', 5);
    const van = await open('van', ofVan, { peers: [addressOf(depot)], advertise });
    await expect.poll(noticesOf(depot), PATIENCE).toEqual([expect.stringMatching(/expire soon: van on .*certs renew/)]);
    ofVan.renew(100);
    expect(await noticesOf(van)()).toEqual([]);
    await expect.poll(noticesOf(depot), PATIENCE).toEqual([]);
  },
);

test.each([
  ['has expired', -0.5, CA, /certificate of replica van expired on/],
  ['is of another CA', 100, authority(), /certificate of replica van was issued by/],
])('both ends say why a van is rejected whose certificate %s', PATIENCE, async (_, days, issuer, reason) => {
  const depot = await open('depot', files('depot', 100));
  await depot.link('van', NOWHERE);
  const van = await open('van', files('van', days, issuer), { peers: [addressOf(depot)] });
  for (const replica of [depot, van]) {
    await expect.poll(noticesOf(replica), PATIENCE).toContainEqual(expect.stringMatching(reason));
  }
});

test('a server is not ready while its certificate has expired', PATIENCE, async () => {
  const { cert, renew } = files('ship', -0.5);
  const words = [CLI, 'server', '--id', 'ship', '--in-memory', '--json', '--metrics-port', '0', '--tls-cert', cert];
  const server = execa(process.execPath, words, { reject: false });
  onTestFinished(async () => {
    server.kill('SIGKILL');
    await server;
  });
  const [line] = await once(createInterface({ input: server.stdout }), 'line');
  const ready = async () => (await fetch(`http://127.0.0.1:${JSON.parse(line).metricsPort}/ready`)).text();
  expect(await ready()).toMatch(/^not ready: its certificate expired/);
  renew(100);
  expect(await ready()).toBe('ready\n');
});
