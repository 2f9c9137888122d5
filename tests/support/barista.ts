import { fileURLToPath } from 'node:url';

/**
 * The program that tests run as `barista`: the shipped bundle, which starts faster than the compiled modules. Another
 * can be named, relative to the root of the repository.
 */
export const CLI = fileURLToPath(
  new URL(`../../${process.env['BARISTA_CLI'] ?? 'dist/src/bin/main.cjs'}`, import.meta.url),
);
