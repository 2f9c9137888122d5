import { build } from 'esbuild';
import { expect, test } from 'vitest';
import { checkDeviceStorage } from '../../src/device/storage-conformance.js';
import { MemoryDeviceStorage } from '../../src/testing/memory-storage.js';

test('the storage of a test device conforms', async () => {
  const storage = new MemoryDeviceStorage(() => undefined);
  expect(await checkDeviceStorage(async () => storage)).toContain('a new storage is empty');
});

test.each([
  ['library', false],
  ['client', false],
  ['device', false],
  ['device-browser', false],
  ['react', false],
  ['react-native', false],
  ['testing', true],
])("the entry point %s loads the test cluster: %s, and no other one's code for React Native", async (name, loads) => {
  const options = { bundle: true, write: false, packages: 'external', platform: 'node', format: 'esm' } as const;
  const { outputFiles } = await build({ ...options, entryPoints: [`dist/src/bin/${name}.js`], treeShaking: false });
  expect(outputFiles[0].text.includes('a partition separates')).toBe(loads);
  expect(/barista_owner|AppState/.test(outputFiles[0].text)).toBe(name === 'react-native');
});
