/** The `options` lines, comments and blank lines before the first command. */
const HEADER_LINE = /^\s*(?:$|#|options(?:\s|$))/;
const OPTION = /^(\s*options\s(?:[^#]*\s)?--guarantees(?:=|\s+))\S+/;

/** Returns the script with these session guarantees in its options. */
export function withGuarantees(text: string, guarantees: readonly string[]): string {
  const lines = text.split('\n');
  const list = guarantees.join(',') || 'none';
  const first = lines.findIndex((line) => !HEADER_LINE.test(line));
  const header = first < 0 ? lines : lines.slice(0, first);
  const at = header.findLastIndex((line) => OPTION.test(line));
  if (at < 0) return lines.toSpliced(header.length, 0, `options --guarantees ${list}`).join('\n');
  return lines.with(at, (lines[at] as string).replace(OPTION, `$1${list}`)).join('\n');
}
