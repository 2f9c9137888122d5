import { isIP } from 'node:net';

/** The name that TLS sends for a host (SNI); empty for an IP address in any notation, as RFC 6066 requires. */
export function serverNameOf(host: string): string {
  if (isIP(host) !== 0 || !URL.canParse(`https://${host}`)) return '';
  const name = new URL(`https://${host}`).hostname.replace(/\.$/, '');
  return isIP(name) === 0 ? name : '';
}
