import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseAllDocuments } from 'yaml';

const DEPLOY = fileURLToPath(new URL('../../../../deploy', import.meta.url));

export interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly for?: string;
  readonly annotations: Readonly<Record<string, string>>;
}

function rulesIn(file: string): readonly Rule[] {
  const groups = parseAllDocuments(readFileSync(file, 'utf8')).flatMap((document) => document.toJS()?.groups ?? []);
  return groups.flatMap(({ rules }) => rules);
}

/** Every shipped file that has rules, so that a new one is tested too. */
export const RULE_FILES = readdirSync(DEPLOY, { recursive: true, encoding: 'utf8' })
  .filter((name) => /\.(?:ya?ml|rules)$/.test(name))
  .map((name) => join(DEPLOY, name))
  .filter((file) => rulesIn(file).length > 0);

export const RULES = RULE_FILES.flatMap(rulesIn);

export function ruleOf(alert: string): Rule {
  const rule = RULES.find((one) => one.alert === alert);
  if (rule === undefined) throw new Error(`no rule defines ${alert}`);
  return rule;
}

/** How long an alert is pending before it fires. */
export function pendingMinutes(alert: string): number {
  const [, count, unit] = /^(\d+)([mh])$/.exec(ruleOf(alert).for ?? '0m');
  return Number(count) * (unit === 'h' ? 60 : 1);
}
