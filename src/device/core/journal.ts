import { hashText } from '../../base/hash.js';
import type { Change, Entry } from '../protocol/messages.js';
import { assertAdvances, FORMAT, type Meta } from './meta.js';
import { type PageName, type Pages, sizeOf } from './pages.js';
import type { ProblemChanges, ProblemList, ProblemPage, StoredProblem } from './problem-list.js';

/* The entries of a device's journal, and the choice between a small entry and a checkpoint. */

/** The journal is cut short after this many entries. */
const JOURNAL_MAX = 64;
/** Changes are merged into the pages once there are this many, or their total length is this. */
const OVERLAY_KEYS_MAX = 2_048;
const OVERLAY_LENGTH_MAX = 256 * 1024;

/** An entry of the journal. One with `pages` is a checkpoint: it has all of `meta` and the whole overlay. */
export interface JournalEntry {
  readonly meta: Partial<Meta>;
  readonly changes?: readonly Change[];
  readonly problems?: ProblemChanges;
  /** The numbers of the drafts that this commit has deleted from the outbox. */
  readonly dropped?: readonly number[];
  readonly pages?: readonly PageName[];
  /** In a checkpoint, the hash of the entry before it. */
  readonly follows?: number;
  /** The problems as of a checkpoint. */
  readonly problemPages?: readonly ProblemPage[];
  /** The pages that a checkpoint has replaced. The next commit deletes them, once the checkpoint is known to be valid. */
  readonly garbage?: readonly string[];
  /** Like `garbage`, for the pages of problems and of an incomplete download. */
  readonly unused?: readonly string[];
}

export interface Update {
  readonly meta: Partial<Meta>;
  readonly changes?: ReadonlyMap<string, Change>;
  /** `rewrite` leaves no deleted value in the storage. `clear` drops all keys. */
  readonly pages?: 'rewrite' | 'clear' | undefined;
  /** Problems to list, and the IDs of those to remove. */
  readonly problems?: readonly StoredProblem[];
  readonly dismissed?: readonly string[];
  /** The numbers of the drafts to delete from the outbox. */
  readonly dropped?: readonly number[];
  /** Further changes of an incomplete download. */
  readonly partial?: readonly Change[];
}

export interface Plan {
  readonly entry: JournalEntry;
  /** The new pages of keys, and the texts of the other new pages. */
  readonly added: ReadonlyMap<string, readonly Entry[]>;
  readonly texts: readonly (readonly [id: string, text: string])[];
}

interface Planned {
  readonly meta: Meta;
  readonly pages: Pages;
  readonly problems: ProblemList;
}

/** The last entry of the journal, and the number of entries since the last checkpoint. */
interface Last {
  readonly text: string;
  readonly age: number;
}

/** Builds the entry of an update. Throws `PagesMissing`. */
export function plan(state: Planned, update: Update, { text, age }: Last, newId: () => string): Plan {
  assertAdvances(state.meta, update.meta);
  const texts: (readonly [string, string])[] = [];
  const meta = { ...update.meta };
  // An incomplete download may have keys that the next state must not have.
  if (meta.version !== undefined && state.meta.partial.length > 0) meta.partial = [];
  if (update.partial !== undefined) {
    const id = newId();
    texts.push([id, JSON.stringify(update.partial)]);
    meta.partial = [...state.meta.partial, id];
  }
  if (meta.partial?.length === 0) meta.bookmark = null;
  const unused = meta.partial?.length === 0 ? [...state.meta.partial] : [];
  const problems = {
    added: state.problems.placed(update.problems ?? [], new Set(update.dismissed)),
    removed: (update.dismissed ?? []).filter((id) => state.problems.has(id)),
  };
  // Dismissing the last problem frees their pages. A tab of an earlier release notices a format only in a checkpoint.
  const isEmptied = state.problems.pages.length > 0 && problems.removed.length === state.problems.size;
  const isDue = age >= JOURNAL_MAX || isEmptied || state.meta.format !== FORMAT;
  const { added, ...keys } = planKeys(state, update, isDue, newId);
  const changesProblems = problems.added.length + problems.removed.length > 0;
  const { dropped } = update;
  let entry: JournalEntry = { meta, ...keys, ...(changesProblems && { problems }), ...(dropped && { dropped }) };
  if (keys.pages !== undefined) {
    const paged = state.problems.paged(problems, newId);
    const kept = new Set(paged.pages.map(([, id]) => id));
    for (const [, id] of state.problems.pages) if (!kept.has(id)) unused.push(id);
    texts.push(...paged.texts);
    const whole = { ...state.meta, ...meta, format: FORMAT };
    entry = { ...entry, meta: whole, follows: hashText(text), problemPages: paged.pages };
  }
  return { entry: unused.length > 0 ? { ...entry, unused } : entry, added, texts };
}

function planKeys(
  { meta, pages }: Planned,
  { meta: { droppable = meta.droppable ?? meta.contact }, changes = new Map(), pages: mode }: Update,
  isCheckpointDue: boolean,
  newId: () => string,
): Pick<JournalEntry, 'changes' | 'pages' | 'garbage'> & Pick<Plan, 'added'> {
  const { overlay, names } = pages;
  if (mode === 'clear') return { added: new Map(), pages: [], garbage: names.map(([, id]) => id) };
  let length = 0;
  if (changes.size > 0)
    for (const all of [overlay, changes]) for (const change of all.values()) length += sizeOf(change);
  const isOverlayFull = length > OVERLAY_LENGTH_MAX || overlay.size + changes.size > OVERLAY_KEYS_MAX;
  if (mode === 'rewrite' || isOverlayFull) {
    const { names: rewritten, added } = pages.rewritten(changes, droppable, newId);
    const kept = new Set(rewritten.map(([, id]) => id));
    return { added, pages: rewritten, garbage: names.map(([, id]) => id).filter((id) => !kept.has(id)) };
  }
  if (!isCheckpointDue) return { added: new Map(), changes: [...changes.values()] };
  return { added: new Map(), pages: names, changes: [...new Map([...overlay, ...changes]).values()] };
}

export type LoadedEntry = readonly [sequence: number, text: string, entry: JournalEntry];

/**
 * True if no entry is missing among these. A tab that was frozen can commit under a number that a checkpoint has freed,
 * so consecutive numbers alone do not show that.
 */
export function isUnbroken(entries: readonly LoadedEntry[]): boolean {
  return entries.slice(1).every(([sequence, , { pages, follows }], i) => {
    const [before, text] = entries[i] as LoadedEntry;
    return sequence === before + 1 && (pages === undefined || follows === hashText(text));
  });
}
