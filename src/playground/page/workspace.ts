import type { Lesson } from '../messages.js';
import { fragmentOf, scriptIn } from './address.js';
import { allDrafts, type Draft, deleteDraft, draftOf, saveDraft } from './drafts.js';
import { withGuarantees } from './guarantees.js';
import { byId } from './report.js';

const NAME_CHARS_MAX = 30;

interface Host {
  text(): string;
  /** Replaces the script. That must not count as an edit. */
  load(text: string): void;
  /** The address names no script. */
  refuse(reason: string): void;
}

/**
 * Tracks which lesson, draft or shared script is open. Browsers list every address that a page has had, even a replaced
 * one, so the address of a draft has only its ID, and does not change while the user types.
 */
export class Workspace {
  readonly #lessons: readonly Lesson[];
  readonly #host: Host;
  readonly #menu = byId<HTMLSelectElement>('lessons');
  readonly #draftMenu = Object.assign(document.createElement('optgroup'), { label: 'Your drafts' });
  #lesson = -1;
  #draft: Draft | null = null;
  /** True if only the editor has the script. */
  #isUnsaved = false;

  constructor(lessons: readonly Lesson[], host: Host) {
    this.#lessons = lessons;
    this.#host = host;
    this.#menu.append(...lessons.map(({ title }, i) => new Option(title, addressOf(i))), this.#draftMenu);
    this.#menu.onchange = () => this.open(this.#menu.value);
    byId('next-lesson').onclick = () => this.open(addressOf(this.#lesson + 1));
    byId('new').onclick = () => this.open(fragmentOf('') as string);
    byId('discard').onclick = () => this.#discard();
    addEventListener('hashchange', () => this.loadAddress());
    addEventListener('storage', () => this.#showMenu());
    addEventListener('beforeunload', (event) => {
      if (this.#isUnsaved) event.preventDefault();
    });
  }

  /** Replaces the script. The browser's Back button restores it. */
  open(fragment: string): void {
    if (this.#isUnsaved) this.putIntoAddress();
    history.pushState(null, '', fragment);
    this.loadAddress();
  }

  loadAddress(): void {
    if (this.#isUnsaved && !confirm('Your script is not saved. Replace it?')) return this.#showMenu();
    if (location.hash === '') history.replaceState(null, '', this.#startAddress());
    const [, kind, name = ''] = /^#(lesson|draft)=(\w+)/.exec(location.hash) ?? [];
    const draft = kind === 'draft' ? draftOf(name) : null;
    const text = kind === 'lesson' ? this.#lessons[Number(name) - 1]?.script : (draft?.text ?? scriptIn(location.hash));
    if (text == null) {
      this.#showMenu();
      return this.#host.refuse(
        kind === 'draft'
          ? 'This browser does not have that draft. Its author can share it with Copy link.'
          : 'This link is damaged or incomplete. Ask for the whole link, or choose a lesson.',
      );
    }

    this.#draft = draft;
    this.#isUnsaved = false;
    this.#lesson = draft?.lesson ?? this.#lessonOf(text);
    byId('shared').textContent = '';
    this.#showLesson();
    this.#showLessonFor(text);
    this.#showMenu();
    this.#host.load(text);
  }

  /** Saves the script after an edit. A lesson with other guarantees is not worth a draft. */
  edited(text: string, isSwitch: boolean): void {
    byId('shared').textContent = '';
    if (isSwitch && this.#draft === null && this.#lessonOf(text) >= 0) return void this.putIntoAddress();

    this.#showLessonFor(text);
    const draft = saveDraft(this.#draft, text, this.#lesson);
    this.#isUnsaved = draft === null;
    byId('shared').textContent =
      draft === null ? "Not saved: the browser's storage is full or blocked. Download the script." : 'Draft saved.';
    if (draft !== null && location.hash !== `#draft=${draft.id}`) history.replaceState(null, '', `#draft=${draft.id}`);
    this.#draft = draft ?? this.#draft;
    this.#showMenu();
  }

  /** False if the script is too large for an address. */
  putIntoAddress(): boolean {
    const fragment = fragmentOf(this.#host.text());
    if (fragment === null) return false;
    history.replaceState(null, '', fragment);
    this.#isUnsaved = false;
    return true;
  }

  /** A newcomer starts at the first lesson in which a switch of the guarantees has an effect. */
  #startAddress(): string {
    const [latest] = allDrafts();
    if (latest !== undefined) return `#draft=${latest.id}`;
    return addressOf(this.#lessons.findIndex(({ script }) => script.includes('--guarantees')));
  }

  #lessonOf(text: string): number {
    const plain = withGuarantees(text, []);
    return this.#lessons.findIndex(({ script }) => withGuarantees(script, []) === plain);
  }

  #discard(): void {
    if (this.#draft === null || !confirm('Delete this draft?')) return;
    deleteDraft(this.#draft);
    this.open(this.#lesson < 0 ? this.#startAddress() : addressOf(this.#lesson));
  }

  #showLesson(): void {
    const { title = '', html = '', introduction = '' } = this.#lessons[this.#lesson] ?? {};
    byId('lesson').scrollTop = 0;
    byId('lesson-title').textContent = title;
    byId('lesson-text').innerHTML = html;
    byId('introduction').innerHTML = introduction;
    byId('background').hidden = introduction === '';
    byId('next-lesson').hidden = title === '' || this.#lesson === this.#lessons.length - 1;
  }

  /** Hides the lesson's text once the script has none of its commands left. */
  #showLessonFor(text: string): void {
    const lines = new Set(text.split('\n'));
    const own = this.#lessons[this.#lesson]?.script.split('\n') ?? [];
    byId('lesson').hidden = !own.some((line) => /^\w+ /.test(line) && lines.has(line));
  }

  #showMenu(): void {
    const drafts = allDrafts();
    this.#draftMenu.replaceChildren(...drafts.map((draft) => new Option(nameOf(draft), `#draft=${draft.id}`)));
    this.#draftMenu.hidden = drafts.length === 0;
    this.#menu.value = this.#draft === null ? addressOf(this.#lesson) : `#draft=${this.#draft.id}`;
    if (this.#menu.selectedIndex < 0 || this.#isUnsaved) this.#menu.selectedIndex = 0;
    byId('discard').hidden = this.#draft === null;
  }
}

function addressOf(lesson: number): string {
  return `#lesson=${lesson + 1}`;
}

function nameOf({ text, savedAt }: Draft): string {
  const [start = 'empty'] = /[^\s#][^\n:]*/.exec(text) ?? [];
  const time = new Date(savedAt).toLocaleString(undefined, { dateStyle: 'short', timeStyle: 'short' });
  return `Draft: ${start.slice(0, NAME_CHARS_MAX)}, ${time}`;
}
