import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join, sep } from 'node:path';

const ORIGIN = 'https://site.invalid';

/**
 * Lists the links of a built site that lead to no file or anchor in it. VitePress checks only the links from one Markdown
 * page to another, and not their anchors.
 */
export function deadLinks(folder, base) {
  const files = new Map();
  for (const name of readdirSync(folder, { recursive: true })) {
    const path = join(folder, name);
    if (statSync(path).isDirectory()) continue;
    files.set(
      base + name.replaceAll(sep, '/'),
      linksAndAnchors(name.endsWith('.html') ? readFileSync(path, 'utf8') : ''),
    );
  }

  const isDead = ({ origin, pathname, hash }) => {
    if (origin !== ORIGIN) return false;
    const target = files.get(decodeURIComponent(pathname).replace(/\/$/, '/index.html'));
    return target === undefined || (hash !== '' && !target.anchors.has(decodeURIComponent(hash.slice(1))));
  };
  return [...files].flatMap(([page, { links }]) =>
    [...links].filter((link) => isDead(new URL(link, ORIGIN + page))).map((link) => `${page}: ${link}`),
  );
}

function linksAndAnchors(html) {
  const markup = html.replaceAll(/(<script\b[^>]*>).*?<\/script>/gs, '$1');
  const values = (pattern) => new Set([...markup.matchAll(pattern)].map(([, value]) => value));
  return {
    links: values(/<(?:a|img|link|script)\b[^>]*?\s(?:href|src)="([^"]*)"/g),
    anchors: values(/\sid="([^"]*)"/g),
  };
}
