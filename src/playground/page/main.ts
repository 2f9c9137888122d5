import { setDiagnostics } from '@codemirror/lint';
import { EditorView } from '@codemirror/view';
import type { Viewer } from '../../../master/picture/viewer.js';
import { createEditor } from '../../console/page/editor.js';
import type { Outcome } from '../messages.js';
import { fragmentOf, scriptIn } from './address.js';
import { withGuarantees } from './guarantees.js';
import { byId, showOutcome, showStatus } from './report.js';
import { SCRIPT_LANGUAGE } from './script-language.js';
import { ScriptWorker } from './script-worker.js';

declare const viewer: Viewer;
/** The bundle of the worker, and the scripts of the menu. The build defines both. */
declare const WORKER_CODE: string;
declare const LESSONS: readonly string[];

const SCHEDULES = 200;
/** Browsers limit the rate at which a page may change its address. */
const ADDRESS_DELAY_MS = 350;

const menu = byId<HTMLSelectElement>('lessons');
const switches = [...byId('guarantees').querySelectorAll('input')];
let replay: string | null = null;
/** True while the script is as it was opened. Only then may a failure move the cursor. */
let isFresh = true;
let addressTimer = 0;

const worker = new ScriptWorker(WORKER_CODE, {
  progress(runs) {
    if (runs % 20 === 0) showStatus('running', `Exploring: ${runs} runs…`);
  },
  outcome(outcome, { schedules }) {
    for (const box of switches) box.checked = outcome.guarantees.includes(box.value);
    show(outcome);
    const failing = outcome.problems[0]?.line ?? null;
    if (failing !== null && (isFresh || schedules > 0)) goTo(failing);
    viewer.showLine(cursorLine());
  },
  aborted: (summary) =>
    show({ status: 'unchecked', summary, problems: [], notes: [], output: [], view: null, replay: null }),
});

const { view, update } = createEditor(byId('editor'), 'Script', '', onEdit, [
  SCRIPT_LANGUAGE,
  EditorView.updateListener.of(({ selectionSet, docChanged }) => {
    if (selectionSet && !docChanged) viewer.showLine(cursorLine());
  }),
]);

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
  ({ replay } = outcome);
  showOutcome(outcome, goTo);
  const diagnostics = outcome.problems.flatMap(({ line, text }) => {
    if (line === null) return [];
    const { from, to } = view.state.doc.line(line);
    return { from, to, severity: 'error', message: text } as const;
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
  menu.selectedIndex = LESSONS.indexOf(text) + 1;
  byId('shared').textContent = '';
  clearTimeout(addressTimer);
  addressTimer = window.setTimeout(saveAddress, ADDRESS_DELAY_MS);
  run(0);
}

function saveAddress(): void {
  history.replaceState(null, '', fragmentOf(script()) ?? '#');
}

function load(text: string): void {
  if (text === script()) onEdit(text);
  else update(text, false);
  goTo(1);
  byId('diagram').scrollTop = 0;
  isFresh = true;
}

/** Replaces the script. The browser's Back button restores it. */
function open(text: string): void {
  saveAddress();
  history.pushState(null, '', fragmentOf(text));
  load(text);
}

function loadAddress(): void {
  const text = location.hash === '' ? (LESSONS[0] as string) : scriptIn(location.hash);
  if (text !== null) return load(text);
  clearTimeout(addressTimer);
  worker.stop('This link is damaged or incomplete. Ask for the whole link, or choose a lesson.');
}

async function share(): Promise<string> {
  saveAddress();
  if (location.hash === '') return 'The script is too large for a link.';
  try {
    await navigator.clipboard.writeText(location.href);
    return 'Copied.';
  } catch {
    return 'Copy it from the address bar.';
  }
}

menu.append(...LESSONS.map((text, i) => new Option(`${i + 1}. ${/^# ([^:]+)/.exec(text)?.[1]}`)));
menu.onchange = () => open(LESSONS[menu.selectedIndex - 1] ?? script());
byId('guarantees').onchange = () => {
  const chosen = switches.filter(({ checked }) => checked).map(({ value }) => value);
  const line = cursorLine();
  update(withGuarantees(script(), chosen), false);
  goTo(line);
};
byId('explore').onclick = () => run(SCHEDULES);
byId('stop').onclick = () => {
  if (byId('report').dataset['status'] === 'running') worker.stop('Stopped. Edit the script to run it again.');
};
byId('replay').onclick = () => open(replay ?? script());
byId('share').onclick = async () => {
  byId('shared').textContent = await share();
};
viewer.onStep = goTo;
addEventListener('hashchange', loadAddress);
loadAddress();
