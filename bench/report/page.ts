import { escaped } from '../../src/lab/html.js';
import { drawn } from './chart.js';
import type { Conclusion } from './conclusion.js';
import type { Section, Table } from './figures.js';

/**
 * Returns the report as one HTML file without scripts or other files: the conclusion, then the charts and their tables.
 */
export function pageOf(
  { title, lead, advice }: Conclusion,
  sections: readonly Section[],
  how: readonly string[],
): string {
  const paragraphs = (lines: readonly string[]): string => lines.map((line) => `<p>${escaped(line)}</p>`).join('\n');
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${escaped(title)}</title>
<style>${STYLE}</style>
</head>
<body>
<h1>${escaped(title)}</h1>
<p class="lead">${escaped(lead)}</p>
<ul>
${advice.map((line) => `<li>${escaped(line)}</li>`).join('\n')}
</ul>
${sections
  .map(
    ({ title: name, text, charts, table }) =>
      `<section><h2>${escaped(name)}</h2>\n${paragraphs(text)}\n<div class="charts">${charts.map(drawn).join('\n')}</div>\n${tableOf(table)}</section>`,
  )
  .join('\n')}
<section><h2>How this was measured</h2>
${paragraphs(how)}</section>
</body>
</html>
`;
}

function tableOf({ head, rows }: Table): string {
  const cells = (row: readonly string[], tag: string): string =>
    `<tr>${row.map((cell) => `<${tag}>${escaped(cell)}</${tag}>`).join('')}</tr>`;
  return `<details><summary>All figures</summary><div class="wide"><table><thead>${cells(head, 'th')}</thead><tbody>${rows
    .map((row) => cells(row, 'td'))
    .join('')}</tbody></table></div></details>`;
}

/** The colours can be distinguished without red, green or blue. The dark mode has lighter ones. */
const STYLE = `
:root { color-scheme: light dark; --text: #1d2733; --page: #fff; --soft: #5a6775; --grid: #dde3ea; --band: #eef1f5; --s0: #0072b2; --s1: #c14a00; --s2: #007a5a; --s3: #8a3f77; }
@media (prefers-color-scheme: dark) { :root { --text: #e6ebf0; --page: #12171d; --soft: #a3afbb; --grid: #2c3641; --band: #1d252e; --s0: #56b4e9; --s1: #f0a030; --s2: #2fc79a; --s3: #e29ac8; } }
body { font: 16px/1.5 system-ui, sans-serif; margin: 0 auto; max-width: 70rem; padding: 1rem; color: var(--text); background: var(--page); }
h1 { font-size: 1.6rem; line-height: 1.25; } h2 { font-size: 1.25rem; margin-top: 2.5rem; } p, ul { max-width: 44rem; } ul { padding-left: 1.2rem; }
.lead { font-size: 1.2rem; }
.charts { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 21rem), 1fr)); gap: 1.5rem; }
figure { margin: 0; } figcaption { font-weight: 600; } figure > svg { display: block; width: 100%; height: auto; }
svg text { font-size: 11px; fill: var(--soft); } .grid { stroke: var(--grid); } .band { fill: var(--band); }
.legend { display: flex; flex-wrap: wrap; gap: 0 1rem; list-style: none; padding: 0; margin: .25rem 0; font-size: .85rem; } .legend svg { margin-right: .35rem; }
.line path { fill: none; stroke-width: 2; stroke-linejoin: round; } .line .mark { stroke: none; }
.s0 path { stroke: var(--s0); } .s0 .mark { fill: var(--s0); }
.s1 path { stroke: var(--s1); stroke-dasharray: 7 3; } .s1 .mark { fill: var(--s1); }
.s2 path { stroke: var(--s2); stroke-dasharray: 2 3; } .s2 .mark { fill: var(--s2); }
.s3 path { stroke: var(--s3); stroke-dasharray: 9 3 2 3; } .s3 .mark { fill: var(--s3); }
.wide { overflow-x: auto; } table { border-collapse: collapse; font-size: .85rem; margin-top: .5rem; }
th, td { padding: .2rem .7rem; text-align: right; white-space: nowrap; border-bottom: 1px solid var(--grid); } th:first-child, td:first-child { text-align: left; }
summary { cursor: pointer; margin-top: .75rem; }`;
