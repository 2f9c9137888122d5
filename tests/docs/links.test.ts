import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const FOLDERS = ['bench', 'clients', 'docs', 'examples', 'master', 'scripts', 'src', 'tests'];
const TEXT = /\.(?:md|ts|mjs|js|py|sh|thrift|json)$/;

const files = [
  ...readdirSync(ROOT).filter((name) => TEXT.test(name)),
  ...FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map((name) => join(folder, name)),
  ).filter(
    (path) =>
      TEXT.test(path) &&
      !/node_modules|_generated|docs\/api\/site|docs\/site\/dist|bench\/peers|package-lock/.test(path),
  ),
];
const pages = new Map(files.filter((path) => path.endsWith('.md')).map((path) => [path, proseOf(path)]));

/** A page without its blocks of code. */
function proseOf(path) {
  return readFileSync(join(ROOT, path), 'utf8').replaceAll(/^```.*?^```$/gms, '');
}

/** The anchors of a page's headings, as GitHub makes them. */
function anchorsOf(prose) {
  const seen = new Map();
  return [...prose.matchAll(/^#+ (.*)$/gm)].map(([, heading]) => {
    const text = heading.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1').toLowerCase();
    const anchor = text.replaceAll(/[^\p{L}\p{M}\p{N} _-]/gu, '').replaceAll(' ', '-');
    const count = seen.get(anchor) ?? 0;
    seen.set(anchor, count + 1);
    return count === 0 ? anchor : `${anchor}-${count}`;
  });
}

function linksOf(path) {
  return [...pages.get(path).matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, link]) => link)
    .filter((link) => !/^\w+:/.test(link))
    .map((link) => {
      const [target, anchor] = link.split('#');
      return { link, anchor, target: target === '' ? path : relative(ROOT, resolve(ROOT, dirname(path), target)) };
    });
}

describe('each link of a Markdown page', () => {
  test('leads to a file and a heading that exist', () => {
    const broken = [...pages.keys()].flatMap((path) =>
      linksOf(path)
        .filter(
          ({ target, anchor }) =>
            !existsSync(join(ROOT, target)) ||
            (anchor !== undefined && !anchorsOf(pages.get(target) ?? '').includes(anchor)),
        )
        .map(({ link }) => `${path}: ${link}`),
    );
    expect(broken).toEqual([]);
  });

  test('leads to a heading of the changelog that the next release will not repeat', () => {
    const shifting = [...pages.keys()]
      .flatMap(linksOf)
      .filter(({ target, anchor }) => target === 'CHANGELOG.md' && /^[a-z]+(?:-\d+)?$/.test(anchor ?? ''));
    expect(shifting).toEqual([]);
  });

  test('leads to a file of the package, if the page is in it', () => {
    // Packed without what was built, which takes long: no page links there.
    const folder = mkdtempSync(join(tmpdir(), 'barista-links-'));
    const { files: packed } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
    const tops = packed.filter((path) => !/^!|^dist\b/.test(path)).map((path) => path.split('/')[0]);
    for (const top of new Set(['package.json', 'README.md', 'LICENSE', ...tops])) {
      cpSync(join(ROOT, top), join(folder, top), { recursive: true, filter: (path) => !path.includes('node_modules') });
    }
    const words = ['pack', '--dry-run', '--json', '--ignore-scripts'];
    const output = execFileSync('npm', words, { cwd: folder, encoding: 'utf8' });
    rmSync(folder, { recursive: true });
    const paths = JSON.parse(output)[0].files.map(({ path }) => path);
    expect(paths).toContain('README.md');
    const missing = paths
      .filter((path) => pages.has(path))
      .flatMap((path) => linksOf(path).map(({ target, link }) => ({ path, target, link })))
      .filter(({ target }) => !paths.some((path) => path === target || path.startsWith(`${target}/`)))
      .map(({ path, link }) => `${path}: ${link}`);
    expect(missing).toEqual([]);
  });
});

test('each page that a comment, a message or a page names exists', () => {
  const missing = files.flatMap((path) =>
    [...readFileSync(join(ROOT, path), 'utf8').matchAll(/\bdocs\/[\w/-]+\.md\b/g)]
      .filter(([name]) => !existsSync(join(ROOT, name)))
      .map(([name]) => `${path}: ${name}`),
  );
  expect(missing).toEqual([]);
});

test('each source file that a page of docs/ names exists', () => {
  const missing = [...pages]
    .filter(([path]) => path.startsWith('docs/') && !/^docs\/(?:guide|start)\//.test(path))
    .flatMap(([path, prose]) =>
      [...prose.matchAll(/`([\w./-]+\.(?:ts|mjs|sh|thrift))`/g)]
        .filter(([, name]) => !files.some((file) => `/${file}`.endsWith(`/${name}`)))
        .map(([, name]) => `${path}: ${name}`),
    );
  expect(missing).toEqual([]);
});

test('each of the eleven promises names tests that exist', () => {
  const [, ...promises] = pages.get('docs/start/promises.md').split(/^\d+\. /m);
  expect(promises).toHaveLength(11);
  for (const promise of promises) {
    const tests = [...promise.matchAll(/`(\S+\.test\.ts)`/g)].map(([, name]) => `tests/${name}`);
    expect(tests, promise).not.toEqual([]);
    expect(tests.filter((path) => !files.includes(path))).toEqual([]);
  }
});

test('each method that a page of docs/ names is in the file that it names', () => {
  const named = [...pages].flatMap(([path, prose]) =>
    [...prose.matchAll(/`(\w+)\.(#?\w+)`\s+in\s+`([\w./-]+\.ts)`/g)].map(([, type, method, file]) => ({
      path,
      type,
      method,
      file,
    })),
  );
  expect(named.length).toBeGreaterThan(5);
  const missing = named.filter(({ type, method, file }) => {
    const source = readFileSync(join(ROOT, file), 'utf8');
    return !source.includes(`class ${type}`) || !source.includes(`\n  ${method}(`);
  });
  expect(missing).toEqual([]);
});

test('no sentence of a page begins with its object', () => {
  // Headings may ask.
  const sentences = /(?:^|[.:|] +|\*\*|^ *- )(?:What|Who|Those|Of|Whoever|Whatever) [^|\n]*/gm;
  const wrong = [...pages].flatMap(([path, prose]) =>
    [...prose.replaceAll(/^#.*$/gm, '').matchAll(sentences)].map(([begin]) => `${path}: ${begin}`),
  );
  expect(wrong).toEqual([]);
});
