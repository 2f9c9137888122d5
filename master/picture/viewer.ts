/* The style and the script of the HTML picture. The script inserts the run's data only as text nodes. */

export const VIEWER_STYLE = `
* { box-sizing: border-box; }
body { margin: 0; height: 100vh; display: grid; grid-template-columns: minmax(0, max-content) minmax(380px, 1fr);
  grid-template-rows: 100%; background: var(--paper); color: var(--ink); font: 13px system-ui, sans-serif; }
main { overflow: auto; } main svg { display: block; }
#names { position: sticky; top: 0; background: var(--paper); box-shadow: 0 1px var(--lane); }
#rows { cursor: pointer; }
#cursor { fill: var(--write); fill-opacity: 0.09; stroke: var(--write); stroke-width: 2; pointer-events: none; }
aside { display: flex; flex-direction: column; min-height: 0; border-left: 1px solid var(--lane); background: var(--shade); }
nav { display: grid; grid-template-columns: auto auto auto 1fr; gap: 8px; padding: 12px; border-bottom: 1px solid var(--lane); }
nav p { grid-column: 1 / -1; margin: 0; } nav input { min-width: 0; accent-color: var(--write); }
button { padding: 6px 12px; border: 1px solid var(--lane); border-radius: 6px; background: var(--paper); color: inherit;
  font: inherit; cursor: pointer; }
button[aria-disabled="true"] { color: var(--note); border-style: dashed; cursor: default; }
#current, h2, li { font-family: ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", monospace; overflow-wrap: anywhere; }
#current { font-weight: 700; } .hint { color: var(--note); font-size: 12px; }
#replicas { overflow: auto; padding: 8px; display: grid; gap: 6px; align-content: start;
  grid-template-columns: repeat(auto-fill, minmax(min(100%, 300px), 1fr)); }
section { padding: 10px 12px; border: 1px solid var(--rule); border-radius: 8px; background: var(--paper); }
#replicas section { padding: 6px 8px; } #replicas section.changed { border-color: var(--write); }
.listing { display: grid; grid-template-columns: 54px minmax(0, 1fr); margin-top: 3px; }
.listing > :not(h3) { grid-column: 2; } .listing small { margin-left: 14px; }
.folded .Log li:not(.new, :last-child) { display: none; }
#fit, #unfold { grid-column: 1 / -1; } button[aria-pressed="true"] { border-color: var(--write); color: var(--write); }
.fitted svg { max-width: 100%; height: auto; }
#play { min-width: 64px; }
h2 { margin: 0; font-size: 14px; } h3 { margin: 0; font-size: 12px; }
small { margin-left: 8px; color: var(--note); font: 12px system-ui, sans-serif; }
ul { margin: 0; padding: 0; list-style: none; max-height: 15em; overflow: auto; }
li { padding-left: 2ch; font-size: 12px; white-space: pre-wrap; }
li.new { color: var(--write); font-weight: 700; } li.new::before { content: "+"; display: inline-block; width: 2ch; margin-left: -2ch; }
ul.Vector li, ul.Store li { display: inline-block; margin-right: 1ch; }
@media (max-width: 1000px) {
  body { grid-template-columns: 100%; grid-template-rows: 55% 45%; }
  aside { border-left: 0; border-top: 1px solid var(--lane); } .hint { display: none; }
}
@media print { body { display: block; height: auto; } aside, #cursor { display: none; } main { overflow: visible; } }
`;

export const STATE_PANE = `<aside aria-label="State of the replicas and clients">
<nav aria-label="Steps">
<button id="previous" type="button">← Previous</button>
<button id="play" type="button">Play</button>
<button id="next" type="button">Next →</button>
<input id="position" type="range" min="0" max="0" value="0" aria-label="Step">
<button id="fit" type="button" aria-pressed="false" hidden>Fit all replicas into the picture</button>
<button id="unfold" type="button" aria-pressed="false" hidden>Show the older entries of the logs</button>
<p id="current" aria-live="polite"></p>
<p class="hint">Keys: ← → or k j, Home, End. Click a row to go there. + marks a new entry.</p>
<noscript><p>Stepping needs JavaScript.</p></noscript>
</nav>
<div id="replicas" tabindex="0"></div>
</aside>`;

/** The global `viewer`, which VIEWER_SCRIPT defines. */
export interface Viewer {
  /** Takes the data of the diagram that the page now has. */
  load(data: object): void;
  /** Selects the last step at or before a script line. */
  showLine(line: number): void;
  /** Called with the line of a step that the user has selected; 0 if a schedule added it. */
  onStep: (line: number) => void;
}

export const VIEWER_SCRIPT = `
const byId = (id) => document.getElementById(id);
let steps = [];
let pool = [];
let at = 0;
let player = 0;
let showsWholeLogs = false;
const PLAY_STEP_MS = 1200;

function element(tag, text, ...children) {
  const made = document.createElement(tag);
  made.append(text, ...children);
  return made;
}

function replicasAfter(index) {
  const replicas = new Map();
  for (const { changes } of steps.slice(0, index + 1)) for (const change of changes) replicas.set(change[0], change);
  return replicas;
}

function card([id, condition, contents], before) {
  const [origin, listings] = pool[contents] ?? [id, []];
  const earlier = pool[before?.[2]]?.[1];
  const section = element('section', element('h2', origin, element('small', condition)));
  section.dataset.replica = id;
  if (before?.[1] !== condition || before[2] !== contents) section.className = 'changed';
  listings.forEach((listing, i) => {
    const [name, note, lines] = pool[listing];
    const known = new Set(earlier === undefined ? lines : (pool[earlier[i]]?.[2] ?? []));
    const list = element('ul', '');
    list.className = name;
    for (const line of lines) {
      const item = list.appendChild(element('li', pool[line]));
      if (!known.has(line)) item.className = 'new';
    }
    const remark = note || (lines.length === 0 ? 'empty' : '');
    const row = element('div', element('h3', name), remark && element('small', remark), list);
    section.appendChild(row).className = 'listing';
  });
  return section;
}

// A page may shrink the diagram to fit.
const scale = () => byId('rows').getBoundingClientRect().width / byId('rows').viewBox.baseVal.width;

function reveal(top, bottom) {
  const pane = byId('diagram');
  const view = pane.getBoundingClientRect();
  const rows = byId('rows').getBoundingClientRect().top;
  const above = rows + top - (view.top + byId('names').getBoundingClientRect().height + 24);
  const below = rows + bottom - (view.bottom - 48);
  if (above < 0) pane.scrollTop += above;
  else if (below > 0) pane.scrollTop += Math.min(above, below);
}

// Scrolls to the cards that the step has changed. If they do not fit together, the logs show only their new and last entries.
function revealChanges() {
  const pane = byId('replicas');
  const span = () => {
    const boxes = [...pane.querySelectorAll('.changed')].map((it) => it.getBoundingClientRect());
    return [Math.min(...boxes.map(({ top }) => top)) - 4, Math.max(...boxes.map(({ bottom }) => bottom)) + 4];
  };
  const hidesChange = (list) => [...list.querySelectorAll('.new')].at(-1)?.getBoundingClientRect().bottom > list.getBoundingClientRect().bottom + 1;
  const [first, last] = span();
  fold(last - first > pane.clientHeight || [...pane.querySelectorAll('ul')].some(hidesChange));

  const [top, bottom] = span();
  const view = pane.getBoundingClientRect();
  if (top < view.top) pane.scrollTop += top - view.top;
  else if (bottom > view.bottom) pane.scrollTop += Math.min(top - view.top, bottom - view.bottom);
}

// A phone has no scroll bars, so nothing else would reveal the replicas beyond its edge.
function offerFit() {
  const { scrollWidth, clientWidth, classList } = byId('diagram');
  byId('fit').hidden = scrollWidth <= clientWidth && !classList.contains('fitted');
}

function fold(isCrowded) {
  const pane = byId('replicas');
  pane.classList.toggle('folded', isCrowded && !showsWholeLogs);
  byId('unfold').hidden = !showsWholeLogs && !(isCrowded && pane.querySelector('.Log li:not(.new, :last-child)'));
}

function show(index, scrolls = true) {
  pause();
  if (steps.length === 0) return;
  at = Math.max(0, Math.min(steps.length - 1, index));
  const { line, text, top, bottom } = steps[at];
  byId('current').textContent = (line > 0 ? 'After line ' + line : 'After the added step') + ': ' + text;
  byId('position').value = at;
  byId('position').setAttribute('aria-valuetext', 'line ' + line);
  byId('previous').setAttribute('aria-disabled', at === 0);
  byId('next').setAttribute('aria-disabled', at === steps.length - 1);
  byId('cursor').setAttribute('y', top);
  byId('cursor').setAttribute('height', bottom - top);
  offerFit();
  const before = replicasAfter(at - 1);
  fold(false);
  byId('replicas').replaceChildren(...[...replicasAfter(at)].map(([id, replica]) => card(replica, before.get(id))));
  for (const list of byId('replicas').querySelectorAll('ul')) {
    const item = list.querySelector('.new') ?? (list.className === 'Log' ? list.lastElementChild : null);
    if (list.scrollHeight > list.clientHeight) list.tabIndex = 0;
    if (item !== null) list.scrollTop = item.offsetTop - list.offsetTop;
  }
  revealChanges();
  if (scrolls) reveal(top * scale(), bottom * scale());
}

function go(index, scrolls) {
  show(index, scrolls);
  if (steps.length > 0) viewer.onStep(steps[at].line);
}

function pause() {
  clearTimeout(player);
  player = 0;
  byId('play').textContent = 'Play';
}

function play(index) {
  go(index);
  if (at >= steps.length - 1) return;
  player = setTimeout(() => play(at + 1), PLAY_STEP_MS);
  byId('play').textContent = 'Pause';
}

const viewer = {
  load(data) {
    pause();
    fold(false);
    ({ steps, pool } = data);
    byId('position').max = Math.max(0, steps.length - 1);
    byId('current').textContent = '';
    if (steps.length === 0) byId('replicas').replaceChildren();
  },
  showLine: (line) => show(steps.findLastIndex((step) => step.line > 0 && step.line <= line), line > 0),
  onStep() {},
};

byId('previous').onclick = () => go(at - 1);
byId('play').onclick = () => (player === 0 ? play(at >= steps.length - 1 ? 0 : at + 1) : pause());
byId('fit').onclick = () => {
  byId('fit').setAttribute('aria-pressed', byId('diagram').classList.toggle('fitted'));
  show(at);
};
addEventListener('resize', offerFit);
byId('unfold').onclick = () => {
  showsWholeLogs = !showsWholeLogs;
  byId('unfold').setAttribute('aria-pressed', showsWholeLogs);
  show(at);
};
byId('next').onclick = () => go(at + 1);
byId('position').oninput = (event) => go(Number(event.target.value));
byId('diagram').onclick = (event) => {
  if (event.target.closest('#rows') === null) return;
  const y = event.clientY - byId('rows').getBoundingClientRect().top;
  const index = steps.findIndex(({ bottom }) => y < bottom * scale());
  if (index >= 0) go(index, false);
};
addEventListener('keydown', (event) => {
  if (event.target !== document.body && event.target.closest('#diagram, aside') === null) return;
  const moves = { ArrowRight: at + 1, j: at + 1, ArrowLeft: at - 1, k: at - 1, Home: 0, End: steps.length - 1 };
  if (event.altKey || event.ctrlKey || event.metaKey || event.shiftKey || !Object.hasOwn(moves, event.key)) return;
  event.preventDefault();
  go(moves[event.key]);
});
`;

/** Starts the viewer in a page of its own, whose address holds the selected line. */
export const PAGE_SCRIPT = `
const data = JSON.parse(byId('data').textContent);
const showAddress = () => viewer.showLine(Number(/^#L(\\d+)$/.exec(location.hash)?.[1] ?? data.line));
viewer.load(data);
// Browsers limit the rate of these calls, and the address is only a convenience.
viewer.onStep = (line) => { try { history.replaceState(null, '', '#L' + line); } catch {} };
addEventListener('hashchange', showAddress);
showAddress();
`;
