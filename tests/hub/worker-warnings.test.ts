import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { metricsServer } from '../../src/hub/worker/metrics.js';
import { Registrations } from '../../src/hub/worker/registrations.js';
import { Worker } from '../../src/hub/worker/worker.js';
import { initFolder } from '../../src/net/tls/authority.js';

const failing = () => Promise.reject(new Error('no room'));

test('a worker warns if it cannot store again the credentials that the database has lost', async () => {
  const warn = vi.fn();
  const old = { name: 'shop', tokenHash: 'old', authority: null, registeredAt: 1 };
  const registrations = new Registrations({ site: async () => old, register: failing }, { warn });
  registrations.current({ ...old, tokenHash: 'new', registeredAt: 2 });
  expect(registrations.current(old).tokenHash).toBe('new');
  await vi.waitFor(() => expect(warn).toHaveBeenCalledWith({ site: 'shop' }, expect.stringContaining('no room')));
});

test('a worker warns if its metrics lack the sites', async () => {
  const warn = vi.fn();
  const worker = { engineError: null, connections: 0, tally: { heldBytes: 0, rows: 0, feedEntries: 0, calls: [] } };
  const server = metricsServer(worker, new Proxy({}, { get: () => failing }), { warn }, () => true);
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  expect(await (await fetch(`http://127.0.0.1:${server.address().port}/metrics`)).text()).toContain('engine_up 1');
  expect(warn).toHaveBeenCalledWith({}, expect.stringContaining('no room'));
});

test('a worker announces the end of its certificate while the database is down', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-worker-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  initFolder(folder, 'hub', [{ kind: 'replica', name: 'worker' }], 10);
  const [cert, key] = ['crt', 'key'].map((kind) => readFileSync(join(folder, `replica-worker.${kind}`), 'utf8'));
  const warn = vi.fn();
  const engine = new Proxy({}, { get: () => failing });
  (await Worker.start({ engine, host: '127.0.0.1', port: 0, certificate: { cert, key }, log: { warn } })).close();
  expect(warn).toHaveBeenCalledWith({}, expect.stringContaining('the certificate of this worker expires'));
});
