import { Argument, type Command } from 'commander';
import { type Candidate, candidatesFor } from './completion.js';

type Shell = 'bash' | 'zsh' | 'fish';

/*
 * The shell scripts get completions from `barista complete SHELL -- WORD...`, so they know every command and option of
 * the installed version. Exit status 1 requests file name completion.
 */

const SCRIPTS: Readonly<Record<Shell, string>> = {
  bash: `_barista() {
  local IFS=$'\\n' found
  found=$("$1" complete bash -- "\${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null) || compopt -o default 2>/dev/null
  COMPREPLY=($found)
}
complete -F _barista barista
`,
  zsh: `#compdef barista
_barista() {
  local found
  if ! found=$("$words[1]" complete zsh -- "\${(@)words[2,CURRENT]}" 2>/dev/null); then _files; return; fi
  local -a candidates=("\${(@f)found}")
  [[ -n $found ]] && _describe barista candidates
}
if [[ $funcstack[1] == _barista ]]; then _barista "$@"; else compdef _barista barista; fi
`,
  fish: `function __barista_complete
    set -l words (commandline -opc) (commandline -ct)
    $words[1] complete fish -- $words[2..-1] 2>/dev/null
    or __fish_complete_path (commandline -ct)
end
complete -c barista -f -a '(__barista_complete)'
`,
};

const SHELLS = Object.keys(SCRIPTS);

export function addCompletionCommands(
  program: Command,
  print: (text: string) => void,
  end: (status: number) => void,
): void {
  program
    .command('completion')
    .summary('generate a shell completion script')
    .description("Prints a script that adds Tab completion of barista's commands and options to your shell.")
    .addArgument(new Argument('<SHELL>', 'yours').choices(SHELLS))
    .addHelpText(
      'after',
      `
Run the line for your shell once. For zsh, it must come after compinit.
  bash  echo 'source <(barista completion bash)' >> ~/.bashrc
  zsh   echo 'source <(barista completion zsh)' >> ~/.zshrc
  fish  barista completion fish > ~/.config/fish/completions/barista.fish

Exit status:
  0  success
  2  unknown shell`,
    )
    .action((shell: Shell) => print(SCRIPTS[shell]));

  program
    .command('complete', { hidden: true })
    .addArgument(new Argument('<SHELL>').choices(SHELLS))
    .argument('[WORD...]')
    .action((shell: Shell, words: readonly string[]) => {
      const found = candidatesFor(program, words);
      if (found === 'files') end(1);
      else print(found.map((candidate) => `${lineFor(shell, candidate)}\n`).join(''));
    });
}

/** Formats a candidate as the script of the shell expects it. */
function lineFor(shell: Shell, { word, help }: Candidate): string {
  const [line = ''] = help.split('\n');
  if (shell === 'bash') return word;
  return shell === 'fish' ? `${word}\t${line}` : `${word.replaceAll(':', '\\:')}:${line}`;
}
