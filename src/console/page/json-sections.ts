import { pointerOf } from '../../base/fields.js';

/** A part of a JSON text. `field` is set if it is the value of a selected field. */
export interface Section {
  readonly field: string | null;
  readonly text: string;
}

const MEMBER = /^( +)("(?:[^"\\]|\\.)*"): /;

/** Divides JSON that has one member a line, and two spaces a level, at the values of these fields. */
export function sectionsOf(json: string, fields: readonly string[]): readonly Section[] {
  const sections: Section[] = [];
  const path: string[] = [];
  let [done, lineAt] = [0, 0];
  for (const line of json.split('\n')) {
    const [head, indent = '', name = ''] = (lineAt >= done && MEMBER.exec(line)) || [];
    if (head !== undefined) {
      path.length = indent.length / 2 - 1;
      path.push(JSON.parse(name) as string);
      const field = pointerOf(path);
      if (fields.includes(field)) {
        const start = lineAt + head.length;
        const closing = `\n${indent}${line.endsWith('{') ? '}' : ']'}`;
        const end = /[{[]$/.test(line)
          ? json.indexOf(closing, start) + closing.length
          : lineAt + line.replace(/,$/, '').length;
        sections.push({ field: null, text: json.slice(done, start) }, { field, text: json.slice(start, end) });
        done = end;
      }
    }
    lineAt += line.length + 1;
  }
  return [...sections, { field: null, text: json.slice(done) }];
}
