import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { json, jsonParseLinter } from '@codemirror/lang-json';
import { bracketMatching, HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { linter } from '@codemirror/lint';
import { searchKeymap } from '@codemirror/search';
import { Compartment, EditorState, type Extension } from '@codemirror/state';
import { EditorView, highlightSpecialChars, highlightTrailingWhitespace, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';

/* The console's only module that imports CodeMirror. It is a separate file in the package, and shares no code with the page. */

export interface Editor {
  readonly view: EditorView;
  update(text: string, isJson: boolean): void;
  focus(): void;
  destroy(): void;
}

const HIGHLIGHTS = ['matchingBracket', 'nonmatchingBracket', 'searchMatch', 'trailingSpace'];

const THEME = EditorView.theme({
  '&': { maxHeight: '42vh', fontSize: '13px' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'var(--mono)', overflow: 'auto' },
  '.cm-content': { minHeight: '120px', caretColor: 'var(--text)' },
  '.cm-gutters, .cm-panels, .cm-tooltip': {
    color: 'var(--muted)',
    background: 'var(--sunken)',
    borderColor: 'var(--line)',
  },
  '.cm-button, .cm-textfield': { color: 'var(--text)', background: 'var(--card)' },
  '.cm-panel.cm-search [name=close]': { color: 'var(--text)' },
  '.cm-specialChar': { color: 'var(--bad)' },
  // When text is typed over, Chromium copies its background colour to a `style` attribute, which the policy forbids.
  [HIGHLIGHTS.map((name) => `&.cm-editor .cm-content .cm-${name}`).join()]: {
    backgroundColor: 'transparent',
    outline: '1px solid var(--edge)',
  },
  // The default underline is an image in a data URL, which the content security policy forbids.
  '.cm-lintRange-error': { backgroundImage: 'none', textDecoration: 'underline wavy var(--bad)' },
});

const COLOURS = HighlightStyle.define([
  { tag: tags.propertyName, color: 'var(--accent)' },
  { tag: tags.string, color: 'var(--good)' },
  { tag: [tags.number, tags.bool, tags.null], color: 'var(--warn)' },
]);

const JSON_SUPPORT: Extension = [json(), linter(jsonParseLinter()), bracketMatching(), syntaxHighlighting(COLOURS)];

export function createEditor(
  host: HTMLElement,
  label: string,
  initial: string,
  onInput: (text: string) => void,
  extension: Extension = [],
): Editor {
  // In a shadow root CodeMirror adopts its style sheet. Elsewhere it adds a `style` element, which the policy forbids.
  const root = host.attachShadow({ mode: 'open' });
  const language = new Compartment();
  let [current, hasJson] = [initial, false];
  const view = new EditorView({
    root,
    parent: root,
    doc: initial,
    extensions: [
      // By default, carriage returns would become line feeds.
      initial.includes('\r') ? EditorState.lineSeparator.of('\n') : [],
      language.of([]),
      extension,
      THEME,
      lineNumbers(),
      history(),
      highlightSpecialChars({ addSpecialChars: /[\r\u00a0]/ }),
      highlightTrailingWhitespace(),
      EditorView.lineWrapping,
      keymap.of([...defaultKeymap, ...historyKeymap, ...searchKeymap]),
      EditorView.contentAttributes.of({ 'aria-label': label, tabindex: '0' }),
      EditorView.updateListener.of(({ docChanged, state }) => {
        if (!docChanged) return;
        current = state.doc.toString();
        onInput(current);
      }),
    ],
  });
  return {
    view,
    update(text, isJson) {
      if (text !== current) view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text } });
      if (isJson !== hasJson) view.dispatch({ effects: language.reconfigure(isJson ? JSON_SUPPORT : []) });
      hasJson = isJson;
    },
    focus: () => view.focus(),
    destroy: () => view.destroy(),
  };
}
