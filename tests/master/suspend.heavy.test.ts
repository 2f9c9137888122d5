import { execa, execaSync } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { CLI } from '../support/barista.js';
import { hasTool } from '../support/tools.js';
import { temporaryFolder } from './picture/draw.js';

const hasScript = hasTool(
  execaSync('script', ['--version'], { reject: false }).exitCode === 0,
  'script: apt install bsdutils',
);

test.runIf(hasScript).each([
  ['started by the shell', '"$NODE" "$CLI" master'],
  ['under a parent such as npx', `sh -c '"$NODE" "$CLI" master; true'`],
])('a prompt survives Ctrl-Z and fg, %s', async (_, command) => {
  const env = {
    NODE: process.execPath,
    CLI,
    XDG_STATE_HOME: temporaryFolder(),
    HISTFILE: '',
    TERM: 'xterm',
    LC_ALL: 'C',
  };
  const shell = execa('script', ['-qc', 'bash --norc', '/dev/null'], { env, reject: false });
  onTestFinished(async () => void (shell.kill('SIGKILL') && (await shell)));
  let screen = '';
  shell.stdout.on('data', (text) => {
    screen += text;
  });
  const type = async (keys, shown) => {
    screen = '';
    shell.stdin.write(keys);
    await expect.poll(() => screen, { timeout: 60_000 }).toContain(shown);
  };

  await type(`${command}\r`, 'barista>');
  await type('joinServers a b\rjoinClient x a\rjoinClient y b\rpause b\rget x first\r', 'first:ERR_KEY');
  await type('get x sec\x1a', 'Stopped');
  await type('fg\r', 'barista> get x sec');
  await type('ond\r', 'second:ERR_KEY');
  await type('get y paused\r', 'paused:ERR_CONN');
});
