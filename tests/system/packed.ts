import { mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** Unpacks the package into a project, with links to its dependencies. Returns its directory. */
export async function installPacked(project) {
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  const installed = join(project, 'node_modules/barista');
  mkdirSync(installed, { recursive: true });
  await execa(process.execPath, ['scripts/package-files.mjs'], { cwd: ROOT });
  const pack = ['pack', '--ignore-scripts', '--offline', '--silent', '--pack-destination', project];
  const { stdout: tarball } = await execa('npm', pack, { cwd: ROOT });
  await execa('tar', ['-xzf', join(project, tarball), '--strip-components=1', '-C', installed]);
  for (const name of Object.keys(manifest.dependencies)) {
    const link = join(project, 'node_modules', name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules', name), link);
  }
  return installed;
}
