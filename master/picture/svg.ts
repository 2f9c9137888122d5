import type { Diagram } from './diagram.js';
import { markup } from './text.js';

/** The colours follow the reader's preference. Each has a contrast of at least 4.5:1 with the paper and the shade. */
export const DIAGRAM_STYLE = `
:root { color-scheme: light dark; --paper: #fff; --shade: #f3f5f7; --rule: #e4e8ec; --lane: #7b8591; --ink: #1c2127;
  --note: #56606b; --write: #0b5fb8; --sync: #06705f; --bad: #bd2c19; --conflict: #8a5a00; --group: #7a3fb8; }
@media (prefers-color-scheme: dark) {
  :root { --paper: #11151a; --shade: #1b2128; --rule: #272e37; --lane: #76818e; --ink: #e6ebf0;
    --note: #a2adb9; --write: #6cb2ff; --sync: #4fd1b5; --bad: #ff8b78; --conflict: #f0bd4f; --group: #c9a0ff; }
}
svg { color: var(--ink); font: 12px ui-monospace, Menlo, Consolas, "DejaVu Sans Mono", "Liberation Mono", monospace; }
text { fill: currentColor; white-space: pre; font-variant-ligatures: none; }
.paper { fill: var(--paper); } .shade { fill: var(--shade); } .rule { stroke: var(--rule); }
.ink { color: var(--ink); } .write { color: var(--write); } .sync { color: var(--sync); } .bad { color: var(--bad); }
.conflict { color: var(--conflict); } .group { color: var(--group); }
.note, .comment, .number, .role { color: var(--note); }
.heading { font-size: 14px; font-weight: 700; } .command { font-weight: 700; } .comment { font-style: italic; }
.number { text-anchor: end; } .role { font-size: 10px; } .centred { text-anchor: middle; }
.label { font-size: 10px; font-weight: 700; text-anchor: middle; } .reversed { fill: var(--paper); }
.tag { fill: var(--shade); stroke: var(--lane); } .open { fill: var(--paper); }
.solid { fill: currentColor; } .hollow { fill: var(--paper); stroke: currentColor; stroke-width: 1.5; }
.line { fill: none; stroke: currentColor; stroke-width: 1.25; stroke-linejoin: round; }
.bold .line { stroke-width: 2; } .heavy { stroke-width: 2.5; stroke-linecap: round; }
.faint { opacity: 0.5; } .dashed { stroke-dasharray: 5 3; }
.dotted { stroke-width: 2; stroke-linecap: round; stroke-dasharray: 0.1 5; }
.halo { fill: none; stroke: var(--paper); stroke-width: 6; stroke-linecap: round; stroke-linejoin: round; }
.cut { stroke: var(--paper); stroke-width: 2; stroke-linecap: round; }
.lane { stroke: var(--lane); } .lane.replica { stroke-width: 2.5; } .lane.client { stroke-width: 1; }
.lane.paused { stroke-width: 2.5; stroke-dasharray: 4 4; } .lane.down { stroke-dasharray: 1 6; }
.lane.leader { stroke: var(--group); stroke-width: 6; }
`;

/** Returns the diagram as a still picture. */
export function svgOf({ title, width, intro, header, body }: Diagram): string {
  const rows = body(true);
  const height = intro.height + header.height + rows.height;
  return `<?xml version="1.0" encoding="UTF-8"?>
<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">
<title>${markup(title)}</title>
<desc>A space-time diagram. Time runs down. Each replica and client has a vertical line.</desc>
<style>${DIAGRAM_STYLE}</style>
<rect class="paper" width="${width}" height="${height}"/>
${intro.svg}
<g transform="translate(0 ${intro.height})">${header.svg}</g>
<g transform="translate(0 ${intro.height + header.height})">
${rows.svg}
</g>
</svg>
`;
}
