import { execFileSync } from 'node:child_process';

/** Rebuilds the program that tests run from the current source. */
export default function setup(): void {
  if (process.env['BARISTA_CLI'] === undefined)
    execFileSync(process.execPath, ['scripts/bundle.mjs'], { stdio: 'inherit' });
}
