import type { HttpProxy } from './proxy.js';

/**
 * The defaults for all connections of a process that runs one command. Only the command line sets them. A command has no
 * later attempt that could use a late answer, so its calls wait for a slow lookup.
 */
export const COMMAND_NETWORK: { proxy: HttpProxy | undefined; awaitsLookups: boolean } = {
  proxy: undefined,
  awaitsLookups: false,
};
