/** `replicas.mjs [DIR]` syncs two replicas. With a directory they are durable, and one of them is also reopened. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { openReplica } from 'barista';

const folder = process.argv[2];
const open = (id, options) => openReplica({ id, ...(folder && { dataDir: join(folder, id) }), ...options });
const stockAt = (replica) => replica.session().counters('stock/');

const depot = await open('depot', { listen: 0 });
const till = await open('till', { listen: 0, peers: [`127.0.0.1:${depot.address.port}`] });
await (await stockAt(depot).increment('espresso', 40)).replicated(2);
await (await stockAt(till).increment('espresso', -2)).replicated(2);
console.log(`depot ${await stockAt(depot).get('espresso')}`);
console.log(`till ${await stockAt(till).get('espresso')}`);
await depot.close();
if (folder) await assert.rejects(open('till'), { code: 'ERR_LOCKED' });
await till.close();

if (folder) {
  const reopened = await open('till');
  assert.equal(await stockAt(reopened).get('espresso'), 38);
  await reopened.close();
}
console.log('closed');
