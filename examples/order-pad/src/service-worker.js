// Caches the page, so that it loads offline. The data needs no cache: the device keeps it in IndexedDB.
// vite.config.mjs defines `self.build`.
const { version, paths } = self.build;
const CACHE = `order-pad-${version}`;

async function install() {
  await (await caches.open(CACHE)).addAll(paths.map((path) => new Request(path, { cache: 'reload' })));
  await self.skipWaiting();
}

async function activate() {
  for (const name of await caches.keys())
    if (name.startsWith('order-pad-') && name !== CACHE) await caches.delete(name);
  await self.clients.claim();
}

self.addEventListener('install', (event) => event.waitUntil(install()));
self.addEventListener('activate', (event) => event.waitUntil(activate()));
self.addEventListener('fetch', (event) => {
  const { origin, pathname } = new URL(event.request.url);
  const path = pathname === '/' ? '/index.html' : pathname;
  if (origin !== location.origin || !paths.includes(path)) return;
  const cached = caches.match(path, { cacheName: CACHE, ignoreVary: true });
  event.respondWith(cached.then((response) => response ?? fetch(event.request)));
});
