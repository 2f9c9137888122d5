/** Says why a text is no path of a node; null if it is one. Only reads take the top, `/`. */
export function wrongPath(path: string): string | null {
  if (!path.startsWith('/')) return 'does not begin with /';
  if (path === '/') return 'is the top, which has no value';
  if (path.endsWith('/')) return 'ends with /';
  const names = path.slice(1).split('/');
  if (names.includes('')) return 'has an empty name between two /';
  if (names.some((name) => name === '.' || name === '..')) return 'has a name of dots alone';
  return null;
}
