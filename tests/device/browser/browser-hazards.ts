import { expect, onTestFinished, test } from 'vitest';
import { eventually } from './browsers.js';
import { setUp } from './server-hazards.js';
import { startServer, startSite } from './site.js';

async function freeze(site, tab) {
  await tab.run((app) => void setTimeout(app.freeze, 50));
  onTestFinished(site.release);
  await eventually(() => site.held).toHaveLength(1);
}

/** The hazards that come from the browser: its tabs and its storage. */
export function browserHazards(browser) {
  test('IndexedDB conforms', async () => {
    const tab = await browser.tab(await startSite());
    const passed = await tab.run(async ({ barista, storage }) => {
      const { IndexedDbStorage } = await storage();
      return barista.checkDeviceStorage(async (name) => new IndexedDbStorage(name, { lost() {}, ended() {} }));
    });
    expect(passed.length).toBeGreaterThanOrEqual(8);
  });

  test('tabs share one connection, and see the writes of each other without it', async () => {
    const { site, server, tab, options } = await setUp(browser);
    const other = await browser.tab(site, options);
    await other.run((app) => app.shop.put('1', 'tea').then((write) => write.accepted()));
    expect([await server.get('shop/1'), (await other.state()).link]).toEqual(['tea', 'online']);
    await eventually(() => server.devices.connected).toBe(1);
    server.set('down');
    await eventually(other.state).toMatchObject({ link: 'offline', error: 'ERR_CONN' });
    await tab.put('2', 'cake');
    await other.put('3', 'soup');
    for (const each of [tab, other]) await eventually(each.values).toEqual({ 1: 'tea', 2: 'cake', 3: 'soup' });
  });

  test('a pause in one tab holds for all, also for a new one, until any of them resumes', async () => {
    const { site, server, tab, options } = await setUp(browser);
    const other = await browser.tab(site, options);
    await other.run((app) => app.device.pause());
    await eventually(() => server.devices.connected).toBe(0);
    const third = await browser.tab(site, options);
    await eventually(() => third.run((app) => app.device.status.paused)).toBe(true);
    await third.put('1', 'tea');
    await eventually(tab.state).toMatchObject({ link: 'offline', pending: 1 });
    await third.run((app) => app.device.resume());
    await eventually(() => server.get('shop/1')).toBe('tea');
  });

  test('a live query shows the writes of another tab, and its attachment is uploaded after that has closed', async () => {
    const [site, server] = [await startSite(), await startServer()];
    const open = async () => {
      const tab = await browser.tab(site);
      await tab.run((app, url) => app.open({ servers: [url], attachments: app.barista.withAttachments() }), server.url);
      await tab.synced();
      return tab;
    };
    const [tab, other] = [await open(), await open()];
    await tab.run((app) => {
      app.shop.index('length', (value) => value.length);
      app.shop.live({ index: 'length', equals: 3 }, (rows) => Object.assign(app, { rows }));
    });
    server.set('down');
    await other.put('1', 'tea');
    await eventually(() => tab.run((app) => app.rows)).toMatchObject([{ key: '1', value: 'tea' }]);
    await other.run((app) => app.device.attachments('shop/photo/').put('1', new Blob([app.noise(1_200_000)])));
    await other.close();
    const read = (app) =>
      app.device
        .attachments('shop/photo/')
        .get('1')
        .then((it) => it?.blob())
        .then((it) => it?.text());
    await eventually(() => tab.run(read).then((text) => text?.length)).toBe(1_200_000);
    server.set('up');
    await tab.synced();
    const stored = await server.replica.session().attachments('shop/photo/').get('1');
    const bytes = await stored.bytes({ timeoutMs: 60_000 });
    expect(new TextDecoder().decode(bytes) === (await tab.run(read))).toBe(true);
  });

  test('the Blob of an attachment has no type that the browser would run', async () => {
    const [site, server] = [await startSite(), await startServer()];
    const tab = await browser.tab(site);
    await tab.run((app, url) => app.open({ servers: [url], attachments: app.barista.withAttachments() }), server.url);
    const { active, passive } = await tab.run(async (app) => {
      const files = app.device.attachments('shop/file/');
      const typeOf = async (type) => {
        await files.put('1', new Blob(['<html><script>alert(1)</script>']), { type });
        const response = await (await files.get('1')).blob().then((blob) => new Response(blob));
        return response.headers.get('content-type');
      };
      const types = { active: [], passive: [] };
      for (const type of ['text/html', 'image/svg+xml', 'application/x-unknown-content-type', 'unknown/unknown'])
        types.active.push(await typeOf(type));
      for (const type of ['IMAGE/PNG', 'text/plain;a=b,text/html']) types.passive.push(await typeOf(type));
      return types;
    });
    expect(active).toEqual(Array(4).fill('application/octet-stream'));
    expect(passive).toEqual(['image/png', 'text/plain']);
  });

  test('when the leader closes while two tabs write, another leads', async () => {
    const { site, server, tab, options } = await setUp(browser);
    const others = [await browser.tab(site, options), await browser.tab(site, options)];
    const sell = async (app) => {
      for (app.sold = 0; !app.stops; app.sold++) await app.counts.increment('sold').then((write) => write.accepted());
      return app.sold;
    };
    const selling = Promise.all(others.map((other) => other.run(sell)));
    await eventually(() => server.count('sold')).toBeGreaterThan(10);
    await tab.close();
    const before = await server.count('sold');
    await eventually(() => server.count('sold')).toBeGreaterThan(before + 10);
    for (const other of others) await other.run((app) => Object.assign(app, { stops: true }).stops);
    const [first, second] = await selling;
    expect(await server.count('sold')).toBe(first + second);
  });

  test('a frozen leader blocks no write, loses its lock, and catches up when it resumes', async () => {
    const { site, server, tab, options } = await setUp(browser);
    const other = await browser.tab(site, options);
    // It freezes with a transaction in flight.
    await tab.run((app) => {
      const { commit } = IDBTransaction.prototype;
      IDBTransaction.prototype.commit = function () {
        commit.call(this);
        if (this.mode !== 'readwrite') return;
        IDBTransaction.prototype.commit = commit;
        app.freeze();
      };
      setTimeout(() => app.counts.increment('sold'), 50);
    });
    onTestFinished(site.release);
    await eventually(() => site.held).toHaveLength(1);
    await other.increment(10);
    await eventually(() => server.count('sold')).toBe(11);
    site.release();
    await tab.increment(100);
    await tab.synced();
    expect([await server.count('sold'), await tab.run((app) => app.counts.get('sold'))]).toEqual([111, 111]);
    await eventually(() => server.devices.connected).toBe(1);
  });

  test('a new tab takes over from a leader whose token has expired', async () => {
    const [site, server] = [await startSite(), await startServer()];
    const old = await browser.tab(site, { servers: [server.url], token: 'expired' });
    await old.increment();
    await browser.tab(site, { servers: [server.url] });
    await eventually(() => server.count('sold')).toBe(1);
  });

  test('a logout closes the other tabs, and a frozen tab cannot keep the data', async () => {
    const { site, server, tab, options } = await setUp(browser);
    const [other, frozen] = [await browser.tab(site, options), await browser.tab(site, options)];
    await tab.put('order', 'tea');
    await tab.synced();
    await freeze(site, frozen);
    await tab.run((app) => app.device.logout());
    await eventually(other.state).toMatchObject({ link: 'offline', error: 'ERR_CLOSED' });
    expect(await other.run((app) => app.codeOf(app.shop.put('order', 'late')))).toBe('ERR_CLOSED');
    site.release();
    await eventually(frozen.state).toMatchObject({ error: 'ERR_CLOSED' });
    await eventually(() => tab.run((app) => app.databases())).toEqual([]);
    await eventually(() => server.devices.connected).toBe(0);
  });

  test('after a lost IndexedDB connection, reads and writes use a new one', async () => {
    const { server, tab } = await setUp(browser);
    await tab.run(() => {
      const { transaction } = IDBDatabase.prototype;
      let calls = 0;
      IDBDatabase.prototype.transaction = function (...given) {
        if (++calls % 7 === 1) this.close();
        return transaction.apply(this, given);
      };
    });
    for (let i = 0; i < 10; i++) await tab.increment();
    await tab.synced();
    expect([await server.count('sold'), (await tab.state()).problems]).toEqual([10, []]);
  });

  test('after an eviction the device downloads again, and reports the writes that it had not sent', async () => {
    const [site, server] = [await startSite(), await startServer()];
    const tab = await browser.tab(site);
    await tab.run((app) => {
      // WebKitGTK has no storage manager.
      if (navigator.storage === undefined) return;
      const persist = navigator.storage.persist.bind(navigator.storage);
      app.asked = 0;
      navigator.storage.persist = () => persist(app.asked++);
    });
    await tab.open({ servers: [server.url] });
    await tab.put('sent', 'tea');
    await tab.increment();
    await tab.synced();
    server.set('down');
    await tab.put('unsent', 'cake');
    expect(await tab.state()).toMatchObject({ persistent: false, pending: 1, oldestPending: expect.any(Number) });
    expect(await tab.run((app) => navigator.storage === undefined || app.asked === 1)).toBe(true);
    await tab.run(() => fetch('/evict'));
    await eventually(tab.state).toMatchObject({ pending: 0, problems: ['unsure shop/unsent'] });
    server.set('up');
    await tab.increment(10);
    await tab.run((app) => app.device.problems[0].retry());
    await tab.synced();
    expect([await tab.values(), await server.count('sold')]).toEqual([{ sent: 'tea', unsent: 'cake' }, 11]);
  });

  test('an old tab makes way for an upgrade, and its outbox survives', async () => {
    const site = await startSite();
    const [old, upgraded] = [await browser.tab(site, { servers: [] }), await browser.tab(site)];
    await old.put('order', 'tea');
    await upgraded.run(async (app) => (await app.result(indexedDB.open('barista/pad/ana', 1_000))).close());
    await eventually(old.state).toMatchObject({ error: 'ERR_VERSION_MISMATCH' });
    expect(await old.run((app) => app.codeOf(app.shop.put('order', 'cake')))).toBe('ERR_VERSION_MISMATCH');
    expect(await old.run((app) => app.codeOf(app.open({ servers: [] })))).toBe('ERR_VERSION_MISMATCH');
    expect((await upgraded.run((app) => app.dump())).outbox[1]).toEqual([expect.stringContaining('tea')]);
  });
}

/** The hazards that need a profile on disk, with a small quota. */
export function diskHazards(browser) {
  test('with a full storage a write rejects and changes nothing, and the device still opens', async () => {
    const [site, server] = [await startSite(), await startServer()];
    await browser.limit(site.origin);
    const tab = await browser.tab(site, { servers: [server.url] });
    await tab.put('order', 'tea');
    await tab.synced();
    const filled = await tab.run(async (app) => {
      const request = indexedDB.open('filler');
      request.onupgradeneeded = () => request.result.createObjectStore('all', { autoIncrement: true });
      const database = await app.result(request);
      let outcome = 'resolved';
      for (let i = 0; i < 400 && outcome === 'resolved'; i++) {
        const transaction = database.transaction('all', 'readwrite');
        transaction.objectStore('all').add(app.noise(400_000));
        outcome = await new Promise((resolve) => {
          transaction.oncomplete = transaction.onabort = () => resolve(transaction.error?.name ?? 'resolved');
        });
      }
      database.close();
      return outcome;
    });
    expect(filled).toBe('QuotaExceededError');
    const putLarge = (app) => app.shop.put('order', app.noise(1e6)).catch(({ code, message }) => `${code}: ${message}`);
    expect(await tab.run(putLarge)).toBe("ERR_STORAGE: the browser's storage for this site is full");
    // These share a transaction.
    const putBoth = (app) => Promise.all([app.shop.put('a', app.noise(1e6)), app.shop.put('b', '')].map(app.codeOf));
    expect(await tab.run(putBoth)).toEqual(['ERR_STORAGE', 'ERR_STORAGE']);
    await tab.run((app) => app.device.close());
    await tab.open({ servers: [server.url] });
    expect([await tab.values(), (await tab.state()).pending]).toEqual([{ order: 'tea' }, 0]);
    await tab.run((app) => app.result(indexedDB.deleteDatabase('filler')));
    await eventually(() => tab.run((app) => app.codeOf(app.shop.put('order', 'cake')))).toBe('resolved');
    await eventually(() => tab.wake().then(() => server.get('shop/order'))).toBe('cake');
  });

  test('a killed browser has lost no resolved write, and torn no batch', async () => {
    const [site, server] = [await startSite(), await startServer()];
    const options = { servers: [server.url] };
    const tab = await browser.tab(site, options);
    // Without a finished download, the restarted device could not read its counters offline.
    await tab.synced();
    await tab.run((app) => {
      const parts = ['a', 'b', 'c'].map((key) => app.counts.part.increment(key));
      const sell = async () => {
        for (let resolved = 1; ; resolved++) {
          await app.device.batch(parts);
          if (resolved % 5 === 0) fetch('/report', { method: 'POST', body: resolved });
        }
      };
      void sell();
    });
    await eventually(() => server.count('a')).toBeGreaterThan(10);
    // From here on only the browser has the writes.
    server.set('down');
    const sent = await server.count('a');
    const resolved = () => Math.max(...site.reported.map(Number));
    await eventually(resolved).toBeGreaterThan(sent + 20);
    await browser.killAndRestart();
    const again = await browser.tab(site, options);
    const shown = await again.run((app) => app.counts.get('a'));
    expect(shown).toBeGreaterThanOrEqual(resolved());
    server.set('up');
    await again.synced();
    expect(await Promise.all(['a', 'b', 'c'].map(server.count))).toEqual([shown, shown, shown]);
  });
}

/** Under these tests, Firefox loads the page again instead of caching it. */
export function cacheHazard(browser) {
  test('a page in the back/forward cache gives up the lock, and syncs when it returns', async () => {
    const { site, server, tab, options } = await setUp(browser);
    await tab.run((app) => {
      globalThis.addEventListener('pageshow', async () => {
        await app.counts.increment('sold', 10);
        await app.device.synced();
        await fetch('/report', { method: 'POST', body: await app.counts.get('sold') });
      });
      setTimeout(() => location.assign('/away'), 50);
    });
    await eventually(() => site.held).toHaveLength(1);
    const other = await browser.tab(site, options);
    await other.increment();
    await other.synced();
    await other.close();
    site.release();
    await eventually(() => site.reported).toHaveLength(1);
    expect(site.reported).toEqual(['11']);
    expect(await server.count('sold')).toBe(11);
  });
}
