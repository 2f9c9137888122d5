import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { onTestFinished } from 'vitest';
import { CLI } from '../support/barista.js';

/** Runs a command of `barista hub` to its end. */
export function hub(url, words, options = {}) {
  return execa(process.execPath, [CLI, 'hub', ...words], { reject: false, env: { BARISTA_ENGINE: url }, ...options });
}

/** A worker or a replica that can be killed, and started again with the same words. It ends with the test. */
export class Daemon {
  child = null;
  /** What it announced at its last start. */
  said = null;

  constructor(words, program = CLI, env = {}) {
    // A server with --data-dir overrides the variable, and an earlier release ignores it.
    this.env = { BARISTA_IN_MEMORY: 'true', ...env };
    this.words = words;
    this.program = program;
    onTestFinished(() => this.kill());
  }

  async start() {
    this.child = execa(process.execPath, [this.program, ...this.words], { reject: false, env: this.env });
    const failed = this.child.then(({ stderr }) => [JSON.stringify({ stderr })]);
    const [line] = await Promise.race([once(createInterface({ input: this.child.stdout }), 'line'), failed]);
    this.said = JSON.parse(line);
    if (this.said.event !== 'listening') throw new Error(`${this.words.join(' ')} did not start: ${line}`);
    this.at = `127.0.0.1:${this.said.port}`;
    return this;
  }

  async kill() {
    this.child?.kill('SIGKILL');
    await this.child;
  }
}
