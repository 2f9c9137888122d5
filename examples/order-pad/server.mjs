// An order pad for a cafe. This program holds the data, builds the page, and serves both on one port.
//
//   node server.mjs [DATA_DIRECTORY] [--port 5173] [--host localhost] [--dev]
//
// With --dev, the page reloads when you edit it, but does not load offline.
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { openReplica } from 'barista';
import { build, createServer, mergeConfig, preview } from 'vite';
import { ACCESS, stockMenu } from './backend.mjs';
import pageConfig from './vite.config.mjs';

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: { port: { type: 'string', default: '5173' }, host: { type: 'string' }, dev: { type: 'boolean' } },
});
const directory = resolve(positionals[0] ?? 'order-pad-data');

const replica = await openReplica({ id: 'cafe', dataDir: `${directory}/replica` });
await stockMenu(replica);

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

await replica.serveDevices(web.httpServer, { path: '/sync', ...ACCESS });

const { local, network } = web.resolvedUrls;
console.log(`The order pad is at ${[...local, ...network].join(' and ')}`);
console.log('Open it in two windows, as two waiters. Ctrl-C stops the server, and the pads keep working.');
if (network.length > 0) console.warn('Anyone who can reach this machine can read and change the orders.');
