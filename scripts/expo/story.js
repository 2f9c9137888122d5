// Runs in Hermes, once for each part. scripts/expo/vm.mjs kills the VM between them.
import './host.js';
import { checkDeviceStorage, openDevice, withAttachments } from 'barista/device';
import { sqliteStorage } from 'barista/react-native';
import { openDatabaseAsync } from 'expo-sqlite';
import { call } from './bridge.js';
import { addExpo, addUrl, setAppState } from './host.js';
import { openVan } from './van.ts';

const { PART, SERVER } = globalThis;
const PATIENT = { timeoutMs: 600_000 };
const TITLE = 'Größe 😀';

function check(what, actual, expected) {
  const [got, wanted] = [actual, expected].map((it) => JSON.stringify(it));
  if (got !== wanted) throw new Error(`${what}: expected ${wanted}, but got ${got}`);
  console.log(`ok: ${what}`);
}

const failureOf = (run) =>
  Promise.resolve()
    .then(run)
    .then(
      () => undefined,
      (error) => error,
    );

const MODULES = {
  'react-native-get-random-values': () => require('react-native-get-random-values'),
  'fast-text-encoding': () => require('fast-text-encoding'),
  '@bacons/text-decoder/install': () => require('@bacons/text-decoder/install'),
  'core-js/stable/atob': () => require('core-js/stable/atob'),
  'core-js/stable/btoa': () => require('core-js/stable/btoa'),
  'react-native-url-polyfill/auto': () => require('react-native-url-polyfill/auto'),
  'web-streams-polyfill/polyfill': () => require('web-streams-polyfill/polyfill'),
};

/** Imports the modules that the error of a call names. Returns their number. */
async function followAdvice(run) {
  const names = (await failureOf(run)).advice.match(/'[^']+'/g);
  for (const name of names) MODULES[name.slice(1, -1)]();
  return names.length;
}

async function openAlbum() {
  const storage = sqliteStorage(await openDatabaseAsync('album.db'));
  const options = { name: 'album', servers: [SERVER], follow: ['photo/'], attachments: withAttachments() };
  const device = await openDevice({ storage, ...options });
  return { device, photos: device.attachments('photo/') };
}

const PARTS = {
  async storage(missing) {
    check('the error names the packages of all missing globals', missing, 6);
    const cases = await checkDeviceStorage(async (name) => sqliteStorage(await openDatabaseAsync(name)));
    check('the storage conforms', cases.length, 9);
  },

  async offline() {
    const { device, jobs } = await openVan('ana', SERVER);
    await device.synced(PATIENT);
    check('an index counts the downloaded jobs', await jobs.count({ index: 'done', equals: false }, PATIENT), 10_000);
    const keys = [];
    for await (const { key } of jobs.scan({ limit: 2 })) keys.push(key);
    check('for await reads a scan', keys, ['0', '1']);
    jobs.index('urgent', (job) => job.title === 'Job 5');
    check('an index without a version', await jobs.count({ index: 'urgent', equals: true }, PATIENT), 1);
    await call('network', 'down');
    await jobs.put('1', { title: TITLE, isDone: false });
    await jobs.merge('2', { isDone: true });
    check('edits wait offline', device.status.pending, 2);
  },

  async conflict() {
    const { device, jobs, close } = await openVan('ana', SERVER);
    check('the edits survive a kill', [device.status.pending, (await jobs.get('1')).title], [2, TITLE]);
    await call('put', 'job/1', { title: 'Cancelled', isDone: true });
    await call('patch', 'job/2', { title: 'Renamed' });
    await call('network', 'up');
    await device.synced(PATIENT);
    const problems = device.problems.map(({ kind, writes }) => [
      kind,
      writes[0].key,
      JSON.parse(writes[0].value).title,
    ]);
    check('the earlier of two puts is a problem', problems, [['lost', 'job/1', TITLE]]);
    check('edits of different fields are both kept', await call('get', 'job/2'), { title: 'Renamed', isDone: true });
    await (await device.problems[0].retry()).accepted(PATIENT);
    check('a retry restores the edit', (await call('get', 'job/1')).title, TITLE);

    jobs.index('urgent', (job) => ['Job 5', 'Job 2555', 'Job 13333'].includes(job.title));
    check('a changed index is built again', await jobs.count({ index: 'urgent', equals: true }, PATIENT), 3);

    // The connection dies without notice. In the foreground, timers run again, and the device finds that out.
    setAppState('background');
    await call('suspend');
    const write = await jobs.merge('3', { title: 'From the pocket' });
    await call('resume');
    setAppState('active');
    await write.accepted(PATIENT);
    check('the device syncs in the foreground', (await call('get', 'job/3')).title, 'From the pocket');
    await close();
  },

  async attachments() {
    const { device, photos } = await openAlbum();
    const bytes = Uint8Array.from({ length: 70_000 }, (_, i) => i % 256);
    await (await photos.put('bytes', bytes)).uploaded(PATIENT);
    check('bytes are uploaded', await call('content', 'bytes', 254, 258), [254, 255, 0, 1]);
    await (await photos.put('note', new Blob(['é!'], { type: 'text/plain' }))).uploaded(PATIENT);
    check('a Blob is uploaded', await call('content', 'note', 0, 3), [0xc3, 0xa9, 0x21]);
    await device.synced(PATIENT);
    const logo = await photos.get('logo');
    check('bytes are downloaded', [...(await logo.bytes(PATIENT))], [0xff, 0, 0xc0]);
    check('blob() says so if it is not possible', (await failureOf(() => logo.blob())).code, 'ERR_OPTION');
    addExpo();
    const blob = await logo.blob();
    check('Expo makes a Blob', [blob instanceof Blob, blob.size, blob.type], [true, 3, 'image/png']);
    await (await photos.put('copy', blob)).uploaded(PATIENT);
    check('that Blob has the bytes', await call('content', 'copy', 0, 3), [0xff, 0, 0xc0]);
    await followAdvice(() => logo.stream());
    check('a polyfill streams', [...(await logo.stream().getReader().read()).value], [0xff, 0, 0xc0]);
    await device.logout();
  },
};

async function play() {
  // The first part takes its `URL` from a polyfill, and the others have React Native's.
  if (PART !== 'storage') addUrl();
  const database = await openDatabaseAsync('unused.db');
  await PARTS[PART](await followAdvice(() => sqliteStorage(database)));
}

play().then(
  () => call('end'),
  (error) => call('fail', `${error.message}\n${error.stack}`),
);
