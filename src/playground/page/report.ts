import { visible } from '../../../master/picture/text.js';
import type { Viewer } from '../../../master/picture/viewer.js';
import type { Outcome } from '../messages.js';

declare const viewer: Viewer;

const OUTPUT_CHARS_MAX = 200_000;

export function byId<Element extends HTMLElement>(id: string): Element {
  return document.getElementById(id) as Element;
}

export function element(tag: string, ...children: readonly (Node | string)[]): HTMLElement {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
}

export function showStatus(status: Outcome['status'] | 'running', text: string): void {
  byId('report').dataset['status'] = status;
  byId('summary').textContent = text;
  byId('stop').setAttribute('aria-disabled', String(status !== 'running'));
}

/** Shows the verdict, the output and the picture. `goTo` moves to the line of a problem. */
export function showOutcome(
  { status, summary, added, notes, problems, output, view, replay }: Omit<Outcome, 'kind' | 'guarantees'>,
  goTo: (line: number) => void,
): void {
  showStatus(status, summary);
  byId('added').textContent = added.map(visible).join('\n');
  byId('notes').textContent = notes.map(visible).join('\n');
  const items = problems.map(({ kind, line, text }) => {
    const item = element('div', element('pre', text.split('\n').map(visible).join('\n')));
    item.dataset['kind'] = kind;
    if (line !== null) item.prepend(Object.assign(element('button', `Line ${line}`), { onclick: () => goTo(line) }));
    return item;
  });
  byId('problems').replaceChildren(...items);
  byId('replay').hidden = replay === null;
  byId('download-picture').setAttribute('aria-disabled', String(view === null));
  const printed = output.join('\n');
  byId('output').textContent = printed.length > OUTPUT_CHARS_MAX ? `${printed.slice(0, OUTPUT_CHARS_MAX)}…` : printed;
  // The picture has escaped the script's text, and the page's policy runs no script but its own.
  byId('diagram').innerHTML = view?.svg ?? '';
  byId('diagram').style.setProperty('--width', `${view?.width ?? 0}px`);
  viewer.load(view?.data ?? { steps: [], pool: [] });
}
