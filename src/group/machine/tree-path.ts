/** Returns why a node path is invalid; null if it is valid. Only reads accept the root, `/`. */
export function wrongPath(path: string): string | null {
  if (!path.startsWith('/')) return 'does not begin with /';
  if (path === '/') return 'is the root, which has no value';
  if (path.endsWith('/')) return 'ends with /';
  const names = path.slice(1).split('/');
  if (names.includes('')) return 'has an empty name between two /';
  if (names.some((name) => name === '.' || name === '..')) return 'has . or .. as a name';
  return null;
}
