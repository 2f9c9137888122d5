/** `import { createCluster } from 'barista/testing'`: replicas and devices in one process, on simulated time. */
export type * from './api.js';
export { createCluster } from './cluster.js';
