import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { onTestFinished } from 'vitest';
import { openCluster } from '../../../master/cluster/open-cluster.js';
import { Picture } from '../../../master/picture/picture.js';
import { newRunner, runScript } from '../../../master/runner.js';
import { readHeader } from '../../../src/cli/lab/script-header.js';
import { settingsOf } from '../../../src/cli/lab/script-options.js';
import { runProgram } from '../../../src/cli/program.js';
import { ScriptBytes } from '../../../src/formats/script-bytes.js';

export function temporaryFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-picture-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

export const example = (name) => readFileSync(new URL(`../../../examples/${name}.txt`, import.meta.url), 'utf8');

/** Runs a script on virtual time in this process. Returns its results, with its errors and remarks among them. */
export async function run(script, options = []) {
  let out = '';
  const print = (line) => {
    out += `${line}\n`;
  };
  const master = async ({ given, cluster: host, picture: request }) => {
    const header = await readHeader(new ScriptBytes(Readable.from([Buffer.from(script)])), '.');
    const { world, cluster: settings } = settingsOf([...header.options, ...given], host);
    const picture = request && new Picture(request, null, settings, header.options);
    const cluster = await openCluster(world, settings, { report: print, warn: print }, picture?.tap);
    const output = { print, drained: () => undefined, flush: () => undefined };
    const report = (line, { code }) => print(`${line}: ${code}`);
    const runner = (picture?.newRunner ?? newRunner)(cluster, output, report, (line, text) =>
      print(`${line}: ${text}`),
    );
    const status = await runScript(header.body, runner, output);
    await picture?.finish();
    picture?.save();
    await cluster.close();
    print(`exit ${status}`);
  };
  await runProgram(['master', '--world', 'simulated', ...options], { master }, { out: print, error: print });
  return out;
}

/** Runs a script as `run` does, and draws it. */
export async function draw(script, options = [], format = 'svg') {
  const path = join(temporaryFolder(), `run.${format}`);
  const out = await run(script, [...options, '--picture', path]);
  const source = readFileSync(path, 'utf8');
  return { out, path, source, text: textOf(source) };
}

/** The words of a picture, with wrapped lines joined. */
export function textOf(source) {
  const entities = { lt: '<', gt: '>', quot: '"', amp: '&' };
  return [...source.matchAll(/<text [^>]*class="(?!number|[^"]*label)[^"]*">([^<]*)</g)]
    .map(([, text]) => text.replaceAll(/&(\w+);/g, (_, name) => entities[name]))
    .join(' ');
}
