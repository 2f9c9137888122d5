import { cpSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { slug } from 'github-slugger';
import { BASE, indexed, OUT, ROOT } from '../paths.mjs';

const read = (path) => readFileSync(join(ROOT, path), 'utf8');
const { description, version } = JSON.parse(read('package.json'));

/** The sections and tables of the manual's index, so that a new page is listed in one place. */
function sidebar() {
  return read('docs/README.md')
    .split(/^## /m)
    .map((section, index) => {
      const firstCells = section.match(/^\|[^|]*/gm).join('');
      const items = [...firstCells.matchAll(/\[(.+?)\]\((.+?\.md)\)/g)].map(([, text, path]) => ({
        text: text.replace(/^[a-z](?=[a-z]*\b)/, (letter) => letter.toUpperCase()),
        link: indexed(posix.join('/docs', path)).replace(/(?:index)?\.md$/, ''),
      }));
      return { text: index === 0 ? 'Start' : section.split('\n')[0], collapsed: index > 0, items };
    });
}

/** The source files that pages link to. They are published as text, so that a browser shows them. */
const sources = new Set();
const asText = (path) => path.replace(/(?:\.txt)?$/, '.txt');

/** The pages are written to be read in the repository. This points their links at the same content in the site. */
function redirectLinks({ tokens, env }) {
  for (const token of tokens.flatMap(({ children }) => children ?? [])) {
    if (token.type !== 'link_open' || /^(?:\w+:|#)/.test(token.attrGet('href'))) continue;

    const [, path, anchor] = /^([^#]*)(.*)$/.exec(token.attrGet('href'));
    if (path.endsWith('.md')) {
      token.attrSet('href', indexed(path) + anchor);
    } else {
      sources.add(posix.join(posix.dirname(env.relativePath), path));
      token.attrSet('href', asText(path));
    }
  }
}

export default {
  title: 'Barista',
  description,
  base: BASE,
  srcDir: ROOT,
  srcExclude: ['tests/**', 'docs/api/**', 'docs/site/**'],
  outDir: OUT,
  rewrites: indexed,
  metaChunk: true,
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  markdown: {
    anchor: { slugify: slug },
    // Braces at the end of a line are text, not attributes.
    attrs: { disable: true },
    config: (markdown) => markdown.core.ruler.push('redirect-links', redirectLinks),
  },
  buildEnd() {
    for (const path of sources) cpSync(join(ROOT, path), join(OUT, asText(path)));
  },
  // The search index is one large chunk, which is loaded for the first search.
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
  themeConfig: {
    nav: [
      { text: 'Manual', link: '/docs/' },
      // Without a target, the router would look for these two among its own pages.
      { text: 'Playground', link: '/playground.html', target: '_self' },
      { text: 'API', link: '/api/', target: '_self' },
      { text: version, link: '/CHANGELOG' },
    ],
    sidebar: sidebar(),
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        detailedView: true,
        miniSearch: {
          searchOptions: {
            combineWith: 'AND',
            boostDocument: (id) => (/\/docs\/(?:start|guide|operate|reference)\//.test(id) ? 3 : 1),
          },
        },
      },
    },
  },
};
