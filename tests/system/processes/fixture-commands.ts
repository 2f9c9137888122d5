import { fileURLToPath } from 'node:url';
import { CLI } from '../../support/barista.js';

type Command = readonly [file: string, ...args: string[]];

export const MASTER_FIXTURE = fixture('master.mjs');

/** The arguments before `server` on the command line of a real replica. */
export const BARISTA: Command = [process.execPath, CLI];

type Misbehaviour =
  'dies-at-start' | 'fails' | 'says-nothing' | 'says-nonsense' | 'endless-line' | 'floods' | 'dies-later' | 'busy';

export function misbehaving(how: Misbehaviour): Command {
  return [process.execPath, fixture('misbehaving-replica.mjs'), how];
}

function fixture(name: string): string {
  return fileURLToPath(new URL(`fixtures/${name}`, import.meta.url));
}
