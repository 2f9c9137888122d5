/* All three tables of "Sync over bad links" in docs/PERFORMANCE.md. */

await import('./link-queue.js');
await import('./link-grid.js');
await import('./link-stories.js');
