/**
 * `node scripts/try-install.mjs [git] [pack]` installs Barista in each way that the README describes, in an empty
 * directory, and runs the README's program there. It takes the commands and the program from the README, and prints how
 * long each took. From git it installs the last commit. The package must be built.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const readme = readFileSync(join(ROOT, 'README.md'), 'utf8');

const block = (pattern) => {
  const found = [...readme.matchAll(/^```\w+\n(.*?)^```$/gms)]
    .map(([, text]) => text)
    .filter((text) => pattern.test(text));
  if (found.length !== 1) throw new Error(`README.md has ${found.length} blocks with ${pattern}`);
  return found[0];
};
const ways = { git: block(/^npm install .*"git\+/m), pack: block(/^npm pack /m) };
const program = block(/^import /m);
const [, printed] = /^It prints `(.*?)`/m.exec(readme);

const home = mkdtempSync(join(tmpdir(), 'barista-install-'));
// npm and git keep their settings, and npm its cache, although HOME differs.
const gitConfig = process.env.GIT_CONFIG_GLOBAL ?? join(homedir(), '.gitconfig');
const npm = (name) => execFileSync('npm', ['config', 'get', name], { encoding: 'utf8' }).trim();
const env = {
  ...process.env,
  npm_config_userconfig: npm('userconfig'),
  npm_config_cache: npm('cache'),
  ...(existsSync(gitConfig) && { GIT_CONFIG_GLOBAL: gitConfig }),
  HOME: home,
};
const version = execFileSync('npm', ['--version'], { encoding: 'utf8' }).trim();

try {
  symlinkSync(ROOT, join(home, 'barista'));
  for (const way of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(ways)) {
    const folder = join(home, way);
    mkdirSync(folder);
    const begun = Date.now();
    execFileSync('bash', ['-euc', ways[way]], { cwd: folder, env, stdio: ['ignore', 'ignore', 'inherit'] });
    const installed = Date.now();
    writeFileSync(join(folder, 'shop.mjs'), program);
    execFileSync('npx', ['barista', '--version'], { cwd: folder, env });
    const output = execFileSync('node', ['shop.mjs'], { cwd: folder, env, encoding: 'utf8' });
    if (output !== `${printed}\n`) throw new Error(`the program of README.md printed ${JSON.stringify(output)}`);
    const seconds = (ms) => (ms / 1000).toFixed(1);
    console.log(
      `${way}, npm ${version}: installed in ${seconds(installed - begun)} s, first replicated write ${seconds(Date.now() - installed)} s later`,
    );
  }
} finally {
  rmSync(home, { recursive: true, force: true });
}
