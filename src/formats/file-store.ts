import type { Client } from '../client/library.js';

/** A client, or an embedded replica. The latter has no endpoints, and shares the program's clock. */
export type FileStore = Pick<Client, 'session'> & Partial<Pick<Client, 'endpoints'>>;
