import type { Cluster } from './cluster/cluster.js';
import { COMMANDS, findCommand } from './commands/commands.js';
import { asWord } from './parsing/script.js';

/** Words that the prompt accepts in addition to script commands. */
export const PROMPT_WORDS: readonly string[] = ['help', 'exit', 'quit'];

/** Returns the completions of the last word and its typed prefix, as node:readline expects them. */
export function complete(line: string, ids: ReturnType<Cluster['ids']>): [string[], string] {
  const words = line.trimStart().split(/\s+/);
  const typed = words.at(-1) ?? '';
  // Append a space, so that the next word can be typed straight away.
  const hits = candidates(words, ids).map((word) => `${word} `);
  return [hits.filter((hit) => hit.startsWith(typed)), typed];
}

function candidates(words: readonly string[], ids: ReturnType<Cluster['ids']>): readonly string[] {
  const [name = ''] = words;
  const names = COMMANDS.map((command) => command.name);
  if (words.length === 1) return [...names, ...PROMPT_WORDS];
  if (name === 'help') return words.length === 2 ? names : [];
  const { devices = [] } = ids;
  const command = findCommand(name);
  const { length = 0 } = command?.parameters ?? [];
  const at = command?.repeats === true ? Math.min(words.length - 2, length - 1) : words.length - 2;
  switch (command?.parameters[at]?.ids) {
    case 'servers':
      return ids.servers.map(asWord);
    case 'clients':
      return [...ids.clients, ...devices].map(asWord);
    case 'devices':
      return devices.map(asWord);
    case 'stores':
      return [...ids.servers, ...devices].map(asWord);
    case 'all':
      return [...ids.servers, ...ids.clients, ...devices].map(asWord);
    default:
      return [];
  }
}
