// An order pad for a cafe. This program holds the data, builds the page, and serves both on one port.
//
//   node server.mjs [DATA_DIRECTORY] [--port 5173] [--host localhost] [--dev]
//
// With --dev, the page reloads when you edit it, but does not load offline.
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { json, openReplica } from 'barista';
import { build, createServer, mergeConfig, preview } from 'vite';
import pageConfig from './vite.config.mjs';

const MENU = { Espresso: 250, 'Flat white': 380, 'Green tea': 300, Lemonade: 350, Croissant: 280, 'Carrot cake': 420 };

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: { port: { type: 'string', default: '5173' }, host: { type: 'string' }, dev: { type: 'boolean' } },
});
const directory = resolve(positionals[0] ?? 'order-pad-data');

const replica = await openReplica({ id: 'cafe', dataDir: `${directory}/replica` });
const session = replica.session();
const menu = session.collection('menu/', json());
if ((await menu.query({ limit: 1 })).length === 0) {
  await session.batch(Object.entries(MENU).map(([name, cents], position) => menu.part.put(name, { cents, position })));
}

// A browser keeps its data for one port, so the server must not move to another.
const address = { host: flags.host ?? 'localhost', port: Number(flags.port), strictPort: true };
const config = mergeConfig(pageConfig, {
  configFile: false,
  logLevel: 'warn',
  cacheDir: `${directory}/vite`,
  build: { outDir: `${directory}/page`, emptyOutDir: true },
  server: address,
  preview: address,
});
if (!flags.dev) await build(config);
const web = flags.dev ? await (await createServer(config)).listen() : await preview(config);

await replica.serveDevices(web.httpServer, {
  // This trusts the name that a waiter types. Before others can reach the port, replace it with the option `jwt`.
  authorize: ({ user = 'anonymous' }) => ({ user, read: ['menu/'], write: ['order/'] }),
});

const { local, network } = web.resolvedUrls;
console.log(`The order pad is at ${[...local, ...network].join(' and ')}`);
console.log('Open it in two windows, as two waiters. Ctrl-C stops the server, and the pads keep working.');
if (network.length > 0) console.warn('Anyone who can reach this machine can read and change the orders.');
