import {
  acceptCompletion,
  autocompletion,
  type Completion,
  type CompletionContext,
  type CompletionResult,
} from '@codemirror/autocomplete';
import { type Extension, Prec } from '@codemirror/state';
import {
  Decoration,
  EditorView,
  highlightActiveLineGutter,
  keymap,
  MatchDecorator,
  ViewPlugin,
  type ViewUpdate,
} from '@codemirror/view';
import type { Ids } from '../../../master/cluster/cluster.js';
import { findCommand, usageOf } from '../../../master/commands/commands.js';
import { complete, PROMPT_WORDS } from '../../../master/completion.js';
import { Stage } from '../../../master/picture/stage.js';
import { wordsIn } from '../../../master/testing/test-script.js';
import { BaristaError } from '../../base/errors.js';

const FIRST_WORDS = new MatchDecorator({
  regexp: /^\s*(#.*|\S+)/g,
  decoration([, word = '']) {
    if (word.startsWith('#')) return Decoration.mark({ class: 'comment' });
    return findCommand(word) === undefined
      ? null
      : Decoration.mark({ class: word.startsWith('expect') ? 'check' : 'command' });
  },
});

const COLOURS = ViewPlugin.define(
  (view) => ({
    marks: FIRST_WORDS.createDeco(view),
    update(update: ViewUpdate): void {
      this.marks = FIRST_WORDS.updateDeco(update, this.marks);
    },
  }),
  { decorations: ({ marks }) => marks },
);

const THEME = EditorView.theme({
  '&.cm-editor': { height: '100%', maxHeight: 'none' },
  '.cm-scroller': { lineHeight: '1.55' },
  '.comment': { color: 'var(--muted)', fontStyle: 'italic' },
  '.command': { color: 'var(--accent)' },
  '.check': { color: 'var(--good)' },
  '.cm-activeLineGutter': { color: 'var(--card)', background: 'var(--accent)' },
  '.cm-tooltip-autocomplete > ul > li[aria-selected]': { color: 'var(--card)', background: 'var(--accent)' },
});

/** The colours and the completion of scripts. */
export const SCRIPT_LANGUAGE: Extension = [
  COLOURS,
  THEME,
  highlightActiveLineGutter(),
  autocompletion({ override: [completionsAt], icons: false }),
  Prec.high(keymap.of([{ key: 'Tab', run: acceptCompletion }])),
];

function completionsAt({ state, pos, explicit }: CompletionContext): CompletionResult | null {
  const { from, number } = state.doc.lineAt(pos);
  const before = state.sliceDoc(from, pos);
  const [hits, typed] = complete(before, idsAfter(state.doc.iterLines(1, number)));
  const labels = hits.map((hit) => hit.trimEnd());
  // After a whole word, Enter must begin a new line.
  if (!explicit && (typed === '' || labels.includes(typed))) return null;
  const isFirst = before.trim() === typed;
  const options = labels.flatMap((label): Completion[] => {
    if (isFirst && PROMPT_WORDS.includes(label)) return [];
    const command = isFirst ? findCommand(label) : undefined;
    return [
      command === undefined ? { label } : { label, detail: usageOf(command).slice(label.length), info: command.help },
    ];
  });
  return { from: pos - typed.length, options };
}

function idsAfter(lines: Iterable<string>): Ids {
  const stage = new Stage();
  for (const text of lines) {
    const [name = '', ...args] = wordsIn({ kind: 'text', number: 0, text }) ?? [];
    try {
      if (name.startsWith('join') && args.length > 0) stage.apply(name, args);
    } catch (thrown) {
      // The run reports an invalid range.
      if (!(thrown instanceof BaristaError)) throw thrown;
    }
  }
  const of = (role: string): string[] => stage.lanes.filter((lane) => lane.role === role).map(({ id }) => id);
  return { servers: of('replica'), clients: of('client'), devices: of('device') };
}
