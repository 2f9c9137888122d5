// Has a release play the stories, and saves what it has stored in stored/RELEASE/. Existing fixtures are never replaced.
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { fixtureOf, save } from './fixtures.mjs';
import { Shop } from './shop.mjs';

// The stories share modules with the tests, whose imports are resolved as in vitest.config.ts.
registerHooks({
  resolve(specifier, context, next) {
    if (!context.parentURL?.includes('/tests/') || !/^\..*\.js$/.test(specifier)) return next(specifier);
    return next(
      specifier.includes('/src/') ? specifier.replace('/src/', '/dist/src/') : specifier.replace(/js$/, 'ts'),
    );
  },
});
const { storiesOf } = await import('./stories.mjs');

const [release, program, ...names] = process.argv.slice(2);
if (program === undefined) {
  console.error('usage: node tests/system/releases/record.mjs RELEASE FOLDER_OF_ITS_PACKAGE [STORY...]');
  process.exit(2);
}

for (const { name, write } of storiesOf(release)) {
  if (existsSync(fixtureOf(release, name)) || (names.length > 0 && !names.includes(name))) continue;
  const shop = new Shop(resolve(program), mkdtempSync(join(tmpdir(), 'barista-record-')), release);
  try {
    await write(shop).finally(() => shop.end());
    save(shop, name);
    console.log(`recorded ${release} ${name}`);
  } finally {
    rmSync(shop.folder, { recursive: true, force: true, maxRetries: 5 });
  }
}
