import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { BUILDER, WITHOUT_USER_CACHE } from './builder.js';

test('errors of the bundled library go by their own name in a stack trace', async () => {
  const { openReplica } = await import('../../../dist/src/bin/library.js');
  const error = await openReplica({}).catch((thrown) => thrown);
  expect(error.constructor.name).toBe('BaristaError');
});

test.for(['main', 'replica'])('V8 takes the code cache of %s', (name) => {
  const path = fileURLToPath(new URL(`../../../dist/src/bin/${name}.cjs`, import.meta.url));
  const program = `process.stderr.write(String(require(${JSON.stringify(path)}).script.cachedDataRejected)); process.exit()`;
  const words = ['server', '--id', 'a', '--port', '0', '--lifeline'];
  expect(spawnSync(BUILDER, ['-e', program, name, ...words], { encoding: 'utf8', ...WITHOUT_USER_CACHE }).stderr).toBe(
    'false',
  );
});
