/* All three tables of "Thin links" in docs/PERFORMANCE.md. */

await import('./link-queue.js');
await import('./link-grid.js');
await import('./link-stories.js');
