import { inject } from 'vitest';

/** The environment for npm, which may need these certificates to reach its registry. Other processes start without. */
export const npmEnvironment = { ...process.env, NODE_EXTRA_CA_CERTS: inject('certificates') };
