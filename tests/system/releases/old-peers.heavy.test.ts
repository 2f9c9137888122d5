import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { METHODS } from '../../../src/rpc/services.js';
import { MISSING } from '../../group/postgres/installed.js';
import { RawClient, readReply } from '../../rpc/raw-client.js';
import { openFixture } from './opened.js';
import { inNode, openServer } from './stories/devices.mjs';
import { startPostgres } from './stories/engines.mjs';
import { ALL, hubOf, SENT } from './stories/hub.mjs';
import { atBoth, atOffice, TERMS } from './stories/replicas.mjs';

/*
 * A peer from before 0.8.0 is refused, and delivers its writes after its upgrade. old-messages.json has what each release
 * has sent when it was started on its own fixture: a van's frames, a device's hello, and a site's request for a WebSocket.
 */

const { replicas, devices, sites } = JSON.parse(readFileSync(new URL('old-messages.json', import.meta.url), 'utf8'));

test.each(Object.keys(replicas))(
  'a van of %s is refused, and sends its writes once it is upgraded',
  async (release) => {
    const shop = await openFixture(release, 'replicas');
    const office = await shop.start('office', TERMS);
    const connection = shop.closing(await RawClient.connect({ host: '127.0.0.1', port: office.said.port }));
    const send = (method) => {
      connection.send(Buffer.from(replicas[release][method], 'base64'));
      return connection.frame();
    };
    // The first release does not push. The beginning of a push does not tell the release, so its batch is refused.
    const pushes = 'beginImport' in replicas[release];
    if (pushes) await send('beginImport');
    for (const method of pushes ? ['importBatch', 'pull'] : ['pull']) {
      const reply = await send(method);
      expect(readReply(reply, METHODS[method]).value, method).toBe('ERR_VERSION_MISMATCH');
      expect(`${reply}`).toMatch(/replica van .*0\.8\.0.*upgrade it/);
    }
    // Its bundles are stored data, and still pass.
    await office.run('import van.bundle');
    await office.shows(atOffice(shop));

    const van = await shop.start('van', `${TERMS} ${office.peer}`);
    for (const replica of [office, van]) await replica.shows(atBoth(shop));
  },
);

test.each(['0.1.0-1', '0.3.0'])('an absent van of %s stops no device, and returns upgraded', async (release) => {
  const shop = await openFixture(release, 'replicas');
  const web = await shop.portOf('web');
  const office = await shop.start('office', `${TERMS} --web ${web}`);
  const device = await inNode(shop).open({ servers: [`http://127.0.0.1:${web}`], follow: ['sold'] });
  await device(async (it) => (await it.counters('').increment('sold', 10)).accepted({ timeoutMs: 60_000 }));

  const van = await shop.start('van', `${TERMS} ${office.peer}`);
  for (const replica of [office, van]) await replica.shows({ ...atBoth(shop), sold: '17' });
});

test.each(Object.keys(devices))(
  'a device of %s is refused, and sends its writes once it is upgraded',
  async (release) => {
    const shop = await openFixture(release, 'device');
    const server = await openServer(shop, ['']);
    const sold = () => server.session().counters('n/').get('sold');
    const socket = new WebSocket(`${server.web}/device`);
    const answers = [];
    socket.on('open', () => socket.send(devices[release]));
    // An empty message is a heartbeat.
    socket.on('message', (message) => message.length > 0 && answers.push(JSON.parse(message)));
    await once(socket, 'close');
    const refusal = { code: 'ERR_VERSION_MISMATCH', message: expect.stringMatching(/0\.8\.0.*upgrade it/) };
    expect(answers).toMatchObject([{ type: 'error', error: refusal }]);
    expect(await sold()).toBe(1);

    const device = await inNode(shop).open({ servers: [server.web] });
    await device((it) => it.synced());
    expect(await sold()).toBe(201);
  },
);

test.runIf(MISSING === null).each(Object.keys(sites))(
  'a site of %s is refused, and sends its writes once it is upgraded',
  async (release) => {
    const shop = await openFixture(release, 'hub');
    const engine = await startPostgres(shop);
    await engine.load();
    const hub = hubOf(shop, engine);
    await hub.run('init');
    const { said } = await hub.serve();
    const socket = connect(said.port, '127.0.0.1');
    socket.write(sites[release]);
    expect(await text(socket)).toMatch(/^HTTP\/1.1 4\d\d.*ERR_VERSION_MISMATCH.*0\.8\.0.*upgrade it/s);
    await expect.poll(() => hub.run('status').catch(String)).toMatch(/site shop .*before 0\.8\.0/);
    await hub.has(SENT);

    await shop.start('till', `--cluster shop ${hub.uplink()}`);
    await hub.has(ALL);
  },
);
