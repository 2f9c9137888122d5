import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Mutant } from './mutant.js';
import { compile, outputOf, plant, pull } from './tree.js';

/** A mutant as the compiler sees it. A mutant must compile: what the compiler refuses needs no other check. */
export interface Build {
  readonly mutant: Mutant;
  /** The compiled output of each file that it changes; empty if it does not compile. */
  readonly scripts: ReadonlyMap<string, string>;
  /** Why it cannot be planted, or does not compile; null if it can and does. */
  readonly failure: string | null;
}

/** Puts mutants into groups in which no two change the same file. */
export function apart(mutants: readonly Mutant[]): readonly (readonly Mutant[])[] {
  const groups: { readonly mutants: Mutant[]; readonly changed: Set<string> }[] = [];
  for (const mutant of mutants) {
    let group = groups.find(({ changed }) => !mutant.changes.some((file) => changed.has(file)));
    if (group === undefined) {
      group = { mutants: [], changed: new Set() };
      groups.push(group);
    }
    group.mutants.push(mutant);
    for (const file of mutant.changes) group.changed.add(file);
  }
  return groups.map((group) => group.mutants);
}

/**
 * Compiles mutants that change different files. They are compiled together if that gives each the same result as alone:
 * if everything compiles, and each file's declarations are unchanged by its bug.
 */
export async function build(mutants: readonly Mutant[], root: string, tree: string): Promise<readonly Build[]> {
  const builds: Build[] = [];
  const planted: Mutant[] = [];
  for (const mutant of mutants) {
    const failure = plant(mutant, tree);
    if (failure === null) planted.push(mutant);
    else builds.push({ mutant, scripts: new Map(), failure });
  }
  const failure = await compile(tree);
  const suspects = planted.filter((mutant) => failure !== null || declaresAnew(mutant, root, tree));
  const isSure = planted.length <= 1 || suspects.length === 0;
  for (const mutant of isSure ? planted : []) {
    builds.push({ mutant, scripts: failure === null ? scriptsOf(mutant, tree) : new Map(), failure });
  }
  for (const mutant of planted) pull(mutant, root, tree);
  if (isSure) return builds;

  for (const mutant of suspects) builds.push(...(await build([mutant], root, tree)));
  const others = planted.filter((mutant) => !suspects.includes(mutant));
  if (others.length > 0) builds.push(...(await build(others, root, tree)));
  return builds;
}

function scriptsOf({ changes }: Mutant, tree: string): ReadonlyMap<string, string> {
  return new Map(changes.map((file) => [file, readFileSync(join(tree, outputOf(file)), 'utf8')]));
}

function declaresAnew({ changes }: Mutant, root: string, tree: string): boolean {
  const declared = (folder: string, file: string): string =>
    readFileSync(join(folder, outputOf(file, '.d.ts')), 'utf8');
  return changes.some((file) => declared(root, file) !== declared(tree, file));
}

/**
 * Copies the bug's compiled output into a tree that was compiled without it, since most checks run that output and not
 * the source.
 */
export function install({ scripts }: Build, tree: string): void {
  for (const [file, script] of scripts) writeFileSync(join(tree, outputOf(file)), script);
}

/** Takes it out again. */
export function uninstall({ scripts }: Build, root: string, tree: string): void {
  for (const file of scripts.keys()) copyFileSync(join(root, outputOf(file)), join(tree, outputOf(file)));
}
