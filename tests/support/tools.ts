import { appendFileSync } from 'node:fs';

/**
 * Returns `isInstalled`, so that tests can be skipped on a machine that lacks a tool. With `CI` set a missing tool is
 * an error instead, because a run that skips tests must not pass there. `tool` names it, and how to install it.
 */
export function hasTool(isInstalled: boolean, tool: string): boolean {
  if (!isInstalled && (process.env['CI'] ?? '') !== '') throw new Error(`CI needs ${tool}`);
  const list = process.env['MISSING_TOOLS_FILE'];
  if (!isInstalled && list !== undefined) appendFileSync(list, `${tool}\n`);
  return isInstalled;
}
