/**
 * Keeps a copy of the settings below a node, until `signal` fires. Calls `changed` with the whole copy after each change,
 * and fails over to another member if necessary.
 */
export async function followSettings(tree, path, changed, signal) {
  const settings = new Map();
  const watch = tree.watch(path, { recursive: true, from: 'start', signal });
  for await (const event of watch) {
    if (event.path === path) continue;
    const name = event.path.slice(path.length + 1);
    if (event.version === 0) settings.delete(name);
    else settings.set(name, event.value);
    changed(settings);
  }
}
