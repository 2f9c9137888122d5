import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { slowLink } from '../../rpc/slow-link.js';
import { freePort } from '../../support/ports.js';
import { valuesOf, watching } from './alerts/watched.js';

test.each(['behind NAT', 'reachable'])('both ends show what a link with TLS has cost, if the van is %s', (kind) =>
  watching(async (cluster) => {
    await cluster.run('certs', 'init', 'certs', '--replicas', 'van,office');
    const tls = (id) => ['--tls-cert', join(cluster.folder, `certs/replica-${id}.crt`)];
    const link = (port) => slowLink({ host: '127.0.0.1', port }, { bytesPerMs: 10_000, delayMs: 10 });
    await cluster.start('office', tls('office'));
    const port = await freePort();
    cluster.servers.set('van', { port });
    const [out, back] = [await link(cluster.servers.get('office').port), await link(port)];
    const advertised = kind === 'reachable' ? back.address.port : await freePort();
    const words = ['--peer', `office=127.0.0.1:${out.address.port}`, '--advertise', `127.0.0.1:${advertised}`];
    await cluster.start('van', [...tls('van'), ...words]);
    const note = randomBytes(75_000).toString('base64');
    await cluster.run('put', 'note', note, ...cluster.at('van'), ...tls('van'));
    await cluster.until((now) => valuesOf(now, 'office', 'barista_peer_pulled_writes_total')[0] === 1);

    const carried = () => [out.carried.to + back.carried.from, out.carried.from + back.carried.to];
    const [upBefore, downBefore] = carried();
    const scrape = await cluster.scrape();
    const statusOf = async (id, ...flags) =>
      (await cluster.run('status', ...flags, ...cluster.at(id), ...tls(id))).stdout;
    const ofVan = JSON.parse(await statusOf('van', '--json')).links[0].traffic;
    const [, officeSent, officeReceived] = /^traffic van (\d+) bytes sent, (\d+) received$/m.exec(
      await statusOf('office'),
    );
    const metric = (id, direction) => valuesOf(scrape, id, 'barista_peer_traffic_bytes_total', { direction })[0];
    const [up, down] = carried();

    // The relay sees no headers. They add 4 % to full packets, and more to small ones and to acknowledgements.
    for (const bytes of [ofVan.sentBytes, Number(officeReceived), metric('van', 'sent'), metric('office', 'received')])
      expect(bytes, `carried: ${up} up, ${down} down`).toSatisfy(
        (it) => it > 0.95 * upBefore && it < 1.15 * up && it > 75_000,
      );
    for (const bytes of [ofVan.receivedBytes, Number(officeSent), metric('van', 'received'), metric('office', 'sent')])
      expect(bytes, `carried: ${up} up, ${down} down`).toSatisfy(
        (it) => it > 0.7 * downBefore && it < 2 * down + 0.03 * up,
      );
  }),
);
