/* The scripts that the user has edited. Each has its own key in the browser's storage, so no tab or link replaces another's. */

const PREFIX = 'barista-draft:';

export interface Draft {
  readonly id: string;
  readonly text: string;
  /** The index of the lesson that it began as; -1 if none. */
  readonly lesson: number;
  readonly savedAt: number;
}

/** Null if it is absent or damaged, or if the browser denies the storage. */
export function draftOf(id: string): Draft | null {
  try {
    const { text, lesson, savedAt } = JSON.parse(localStorage.getItem(PREFIX + id) ?? '');
    return typeof text === 'string' ? { id, text, lesson: Number(lesson), savedAt: Number(savedAt) } : null;
  } catch {
    return null;
  }
}

/** The latest first. */
export function allDrafts(): readonly Draft[] {
  try {
    return Object.keys(localStorage)
      .flatMap((key) => (key.startsWith(PREFIX) ? (draftOf(key.slice(PREFIX.length)) ?? []) : []))
      .sort((a, b) => b.savedAt - a.savedAt);
  } catch {
    return [];
  }
}

/** Replaces `previous`, unless another tab has changed it. Returns null if the storage is full or denied. */
export function saveDraft(previous: Draft | null, text: string, lesson: number): Draft | null {
  const isOwn = previous !== null && draftOf(previous.id)?.text === previous.text;
  const id = isOwn ? previous.id : Math.random().toString(36).slice(2);
  const content = { text, lesson, savedAt: Date.now() };
  try {
    localStorage.setItem(PREFIX + id, JSON.stringify(content));
    return { id, ...content };
  } catch {
    return null;
  }
}

export function deleteDraft({ id }: Draft): void {
  localStorage.removeItem(PREFIX + id);
}
