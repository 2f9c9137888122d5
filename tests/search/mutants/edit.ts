/** One edit of a bug: text inside a function, and its replacement. */
export interface Edit {
  /** The source file, from the root of the repository. */
  readonly file: string;
  /** A function, method, class or constant of the file, as `name` or `Class.name`; empty for the whole file. */
  readonly within: string;
  readonly find: string;
  readonly replace: string;
}

/**
 * A block is a line `FILE NAME`, then the lines to find, prefixed with `-`, and their replacement, prefixed with `+`.
 */
export function parseEdits(text: string): readonly Edit[] {
  return text.split(/\n\n+/).map((block) => {
    const [head = '', ...lines] = block.trimEnd().split('\n');
    const [file = '', within = ''] = head.split(' ');
    const behind = (sign: string): string =>
      lines.flatMap((line) => (line.startsWith(sign) ? line.slice(2) : [])).join('\n');
    const edit = { file, within, find: behind('-'), replace: behind('+') };
    if (edit.find === '' || lines.some((line) => !/^[-+]/.test(line))) throw new Error(`no edit: ${block}`);
    return edit;
  });
}

/** Makes an edit. Throws unless its text occurs exactly once in its function; white space may differ. */
export function applyEdit(source: string, { file, within, find, replace }: Edit): string {
  const { start, end } = within === '' ? { start: 0, end: source.length } : declarationNamed(within, source, file);
  const words = find.trim().split(/\s+/);
  const pattern = new RegExp(words.map((word) => word.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')).join('\\s+'), 'g');
  const matches = [...source.slice(start, end).matchAll(pattern)];
  const [match] = matches;
  if (match === undefined || matches.length > 1) {
    throw new Error(`${within || 'the file'} in ${file} has this ${matches.length} times: ${find}`);
  }
  const at = start + match.index;
  return source.slice(0, at) + replace + source.slice(at + match[0].length);
}

interface Declaration {
  readonly name: string;
  readonly start: number;
  readonly end: number;
}

function declarationNamed(name: string, source: string, file: string): Declaration {
  const found = declarationsOf(source).filter((it) => it.name === name || it.name.endsWith(`.${name}`));
  const [first] = found;
  if (first === undefined || found.length > 1) throw new Error(`${file} has ${found.length} of ${name}`);
  return first;
}

const DECLARED =
  /^( *)(?:(?:export|async|static|readonly|get|set|function\*?|class|const|let|interface|type) )*\*?([#\w]+)/;
const STATEMENT = /^ *(return|if|for|while|throw|import|export \{|switch|try)\b/;

/** Declarations of the file and members of its classes. The formatter puts the last line of each at the indentation of its first. */
function declarationsOf(source: string): readonly Declaration[] {
  const lines = source.split('\n');
  const starts: number[] = [];
  let length = 0;
  for (const line of lines) {
    starts.push(length);
    length += line.length + 1;
  }
  const found: Declaration[] = [];
  let outer = '';
  lines.forEach((line, at) => {
    const [, indentation = '', name = ''] = DECLARED.exec(line) ?? [];
    if (name === '' || STATEMENT.test(line)) return;
    if (indentation === '') outer = /^(export )?class /.test(line) ? name : '';
    else if (indentation.length !== 2 || outer === '') return;
    let last = at;
    if (!/[;}]$/.test(line)) {
      const isLast = new RegExp(`^${indentation}[}\\])].*[^{(=>]$|^${indentation}\\}$`);
      while (last < lines.length - 1 && !isLast.test(lines[++last] ?? ''));
    }
    const end = (starts[last] ?? 0) + (lines[last] ?? '').length;
    found.push({ name: indentation === '' ? name : `${outer}.${name}`, start: starts[at] ?? 0, end });
  });
  return found;
}
