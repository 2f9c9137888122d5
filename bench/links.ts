/* The three benchmarks of thin links. */

await import('./link-queue.js');
await import('./link-grid.js');
await import('./link-stories.js');
