/**
 * The address of a replica. A *web address* leads through a WebSocket. Its `host` is the whole URL, so it needs no field of
 * its own in messages and files, and an earlier release passes it on as a name that does not resolve.
 */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** The longest host that a message can carry. */
const HOST_LENGTH_MAX = 255;

/** It has no credentials, no query, and no character that separates the values of an option. */
const WEB_URL = /^(wss?):\/\/(?:\[([\da-fA-F:.]+)\]|([\w.-]+))(?::(\d+))?(?:\/[\w.~%/-]*)?$/;

/** Parses `HOST:PORT`, with an IPv6 host in brackets; null if malformed. The port range is not checked. */
export function parseAddress(text: string): Address | null {
  const [, bracketed, plain, port] = /^(?:\[([^\]]+)\]|([^:=[\]]+)):(\d+)$/s.exec(text) ?? [];
  const host = bracketed ?? plain;
  return host === undefined || port === undefined ? null : { host, port: Number(port) };
}

/** Like `parseAddress`, for an address to connect to. That may also be a `wss://` or `ws://` URL. */
export function parseRemoteAddress(text: string): Address | null {
  if (!text.includes('://')) return parseAddress(text);
  const host = text.replace(/\/+$/, '');
  const tcp = host.length > HOST_LENGTH_MAX ? null : tcpAddressIn(host);
  return tcp && { host, port: tcp.port };
}

export function isWebAddress({ host }: Address): boolean {
  return tcpAddressIn(host) !== null;
}

/** The host and port at which TCP connects. */
export function tcpAddressOf(address: Address): Address {
  return tcpAddressIn(address.host) ?? address;
}

function tcpAddressIn(url: string): Address | null {
  const [, scheme, bracketed, plain, port] = WEB_URL.exec(url) ?? [];
  const host = bracketed ?? plain;
  return host === undefined ? null : { host, port: Number(port ?? (scheme === 'wss' ? 443 : 80)) };
}

/** The host and port of an HTTP or WebSocket URL. */
export function addressOfUrl({
  hostname,
  port,
  protocol,
}: Readonly<Record<'hostname' | 'port' | 'protocol', string>>): Address {
  return { host: hostname.replace(/^\[|\]$/g, ''), port: Number(port || (protocol.endsWith('s:') ? 443 : 80)) };
}

/** The inverse of `parseRemoteAddress`. */
export function formatAddress(address: Address): string {
  const { host, port } = address;
  if (isWebAddress(address)) return host;
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

export function isSameAddress(a: Address, b: Address): boolean {
  return a.host === b.host && a.port === b.port;
}
