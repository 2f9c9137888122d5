/** `import { connect } from 'barista/client'`: a client for remote replicas. */

export type { ClientTlsOptions, TlsOptions } from '../net/tls/options.js';
export * from './bundle/exports.js';
export { type Client, type ConnectOptions, connect, type EndpointStatus } from './connect.js';
export * from './session/exports.js';
