/** A warning for the operator. Programs test its code, which is stable. Its text may change with any release. */
export interface Notice {
  readonly code: string;
  readonly text: string;
}

/** Gives the same code to each of the texts that is present. */
export function coded(code: string, ...texts: readonly (string | null | undefined)[]): readonly Notice[] {
  return texts.flatMap((text) => (text == null ? [] : [{ code, text }]));
}

/** The fields of a status for these notices. */
export function noticeFields(all: readonly Notice[]): {
  readonly notices: readonly string[];
  readonly noticeCodes?: readonly string[];
} {
  const notices = all.map(({ text }) => text);
  return all.length === 0 ? { notices } : { notices, noticeCodes: all.map(({ code }) => code) };
}
