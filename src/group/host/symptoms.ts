/** A failure counts as a symptom after this many milliseconds. A failover takes less. */
export const SYMPTOM_MS = 15_000;
/** A request that has failed or given up still counts for this many milliseconds, because its client retries. */
export const RETRIED_MS = 30_000;

/** A lasting failure that the clients of a member meet, whatever its cause. */
export interface Symptom {
  /** A `SymptomKind`, or one that a later release has added. */
  readonly kind: string;
  /** For how long it has lasted. */
  readonly ms: number;
  /** The SQL database that it concerns; absent: the group, or its PostgreSQL. */
  readonly database?: string;
}

const TEXTS = {
  'writes-wait': (database: string) => `has waiting writes, and has committed none to ${database}`,
  'no-leader': () => 'has had no leader',
  'no-primary': () => 'has had no PostgreSQL primary that serves',
  unreadable: (database: string) => `has been unable to read ${database}`,
  disputed: (database: string) => `has found no majority for any of the differing copies of ${database}`,
  damaged: (database: string) => `has had only a damaged copy of ${database}`,
} as const;

export const DAMAGED_ADVICE =
  'Save a copy of its folder, then drop the database and restore it: see "A damaged database" in docs/operate/groups.md';

type SymptomKind = keyof typeof TEXTS;

export const SYMPTOM_KINDS: readonly string[] = Object.keys(TEXTS);

/** The duration of the longest symptom of a kind; 0 if there is none. */
export function longestMs(symptoms: readonly Symptom[], kind: string): number {
  return Math.max(0, ...symptoms.filter((symptom) => symptom.kind === kind).map(({ ms }) => ms));
}

/** Returns the predicate of a sentence about the member. */
export function describeSymptom({ kind, ms, database }: Symptom): string {
  const what = database === undefined ? 'its database' : `database ${database}`;
  const text = Object.hasOwn(TEXTS, kind) ? TEXTS[kind as SymptomKind](what) : `has reported ${kind}`;
  return `${text} for ${Math.round(ms / 1_000)} s`;
}

/** Measures how long a condition has lasted, from periodic samples. */
export class SymptomTimer {
  readonly #kind: SymptomKind;
  readonly #gapMs: number;
  readonly #afterMs: number;
  #span: { readonly since: number; readonly seenAt: number } | null = null;

  /** The condition may be absent for `gapMs` without having ended. */
  constructor(kind: SymptomKind, gapMs = 0, afterMs = SYMPTOM_MS) {
    this.#kind = kind;
    this.#gapMs = gapMs;
    this.#afterMs = afterMs;
  }

  /** The symptom, once samples have shown the condition for `afterMs`. */
  get symptoms(): readonly Symptom[] {
    const ms = this.#span === null ? 0 : Math.round(this.#span.seenAt - this.#span.since);
    return ms >= this.#afterMs ? [{ kind: this.#kind, ms }] : [];
  }

  sample(isPresent: boolean, now: number): void {
    if (isPresent) this.#span = { since: this.#span?.since ?? now, seenAt: now };
    else if (this.#span !== null && now - this.#span.seenAt >= this.#gapMs) this.end();
  }

  end(): void {
    this.#span = null;
  }
}
