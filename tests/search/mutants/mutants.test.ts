import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { onlyLong } from '../../support/length.js';
import { build } from './builds.js';
import { applyEdit, parseEdits } from './edit.js';
import { readMutants } from './mutant.js';
import { copyTree, plantIn } from './tree.js';

/* `npm run mutants` shows that the checks see each of the bugs; these tests only that they can still be planted. */

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const mutants = readMutants(`${ROOT}tests/search/mutants/bugs`);

describe('the planted bugs', () => {
  test.each(mutants)('$name applies to the source', (mutant) => {
    const sources = new Map(mutant.changes.map((file) => [file, readFileSync(join(ROOT, file), 'utf8')]));
    const planted = plantIn(sources, mutant);
    for (const [file, source] of sources) expect(planted.get(file)).not.toBe(source);
  });

  test('each name a check that exists', () => {
    const files = mutants.flatMap(({ checks }) =>
      checks.flatMap((check) => (check.kind === 'tests' ? check.file : [])),
    );
    expect(files.length).toBeGreaterThan(0);
    expect(files.filter((file) => !existsSync(`${ROOT}${file}`))).toEqual([]);
  });
});

describe('an edit', () => {
  const source = [
    'const LIMIT = 3;',
    'export class Till {',
    '  readonly #total = 0;',
    '  add(',
    '    one: number,',
    '  ): number {',
    '    return one + 1;',
    '  }',
    '  get total(): number {',
    '    return one + 1;',
    '  }',
    '}',
    'function add({',
    '  one,',
    '}: Numbers): number {',
    '  return one + 1;',
    '}',
  ].join('\n');
  const changed = (head, find = 'return one + 1;') => {
    const [edit] = parseEdits(`${head}\n- ${find}\n+ return 0;`);
    const lines = applyEdit(source, edit).split('\n');
    return lines.flatMap((line, at) => (line === source.split('\n')[at] ? [] : at + 1));
  };

  test('changes the function that it names, and no other', () => {
    expect(changed('a.ts Till.add')).toEqual([7]);
    expect(changed('a.ts total')).toEqual([10]);
    expect(changed('a.ts LIMIT', 'const  LIMIT = 3;')).toEqual([1]);
  });

  test('is refused where its text or its function is not there exactly once', () => {
    expect(() => changed('a.ts')).toThrow('the file in a.ts has this 3 times');
    expect(() => changed('a.ts add')).toThrow('a.ts has 2 of add');
    expect(() => changed('a.ts Till.add', 'return two')).toThrow('Till.add in a.ts has this 0 times');
    expect(() => parseEdits('a.ts add\n+ return 0;')).toThrow('no edit');
  });
});

onlyLong('bugs that are built together each get the same verdict as alone', async () => {
  const tree = join(mkdtempSync(join(tmpdir(), 'barista-mutants-')), 'tree');
  copyTree(ROOT, tree);
  const adding = (name, file, line, find = 'import') => {
    const [first = ''] = readFileSync(join(ROOT, file), 'utf8').split('\n');
    const edit = { file, within: '', find: find === 'import' ? first : find, replace: `${line}\n${first}` };
    return { name, what: '', edits: [edit], changes: [file], checks: [], isSimulated: false };
  };
  const builds = await build(
    [
      adding('sound', 'src/cli/failure.ts', 'void 0;'),
      adding('shown to others', 'src/cli/lab/history.ts', 'export const added = 1;'),
      adding('refused', 'src/cli/option-values.ts', "export const added: number = '';"),
      adding('out of place', 'src/cli/program.ts', 'void 0;', 'what is not there'),
    ],
    ROOT,
    tree,
  );
  const outcomes = builds.map(({ mutant, scripts, failure }) => [
    mutant.name,
    [...scripts.values()].map((script) => /^(void 0|export const added = 1);$/m.test(script)),
    failure?.split(':')[0] ?? null,
  ]);
  expect(outcomes.sort()).toEqual([
    ['out of place', [], 'it cannot be planted'],
    ['refused', [], 'it does not compile'],
    ['shown to others', [true], null],
    ['sound', [true], null],
  ]);
  rmSync(join(tree, '..'), { recursive: true });
});
