import { copyFileSync, cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from './child.js';
import { applyEdit } from './edit.js';
import type { Mutant } from './mutant.js';

/** What the checks need of the repository. */
const NEEDED = [
  ...['src', 'master', 'tests', 'examples', 'clients', 'dist/src', 'dist/master', 'dist/tests'],
  ...['package.json', 'tsconfig.base.json', 'vitest.config.ts', 'barista.thrift'],
];
const PROJECTS = ['src', 'tests/search/mutants'];
const COMPILE_SECONDS_MAX = 300;

/** Copies the source tree, with what was compiled of it, so that only what changes is compiled again. */
export function copyTree(from: string, to: string): void {
  for (const name of NEEDED) cpSync(join(from, name), join(to, name), { recursive: true, preserveTimestamps: true });
  symlinkSync(join(from, 'node_modules'), join(to, 'node_modules'));
}

/** Why it does not compile; null if it does. */
export async function compile(tree: string): Promise<string | null> {
  const { status, output } = await run('node_modules/.bin/tsc', ['-b', ...PROJECTS], tree, COMPILE_SECONDS_MAX);
  return status === 0 ? null : `it does not compile: ${output.trim()}`;
}

/** The sources of a bug's files with the bug in them. Throws if an edit does not find its place. */
export function plantIn(sources: ReadonlyMap<string, string>, { edits }: Mutant): ReadonlyMap<string, string> {
  const planted = new Map(sources);
  for (const edit of edits) planted.set(edit.file, applyEdit(planted.get(edit.file) ?? '', edit));
  return planted;
}

/** Plants the bug in the source. Returns why that fails, and then changes nothing; null if it does not. */
export function plant(mutant: Mutant, tree: string): string | null {
  try {
    const sources = new Map(mutant.changes.map((file) => [file, readFileSync(join(tree, file), 'utf8')]));
    for (const [file, source] of plantIn(sources, mutant)) writeFileSync(join(tree, file), source);
    return null;
  } catch (thrown) {
    return `it cannot be planted: ${(thrown as Error).message}`;
  }
}

/** Takes the bug out of the source again. The compiled code keeps it until the tree is compiled next. */
export function pull({ changes }: Mutant, root: string, tree: string): void {
  for (const file of changes) copyFileSync(join(root, file), join(tree, file));
}

/** Where the compiler puts what it makes of a source file. */
export function outputOf(file: string, extension: '.js' | '.d.ts' = '.js'): string {
  return join('dist', file.replace(/\.ts$/, extension));
}
