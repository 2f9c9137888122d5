import { fileURLToPath } from 'node:url';

/**
 * The program that tests run as `barista`: the one that is shipped, which starts faster than what the compiler makes of each source file.
 * Another can be named, seen from the root of the repository.
 */
export const CLI = fileURLToPath(
  new URL(`../../${process.env['BARISTA_CLI'] ?? 'dist/src/bin/main.cjs'}`, import.meta.url),
);
