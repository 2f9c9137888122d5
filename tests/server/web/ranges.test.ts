import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { openDevice, withAttachments } from '../../../src/device/node/library.js';
import { call, httpServer, scratch, webReplica } from './site.js';

test('a device reads an attachment through a proxy that drops Range', async () => {
  const size = 1_500_000;
  const [replica, content] = [await webReplica(), randomBytes(size)];
  await replica.session().attachments('').put('photo', content);
  let moved = 0;
  const proxy = await httpServer(async (request, response) => {
    const { url, method, headers } = request;
    if (headers.upgrade) return response.writeHead(400).end();
    delete headers.range;
    try {
      const reply = await call(replica.web, url, { method, headers, body: Buffer.concat(await request.toArray()) });
      if (url.startsWith('/attachments')) moved += reply.bytes.length;
      response.writeHead(reply.status, reply.headers).end(reply.bytes);
    } catch {
      response.destroy();
    }
  });

  const device = await openDevice({
    name: 'app',
    servers: [proxy.url],
    follow: [''],
    dataDir: scratch(),
    attachments: withAttachments(),
  });
  try {
    await device.synced();
    expect(content.equals(await (await device.attachments('').get('photo')).bytes())).toBe(true);
    expect(moved, 'each byte is sent once').toBe(size);
  } finally {
    await device.close();
  }
});
