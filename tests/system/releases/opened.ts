import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished, test } from 'vitest';
import { folderInPackage } from '../../support/package-folder.js';
import { load, STORED } from './fixtures.mjs';
import { Shop } from './shop.mjs';
import { storiesOf } from './stories.mjs';
import { unpackLastRelease } from './unpack.mjs';

const CHECKOUT = join(import.meta.dirname, '../../..');

function temporaryFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'barista-stored-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return folder;
}

function openShop(program: string, folder: string, release?: string): Shop {
  const shop = new Shop(program, folder, release);
  onTestFinished(() => shop.end());
  return shop;
}

/** One set of machines, which run the last release through `old`, and the checkout through `now`. */
export function openMixed(): { old: Shop; now: Shop } {
  const folder = temporaryFolder();
  const [old, now] = [unpackLastRelease(folderInPackage('last-release')), CHECKOUT].map((it) => openShop(it, folder));
  now.ports = old.ports;
  return { old, now };
}

/**
 * Gives the checkout the files that a release has stored in a story. Until the test ends, the wall clock runs from an hour
 * after the recording, so no time to live or horizon passes as the fixture ages.
 */
export async function openFixture(release: string, story: string): Promise<Shop> {
  const { now } = Date;
  onTestFinished(() => {
    Date.now = now;
  });
  const shop = openShop(CHECKOUT, temporaryFolder(), release);
  await load(shop, story);
  Date.now = () => now() + shop.offsetMs;
  return shop;
}

/** Defines a test for each release and each check of the stories that need `program`. A missing fixture fails. */
export function checkStories(program: string | undefined, isInstalled: boolean): void {
  for (const release of readdirSync(STORED)) {
    for (const { name, checks } of storiesOf(release).filter(({ needs }) => needs === program)) {
      for (const [title, check] of Object.entries(checks))
        test.runIf(isInstalled)(`${name} of ${release}: ${title}`, async () => check(await openFixture(release, name)));
    }
  }
}
