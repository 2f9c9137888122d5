import { escaped } from '../lab/html.js';
import type { Lesson } from './messages.js';

const SCRIPT_LINK = /^\[.*\]\(\.\.\/\.\.\/(examples\/bayou\/.+)\)$/m;

/** Splits docs/start/bayou.md into its lessons, during the build. `read` takes a path from the root of the repository. */
export function lessonsIn(markdown: string, read: (path: string) => string): readonly Lesson[] {
  return markdown.split(/^## .*/m).flatMap((chapter) => {
    const [introduction = '', ...sections] = chapter.split(/^### /m);
    const shared = blocksOf(introduction);
    const isExercise = (block: string): boolean => block.startsWith('**Try:**');
    return sections.map((section) => {
      const [title = '', ...blocks] = blocksOf(section);
      const [, path] = SCRIPT_LINK.exec(section) ?? [];
      if (path === undefined) throw new Error(`the lesson "${title}" links no script`);
      // The page has the script and its picture live.
      const text = blocks.filter((block) => !SCRIPT_LINK.test(block) && !block.startsWith('!['));
      return {
        title,
        html: [...text, ...shared.filter(isExercise)].map(htmlOf).join(''),
        introduction: shared
          .filter((block) => !isExercise(block))
          .map(htmlOf)
          .join(''),
        script: read(path),
      };
    });
  });
}

function blocksOf(text: string): readonly string[] {
  return text
    .trim()
    .split(/\n{2,}/)
    .filter((block) => block !== '');
}

/** The lessons have only paragraphs and tables. */
function htmlOf(block: string): string {
  if (!block.startsWith('|')) return `<p>${inline(block)}</p>`;
  const [head = '', , ...rows] = block.split('\n');
  const rowOf = (row: string, tag: string): string => {
    const cells = row.split('|').slice(1, -1);
    return `<tr>${cells.map((cell) => `<${tag}>${inline(cell)}</${tag}>`).join('')}</tr>`;
  };
  return `<table>${rowOf(head, 'th')}${rows.map((row) => rowOf(row, 'td')).join('')}</table>`;
}

/** The page is passed on without the manual, so a link keeps only its text. */
function inline(text: string): string {
  return escaped(text)
    .replace(/\[([^\]]+)\]\([^)]+\)/g, '$1')
    .replace(/`([^`]+)`/g, '<code>$1</code>')
    .replace(/\*\*([^*]+)\*\*/g, '<strong>$1</strong>');
}
