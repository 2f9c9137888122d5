import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = fileURLToPath(new URL('.', import.meta.url));

/** Emits the service worker, with the list of files to cache, and a version that changes with any of them. */
const serviceWorker = {
  name: 'service-worker',
  enforce: 'post',
  generateBundle(_, bundle) {
    const files = [
      ...Object.values(bundle).map((file) => [file.fileName, file.code ?? file.source]),
      ...readdirSync(join(root, 'public')).map((name) => [name, readFileSync(join(root, 'public', name))]),
    ];
    const version = files.reduce((hash, [, content]) => hash.update(content), createHash('sha256')).digest('hex');
    const build = { version, paths: files.map(([name]) => `/${name}`) };
    const source = `self.build = ${JSON.stringify(build)};\n${readFileSync(join(root, 'src/service-worker.js'))}`;
    this.emitFile({ type: 'asset', fileName: 'service-worker.js', source });
  },
};

export default { root, esbuild: { jsx: 'automatic' }, build: { target: 'es2022' }, plugins: [serviceWorker] };
