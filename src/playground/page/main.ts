import { type Diagnostic, setDiagnostics } from '@codemirror/lint';
import { EditorView } from '@codemirror/view';
import type { Viewer } from '../../../master/picture/viewer.js';
import { createEditor } from '../../console/page/editor.js';
import { type Lesson, NO_RESULT, type Outcome, type Problem } from '../messages.js';
import { fragmentOf } from './address.js';
import { withGuarantees } from './guarantees.js';
import { showCommands, showUsage } from './help.js';
import { byId, showOutcome, showStatus } from './report.js';
import { SCRIPT_LANGUAGE } from './script-language.js';
import { ScriptWorker } from './script-worker.js';
import { Workspace } from './workspace.js';

declare const viewer: Viewer;
/** The bundle of the worker, and the lessons. The build defines both. */
declare const WORKER_CODE: string;
declare const LESSONS: readonly Lesson[];

const SCHEDULES = 200;
/** The problems that the editor underlines. */
const SEVERITIES: Partial<Record<Problem['kind'], Diagnostic['severity']>> = {
  failure: 'error',
  anomaly: 'warning',
  varies: 'info',
};

const switches = [...byId('guarantees').querySelectorAll('input')];
let replay: string | null = null;
let still: string | null = null;
/** True while the script is as it was opened. Only then may a failure move the cursor. */
let isFresh = true;
/** What is changing the editor's text. */
let cause: 'user' | 'switch' | 'load' = 'user';

const worker = new ScriptWorker(WORKER_CODE, {
  progress(runs) {
    if (runs % 20 === 0) showStatus('running', `Exploring: ${runs} runs…`);
  },
  outcome(outcome, { schedules }) {
    for (const box of switches) box.checked = outcome.guarantees.includes(box.value);
    show(outcome);
    const failing = outcome.problems.find(({ kind }) => kind in SEVERITIES)?.line ?? null;
    if (failing !== null && (isFresh || schedules > 0)) goTo(failing);
    viewer.showLine(cursorLine());
  },
  aborted: (summary) => show({ status: 'unchecked', summary, ...NO_RESULT }),
});

const { view, update } = createEditor(byId('editor'), 'Script', '', onEdit, [
  SCRIPT_LANGUAGE,
  EditorView.updateListener.of(({ selectionSet, docChanged }) => {
    if (selectionSet || docChanged) showUsage(view.state.doc.line(cursorLine()).text);
    if (selectionSet && !docChanged) viewer.showLine(cursorLine());
  }),
]);

const workspace = new Workspace(LESSONS, { text: script, load, refuse: (reason) => worker.stop(reason) });

function script(): string {
  return view.state.doc.toString();
}

function cursorLine(): number {
  return view.state.doc.lineAt(view.state.selection.main.head).number;
}

function goTo(line: number): void {
  const { doc } = view.state;
  if (line < 1 || line > doc.lines) return;
  const anchor = doc.line(line).to;
  view.dispatch({ selection: { anchor } });
  // CodeMirror's own scrolling would also move a narrow page away from the picture.
  const { top, bottom } = view.lineBlockAt(anchor);
  const { scrollTop, clientHeight } = view.scrollDOM;
  if (top < scrollTop || bottom > scrollTop + clientHeight) view.scrollDOM.scrollTop = top - clientHeight / 2;
}

function show(outcome: Omit<Outcome, 'kind' | 'guarantees'>): void {
  ({ replay, still } = outcome);
  showOutcome(outcome, goTo);
  const diagnostics = outcome.problems.flatMap(({ kind, line, text }) => {
    const severity = SEVERITIES[kind];
    if (line === null || severity === undefined) return [];
    const { from, to } = view.state.doc.line(line);
    return { from, to, severity, message: text };
  });
  view.dispatch(setDiagnostics(view.state, diagnostics));
}

function run(schedules: number): void {
  showStatus('running', schedules > 0 ? 'Exploring…' : 'Running…');
  const text = script();
  // The editor accepts no change while it reports one.
  if (fragmentOf(text) === null)
    queueMicrotask(() => worker.stop('The script exceeds 1 MiB. Run it with barista test.'));
  else worker.run({ text, schedules, room: byId('diagram').clientWidth });
}

function onEdit(text: string): void {
  isFresh = false;
  if (cause !== 'load') workspace.edited(text, cause === 'switch');
  if (cause === 'user') run(0);
}

function replace(text: string, by: typeof cause): void {
  cause = by;
  update(text, false);
  cause = 'user';
}

function load(text: string): void {
  replace(text, 'load');
  run(0);
  goTo(1);
  byId('diagram').scrollTop = 0;
  isFresh = true;
}

function download(name: string, type: string, content: string): void {
  const href = URL.createObjectURL(new Blob([content], { type }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

async function share(): Promise<string> {
  if (!workspace.putIntoAddress()) return 'The script is too large for a link.';
  try {
    await navigator.clipboard.writeText(location.href);
    return 'Copied.';
  } catch {
    return 'Copy it from the address bar.';
  }
}

byId('guarantees').onchange = ({ target }) => {
  const chosen = switches.filter(({ checked }) => checked).map(({ value }) => value);
  const line = cursorLine();
  replace(withGuarantees(script(), chosen), 'switch');
  goTo(line);
  // The loss of a guarantee may show only under another schedule.
  run((target as HTMLInputElement).checked ? 0 : SCHEDULES);
};
byId('explore').onclick = () => run(SCHEDULES);
byId('stop').onclick = () => {
  if (byId('report').dataset['status'] === 'running') worker.stop('Stopped. Edit the script to run it again.');
};
byId('replay').onclick = () => workspace.open(fragmentOf(replay ?? script()) ?? location.hash);
byId('help').onclick = showCommands;
byId('download-script').onclick = () => download('script.txt', 'text/plain', script());
byId('download-picture').onclick = () => {
  if (still !== null) download('script.svg', 'image/svg+xml', still);
};
byId('share').onclick = async () => {
  byId('shared').textContent = await share();
};
viewer.onStep = goTo;
workspace.loadAddress();
