import type { Command } from '../../../master/commands/command.js';
import { COMMANDS, findCommand, usageOf } from '../../../master/commands/commands.js';
import { byId, element } from './report.js';

/** Explains the command of a script line, below the editor. */
export function showUsage(line: string): void {
  const command = findCommand(line.trim().split(/\s/, 1)[0] ?? '');
  if (command === undefined) byId('usage').textContent = 'Move the cursor to a command to see what it does.';
  else byId('usage').replaceChildren(element('code', usageOf(command)), ` ${helpOf(command)}`);
}

export function showCommands(): void {
  const entries = COMMANDS.flatMap((it) => [element('dt', element('code', usageOf(it))), element('dd', helpOf(it))]);
  byId('command-list').replaceChildren(...entries);
  byId<HTMLDialogElement>('commands').showModal();
}

function helpOf({ help, prints }: Command): string {
  return prints === null ? `${help}.` : `${help}. Output: ${prints}.`;
}
