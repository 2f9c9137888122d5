import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const FOLDER = fileURLToPath(new URL('../../../docs/', import.meta.url));

/** A page of the guide as a program: its blocks of code, one after the other. */
export interface Page {
  readonly name: string;
  readonly program: string;
  /** True if its blocks are JavaScript, which runs as it is. */
  readonly isPlain: boolean;
  /** The lines it is to print. */
  readonly prints: readonly string[];
}

export function readPage(name: string, section = 'guide'): Page {
  const text = readFileSync(`${FOLDER}${section}/${name}.md`, 'utf8');
  const program = [...text.matchAll(/^```(?:ts|js)\n(.*?)^```$/gms)].map(([, code]) => code).join('\n');
  const prints = [...program.matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => line as string);
  return { name, program, isPlain: !text.includes('```ts\n'), prints };
}

/** Pages whose examples need running servers, a browser, or Expo. scripts/try-expo.mjs checks the types of the latter. */
const WITH_SERVERS = ['offline-pages.md', 'postgres.md', 'react-native.md'];

export const PAGES: readonly Page[] = [
  readPage('quickstart', 'start'),
  readPage('application', 'start'),
  readPage('porting', 'internals'),
  ...readdirSync(`${FOLDER}guide`)
    .filter((file) => !WITH_SERVERS.includes(file))
    .map((file) => readPage(file.slice(0, -'.md'.length))),
];
