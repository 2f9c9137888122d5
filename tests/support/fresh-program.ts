import { execFileSync } from 'node:child_process';

/** Has the program that tests run be made of the source as it is. */
export default function setup(): void {
  if (process.env['BARISTA_CLI'] === undefined)
    execFileSync(process.execPath, ['scripts/bundle.mjs'], { stdio: 'inherit' });
}
