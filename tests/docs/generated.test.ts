import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { describe, expect, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

describe('the documents', () => {
  test('what is generated from the catalogue of errors is in step with it', async () => {
    await execa(process.execPath, ['scripts/gen-errors.mjs', '--check'], { cwd: ROOT });
  });

  test('examples/README.md shows what the script about majorities prints', () => {
    const printed = readFileSync(join(ROOT, 'examples/majority.out'), 'utf8');
    expect(readFileSync(join(ROOT, 'examples/README.md'), 'utf8')).toContain(`\`\`\`\n${printed}\`\`\``);
  });

  test('docs/reference/scripts.md has every command of the master', async () => {
    const { COMMANDS } = await import('../../master/commands/commands.js');
    const page = readFileSync(join(ROOT, 'docs/reference/scripts.md'), 'utf8');
    expect(COMMANDS.map(({ name }) => name).filter((name) => !page.includes(`\`${name}`))).toEqual([]);
  });
});
