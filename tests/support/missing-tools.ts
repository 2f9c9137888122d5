import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** A global setup. It ends the output with the tools that `hasTool` did not find, in any of the workers. */
export default function listMissingTools(): () => void {
  const folder = mkdtempSync(join(tmpdir(), 'barista-tools-'));
  const list = join(folder, 'missing');
  writeFileSync(list, '');
  process.env['MISSING_TOOLS_FILE'] = list;
  return () => {
    const tools = [...new Set(readFileSync(list, 'utf8').split('\n'))].filter((tool) => tool !== '').sort();
    rmSync(folder, { recursive: true });
    if (tools.length > 0) console.log(['Tests that need these tools were skipped:', ...tools].join('\n  '));
  };
}
